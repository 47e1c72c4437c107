//! Sets of blocks that have been reached.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The blocks that runs have reached, in each executable that they have started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReachedCode {
    /// The key is the XXH3-128 hash of the executable, in hexadecimal.
    pub executables: BTreeMap<String, ReachedBlocks>,
}

/// The blocks of one executable that runs have reached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReachedBlocks {
    /// The path of the executable on the host. Of several paths with the same contents, it is the first in sort order.
    pub path: PathBuf,
    /// One bit for each block.
    pub bits: Vec<u64>,
}

impl ReachedCode {
    /// Adds the blocks of other runs. The result does not depend on the order of the additions, or on repetitions.
    pub fn add(&mut self, other: ReachedCode) {
        for (hash, blocks) in other.executables {
            match self.executables.entry(hash) {
                Entry::Vacant(entry) => {
                    entry.insert(blocks);
                }
                Entry::Occupied(entry) => entry.into_mut().add(blocks),
            }
        }
    }
}

impl ReachedBlocks {
    fn add(&mut self, other: ReachedBlocks) {
        for (word, other_word) in self.bits.iter_mut().zip(other.bits) {
            *word |= other_word;
        }
        if other.path < self.path {
            self.path = other.path;
        }
    }

    /// Returns whether the block with this number has been reached.
    pub fn contains(&self, block: u32) -> bool {
        let index = (block / u64::BITS) as usize;
        let mask = 1 << (block % u64::BITS);
        self.bits.get(index).is_some_and(|word| word & mask != 0)
    }
}
