//! The rules that select *steps*, which are the messages and the protocol events of the nodes.
//!
//! They propose the events that the failed check has observed, the direct causes of the failure, the reactions to the
//! faults, the last steps of the suspected nodes, and the changes of roles such as leader.
//!
//! A rule returns [`Group`]s of events, the most informative first. An event is an index into the records of the run,
//! and each group becomes one sentence. The *damage* is the moment at which the trouble began, such as the write that a
//! later read has missed.

use std::cmp::Reverse;

use check::sort;
use protocols::{Content, Part};
use seedbed::trace::{Kind, Message, Payload, Record};
use toolchains::test::MARKS;

use super::facts::Facts;
use super::groups::{Group, group_and_mix, group_by, interleave, singletons};
use crate::report::explain::exchange;
use crate::report::explain::spans::{Span, SpanKind};

/// The [layer] of the simulator's own events.
pub(super) const SIMULATOR: &str = "sim.";
/// How many of the last steps of a node, or of a chain of causes, count as recent.
const RECENT: usize = 24;
/// How many of the last steps of a chain count as direct causes.
const DIRECT: usize = 2;
/// The maximum number of sentences for each type of observed event, and for each type of step of a suspect.
const MAX_PER_TYPE: usize = 2;

/// Whether the violated invariant subscribes to the event of a record.
fn is_observed(facts: &Facts<'_>, record: &Record) -> bool {
    record.event().is_some_and(|event| facts.failure.subscriptions.contains(&event.name))
}

/// Whether a record is a *step*: a message with data, or an event of a layer that the check observes. The layer is the
/// first part of the event's name. Events of lower layers, such as `raft.applied` below `txn.decided`, say little about
/// a failure above them. Nor does [routine](super::routine) traffic.
pub(super) fn is_step(facts: &Facts<'_>, record: &Record) -> bool {
    if facts.routine.contains(record) {
        return false;
    }
    let Some(event) = record.event() else {
        return record.kind != Kind::Drop && record.message().is_some_and(|message| has_contents(facts, message));
    };
    if MARKS.contains(&&*event.name) {
        return false;
    }
    // If the check observes no events, all layers count.
    let layer = layer(&event.name);
    let mut observed = facts.failure.subscriptions.iter().filter(|name| !name.starts_with(SIMULATOR)).peekable();
    // The simulator's own events repeat the faults.
    layer != SIMULATOR && (observed.peek().is_none() || observed.any(|name| name.starts_with(layer)))
}

/// Whether a message does more than maintain its connection, as an ACK or a PING of HTTP/2 does.
pub(super) fn has_contents(facts: &Facts<'_>, message: &Message) -> bool {
    let parts = facts.run.segments.parts(message);
    // The next part of a call repeats the method that its headers name.
    let is_content = |part: &Part| !part.is_routine() && !matches!(part.content, Content::Request);
    !exchange::is_control(message) && (parts.is_empty() || parts.into_iter().any(is_content))
}

fn is_related_step(facts: &Facts<'_>, record: &Record) -> bool {
    is_step(facts, record) && !facts.subjects.rule_out(record)
}

/// The first part of the name of an event, with its dot, as in `raft.`.
pub(super) fn layer(name: &str) -> &str {
    name.split_inclusive('.').next().unwrap_or_default()
}

/// Whether a record is an operation on a disk, as opposed to a fault or a loss of data.
pub(super) fn is_disk_operation(record: &Record) -> bool {
    record.kind == Kind::Disk
        && matches!(record.payload, Payload::None | Payload::Written { .. } | Payload::Discarded { .. })
}

/// The last events of each kind that the violated invariant has observed, those with a subject of the failure first.
pub(super) fn observed_events(facts: &Facts<'_>) -> Vec<Group> {
    let mut events = Vec::from_iter(facts.latest_events(|record| is_observed(facts, record) && is_step(facts, record)));
    // The latest event stays first, because it is the one that violated the invariant.
    if let [_, earlier @ ..] = &mut events[..] {
        earlier.sort_by_cached_key(|event| Reverse(facts.subjects.weight(*event)));
    }
    group_and_mix(facts, events, MAX_PER_TYPE)
}

/// The messages and events that led directly to the failure, from each to its latest cause.
pub(super) fn causal_chain(facts: &Facts<'_>) -> Vec<Group> {
    let records = &facts.run.records;
    let chain = std::iter::successors(Some(facts.failure_event), |&event| latest_cause(records, event));
    // The sentence for the arrival of a message also covers its sending.
    let steps = chain.filter(|&event| records[event].kind != Kind::Send && is_step(facts, &records[event]));
    // Beyond the direct causes, a step about another key or shard belongs to the work that happened to come before.
    let related =
        steps.enumerate().take_while(|&(age, event)| age < DIRECT || !facts.subjects.rule_out(&records[event]));
    group_and_mix(facts, related.map(|(_, event)| event).take(RECENT), 1)
}

