//! A Merkle tree over the positions of keys, by which two nodes find the keys that differ without sending all (Merkle
//! 1987; Dynamo, section 4.7).
//!
//! The hash of a span is the XOR of the hashes of its keys. So an update costs one step per level, and a rebuilt tree
//! equals one that was updated incrementally. The hash need not resist an adversary.

use std::ops::RangeInclusive;

use seedbed::collections::Map;
use serde::{Deserialize, Serialize};

/// A node of the tree: the range of positions with a common prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Span {
    bits: u8,
    first: u64,
}

/// A child's prefix is so many bits longer: the fan-out is 16.
const STEP: u8 = 4;

/// How many levels there are below the top.
const LEVELS: u8 = 4;

impl Span {
    /// One of 2^`bits` spans of the same size, by its number.
    pub fn top(number: u32, bits: u8) -> Span {
        Span { bits, first: if bits == 0 { 0 } else { u64::from(number) << (64 - bits) } }
    }

    fn around(position: u64, bits: u8) -> Span {
        Span { bits, first: if bits == 0 { 0 } else { position >> (64 - bits) << (64 - bits) } }
    }

    /// Its positions.
    pub fn positions(self) -> RangeInclusive<u64> {
        self.first..=self.first | u64::MAX.checked_shr(self.bits.into()).unwrap_or(0)
    }

    /// Its 16 children.
    pub fn children(self) -> impl Iterator<Item = Span> {
        let bits = self.bits + STEP;
        (0..1_u64 << STEP).map(move |nth| Span { bits, first: self.first | nth << (64 - bits) })
    }
}

/// The summary of a span's keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest {
    /// Equal for equal contents.
    pub hash: u64,
    /// The number of keys.
    pub keys: u32,
}

/// The tree. It has no nodes for empty spans.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MerkleTree {
    top: u8,
    digests: Map<Span, Digest>,
}

impl MerkleTree {
    /// An empty tree whose largest spans have so many bits: at most 16.
    pub fn new(top: u8) -> MerkleTree {
        assert!(top <= 16, "{top} bits");
        MerkleTree { top, digests: Map::new() }
    }

    /// Inserts, removes or updates a key at this position, given its hash before and after.
    pub fn change(&mut self, position: u64, before: Option<u64>, after: Option<u64>) {
        for level in 0..=LEVELS {
            let span = Span::around(position, self.top + level * STEP);
            let digest = self.digests.entry(span).or_default();
            digest.hash ^= before.unwrap_or(0) ^ after.unwrap_or(0);
            digest.keys = digest.keys + u32::from(after.is_some()) - u32::from(before.is_some());
            if digest.keys == 0 {
                self.digests.remove(&span);
            }
        }
    }

    /// The summary of a span.
    pub fn digest(&self, span: Span) -> Digest {
        self.digests.get(&span).copied().unwrap_or_default()
    }

    /// Whether a span is an inner node of the tree.
    pub fn has_children(&self, span: Span) -> bool {
        span.bits < self.top + LEVELS * STEP
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_children_are_the_span() {
        for span in [Span::top(0, 0), Span::top(5, 3), Span::top(0xffff, 16)] {
            let children: Vec<Span> = span.children().collect();
            assert_eq!(children[0].positions().start(), span.positions().start());
            assert_eq!(children[15].positions().end(), span.positions().end());
            let are_neighbours = |pair: &[Span]| pair[0].positions().end() + 1 == *pair[1].positions().start();
            assert!(children.windows(2).all(are_neighbours));
        }
    }

    proptest! {
        #![proptest_config(seeds::cases(20, 500))]

        /// An incrementally updated tree equals a rebuilt one.
        #[test]
        fn updates_equal_a_rebuild(changes in prop::collection::vec((any::<u8>(), prop::option::of(1..4_u64)), 1..60)) {
            let position = |key: u8| u64::from(key).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let mut kept = MerkleTree::new(3);
            let mut keys = Map::new();
            for (key, hash) in changes {
                let before = match hash { Some(hash) => keys.insert(key, hash), None => keys.remove(&key) };
                kept.change(position(key), before, hash);
            }
            let mut made = MerkleTree::new(3);
            keys.iter().for_each(|(key, hash)| made.change(position(*key), None, Some(*hash)));
            prop_assert_eq!(&kept, &made);
            for top in 0..8 {
                let span = Span::top(top, 3);
                let within = keys.keys().filter(|key| span.positions().contains(&position(**key)));
                prop_assert_eq!(kept.digest(span).keys as usize, within.count());
            }
        }
    }
}
