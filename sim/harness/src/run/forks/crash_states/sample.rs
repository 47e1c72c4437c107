//! Chooses which enumerated crash states of a run are kept, if there are more than a bound.
//!
//! The states arrive one crash point at a time, and the number of remaining points is not known in advance. The states
//! of each point are therefore shuffled, and the position of a state in that order is its *rank*. The lowest ranks are
//! kept, so every point has one state before any has two.
//!
//! For example, with a bound of 4, a first point with five states keeps its ranks 0 to 3. A second such point then
//! replaces the ranks 3 and 2 by its own ranks 0 and 1.

use std::collections::{BTreeMap, BTreeSet};

use seedbed_core::base::NodeId;
use seedbed_core::base::seed::Key;
use seedbed_core::devices::disk::{ChosenState, Disk};

/// The number of states that are examined for each one that could be kept. An enumeration repeats equal states.
const EXAMINED_PER_SLOT: usize = 16;

/// The number of states that are drawn for each one that could be kept, if an enumeration is abandoned.
const DRAWN_PER_SLOT: usize = 2;

/// Orders the kept states. The greatest one is the first to be replaced.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Slot {
    rank: usize,
    /// A random number for each point, so that neither early nor late points are preferred within a rank.
    tie_breaker: u64,
    point: u64,
}

/// A crash state that may be kept.
pub(super) struct Candidate {
    /// Its number in the enumeration of its point, from 1.
    pub number: u64,
    pub state: ChosenState,
}

/// The states that are kept so far. `T` is what the caller stores for each.
pub(super) struct Sample<T> {
    bound: usize,
    /// The key of the random draws.
    key: Key,
    kept: BTreeMap<Slot, T>,
    /// The nodes and the hashes of the states that were taken since the last acknowledgement.
    seen: BTreeSet<(NodeId, u64)>,
    /// The number of acknowledgements at the latest point.
    acknowledged: u64,
    /// Whether a state was left out.
    pub is_cut: bool,
}

impl<T> Sample<T> {
    pub(super) fn new(bound: usize, key: Key) -> Sample<T> {
        Sample { bound, key, kept: BTreeMap::new(), seen: BTreeSet::new(), acknowledged: 0, is_cut: false }
    }

    /// Returns the new states of a disk, in the order of their ranks. `acknowledged` is the number of acknowledgements
    /// that the system has made so far.
    pub(super) fn candidates(&mut self, point: u64, node: NodeId, disk: &Disk, acknowledged: u64) -> Vec<Candidate> {
        // A state that was correct may lack data that has been acknowledged since, so it counts as new again.
        if self.acknowledged != acknowledged {
            self.acknowledged = acknowledged;
            self.seen.clear();
        }

        let room = self.room_for_point();
        let states = disk.crash_states();
        self.is_cut |= states.is_incomplete();

        let mut enumeration = (1..).zip(states.all());
        let mut by_hash = BTreeMap::new();
        for (number, state) in enumeration.by_ref().take(EXAMINED_PER_SLOT * room) {
            self.insert_if_new(&mut by_hash, node, Candidate { number, state });
            if by_hash.len() > room {
                break;
            }
        }

        // The first states of an enumeration differ only in the last blocks. If it is abandoned, drawn states stand in
        // for the rest.
        if let Some((next_number, _)) = enumeration.next() {
            self.is_cut = true;
            for number in (next_number..).take(DRAWN_PER_SLOT * room) {
                let state = states.drawn(self.key.draw(point, number));
                self.insert_if_new(&mut by_hash, node, Candidate { number, state });
            }
        }

        // Sorting by a random number shuffles the candidates.
        let mut candidates: Vec<Candidate> = by_hash.into_values().collect();
        candidates.sort_by_cached_key(|candidate| self.key.draw(point, candidate.number).again().0);
        candidates
    }

    /// Returns how many states of one more point could be kept. Once the sample has overflowed, no state has a chance
    /// whose rank is above all kept ones.
    fn room_for_point(&self) -> usize {
        match self.kept.last_key_value() {
            Some((last, _)) if self.is_cut && self.kept.len() == self.bound => last.rank + 1,
            _ => self.bound,
        }
    }

    fn insert_if_new(&self, by_hash: &mut BTreeMap<u64, Candidate>, node: NodeId, candidate: Candidate) {
        let hash = candidate.state.hash;
        if !self.seen.contains(&(node, hash)) {
            by_hash.entry(hash).or_insert(candidate);
        }
    }

    /// Keeps the [candidates](Sample::candidates) of a point as far as there is room, in place of states of a higher
    /// rank. `store` may copy a disk, so it is called only for the candidates that are kept.
    pub(super) fn add(
        &mut self,
        point: u64,
        node: NodeId,
        candidates: Vec<Candidate>,
        mut store: impl FnMut(Candidate) -> T,
    ) {
        let tie_breaker = self.key.draw(point, 0).0;
        for (rank, candidate) in candidates.into_iter().enumerate() {
            let slot = Slot { rank, tie_breaker, point };
            if self.kept.len() == self.bound {
                self.is_cut = true;
                let replaces_last = self.kept.last_key_value().is_some_and(|(last, _)| *last > slot);
                if !replaces_last {
                    return;
                }
                self.kept.pop_last();
            }
            self.seen.insert((node, candidate.state.hash));
            self.kept.insert(slot, store(candidate));
        }
    }

    pub(super) fn take(&mut self) -> Vec<T> {
        std::mem::take(&mut self.kept).into_values().collect()
    }
}
