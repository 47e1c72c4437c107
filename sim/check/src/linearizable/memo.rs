//! Memoization: the configurations that a search has visited.
//!
//! A *configuration* is the set of operations placed so far and the state they led to (Lowe 2017 §4). Two orders that
//! reach the same configuration have the same continuations, so only the first is followed. A configuration that
//! differs from an earlier one only by additional placed pending operations is not followed either: pending operations
//! need not be placed, so the earlier configuration has all its continuations. Without this rule, every pending
//! operation whose effect is lost would double the number of configurations.
//!
//! Hashing is fixed, and nothing ever iterates over a table, so no result depends on hash order.

use super::states::StateId;
use crate::hash::mix;

/// A bit vector with a window: all words before the window are equal, and all words after it are zero.
struct Words {
    words: Vec<u64>,
    /// The value of every word before the window.
    prefix: u64,
    from: usize,
    to: usize,
}

impl Words {
    fn new(bits: usize, prefix: u64) -> Self {
        Words { words: vec![0; bits.div_ceil(64)], prefix, from: 0, to: 0 }
    }

    fn contains(&self, bit: u32) -> bool {
        self.words[bit as usize / 64] & 1 << (bit % 64) != 0
    }

    fn toggle(&mut self, bit: u32) {
        let at = bit as usize / 64;
        self.words[at] ^= 1 << (bit % 64);
        self.from = self.from.min(at);
        self.to = self.to.max(at + 1);
        // The same bits always have the same window.
        while self.from < self.to && self.words[self.from] == self.prefix {
            self.from += 1;
        }
        while self.to > self.from && self.words[self.to - 1] == 0 {
            self.to -= 1;
        }
        if self.from == self.to && self.prefix == 0 {
            self.from = 0;
            self.to = 0;
        }
    }

    fn window(&self) -> &[u64] {
        &self.words[self.from..self.to]
    }

    /// The start and the length of the window, packed into one word.
    fn place(&self) -> u64 {
        (self.from as u64) << 32 | (self.to - self.from) as u64
    }
}

/// A set of operation numbers, one bit each.
///
/// The set carries an incremental hash of its completed operations (Zobrist 1970), so that hashing a configuration does
/// not read the whole set. Completed operations are numbered by invocation, so the set is a full prefix and a few more.
/// Few pending operations are placed.
pub(crate) struct BitSet {
    completed: Words,
    pending: Words,
    hash: u64,
    /// How many of the numbers are of completed operations.
    first_pending: u32,
}

impl BitSet {
    /// The empty set of numbers below `len`; those from `completed` on are of pending operations.
    pub(crate) fn new(len: usize, completed: usize) -> Self {
        let first_pending = u32::try_from(completed).expect("fewer than 2^31 operations");
        let pending = Words::new(len - completed, 0);
        let completed = Words::new(completed, u64::MAX);
        Self { completed, pending, hash: 0, first_pending }
    }

    /// Flips the membership of `number`.
    pub(crate) fn toggle(&mut self, number: u32) {
        match number.checked_sub(self.first_pending) {
            Some(pending) => self.pending.toggle(pending),
            None => {
                self.completed.toggle(number);
                self.hash ^= mix(u64::from(number) + 1);
            }
        }
    }

    /// Whether the set contains `number`.
    pub(crate) fn contains(&self, number: u32) -> bool {
        match number.checked_sub(self.first_pending) {
            Some(pending) => self.pending.contains(pending),
            None => self.completed.contains(number),
        }
    }
}

/// Words of a configuration before its windows: head, number and next, and the places of the windows.
const HEADER: usize = 4;

/// The cost of storing a word, in word comparisons. The default budget then allows at most 640 MB.
const STORE_COST: u64 = 64;

/// The configurations visited so far: an open-addressing table of chains over one flat array. A chain has the
/// configurations whose completed operations and state have the same hash.
pub(crate) struct Visited {
    /// Per configuration: the upper half of its hash above its state; its number above the place of the next one in its
    /// chain; the places of its two windows; and the windows.
    configurations: Vec<u64>,
    /// 1 + the place of the first configuration of the chain in this slot; 0 where it is free. A power of two long.
    slots: Vec<u32>,
    /// The number of stored configurations.
    len: usize,
    /// The number of hash chains.
    chains: usize,
    /// How many words were compared and stored, as work.
    work: u64,
}

impl Visited {
    /// An empty table.
    pub(crate) fn new() -> Self {
        Self { configurations: Vec::new(), slots: vec![0; 64], len: 0, chains: 0, work: 0 }
    }

    /// The work so far, in words compared.
    pub(crate) fn work(&self) -> u64 {
        self.work
    }

