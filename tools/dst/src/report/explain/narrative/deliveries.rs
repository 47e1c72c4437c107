//! The rule that chooses among the *disturbed* messages, which were lost, arrived twice, or arrived late.
//!
//! A rule returns [`Group`]s of events, the most informative first. An event is an index into the records of the run,
//! and each group becomes one sentence. The *cited* operations are the client operations that the failure is about.

use std::cmp::Reverse;

use seedbed::NodeId;
use seedbed::trace::{Kind, Message};

use super::disturbances::is_targeted;
use super::facts::Facts;
use super::groups::{Group, group_by, interleave, singletons};

/// The maximum number of sentences for each [`Delivery`], not counting the messages that a fault was aimed at.
const MAX_PER_DELIVERY: usize = 4;

/// The way in which a message was disturbed.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Delivery {
    Lost,
    Late,
    Duplicate,
}

/// Disturbed messages share a sentence if they agree in all of these fields.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SentenceKey<'a> {
    delivery: Delivery,
    name: &'a str,
    /// All TCP segments have the same name, so they are told apart by their sender.
    tcp_sender: Option<NodeId>,
}

/// How close a message is to the failure. The fields are compared in order, and greater is closer.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Relevance {
    mentions_subject: bool,
    is_lost_during_missed_write: bool,
    involves_failing_node: bool,
    event: usize,
}

/// The disturbed messages that may have led to the failure. Messages that a fault was aimed at come first.
pub(super) fn disturbed(facts: &Facts<'_>) -> Vec<Group> {
    let mut targeted = Vec::new();
    let mut others = Vec::new();
    for (&event, disturbance) in &facts.disturbances {
        if is_targeted(facts, disturbance.sent, event) {
            targeted.push(event);
        } else if may_have_mattered(facts, event) {
            others.push(event);
        }
    }

    // Similar messages share a sentence, which describes the most relevant of them.
    others.sort_by_cached_key(|&event| Reverse(relevance(facts, event)));
    let groups = group_by(others, |&event| sentence_key(facts, event));

    // The many losses of a partition must not displace a single late message.
    let by_delivery = group_by(groups, |group| delivery(facts, group[0]));
    [singletons(targeted), interleave(&by_delivery, MAX_PER_DELIVERY)].concat()
}

fn may_have_mattered(facts: &Facts<'_>, event: usize) -> bool {
    // A lost message may matter to its receiver, and also to its sender, which gets no reply.
    if !facts.nodes_of(event).iter().any(|node| facts.may_matter(node, event)) {
        return false;
    }
    if message(facts, event).segment.is_none() {
        // Of routine traffic, only a message that carries a subject is missed.
        return !facts.routine.contains(&facts.run.records[event]) || relevance(facts, event).mentions_subject;
    }

    // TCP hides a loss or a delay from the application, except that it slows the operations that are under way.
    let slows_cited_operation = facts.cited.iter().any(|&op| facts.is_during(op, event));
    // If the failing value can be followed, the segments without it most likely belong to other operations.
    let may_carry_failing_value = facts.trail.is_empty() || facts.trail.contains_key(&event);
    slows_cited_operation && may_carry_failing_value
}

fn relevance(facts: &Facts<'_>, event: usize) -> Relevance {
    let record = &facts.run.records[event];
    let is_during_missed_write = facts.damage.as_ref().is_some_and(|damage| facts.is_during(damage.main_write, event));
    Relevance {
        mentions_subject: message(facts, event).data.as_deref().is_some_and(|data| facts.subjects.occur_in(data)),
        is_lost_during_missed_write: is_during_missed_write && record.kind == Kind::Drop,
        involves_failing_node: facts.failing_node.is_some_and(|node| facts.nodes_of(event).contains(&node)),
        event,
    }
}

fn sentence_key<'a>(facts: &Facts<'a>, event: usize) -> SentenceKey<'a> {
    let message = message(facts, event);
    let tcp_sender = if message.segment.is_some() { Some(message.from.node) } else { None };
    SentenceKey { delivery: delivery(facts, event), name: &message.name, tcp_sender }
}

fn delivery(facts: &Facts<'_>, event: usize) -> Delivery {
    if facts.run.records[event].kind == Kind::Drop {
        Delivery::Lost
    } else if facts.disturbances[&event].is_late {
        Delivery::Late
    } else {
        Delivery::Duplicate
    }
}

fn message<'a>(facts: &Facts<'a>, event: usize) -> &'a Message {
    facts.run.records[event].message().expect("only messages are disturbed")
}
