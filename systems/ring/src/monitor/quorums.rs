//! The rules of a coordinator (Dynamo, sections 4.5 and 4.6).

use seedbed::collections::{Map, Set};
use seedbed::event::note;
use seedbed::{NodeId, always, group};

use super::{Call, versions};
use crate::members::Status;
use crate::messages::{Reply, Request};
use crate::notes::Acknowledged;
use crate::server::Node;
use crate::version::Versions;

/// The owners of which a read needs a quorum: the present ones, and with strict quorums the next ones too.
fn read_rings<'a>(node: &'a Node, key: &str) -> [&'a [NodeId]; 2] {
    let rings = &node.monitor.step().rings;
    let [now, next] = rings.owners(rings.layout.partition_of(key));
    if node.params.sloppy { [now, now] } else { [now, next] }
}

/// The answers of the owners so far. `own` is the coordinator's copy.
fn answers<'a>(node: &Node, rings: [&[NodeId]; 2], own: &'a Versions, calls: &'a [Call]) -> Map<NodeId, &'a Versions> {
    let mut answers = Map::from([(node.me, own)]);
    for call in calls {
        if let Some(Reply::Versions(versions)) = &call.reply {
            answers.insert(call.to, versions);
        }
    }
    answers.retain(|from, _| rings.iter().any(|owners| owners.contains(from)));
    answers
}

/// A read succeeds exactly if a quorum has answered. It returns the merge of the answers so far.
pub(crate) fn read(node: &Node, key: &str, own: &Versions, reply: &Reply) {
    let calls = node.monitor.step().calls.borrow();
    let rings = read_rings(node, key);
    let answers = answers(node, rings, own, &calls);
    let missing = |of: &[NodeId]| of.iter().filter(|owner| !answers.contains_key(*owner)).count();
    let has_quorum = rings.iter().all(|of| missing(of) <= of.len().saturating_sub(node.params.read_quorum()));
    let Reply::Found { versions: all, is_complete, .. } = reply else {
        return always!(
            !has_quorum,
            "ring.read-with-quorum-succeeds",
            key,
            "fails a read of {key}, although {:?} have answered",
            Vec::from_iter(answers.keys())
        );
    };
    always!(
        has_quorum,
        "ring.read-has-quorum",
        key,
        "completes a read of {key}, although only {:?} of the owners {rings:?} have answered",
        Vec::from_iter(answers.keys())
    );
    always!(
        *is_complete == rings.iter().all(|of| missing(of) == 0),
        "ring.complete-read-has-all-owners",
        key,
        "misreports whether all owners of {key} have answered: {:?} of {rings:?} have",
        Vec::from_iter(answers.keys())
    );
    versions::merged(key, &answers.values().copied().collect::<Vec<_>>(), all, node.params.conflicts);
}

/// A successful read asks all owners, and sends the merge of all answers to each owner that had less.
pub(crate) fn repaired(node: &Node, key: &str, own: &Versions, all: &Versions) {
    let calls = node.monitor.step().calls.borrow();
    let rings = read_rings(node, key);
    let reads: Vec<&Call> = calls.iter().filter(|call| matches!(call.request, Request::Read(_))).collect();
    coordinates(node, key, &rings.concat().into_iter().collect(), &reads);
    let answers = answers(node, rings, own, &calls);
    if answers.values().all(|versions| *versions == all) {
        return;
    }
    versions::merged(key, &answers.values().copied().collect::<Vec<_>>(), all, node.params.conflicts);
    for (owner, _) in answers.iter().filter(|(_, versions)| **versions != all) {
        let is_repaired = calls.iter().any(|call| call.to == *owner && sends(call, key, all));
        always!(
            is_repaired,
            "ring.read-repairs-stale-owners",
            key,
            "does not repair the stale copy of {key} on {}",
            owner.name()
        );
    }
}