    /// Adds the configuration and returns its number. Returns `Err` with the number of a stored configuration that is
    /// equal, or has a subset of the pending operations.
    pub(crate) fn insert(&mut self, placed: &BitSet, state: StateId) -> Result<u32, u32> {
        // Half full at most: probe sequences stay short.
        if (self.chains + 1) * 2 > self.slots.len() {
            self.grow();
        }
        let hash = mix(placed.hash ^ mix(!u64::from(state)));
        let head = hash >> 32 << 32 | u64::from(state);
        let slot = self.slot(head);
        let first = self.slots[slot];
        let mut next = first;
        while next != 0 {
            let other = &self.configurations[next as usize - 1..];
            let (subsumes, compared) = subsumes(other, placed);
            self.work += compared;
            if subsumes {
                return Err((other[1] >> 32) as u32);
            }
            next = other[1] as u32;
        }
        let number = u32::try_from(self.len).expect("fewer than 2^32 configurations");
        let at = self.configurations.len();
        self.slots[slot] = u32::try_from(at + 1).expect("fewer than 2^32 words");
        self.chains += usize::from(first == 0);
        self.len += 1;
        let places = [placed.completed.place(), placed.pending.place()];
        self.configurations.extend([head, u64::from(number) << 32 | u64::from(first), places[0], places[1]]);
        self.configurations.extend_from_slice(placed.completed.window());
        self.configurations.extend_from_slice(placed.pending.window());
        self.work += (self.configurations.len() - at) as u64 * STORE_COST;
        Ok(number)
    }

    /// The slot of the chain with this head, or the free one where it would be.
    fn slot(&self, head: u64) -> usize {
        let mut slot = (head >> 32) as usize & (self.slots.len() - 1);
        while self.slots[slot] != 0 && self.configurations[self.slots[slot] as usize - 1] != head {
            slot = (slot + 1) & (self.slots.len() - 1);
        }
        slot
    }

    fn grow(&mut self) {
        let old = std::mem::take(&mut self.slots);
        self.slots = vec![0; old.len() * 2];
        for first in old.into_iter().filter(|first| *first != 0) {
            let slot = self.slot(self.configurations[first as usize - 1]);
            self.slots[slot] = first;
        }
    }
}

/// Whether the configuration at the start of the slice is a subset of `placed` and lacks only pending operations. Also
/// returns the number of words compared.
fn subsumes(configuration: &[u64], placed: &BitSet) -> (bool, u64) {
    let &[_, _, completed, pending, ref windows @ ..] = configuration else { return (false, 1) };
    let length = completed as u32 as usize;
    let pending_from = (pending >> 32) as usize;
    let pending_length = pending as u32 as usize;
    let compared = (HEADER + length) as u64;
    if completed != placed.completed.place() || windows[..length] != *placed.completed.window() {
        return (false, compared);
    }
    let fewer = &windows[length..length + pending_length];
    let more = |at: usize| placed.pending.words[at];
    let subsumes = fewer.iter().enumerate().all(|(at, &fewer)| fewer & !more(pending_from + at) == 0);
    (subsumes, compared + pending_length as u64)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_configuration_is_new_once_per_set_and_state() {
        let mut visited = Visited::new();
        let mut placed = BitSet::new(130, 130);
        for round in [true, false] {
            for number in 0..130 {
                placed.toggle(number);
                for state in 0..20 {
                    assert_eq!(visited.insert(&placed, state).is_ok(), round, "{number} {state}");
                }
            }
            for number in 0..130 {
                placed.toggle(number);
            }
        }
        assert_eq!(visited.len, 130 * 20);
    }

    #[test]
    fn more_pending_operations_make_no_new_configuration() {
        let mut visited = Visited::new();
        let mut placed = BitSet::new(140, 70);
        placed.toggle(3);
        placed.toggle(90);
        assert!(visited.insert(&placed, 1).is_ok());
        placed.toggle(75);
        assert!(visited.insert(&placed, 1).is_err(), "it has one more");
        assert!(visited.insert(&placed, 2).is_ok(), "in another state");
        placed.toggle(90);
        assert!(visited.insert(&placed, 1).is_ok(), "it lacks one");
        placed.toggle(75);
        assert!(visited.insert(&placed, 1).is_ok(), "it lacks both");
        placed.toggle(90);
        assert!(visited.insert(&placed, 1).is_err());
        placed.toggle(69);
        assert!(visited.insert(&placed, 1).is_ok(), "another operation completed");
    }

    #[test]
    fn toggling_twice_restores_the_set_and_its_hash() {
        let mut placed = BitSet::new(70, 70);
        placed.toggle(3);
        let window = placed.completed.window().to_vec();
        let hash = placed.hash;
        placed.toggle(69);
        assert!(placed.completed.window() != window && placed.hash != hash);
        placed.toggle(69);
        assert!(placed.completed.window() == window && placed.hash == hash);
    }

    proptest! {
        #![proptest_config(seeds::cases(10, 1_000))]

        #[test]
        fn a_set_is_found_exactly_if_one_with_the_same_completed_and_no_more_pending_ones_was_there(
            completed in 0..150_usize,
            toggles in prop::collection::vec((0..300_u32, 0..3_u32), 1..200),
        ) {
            let mut visited = Visited::new();
            let mut placed = BitSet::new(300, completed);
            let mut set = BTreeSet::new();
            let mut known = Vec::<(BTreeSet<u32>, u32)>::new();
            for (number, state) in toggles {
                // Mostly in order, as a search does.
                let number = if number < 200 { (set.len() as u32 + number % 3).min(299) } else { number };
                placed.toggle(number);
                if !set.remove(&number) {
                    set.insert(number);
                }
                let is_pending = |number: &&u32| **number >= completed as u32;
                let closed = |set: &BTreeSet<u32>| set.iter().filter(|n| !is_pending(n)).copied().collect::<Vec<_>>();
                let there = known.iter().any(|(other, at)| *at == state && other.is_subset(&set) && closed(other) == closed(&set));
                prop_assert_eq!(visited.insert(&placed, state).is_err(), there);
                if !there {
                    known.push((set.clone(), state));
                }
            }
        }
    }
}
