//! The links of the network that a fault affects. A link has a direction, and is a pair of a sender and a receiver.

use super::Fault;
use crate::base::NodeId;

/// The directed links that a fault cuts.
pub(super) fn cut_by(fault: &Fault<Vec<NodeId>>, node_count: usize) -> Vec<(NodeId, NodeId)> {
    let mut links = Vec::new();
    match fault {
        Fault::Partition { groups, .. } => {
            for (i, group) in groups.iter().enumerate() {
                for other in &groups[i + 1..] {
                    links.extend(pairs(group, other).flat_map(|(a, b)| [(a, b), (b, a)]));
                }
            }
        }
        Fault::Isolate(nodes) => {
            for &a in nodes {
                for b in (0..node_count as u16).map(NodeId) {
                    // A pair of isolated nodes comes up twice in these loops, and `a < b` takes it only once.
                    if !nodes.contains(&b) || a < b {
                        links.extend([(a, b), (b, a)]);
                    }
                }
            }
        }
        Fault::Ring(nodes) => {
            for (i, &receiver) in nodes.iter().enumerate() {
                let neighbours = ring_neighbours(i, nodes.len());
                let cut = (0..nodes.len()).filter(|other| *other != i && !neighbours.contains(other));
                links.extend(cut.map(|other| (nodes[other], receiver)));
            }
        }
        Fault::OneWay { from, to } => links.extend(pairs(from, to)),
        _ => {}
    }
    links
}

/// The positions of the peers from which the node at `position` in a ring of `n` receives. These are its `n / 2`
/// nearest neighbours, which form a majority with it. They are taken from both sides in turn: in a ring of 7, node 0
/// receives from 1, 6 and 2.
fn ring_neighbours(position: usize, n: usize) -> Vec<usize> {
    let by_distance = (1..n).flat_map(|distance| [(position + distance) % n, (position + n - distance) % n]);
    let mut neighbours: Vec<usize> = Vec::new();
    for other in by_distance {
        if neighbours.len() < n / 2 && !neighbours.contains(&other) {
            neighbours.push(other);
        }
    }
    neighbours
}

/// The links from each node of one set to each other node of a second set.
pub(super) fn pairs(from: &[NodeId], to: &[NodeId]) -> impl Iterator<Item = (NodeId, NodeId)> {
    from.iter().flat_map(|&a| to.iter().filter(move |&&b| b != a).map(move |&b| (a, b)))
}
