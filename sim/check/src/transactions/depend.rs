//! How committed transactions depend on each other.

use super::graph::{Edges, Graph, Kind, Node};
use super::index::{Index, KeyId, Read};
use super::{Access, Status, Transaction, Value};

/// The dependencies between the committed transactions of a history (Adya 1999, section 3.1; Elle, section 4), and
/// their orders by process and in real time.
pub(super) fn dependencies(index: &Index) -> Graph {
    let mut edges = Edges::of(index.history.len());
    lists(index, &mut edges);
    if index.has_registers {
        registers(index, &mut edges);
    }
    sessions(index, &mut edges);
    real_time(index, &mut edges);
    edges.finish()
}

fn lists(index: &Index, edges: &mut Edges) {
    // By key, the transactions that read the longest known list. All unread writes come after them.
    let mut readers: Vec<(KeyId, (Node, Kind))> = Vec::new();
    let mut late: Vec<(KeyId, Node)> = Vec::new();
    for (node, transaction) in index.committed() {
        for access in &transaction.accesses {
            if let Access::Append { key, value } = access {
                let key = index.id(*key);
                if index.write(key, *value).is_some_and(|write| !write.is_seen) {
                    late.push((key, node));
                }
            }
            for Read { key, list, is_missing } in index.lists(access) {
                if index.orders[key as usize].has_duplicate || !index.is_in_order(key, list) {
                    continue;
                }
                if let Some(by) = list.last().and_then(|value| index.committed_writer(key, *value)) {
                    edges.add(by, node, Kind::WriteRead);
                }
                let kind = if is_missing { Kind::Predicate } else { Kind::ReadWrite };
                match index.next_writer(key, list.len()) {
                    Some(by) => edges.add(node, by, kind),
                    None => readers.push((key, (node, kind))),
                }
            }
        }
    }
    for (key, order) in (0..).zip(&index.orders).filter(|(_, order)| !order.has_duplicate) {
        let writers: Vec<Node> = order.values.iter().filter_map(|value| index.committed_writer(key, *value)).collect();
        for pair in writers.windows(2) {
            edges.add(pair[0], pair[1], Kind::WriteWrite);
        }
        if let Some(&last) = writers.last() {
            readers.push((key, (last, Kind::WriteWrite)));
        }
    }
    connect(readers, late, edges);
}

/// A version of a register: its key and its value.
type Version = (KeyId, Option<Value>);

fn registers(index: &Index, edges: &mut Edges) {
    let mut readers: Vec<(Version, (Node, Kind))> = Vec::new();
    let mut writers: Vec<(Version, Node)> = Vec::new();
    for (node, transaction) in index.committed() {
        // The versions that the transaction has read so far and not overwritten.
        let mut last: Vec<Version> = Vec::new();
        for access in &transaction.accesses {
            match access {
                Access::Read { key, found: Some(found) } => {
                    let version = (index.id(*key), *found);
                    let writer = found.and_then(|value| index.write(version.0, value)).map(|write| write.by);
                    if writer == Some(node) {
                        continue;
                    }
                    if let Some(by) = writer.filter(|by| index.is_committed(*by)) {
                        edges.add(by, node, Kind::WriteRead);
                    }
                    readers.push((version, (node, Kind::ReadWrite)));
                    last.push(version);
                }
                Access::Write { key, .. } => {
                    let key = index.id(*key);
                    // Every write follows the initial state and the version that its transaction has read.
                    writers.push(((key, None), node));
                    writers.extend(last.iter().filter(|(of, _)| *of == key).map(|version| (*version, node)));
                    last.retain(|(of, _)| *of != key);
                }
                _ => {}
            }
        }
    }
    connect(readers, writers, edges);
}

/// Adds an edge from each source to each target with the same key.
fn connect<K: Ord + Copy>(mut sources: Vec<(K, (Node, Kind))>, mut targets: Vec<(K, Node)>, edges: &mut Edges) {
    sources.sort_unstable();
    sources.dedup();
    targets.sort_unstable();
    targets.dedup();
    let mut sources = &sources[..];
    for targets in targets.chunk_by(|(a, _), (b, _)| a == b) {
        let key = targets[0].0;
        sources = &sources[sources.partition_point(|(of, _)| *of < key)..];
        let (of_key, rest) = sources.split_at(sources.partition_point(|(of, _)| *of == key));
        sources = rest;
        if !of_key.is_empty() {
            let of_key: Vec<(Node, Kind)> = of_key.iter().map(|(_, source)| *source).collect();
            let targets: Vec<Node> = targets.iter().map(|(_, node)| *node).collect();
            edges.add_all(&of_key, &targets);
        }
    }
}

/// A transaction follows the last one that its process had committed. One with an unknown outcome precedes nothing,
/// because it may take effect at any later time.
fn sessions(index: &Index, edges: &mut Edges) {
    let mut nodes: Vec<(u32, u64, Node)> = index.committed().map(|(node, t)| (t.process, t.invoked, node)).collect();
    nodes.sort_unstable();
    for session in nodes.chunk_by(|a, b| a.0 == b.0) {
        let mut last = None;
        for &(_, invoked, node) in session {
            if let Some((before, _)) = last.filter(|(_, at)| *at <= invoked) {
                edges.add(before, node, Kind::Session);
            }
            if let Status::Committed { at } = index.history[node as usize].status {
                last = Some((node, at));
            }
        }
    }
}

/// A transaction that was committed strictly before another one was invoked comes first. A chain of nodes between them
/// takes the place of an edge for each pair.
fn real_time(index: &Index, edges: &mut Edges) {
    let mut invoked: Vec<(u64, Node)> = index.committed().map(|(node, t)| (t.invoked, node)).collect();
    let end = |(node, t): (Node, &Transaction)| t.status.committed_at().map(|at| (at.max(t.invoked), node));
    let mut ended: Vec<(u64, Node)> = index.committed().filter_map(end).collect();
    invoked.sort_unstable();
    ended.sort_unstable();
    let mut ended = ended.into_iter().peekable();
    let mut last = None;
    for (at, node) in invoked {
        if ended.peek().is_some_and(|(end, _)| *end < at) {
            let link = edges.node();
            while let Some((_, before)) = ended.next_if(|(end, _)| *end < at) {
                edges.add(before, link, Kind::RealTime);
            }
            if let Some(last) = last {
                edges.add(last, link, Kind::Auxiliary);
            }
            last = Some(link);
        }
        if let Some(last) = last {
            edges.add(last, node, Kind::Auxiliary);
        }
    }
}
