//! The coverage of a run, as a set of hashed features.
//!
//! A feature is a pair of names. The pairs are hashed into 2¹⁶ buckets, as a fuzzer does with edges (AFL's bitmap). A
//! scenario reaches a few thousand features, so collisions hide a few percent.

use crate::base::NodeId;
use crate::base::seed::{GOLDEN_RATIO, fold};
use crate::trace::digest::hash_bytes;

const WORDS: usize = (1 << u16::BITS) / 64;

#[derive(Clone, Copy)]
enum Feature {
    /// Two consecutive events of one node.
    Sequence,
    /// Two neighbouring events of different nodes, in their order.
    Interleaving,
    /// A kind of fault, and the last event of a node that it hits.
    Fault,
    /// A `sometimes!` or `reachable!` that held.
    Probe,
}

/// What a run has covered so far.
pub struct Coverage {
    buckets: Vec<u64>,
    /// The name hash of each node's last event.
    last_of: Vec<u64>,
    /// The node of the last event.
    last: NodeId,
}

impl Coverage {
    /// The coverage of a run with this many nodes, at its start.
    pub fn new(nodes: usize) -> Coverage {
        Coverage { buckets: vec![0; WORDS], last_of: vec![0; nodes], last: NodeId::new(0) }
    }

    /// Adds an event, by the hash of its name.
    #[inline]
    pub(crate) fn event(&mut self, node: NodeId, name: u64) {
        if self.last != node {
            self.add(Feature::Interleaving, self.last_of[self.last.index()], name);
        }
        self.add(Feature::Sequence, self.last_of[node.index()], name);
        (self.last, self.last_of[node.index()]) = (node, name);
    }

    pub(crate) fn fault(&mut self, node: NodeId, kind: &str) {
        self.add(Feature::Fault, self.last_of[node.index()], hash_bytes(kind.as_bytes()));
    }

    /// Adds the probes that held, and returns all buckets in order.
    pub fn finish(mut self, probes: &[String]) -> Vec<u16> {
        probes.iter().for_each(|name| self.add(Feature::Probe, 0, hash_bytes(name.as_bytes())));
        let mut buckets = Vec::new();
        for (index, mut word) in (0u16..).zip(self.buckets) {
            while word != 0 {
                buckets.push(index * 64 + word.trailing_zeros() as u16);
                word &= word - 1;
            }
        }
        buckets
    }

    #[inline]
    fn add(&mut self, feature: Feature, first: u64, second: u64) {
        let bucket = usize::from(fold(first ^ GOLDEN_RATIO, second ^ feature as u64) as u16);
        self.buckets[bucket / 64] |= 1 << (bucket % 64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The coverage of events on two nodes. `!` is a crash.
    fn of(steps: &[(u16, &str)]) -> Vec<u16> {
        let mut coverage = Coverage::new(2);
        for &(node, name) in steps {
            match name {
                "!" => coverage.fault(NodeId::new(node), "crash"),
                _ => coverage.event(NodeId::new(node), hash_bytes(name.as_bytes())),
            }
        }
        coverage.finish(&[])
    }

    #[test]
    fn orders_and_moments_count_and_repetitions_do_not() {
        assert_eq!(of(&[(0, "a"); 2]), of(&[(0, "a"); 9]));
        assert_ne!(of(&[(0, "a"), (0, "b")]), of(&[(0, "b"), (0, "a")]));
        assert_ne!(of(&[(0, "a"), (0, "b"), (1, "c")]), of(&[(0, "a"), (1, "c"), (0, "b")]));
        assert_ne!(of(&[(0, "a"), (0, "!"), (0, "b")]), of(&[(0, "a"), (0, "b"), (0, "!")]));
        assert_eq!(Coverage::new(1).finish(&["x", "y"].map(str::to_owned)).len(), 2);
    }
}