/// A write goes to the owners. With sloppy quorums, the first fallback nodes that answer replace the owners that do
/// not.
pub(crate) fn replicated(node: &Node, key: &str, versions: &Versions, as_hint: bool) {
    let step = node.monitor.step();
    let sloppy = node.params.sloppy;
    let calls = step.calls.borrow();
    let partition = step.rings.layout.partition_of(key);
    let rings = step.rings.owners(partition);
    let owners: Set<NodeId> = rings.concat().into_iter().collect();
    let takes_hints = sloppy && as_hint && step.status_of(node.me) < Some(Status::Draining);
    always!(
        owners.contains(&node.me) || takes_hints,
        "ring.owners-coordinate-writes",
        key,
        "coordinates a write of {key}, whose owners are {owners:?}"
    );
    let writes: Vec<&Call> = calls.iter().filter(|call| sends(call, key, versions)).collect();
    coordinates(node, key, &owners, &writes);
    let stored = stored(node, key, versions);

    // The fallbacks are asked in their order, until one has stored the write for each silent owner.
    let mut lacks = if sloppy { owners.difference(&stored).count() } else { 0 };
    for other in step.rings.now.fallbacks(partition).into_iter().filter(|of| *of != node.me && !owners.contains(of)) {
        let is_asked = writes.iter().any(|call| call.to == other);
        let is_right = if lacks > 0 { is_asked || !step.was_alive(node, other) } else { !is_asked };
        always!(
            is_right,
            "ring.fallbacks-replace-silent-owners",
            key,
            "{} the fallback {} while a write of {key} lacks {lacks} copies",
            if is_asked { "asks" } else { "skips" },
            other.name()
        );
        lacks -= usize::from(lacks > 0 && stored.contains(&other));
    }
}

/// The nodes that have stored a write so far.
fn stored(node: &Node, key: &str, versions: &Versions) -> Set<NodeId> {
    let calls = node.monitor.step().calls.borrow();
    calls
        .iter()
        .filter(|call| call.is_ok() && sends(call, key, versions))
        .map(|call| call.to)
        .chain([node.me])
        .collect()
}

/// A write is acknowledged exactly if enough different nodes have stored it.
pub(crate) fn written(node: &Node, key: &str, versions: &Versions, is_done: bool) {
    let step = node.monitor.step();
    let sloppy = node.params.sloppy;
    let rings = step.rings.owners(step.rings.layout.partition_of(key));
    let stored = stored(node, key, versions);
    let is_fallback = |other: &&NodeId| rings.iter().all(|owners| !owners.contains(other));
    // During a change of members, both the old and the new owners need a quorum. Hints count for either.
    let hints = if sloppy { stored.iter().filter(is_fallback).count() } else { 0 };
    let missing = |of: &[NodeId]| of.iter().filter(|owner| !stored.contains(*owner)).count();
    let has_quorum = rings.iter().all(|of| missing(of) <= hints + of.len().saturating_sub(node.params.write_quorum()));
    let is_due = has_quorum && (sloppy || node.view.is_current(&step.rings) && !node.has_stopped());
    always!(
        is_done == is_due,
        "ring.write-has-quorum",
        key,
        "{} a write of {key} that {stored:?} have stored; the owners are {rings:?}",
        if is_done { "acknowledges" } else { "does not acknowledge" }
    );
    if is_done {
        note(Acknowledged(key.to_owned(), versions.context().clone()));
    }
}

/// A coordinator has gossiped since its start, unless it was the only member, and has caught up. It asks all owners:
/// with sloppy quorums, all that are alive.
fn coordinates(node: &Node, key: &str, owners: &Set<NodeId>, calls: &[&Call]) {
    let step = node.monitor.step();
    let sloppy = node.params.sloppy;
    always!(
        node.monitor.records.has_heard.get() || group::home().nodes().len() == 1,
        "ring.coordinator-has-gossiped",
        key,
        "coordinates a request for {key} before it has gossiped"
    );
    always!(
        !node.is_behind(),
        "ring.coordinator-has-caught-up",
        key,
        "coordinates a request for {key} before it has caught up"
    );
    let is_due = |owner: &&NodeId| **owner != node.me && (!sloppy || step.was_alive(node, **owner));
    let skipped = owners.iter().filter(is_due).find(|owner| calls.iter().all(|call| call.to != **owner));
    always!(
        skipped.is_none(),
        "ring.all-owners-are-asked",
        key,
        "does not ask {}, which owns {key}",
        skipped.unwrap().name()
    );
    let changes = step.members.with(&[Status::Joining, Status::Leaving, Status::Removing]).len();
    always!(
        sloppy || changes <= 1 && calls.iter().all(|call| call.is_fenced),
        "ring.strict-quorums-are-fenced",
        key,
        "coordinates a request for {key} without a fence, or while several members change ({changes} do)"
    );
}

fn sends(call: &Call, key: &str, versions: &Versions) -> bool {
    matches!(&call.request, Request::Merge(entries) if entries.get(key) == Some(versions))
}
