//! The rules for faults and their effects. A story includes all faults, because a shrunk run has only those that its
//! failure needs.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use check::sort;
use seedbed::Mutation;
use seedbed::trace::{Down, Kind, Payload, Record, Unsynced};

use super::facts::Facts;
use super::groups::{Group, group_by, interleave, singletons};
use crate::report::explain::losses;

/// More faults than this would fill the story. Only a run that has not been shrunk has so many.
pub(super) const MAX_FAULTS: usize = 20;

/// The faults, those nearest to the damage first.
pub(super) fn injected(facts: &Facts<'_>) -> Vec<Group> {
    let mut faults = Vec::from_iter(facts.faults());
    sort::by_key(&mut faults, |span| span.distance(facts.damaged_ns()));
    singletons(faults.iter().take(MAX_FAULTS).map(|span| span.event))
}

/// The requests that actions have made. An action draws its arguments while it runs, so only its requests show them.
/// For a program, the action records its command and the output as notes that belong to no operation.
pub(super) fn actions(facts: &Facts<'_>) -> Vec<Group> {
    let requests = Vec::from_iter(injected(facts).iter().map(|fault| requests(facts, fault[0])));
    let notes = facts.events(|record| {
        let is_note = matches!(record.payload, Payload::Request { .. } | Payload::Reply { .. });
        is_note && !facts.is_of_client(record) && facts.faults().any(|fault| fault.from <= record.at_ns)
    });
    singletons(notes.take(4).chain(interleave(&requests, 2)))
}

/// The distinct messages of the task that a fault has started, if any. The longest come first, because the shorter ones
/// usually only open a session or ask for the state.
fn requests(facts: &Facts<'_>, fault: usize) -> Vec<usize> {
    let records = &facts.run.records;
    // The first poll of the task is the only one whose sole cause is the fault.
    let is_start = |&event: &usize| records[event].kind == Kind::Poll && records[event].causes == [fault as u64];
    let Some(start) = (fault..facts.at).find(is_start) else { return Vec::new() };
    let mut effects = BTreeSet::from([start]);
    for event in (start..facts.at).filter(|&event| records[event].node == records[start].node) {
        if records[event].causes.iter().any(|&cause| effects.contains(&(cause as usize))) {
            effects.insert(event);
        }
    }
    let sent = |event: usize| records[event].message().filter(|it| it.segment.is_none() && it.lost.is_none());
    // Keep the last of equal requests, which is the one that has reached the right server.
    let last = BTreeMap::from_iter(effects.into_iter().filter_map(|event| Some((&sent(event)?.content, event))));
    let mut last = Vec::from_iter(last);
    sort::by_key(&mut last, |(content, _)| Reverse(content.len()));
    last.into_iter().map(|(_, event)| event).collect()
}

/// The effects of faults inside the nodes: lost data, failed disk operations, failpoints and exits. They are included
/// however long ago they occurred, because damaged data has no effect until it is read.
pub(super) fn consequences(facts: &Facts<'_>) -> Vec<Group> {
    let records = &facts.run.records;
    let crashes = Vec::from_iter(losses::of(facts.run).into_iter().filter(|crash| crash.summary < facts.at));
    let summaries = BTreeSet::from_iter(crashes.iter().map(|crash| crash.summary));
    let kind = |record: &Record| match &record.payload {
        Payload::DiskFault { kind, .. } => Some(kind.clone()),
        Payload::Down(Down::Exited) => Some(record.text.clone()),
        // A failpoint. Mutations are left out, because they are planted bugs, which a story must not give away.
        Payload::None if record.kind == Kind::Fault && record.node.is_some() => {
            Some(record.text.clone()).filter(|name| Mutation::named(name).is_none())
        }
        _ => None,
    };
    let mut inside = Vec::from_iter(facts.events(|it| kind(it).is_some()).filter(|it| !summaries.contains(it)));
    // Those of the failing node come first.
    sort::by_key(&mut inside, |event| records[*event].node.as_deref() != facts.node);
    interleave(&[lost_files(facts, crashes), group_by(inside, |&event| kind(&records[event]))], MAX_FAULTS)
}

/// The files that each node has lost in one crash: its first crash after the damage, or else its last one before. The
/// nodes of a cluster often lose the same files, which then share a sentence.
fn lost_files(facts: &Facts<'_>, mut crashes: Vec<losses::Crash<'_>>) -> Vec<Group> {
    let damaged_ns = facts.damaged_ns();
    sort::by_key(&mut crashes, |crash| (crash.at_ns < damaged_ns, crash.at_ns.abs_diff(damaged_ns)));
    let of_nodes = group_by(crashes, |crash| crash.node);
    let losses =
        Vec::from_iter(of_nodes.iter().map(|crashes| crashes[0].losses.iter().map(|(event, _)| *event).collect()));
    group_by(interleave(&losses, MAX_FAULTS), |&event| match &facts.run.records[event].payload {
        Payload::Unsynced(lost) => match &**lost {
            Unsynced::Data { path, .. } => path.clone(),
            name => name.to_string(),
        },
        _ => String::new(),
    })
}
