//! The rules that select *steps*, which are the messages and the protocol events of the nodes.
//!
//! They propose the events that the failed check has observed, the direct causes of the failure, the reactions to the
//! faults, the last steps of the servers of a stuck system, and the changes of roles such as leader.
//!
//! A rule returns [`Group`]s of events, the most informative first. An event is an index into the records of the run,
//! and each group becomes one sentence. The *damage* is the moment at which the trouble began, such as the write that a
//! later read has missed.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use protocols::{Content, Part};
use seedbed::existing_tests::MARKS;
use seedbed::trace::{Kind, Message, Payload, Record};

use super::facts::Facts;
use super::groups::{Group, group_and_mix, group_by, interleave, singletons};
use super::values::content;
use crate::report::explain::exchange;
use crate::report::explain::spans::SpanKind;

/// The [layer] of the simulator's own events.
pub(super) const SIMULATOR: &str = "sim.";
/// How many of the last steps of a node, or of a chain of causes, count as recent.
const RECENT: usize = 24;
/// How many of the last steps of a chain count as direct causes.
const DIRECT: usize = 2;
/// The maximum number of sentences for each type of observed event, and for the messages of a stuck server.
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

/// The reactions to the faults: the events, and the messages between servers, whose types the run lacks without its
/// faults. Equal messages share a sentence, and so does the same event on several nodes. There is a list for each type.
pub(super) fn reactions(facts: &Facts<'_>, is_wanted: impl Fn(usize) -> bool) -> Vec<Vec<Group>> {
    let Some(calm) = &facts.run.calm else { return Vec::new() };
    let is_reaction = |&(event, record): &(usize, &Record)| match &record.payload {
        Payload::Event(emitted) => layer(&emitted.name) != SIMULATOR,
        Payload::Message(message) if record.kind == Kind::Recv && has_contents(facts, message) => {
            !facts.nodes_of(event).iter().any(|node| facts.clients.contains(node))
        }
        _ => false,
    };
    let unusual = facts.after_first_fault().filter(|(event, record)| calm.lacks(record) && is_wanted(*event));
    let mut counts = BTreeMap::new();
    let groups = group_by(unusual.filter(is_reaction), |(_, record)| {
        let count = counts.entry((&record.node, &record.text)).and_modify(|count| *count += 1).or_insert(0);
        (content(facts, record), record.event().map(|_| *count))
    });
    let name =
        |record: &Record| record.event().map(|it| it.name.clone()).or(record.message().map(|it| it.name.clone()));
    let events = |group: &Vec<(usize, &Record)>| group.iter().map(|(event, _)| *event).collect();
    group_by(groups, |group| name(group[0].1)).iter().map(|of_type| of_type.iter().map(events).collect()).collect()
}

/// The latest cause of an event, other than a timer. A timer has no cause itself, and so would end the chain.
fn latest_cause(records: &[Record], event: usize) -> Option<usize> {
    let mut causes = records[event].causes.iter().map(|&cause| cause as usize);
    causes.rfind(|&cause| records[cause].kind != Kind::Timer)
}

/// What each server has last reported, and what it keeps sending. In a system that is stuck, these show what the servers
/// are waiting for.
pub(super) fn last_of_each_server(facts: &Facts<'_>) -> Vec<Group> {
    let servers = facts.run.nodes.iter().filter(|node| !facts.clients.contains(node.as_str()));
    let mut by_server = Vec::new();
    for server in servers {
        let latest = |kind: Kind| {
            facts.latest_events(move |record| {
                record.kind == kind && record.node.as_ref() == Some(server) && is_step(facts, record)
            })
        };
        let messages = group_and_mix(facts, latest(Kind::Send).take(RECENT), 1);
        by_server.push(Vec::from_iter(singletons(latest(Kind::Event).take(1)).into_iter().chain(messages)));
    }
    interleave(&by_server, 1 + MAX_PER_TYPE)
}

/// The changes of role, ordered by their distance from the damage.
pub(super) fn roles(facts: &Facts<'_>) -> Vec<Group> {
    let mut roles = Vec::from_iter(facts.spans.iter().filter(|span| span.kind == SpanKind::Role));
    // A node that only repeats its role gets one sentence.
    roles.dedup_by(|next, previous| next.node == previous.node && next.text == previous.text);
    roles.sort_by_cached_key(|role| role.distance(facts.damaged_ns()));
    singletons(roles.iter().map(|role| role.event))
}
