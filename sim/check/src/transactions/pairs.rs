//! Named anomalies of two transactions. Each implies a cycle, but is more specific.

use std::collections::BTreeMap;

use super::anomaly::{Found, Phenomenon};
use super::graph::Node;
use super::index::{Index, KeyId, Read};
use super::{Access, Key, Value};

/// Finds at most one of each kind among the transactions that are on cycles.
pub(super) fn find(index: &Index, is_suspect: &dyn Fn(Node) -> bool) -> Vec<Found> {
    lost_update(index, is_suspect).into_iter().chain(vanished(index, is_suspect)).collect()
}

/// Two transactions have read the same version of a key, and both have written it.
fn lost_update(index: &Index, is_suspect: &dyn Fn(Node) -> bool) -> Option<Found> {
    let mut updated: BTreeMap<(KeyId, Option<Value>), (Node, bool)> = BTreeMap::new();
    for (node, transaction) in index.committed().filter(|(node, _)| is_suspect(*node)) {
        // The versions read, each with whether a scan did not find the key.
        let mut seen: Vec<(KeyId, Option<Value>, bool)> = Vec::new();
        for access in &transaction.accesses {
            seen.extend(index.lists(access).iter().map(|read| (read.key, read.list.last().copied(), read.is_missing)));
            if let Access::Read { key, found: Some(found) } = access {
                seen.push((index.id(*key), *found, false));
            }
            let Some((key, value)) = access.written() else { continue };
            let id = index.id(key);
            for (_, version, is_missing) in seen.extract_if(.., |(of, ..)| *of == id) {
                let (first, was_missing) = *updated.entry((id, version)).or_insert((node, is_missing));
                if first != node {
                    let found = Found::plain(Phenomenon::LostUpdate, &[first, node], key, value);
                    return Some(Found { is_phantom: is_missing || was_missing, ..found });
                }
            }
        }
    }
    None
}

/// A transaction observes one write of another transaction, and later misses a second write of that transaction.
fn vanished(index: &Index, is_suspect: &dyn Fn(Node) -> bool) -> Option<Found> {
    for (node, transaction) in index.committed().filter(|(node, _)| is_suspect(*node)) {
        let mut observed: Vec<Node> = Vec::new();
        for access in &transaction.accesses {
            let mut reads = index.lists(access);
            if let Access::Read { key, found: Some(found) } = access {
                reads.push(Read { key: index.id(*key), list: found.as_slice(), is_missing: false });
            }
            // A register without a value is older than all writes. Of another one the order is not known.
            let shows_order = !matches!(access, Access::Read { found: Some(Some(_)), .. });
            for Read { key: id, list, is_missing } in reads {
                let is_missed = |(key, value): &(Key, Value)| index.id(*key) == id && !list.contains(value);
                for &writer in &observed {
                    if shows_order && let Some((key, value)) = index.transaction(writer).writes().find(is_missed) {
                        let found = Found::plain(Phenomenon::Vanished, &[node, writer], key, value);
                        return Some(Found { is_phantom: is_missing, ..found });
                    }
                }
                let writer = list.last().and_then(|value| index.committed_writer(id, *value));
                observed.extend(writer.filter(|by| *by != node));
            }
        }
    }
    None
}
