//! The crash states of a run, up to a bound.
//!
//! The number of remaining crash points is not known in advance. Each new state therefore gets a random rank at its
//! point, and the lowest ranks are kept. Every point has one state before any has two, and memory stays within the
//! bound.

use std::collections::{BTreeMap, BTreeSet};

use seedbed_core::base::NodeId;
use seedbed_core::base::seed::Key;
use seedbed_core::devices::disk::{ChosenState, Disk};

/// A point may have this many times more states than it has room for, since equal states come more than once.
const REPEATS: usize = 16;

pub(super) struct Sample<T> {
    bound: usize,
    key: Key,
    /// By rank, a draw and the point.
    kept: BTreeMap<(usize, u64, u64), T>,
    /// The states that were taken since the last acknowledgement, by their hashes.
    seen: BTreeSet<(NodeId, u64)>,
    acknowledged: u64,
    /// Whether a state was left out.
    pub is_cut: bool,
}

impl<T> Sample<T> {
    pub(super) fn new(bound: usize, key: Key) -> Sample<T> {
        Sample { bound, key, kept: BTreeMap::new(), seen: BTreeSet::new(), acknowledged: 0, is_cut: false }
    }

    /// The new states of a disk, each with its number, in the order of their ranks. `acknowledged` counts what the
    /// system has promised so far: after a promise, an old state may be wrong.
    pub(super) fn candidates(
        &mut self,
        point: u64,
        node: NodeId,
        disk: &Disk,
        acknowledged: u64,
    ) -> Vec<(u64, ChosenState)> {
        if std::mem::replace(&mut self.acknowledged, acknowledged) != acknowledged {
            self.seen.clear();
        }
        let room = match self.kept.last_key_value() {
            Some(((rank, ..), _)) if self.is_cut && self.kept.len() == self.bound => rank + 1,
            _ => self.bound,
        };
        let states = disk.crash_states();
        self.is_cut |= states.is_incomplete();
        let mut all = (1..).zip(states.all());
        let mut new = BTreeMap::new();
        let add = |new: &mut BTreeMap<_, _>, (number, state): (u64, ChosenState)| {
            if !self.seen.contains(&(node, state.hash)) {
                new.entry(state.hash).or_insert((number, state));
            }
        };
        for state in all.by_ref().take(REPEATS * room) {
            add(&mut new, state);
            if new.len() > room {
                break;
            }
        }
        if let Some((next, _)) = all.next() {
            self.is_cut = true;
            // The first states differ only in the last blocks.
            for number in (next..).take(2 * room) {
                add(&mut new, (number, states.drawn(self.key.draw(point, number))));
            }
        }
        let mut new: Vec<_> = new.into_values().collect();
        new.sort_by_cached_key(|(number, _)| self.key.draw(point, *number).again().0);
        new
    }

    /// Keeps the candidates that have room, in place of states of a higher rank.
    pub(super) fn add(
        &mut self,
        (point, node): (u64, NodeId),
        candidates: Vec<(u64, ChosenState)>,
        mut take: impl FnMut(u64, ChosenState) -> T,
    ) {
        for (rank, (number, state)) in candidates.into_iter().enumerate() {
            let place = (rank, self.key.draw(point, 0).0, point);
            if self.kept.len() == self.bound {
                self.is_cut = true;
                match self.kept.last_entry().filter(|last| *last.key() > place) {
                    Some(last) => drop(last.remove()),
                    None => return,
                }
            }
            self.seen.insert((node, state.hash));
            self.kept.insert(place, take(number, state));
        }
    }

    pub(super) fn take(&mut self) -> Vec<T> {
        std::mem::take(&mut self.kept).into_values().collect()
    }
}
