//! The writes that a transaction of an anomaly did not see.

use super::explain::{Found, Phenomenon};
use super::graph::Node;
use super::index::Index;
use super::{Status, Value};
use crate::{Invocation, Missed};

/// `None` if the anomaly is of another kind, such as a read of an aborted write.
pub(super) fn of(found: &Found, index: &Index) -> Option<Missed> {
    let transaction = |node: Node| &index.history[node as usize];
    let committed = |node: Node| match transaction(node).status {
        Status::Committed { at } => at,
        Status::Aborted | Status::Unknown => u64::MAX,
    };
    let (reader, writers) = match (found.phenomenon, &found.steps[..]) {
        (Phenomenon::Vanished, [reader, writer]) => (reader.node, vec![writer.node]),
        (Phenomenon::LostUpdate | Phenomenon::IncompatibleOrder, [one, other]) => {
            let mut both = [one.node, other.node];
            both.sort_by_key(|node| committed(*node));
            let [earlier, later] = both;
            if found.phenomenon == Phenomenon::LostUpdate {
                (later, vec![earlier])
            } else {
                let kept = list(found, index, later);
                let gone = list(found, index, earlier).into_iter().filter(|value| !kept.contains(value));
                (later, gone.filter_map(|value| Some(index.write(index.id(found.key), value)?.by)).collect())
            }
        }
        // Of several anti-dependencies, that whose write was committed longest before its reader began.
        (_, steps) => {
            let edges = steps.iter().zip(steps.iter().cycle().skip(1)).filter(|(from, _)| from.kind.is_anti());
            let age =
                |reader: Node, writer: Node| i128::from(transaction(reader).invoked) - i128::from(committed(writer));
            let (reader, writer) = edges.max_by_key(|(reader, writer)| age(reader.node, writer.node))?;
            (reader.node, vec![writer.node])
        }
    };
    let invocation =
        |node: Node| Invocation { process: transaction(node).process, invoked_ns: transaction(node).invoked };
    let mut writes: Vec<Invocation> = writers.into_iter().map(invocation).collect();
    writes.dedup();
    (!writes.is_empty()).then(|| Missed { writes, by: invocation(reader) })
}

/// The last list that a transaction has read of the anomaly's key.
fn list(found: &Found, index: &Index, node: Node) -> Vec<Value> {
    let mut last = Vec::new();
    for access in &index.history[node as usize].accesses {
        index.each_list(access, |read| {
            if index.key(read.key) == found.key {
                last = read.list.to_vec();
            }
        });
    }
    last
}
