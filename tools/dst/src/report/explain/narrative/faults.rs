//! The rules for faults and their effects. A narrative includes all faults. Those of a shrunk run each get a sentence,
//! since the failure needs them. In other runs, the faults far from the failure share a sentence for each kind.
//!
//! A rule returns [`Group`]s of events, the most informative first. An event is an index into the records of the run,
//! and each group becomes one sentence. The *damage* is the moment at which the trouble began, such as the write that a
//! later read has missed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use check::sort;
use seedbed::Mutation;
use seedbed::trace::{Down, Kind, Payload, Record, Unsynced};

use super::facts::Facts;
use super::groups::{Group, group_by, interleave, singletons};
use super::inspection::server_of_failing_operation;
use crate::report::explain::losses;
use crate::report::explain::spans::{Span, SpanKind};

/// A run with at most this many faults has probably been shrunk, and needs them all.
pub(super) const FEW_FAULTS: usize = 6;
/// More faults than this would fill the narrative. Only a run that has not been shrunk has so many.
const MAX_FAULTS: usize = 20;
/// A failpoint that fires at most this often is rare.
const FEW_FIRINGS: usize = 3;
/// The maximum number of commands and outputs that are selected for the actions on programs.
const MAX_ACTION_NOTES: usize = 4;
/// The maximum number of requests that are selected for each action of a native system.
const MAX_REQUESTS_PER_ACTION: usize = 2;

/// The faults, those nearest to the damage first.
pub(super) fn by_distance<'f>(facts: &'f Facts<'_>) -> Vec<&'f Span> {
    let mut faults = Vec::from_iter(facts.faults());
    sort::by_key(&mut faults, |span| span.distance(facts.damaged_ns()));
    faults
}

/// The nearest faults.
pub(super) fn injected(facts: &Facts<'_>) -> Vec<Group> {
    singletons(by_distance(facts).iter().take(MAX_FAULTS).map(|span| span.event))
}

/// The faults that satisfy a predicate on their events, in a group for each kind, such as `crash`. The first of each
/// group is the one nearest to the damage.
pub(super) fn by_kind(facts: &Facts<'_>, is_wanted: impl Fn(usize) -> bool) -> Vec<Group> {
    let wanted = by_distance(facts).into_iter().filter(|span| is_wanted(span.event));
    let kinds = group_by(wanted, |span| span.text.split_whitespace().next());
    kinds.iter().map(|spans| spans.iter().map(|span| span.event).collect()).collect()
}

/// The last crash and the following boot of the server that gave the wrong answer, or on which the check failed.
pub(super) fn last_restart(facts: &Facts<'_>) -> Vec<Group> {
    let Some(server) = server_of_failing_operation(facts).or(facts.failing_node) else { return Vec::new() };
    let is_restart = |span: &&Span| {
        let has_ended = span.end_event.is_some_and(|boot| boot < facts.failure_event);
        span.kind == SpanKind::Down && span.node == facts.run.node(server) && has_ended
    };
    let Some(down) = facts.spans.iter().rfind(is_restart) else { return Vec::new() };

    let targets_server = |span: &&Span| span.fault(facts.run).is_some_and(|it| it.nodes().any(|node| node == server));
    let cause = facts.faults().filter(targets_server).rfind(|span| span.from == down.from && span.event < down.event);
    singletons([cause.unwrap_or(down).event].into_iter().chain(down.end_event))
}

/// The requests that *actions* have made. An action is an administrative operation, such as adding a server, that is
/// scheduled like a fault. It draws its arguments while it runs, so only its requests show them.
pub(super) fn action_requests(facts: &Facts<'_>) -> Vec<Group> {
    // An action on a program records its command and the output as notes that belong to no client.
    let notes = facts.latest_events(|record| {
        let is_note = matches!(record.payload, Payload::Request { .. } | Payload::Reply { .. });
        is_note && !facts.is_on_client(record) && facts.faults().any(|fault| fault.from <= record.at_ns)
    });
    let mut events: Vec<usize> = notes.take(MAX_ACTION_NOTES).collect();

    // An action of a native system is a task that sends messages.
    let by_fault = Vec::from_iter(injected(facts).iter().map(|group| requests_of_task(facts, group[0])));
    events.extend(interleave(&by_fault, MAX_REQUESTS_PER_ACTION));
    singletons(events)
}