/// The latest cause of an event, other than a timer. A timer has no cause itself, and so would end the chain.
fn latest_cause(records: &[Record], event: usize) -> Option<usize> {
    let mut causes = records[event].causes.iter().map(|&cause| cause as usize);
    causes.rfind(|&cause| records[cause].kind != Kind::Timer)
}

/// The last event of each name since the first fault, those that are rarest in the run first. They show how the system
/// has reacted, even if the failure shows far from there.
pub(super) fn reactions(facts: &Facts<'_>) -> Vec<Group> {
    // A system that is stuck may have taken its wrong step at any time.
    let since = if facts.failing_node.is_none() { Some(0) } else { facts.faults().next().map(|fault| fault.event) };
    let Some(since) = since else { return Vec::new() };
    let events = facts.latest_events(|record| record.kind == Kind::Event && is_related_step(facts, record));
    let mut by_name = group_by(events, |&event| facts.run.records[event].event().map(|emitted| &emitted.name));
    sort::by_key(&mut by_name, Vec::len);

    let last_of_each_name = by_name.iter().map(|events| events[0]);
    singletons(last_of_each_name.filter(|&event| event > since))
}

/// The last steps of each type on the suspected nodes. A liveness failure has no node, so it gets the last steps of the
/// whole system, which show what the system keeps repeating.
pub(super) fn last_steps_of_suspects(facts: &Facts<'_>) -> Vec<Group> {
    let Some(failing_node) = facts.failing_node else {
        let steps = facts.latest_events(|record| record.kind != Kind::Send && is_step(facts, record));
        return group_and_mix(facts, steps, 1);
    };
    let suspects = suspected_nodes(facts, failing_node);
    let by_node = Vec::from_iter(suspects.into_iter().map(|node| last_steps_on_node(facts, node)));
    interleave(&by_node, RECENT)
}

/// The last steps of the suspected nodes without any gaps, whatever they are about. They show a step that is missing.
pub(super) fn final_sequence(facts: &Facts<'_>) -> Vec<Group> {
    singletons(final_records(facts, RECENT).into_iter().filter(|&event| facts.run.records[event].kind != Kind::Disk))
}

/// The disk operations among the very last steps of the suspected nodes.
pub(super) fn final_disk_operations(facts: &Facts<'_>) -> Vec<Group> {
    let records = final_records(facts, RECENT / 3);
    singletons(records.into_iter().filter(|&event| facts.run.records[event].kind == Kind::Disk))
}

/// The last `count` steps and disk operations of each suspected node, interleaved.
fn final_records(facts: &Facts<'_>, count: usize) -> Vec<usize> {
    let mut by_node = Vec::new();
    for node in facts.failing_node.map(|node| suspected_nodes(facts, node)).unwrap_or_default() {
        let records = facts.latest_events(|record| {
            record.node.as_deref() == Some(node) && (is_disk_operation(record) || is_step(facts, record))
        });
        by_node.push(Vec::from_iter(records.take(count)));
    }
    interleave(&by_node, count)
}

/// The nodes that are suspected of the failure: as a rule the failing node, and the nodes that the failure names.
fn suspected_nodes<'a>(facts: &Facts<'a>, failing_node: &'a str) -> Vec<&'a str> {
    // If a client has got a wrong result, the narrative has its operations already, and the suspect is the server that
    // answered.
    if facts.is_from_history_checker()
        && let Some(&op) = facts.cited.first()
    {
        return Vec::from_iter(exchange::replying_server(facts.run, &facts.history[op]));
    }

    let mut nodes = vec![failing_node];
    for node in &facts.run.nodes {
        if node != failing_node && facts.failure.mentions.nodes.contains(node) {
            nodes.push(node.as_str());
        }
    }
    nodes
}

fn last_steps_on_node(facts: &Facts<'_>, node: &str) -> Vec<Group> {
    let steps = facts.latest_events(|record| record.node.as_deref() == Some(node) && is_related_step(facts, record));
    let mut selected = Vec::new();
    for (age, event) in steps.enumerate() {
        // An old event may describe a state that still holds, such as a vote, but an old message has been dealt with.
        let may_still_hold = facts.run.records[event].kind == Kind::Event && !facts.is_from_history_checker();
        if age < RECENT || may_still_hold {
            selected.push(event);
        }
    }
    group_and_mix(facts, selected, MAX_PER_TYPE)
}

/// The changes of role, ordered by their distance from the damage, and then by the relevance of their nodes. A node
/// whose relevance is 0 is left out.
pub(super) fn roles(facts: &Facts<'_>, node_relevance: impl Fn(&str) -> usize) -> Vec<Group> {
    let relevance = |span: &Span| span.node.map_or(0, |node| node_relevance(&facts.run.nodes[node]));
    let mut roles =
        Vec::from_iter(facts.spans.iter().filter(|span| span.kind == SpanKind::Role && relevance(span) > 0));
    // A node that only repeats its role gets one sentence.
    roles.dedup_by(|next, previous| next.node == previous.node && next.text == previous.text);
    roles.sort_by_cached_key(|role| (role.distance(facts.damaged_ns()), Reverse(relevance(role))));
    singletons(roles.iter().map(|role| role.event))
}
