//! The rules for faults. All faults are told, because a shrunk run has only those that its failure needs.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use seedbed::Mutation;
use seedbed::trace::{Down, Kind, Payload, Record, Unsynced};

use super::facts::Facts;
use super::groups::{Group, by_turns, lists, singly};
use crate::report::explain::losses;

/// More faults than this would fill the story. Only a run that has not been shrunk has so many.
pub(super) const MAX_FAULTS: usize = 20;

/// The faults, those nearest to the damage first.
pub(super) fn injected(facts: &Facts<'_>) -> Vec<Group> {
    let mut faults = Vec::from_iter(facts.faults());
    faults.sort_by_key(|span| span.distance(facts.damaged_ns()));
    singly(faults.iter().take(MAX_FAULTS).map(|span| span.event))
}

/// What actions have done. An action draws its arguments while it runs, so only its requests show them. The action of a
/// program notes its command and the output, outside of any operation.
pub(super) fn actions(facts: &Facts<'_>) -> Vec<Group> {
    let requests = Vec::from_iter(injected(facts).iter().map(|fault| requests(facts, fault[0])));
    let notes = facts.events(|record| {
        let is_note = matches!(record.payload, Payload::Request { .. } | Payload::Reply { .. });
        is_note && !facts.is_of_client(record) && facts.faults().any(|fault| fault.from <= record.at_ns)
    });
    singly(notes.take(4).chain(by_turns(&requests, 2)))
}

/// The different messages of the task that a fault has started, if any. The longest come first, because the others only
/// open a session or ask for the state.
fn requests(facts: &Facts<'_>, fault: usize) -> Vec<usize> {
    let records = &facts.run.records;
    // Only the first poll of a task has no cause but the one that has spawned it.
    let is_start = |&event: &usize| records[event].kind == Kind::Poll && records[event].causes == [fault as u64];
    let Some(start) = (fault..facts.at).find(is_start) else { return Vec::new() };
    let mut effects = BTreeSet::from([start]);
    for event in (start..facts.at).filter(|&event| records[event].node == records[start].node) {
        if records[event].causes.iter().any(|&cause| effects.contains(&(cause as usize))) {
            effects.insert(event);
        }
    }
    let sent = |event: usize| records[event].message().filter(|it| it.segment.is_none() && it.lost.is_none());
    // Of equal requests, the last one has reached the right server.
    let last = BTreeMap::from_iter(effects.into_iter().filter_map(|event| Some((&sent(event)?.content, event))));
    let mut last = Vec::from_iter(last);
    last.sort_by_key(|(content, _)| Reverse(content.len()));
    last.into_iter().map(|(_, event)| event).collect()
}

/// What faults have done inside the nodes: lost files, failed disk operations, failpoints and exits. Each is told
/// however long ago it was, because damage stays until it is read.
pub(super) fn consequences(facts: &Facts<'_>) -> Vec<Group> {
    let records = &facts.run.records;
    let crashes = Vec::from_iter(losses::of(facts.run).into_iter().filter(|crash| crash.summary < facts.at));
    let summaries = BTreeSet::from_iter(crashes.iter().map(|crash| crash.summary));
    let kind = |record: &Record| match &record.payload {
        Payload::DiskFault { kind, .. } => Some(kind.clone()),
        Payload::Down(Down::Exited) => Some(record.text.clone()),
        // A mutation is a planted bug, which a story does not give away.
        Payload::None if record.kind == Kind::Fault && record.node.is_some() => {
            Some(record.text.clone()).filter(|name| Mutation::named(name).is_none())
        }
        _ => None,
    };
    let mut inside = Vec::from_iter(facts.events(|it| kind(it).is_some()).filter(|it| !summaries.contains(it)));
    inside.sort_by_key(|event| records[*event].node.as_deref() != facts.node);
    by_turns(&[lost_files(facts, crashes), lists(inside, |&event| kind(&records[event]))], MAX_FAULTS)
}

/// The files that one crash of each node has damaged: the first since the damage, or else the last. The nodes of a
/// cluster mostly lose the same files, which then share a sentence.
fn lost_files(facts: &Facts<'_>, mut crashes: Vec<losses::Crash<'_>>) -> Vec<Group> {
    let damaged_ns = facts.damaged_ns();
    crashes.sort_by_key(|crash| (crash.at_ns < damaged_ns, crash.at_ns.abs_diff(damaged_ns)));
    let of_nodes = lists(crashes, |crash| crash.node);
    let losses = Vec::from_iter(of_nodes.iter().map(|crashes| crashes[0].losses.iter().map(|it| it.0).collect()));
    lists(by_turns(&losses, MAX_FAULTS), |&event| match &facts.run.records[event].payload {
        Payload::Unsynced(lost) => match &**lost {
            Unsynced::Data { path, .. } => path.clone(),
            name => name.to_string(),
        },
        _ => String::new(),
    })
}