/// The distinct messages of the task that a fault has started, if any. The longest come first, because the shorter ones
/// usually only open a session or ask for the state.
fn requests_of_task(facts: &Facts<'_>, fault: usize) -> Vec<usize> {
    // Keep the last of equal requests, which is the one that has reached the right server.
    let mut last_by_content = BTreeMap::new();
    for event in events_of_task(facts, fault) {
        if let Some(message) = facts.run.records[event].message()
            && message.segment.is_none()
            && message.lost.is_none()
        {
            last_by_content.insert(&message.content, event);
        }
    }

    let mut requests = Vec::from_iter(last_by_content);
    sort::by_key(&mut requests, |(content, _)| Reverse(content.len()));
    requests.into_iter().map(|(_, event)| event).collect()
}

/// The first poll of the task that a fault has started, and all events on the same node that follow from that poll.
fn events_of_task(facts: &Facts<'_>, fault: usize) -> BTreeSet<usize> {
    let records = &facts.run.records;
    // The first poll of the task is the only one whose sole cause is the fault.
    let is_start = |&event: &usize| records[event].kind == Kind::Poll && records[event].causes == [fault as u64];
    let Some(start) = (fault..facts.failure_event).find(is_start) else { return BTreeSet::new() };

    let mut events = BTreeSet::from([start]);
    for (event, record) in facts.records_in_order().skip(start) {
        let is_on_same_node = record.node == records[start].node;
        if is_on_same_node && record.causes.iter().any(|&cause| events.contains(&(cause as usize))) {
            events.insert(event);
        }
    }
    events
}

/// The effects of faults inside the nodes: lost data, failed disk operations, failpoints and exits. They are included
/// however long ago they occurred, because damaged data has no effect until it is read.
pub(super) fn consequences(facts: &Facts<'_>) -> Vec<Group> {
    let records = &facts.run.records;
    let mut crashes = losses::crashes(facts.run);
    crashes.retain(|crash| crash.summary < facts.failure_event);

    // The summary of a crash is left out, because the lost files have sentences of their own.
    let summaries = BTreeSet::from_iter(crashes.iter().map(|crash| crash.summary));
    let mut effects: Vec<usize> = facts.latest_events(|record| effect_name(record).is_some()).collect();
    effects.retain(|event| !summaries.contains(event));

    // The effects on the failing node come first.
    sort::by_key(&mut effects, |&event| records[event].node.as_deref() != facts.failing_node);
    let mut by_name = group_by(effects, |&event| effect_name(&records[event]));

    // Among many failpoints, one that fires all the time does not explain this moment.
    if by_name.iter().filter(|group| is_failpoint(&records[group[0]])).count() > FEW_FAULTS {
        by_name.retain(|group| !is_failpoint(&records[group[0]]) || group.len() <= FEW_FIRINGS);
    }
    interleave(&[lost_files(facts, crashes), by_name], MAX_FAULTS)
}

/// If a record is a disk fault, an exit or a failpoint, returns the name that it shares with its repetitions.
fn effect_name(record: &Record) -> Option<&str> {
    match &record.payload {
        Payload::DiskFault { kind, .. } => Some(kind),
        Payload::Down(Down::Exited) => Some(&record.text),
        Payload::None if is_failpoint(record) => Some(&record.text),
        _ => None,
    }
}

/// Mutations are recorded like failpoints. They do not count, because a narrative must not give planted bugs away.
pub(super) fn is_failpoint(record: &Record) -> bool {
    record.kind == Kind::Fault && record.node.is_some() && Mutation::named(&record.text).is_none()
}

/// The files that each node has lost in one crash: its first crash after the damage, or else its last one before. The
/// nodes of a cluster often lose the same files, which then share a sentence.
fn lost_files(facts: &Facts<'_>, mut crashes: Vec<losses::Crash<'_>>) -> Vec<Group> {
    let damaged_ns = facts.damaged_ns();
    // `false` sorts first, so the crashes after the damage precede the others, each with the nearest first.
    sort::by_key(&mut crashes, |crash| (crash.at_ns < damaged_ns, crash.at_ns.abs_diff(damaged_ns)));

    let mut losses_by_node: Vec<Vec<usize>> = Vec::new();
    for crashes_of_node in group_by(crashes, |crash| crash.node) {
        let nearest = &crashes_of_node[0];
        losses_by_node.push(nearest.losses.iter().map(|loss| loss.event).collect());
    }
    group_by(interleave(&losses_by_node, MAX_FAULTS), |&event| lost_item(&facts.run.records[event]))
}

/// Names what a crash has lost: the path of a file, or a change to a directory.
fn lost_item(record: &Record) -> Option<String> {
    let Payload::Unsynced(lost) = &record.payload else { return None };
    match &**lost {
        Unsynced::Data { path, .. } => Some(path.clone()),
        Unsynced::Name { .. } => Some(lost.to_string()),
    }
}
