//! The writes that a transaction of an anomaly did not see.

use super::Value;
use super::anomaly::{Found, Phenomenon};
use super::graph::{Kind, Node};
use super::index::{Index, Read};
use crate::{Invocation, Missed};

/// `None` if the anomaly is of another kind, such as a read of an aborted write.
pub(super) fn of(found: &Found, index: &Index) -> Option<Missed> {
    let transaction = |node: Node| index.transaction(node);
    let committed = |node: Node| committed(index, node);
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
                let gone = list(found, index, earlier).iter().filter(|value| !kept.contains(value));
                let writes = gone.filter_map(|value| index.write(index.id(found.key), *value));
                (later, writes.map(|write| write.by).collect())
            }
        }
        (_, steps) => {
            let edges = steps.iter().zip(steps.iter().cycle().skip(1));
            // A lost append is in no list, so it is ordered after the appends that were made later. The cycle's
            // anti-dependency may then involve a write that has survived.
            let mut overtaken = edges.clone().filter(|(from, to)| {
                from.kind == Kind::WriteWrite && committed(to.node) < transaction(from.node).invoked
            });
            let lost = overtaken.find_map(|(_, writer)| first_to_miss(index, writer.node).zip(Some(writer.node)));
            // Of several anti-dependencies, that whose write was committed longest before its reader began.
            let anti = edges.filter(|(from, _)| from.kind.is_anti()).map(|(reader, writer)| (reader.node, writer.node));
            let age =
                |reader: Node, writer: Node| i128::from(transaction(reader).invoked) - i128::from(committed(writer));
            let (reader, writer) = lost.or_else(|| anti.max_by_key(|(reader, writer)| age(*reader, *writer)))?;
            (reader, vec![writer])
        }
    };
    let invocation =
        |node: Node| Invocation { process: transaction(node).process, invoked_ns: transaction(node).invoked };
    let mut writes: Vec<Invocation> = writers.into_iter().map(invocation).collect();
    writes.dedup();
    (!writes.is_empty()).then(|| Missed { writes, by: invocation(reader) })
}

/// The time at which a transaction was committed; `u64::MAX` unless it is known to have been.
fn committed(index: &Index, node: Node) -> u64 {
    index.transaction(node).status.committed_at().unwrap_or(u64::MAX)
}

/// The first transaction that began after `writer` was committed, and read a list without a value that it appended.
fn first_to_miss(index: &Index, writer: Node) -> Option<Node> {
    let lacks_a_write = |read: Read| {
        let mut writes = index.transaction(writer).writes();
        writes.any(|(key, value)| key == index.key(read.key) && !read.list.contains(&value))
    };
    let later = index.committed().filter(|(_, reader)| reader.invoked > committed(index, writer));
    let readers = later.map(|(node, _)| node).filter(|node| index.lists_of(*node).any(lacks_a_write));
    readers.min_by_key(|node| committed(index, *node))
}

/// The last list that a transaction has read of the anomaly's key.
fn list<'h>(found: &Found, index: &Index<'h>, node: Node) -> &'h [Value] {
    index.lists_of(node).filter(|read| index.key(read.key) == found.key).last().map_or(&[], |read| read.list)
}
