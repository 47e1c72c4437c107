//! Named anomalies of two transactions. Each implies a cycle, but is more specific.

use std::collections::BTreeMap;

use super::explain::{Found, Phenomenon};
use super::graph::Node;
use super::index::{Index, KeyId, Read};
use super::{Access, Value};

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
            index.each_list(access, |read| seen.push((read.key, read.list.last().copied(), read.is_missing)));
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
            let mut lists = Vec::new();
            index.each_list(access, |Read { key, list, is_missing }| {
                lists.push((key, list.to_vec(), true, is_missing));
            });
            if let Access::Read { key, found: Some(found) } = access {
                // A register without a value is older than all writes. Of another one the order is not known.
                lists.push((index.id(*key), found.iter().copied().collect(), found.is_none(), false));
            }
            for (id, seen, is_history, is_phantom) in lists {
                for writer in observed.iter().filter(|_| is_history) {
                    let mut writes = index.history[*writer as usize].accesses.iter().filter_map(Access::written);
                    let missed = writes.find(|(key, value)| index.id(*key) == id && !seen.contains(value));
                    if let Some((key, value)) = missed {
                        let found = Found::plain(Phenomenon::Vanished, &[node, *writer], key, value);
                        return Some(Found { is_phantom, ..found });
                    }
                }
                let writer = seen.last().and_then(|value| index.write(id, *value)).map(|write| write.by);
                observed.extend(writer.filter(|by| *by != node && index.is_committed(*by)));
            }
        }
    }
    None
}
