//! The rules that select the history of the [subjects](super) of a failure.
//!
//! A rule returns [`Group`]s of events, the most informative first. An event is an index into the records of the run,
//! and each group becomes one sentence. The *cited* operations are the client operations that the failure is about.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use seedbed::trace::{Kind, Payload, Record};

use super::super::facts::Facts;
use super::super::groups::{Group, group_and_mix, group_by, singletons};
use super::super::steps::{is_disk_operation, is_step};
use super::super::values::content;

/// The number of a disk's last operations that are selected, whichever files they concern.
const LAST_DISK_OPERATIONS: usize = 3;
/// Groups with a higher [`cost`] are left out, even if there is room.
const MAX_COST: usize = 8;

/// The events, messages and operations that mention a subject. A short history is complete. Of a long one, each type
/// of event keeps those that are nearest to the cited operations and to the failure.
pub(in super::super) fn events(facts: &Facts<'_>) -> Vec<Group> {
    let records = &facts.run.records;
    let events = facts.subjects.events().filter(|&event| match records[event].kind {
        Kind::Event => is_step(facts, &records[event]),
        // A history checker has cited the operations that matter.
        Kind::Op => !facts.is_from_history_checker(),
        _ => !facts.unobservable.contains(&event),
    });
    let mut groups = fold_repetitions(facts, events);
    groups.sort_by_cached_key(|group| (Reverse(facts.subjects.weight(group[0])), distance(facts, group)));
    let top_weight = groups.first().map_or(0, |group| facts.subjects.weight(group[0]));

    let mut ranked = Vec::new();
    for of_type in group_by(groups, |group| type_of(facts, group[0])) {
        let costs = of_type.into_iter().enumerate().map(|(rank, group)| (cost(facts, &group, rank, top_weight), group));
        ranked.extend(costs.filter(|(cost, _)| *cost <= MAX_COST));
    }
    ranked.sort_by_cached_key(|(cost, group)| (*cost, distance(facts, group)));
    ranked.into_iter().map(|(_, group)| group).collect()
}

/// The kind and the name of an event or an operation, and whether it is on the failing node. What that node was last
/// told about a subject matters however long ago it was.
fn type_of<'a>(facts: &'a Facts<'_>, event: usize) -> (Kind, &'a str, bool) {
    let record = &facts.run.records[event];
    let name = match &record.payload {
        Payload::Event(emitted) => emitted.name.as_str(),
        Payload::Message(message) => &message.name,
        _ => facts.subjects.operation_kinds.get(&event).map_or("", String::as_str),
    };
    (record.kind, name, record.kind != Kind::Op && is_on_failing_node(facts, record))
}

fn is_on_failing_node(facts: &Facts<'_>, record: &Record) -> bool {
    record.node.as_deref() == facts.failing_node
}

/// How little a group adds to the `rank` groups of its type that precede it.
fn cost(facts: &Facts<'_>, group: &Group, rank: usize, top_weight: u32) -> usize {
    let mut cost = rank + 1;
    // An event says what a node has done, and a message only what it was told.
    let record = &facts.run.records[group[0]];
    let is_latest_news = rank == 0 && record.kind == Kind::Recv && is_on_failing_node(facts, record);
    if record.kind != Kind::Event && !is_latest_news {
        cost *= 2;
    }
    if 2 * facts.subjects.weight(group[0]) < top_weight {
        cost *= 2;
    }
    // Up to the missed write, the history was still right.
    if facts.damage.is_some() && record.at_ns < facts.damaged_ns() {
        cost *= 4;
    }
    cost
}

/// Groups the retries of a message, and the copies of an event on several replicas. Each group begins with its first.
fn fold_repetitions(facts: &Facts<'_>, events: impl Iterator<Item = usize>) -> Vec<Group> {
    let invocations = BTreeSet::from_iter(facts.history.iter().map(|line| (line.node.as_str(), line.invoked_ns)));
    group_by(events, |&event| {
        let record = &facts.run.records[event];
        // An equal message for another operation of its client is no retry.
        let mut nodes = facts.nodes_of(event).into_iter();
        let operation = nodes.find_map(|node| invocations.range((node, 0)..=(node, record.at_ns)).next_back());
        // What the failing node has done must not hide behind what another replica did earlier.
        let is_own = is_on_failing_node(facts, record);
        // Nor must what a node does again after a fault.
        let faults_before = facts.spans.partition_point(|span| span.event < event);
        let period = (record.kind == Kind::Event).then_some(faults_before);
        (record.kind, is_own, period, facts.disturbances.contains_key(&event), operation, content(facts, record))
    })
}

/// The time in nanoseconds between a group and the failure, or the nearest cited operation.
fn distance(facts: &Facts<'_>, group: &Group) -> u64 {
    let failed_ns = facts.failure.at_ns;
    let cited = facts.cited.iter().map(|&op| &facts.history[op]);
    let mut spans = Vec::from_iter(cited.map(|line| line.invoked_ns..line.ended_ns.unwrap_or(line.invoked_ns)));
    spans.push(failed_ns..failed_ns);

    let times = group.iter().map(|&event| facts.run.records[event].at_ns);
    let distances =
        times.flat_map(|at_ns| spans.iter().map(move |span| at_ns.abs_diff(at_ns.clamp(span.start, span.end))));
    distances.min().expect("a group has an event")
}

/// The disk operations on the files that are subjects, and the last operations of the same disk. They let the reader
/// see whether a sync is missing.
pub(in super::super) fn file_operations(facts: &Facts<'_>) -> Vec<Group> {
    let subjects = facts.subjects.list.iter().filter(|subject| subject.name == "path");
    let paths = Vec::from_iter(subjects.map(|subject| subject.value.text()));
    let on_files =
        facts.latest_events(|record| is_disk_operation(record) && paths.iter().any(|path| record.text.contains(path)));
    let mut groups = group_and_mix(facts, on_files, 1);

    if let Some(latest) = groups.first() {
        let node = &facts.run.records[latest[0]].node;
        let on_same_disk = facts.latest_events(|record| is_disk_operation(record) && record.node == *node);
        groups.extend(singletons(on_same_disk.take(LAST_DISK_OPERATIONS)));
    }
    groups
}
