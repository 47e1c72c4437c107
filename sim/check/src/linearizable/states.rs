//! The states that a search meets, as numbers.
//!
//! The states of a growing queue need quadratic memory. So the cache keeps only the recent states and a shrinking
//! sample of the others. An evicted state is recomputed from its nearest cached ancestor. That is cheap, because
//! backtracking visits the recomputed states next.

use super::space::{Class, Space};
use crate::hash::FixedMap;

/// The index of a state in [`States`].
pub(crate) type StateId = u32;

/// The states met in one search, and the steps between them.
///
/// A search repeats the same transitions often, and a lookup is much cheaper than an operation on a large state.
pub(super) struct States<'a, S: ?Sized = dyn Space + 'a> {
    pub space: &'a mut S,
    /// The class of each operation.
    pub classes: Vec<Class>,
    records: Vec<Record>,
    /// 1 + the number of the state in this slot; 0 where it is free. A power of two long.
    slots: Vec<StateId>,
    steps: FixedMap<u64, Option<StateId>>,
    /// The size of the stored states, and its limit, in words.
    kept: u64,
    capacity: u64,
    /// One in `stride` states survives eviction. A power of two.
    stride: u64,
    /// How many words were written and hashed.
    work: u64,
}

/// A state that the search met.
struct Record {
    /// Whether the state is in the space, or was evicted.
    is_stored: bool,
    words: u64,
    hash: u64,
    /// The parent state, and the operation that led from the parent to this state.
    from: (StateId, u32),
}

impl<'a, S: Space + ?Sized> States<'a, S> {
    /// A cache of `capacity` words that holds only the initial state, with the number 0.
    pub(super) fn new(space: &'a mut S, operations: usize, capacity: u64) -> Self {
        let records = Vec::new();
        let slots = vec![0; 32];
        let steps = FixedMap::default();
        let (hash, words) = space.measure();
        let classes = (0..operations).map(|number| space.class(number)).collect();
        let mut states = Self { space, classes, records, slots, steps, kept: 0, capacity, stride: 1, work: 0 };
        states.add(Record { is_stored: true, words, hash, from: (0, 0) });
        states
    }

    /// The work so far, in words written and hashed.
    pub(super) fn work(&self) -> u64 {
        self.work
    }

    /// The state after operation `number` in state `from`.
    pub(super) fn step(&mut self, from: StateId, number: u32) -> Option<StateId> {
        let edge = u64::from(from) << 32 | u64::from(number);
        if let Some(&known) = self.steps.get(&edge) {
            return known;
        }
        self.load(from, from);
        let to = if self.classes[number as usize].is_read_only {
            self.space.is_legal(from, number as usize).then_some(from)
        } else if self.space.advance(from, number as usize) {
            Some(self.intern_candidate((from, number)))
        } else {
            None
        };
        self.steps.insert(edge, to);
        to
    }

    /// The space, in which the two states are then stored.
    pub(super) fn load(&mut self, one: StateId, other: StateId) -> &S {
        let is_stored = |id: StateId| self.records[id as usize].is_stored;
        if !(is_stored(one) && is_stored(other)) {
            if self.kept > self.capacity {
                self.evict();
            }
            self.recompute(one);
            self.recompute(other);
        }
        self.space
    }

    /// Recomputes an evicted state and its evicted ancestors.
    fn recompute(&mut self, id: StateId) {
        let mut path = Vec::new();
        let mut last = id;
        while !self.records[last as usize].is_stored {
            path.push(last);
            last = self.records[last as usize].from.0;
        }
        path.reverse();
        let mut first = 0;
        for (place, &id) in path.iter().enumerate() {
            let (from, number) = self.records[id as usize].from;
            self.space.restore(id, from, number as usize);
            let record = &mut self.records[id as usize];
            record.is_stored = true;
            self.kept += record.words;
            self.work += record.words;
            // Only the end of a long path stays in the cache.
            while self.kept > 2 * self.capacity && first < place {
                self.evict_one(path[first]);
                first += 1;
            }
        }
    }

    fn evict_one(&mut self, id: StateId) {
        let record = &mut self.records[id as usize];
        if record.is_stored {
            record.is_stored = false;
            self.space.evict(id);
            self.kept -= record.words;
        }
    }

    /// Evicts all states outside the sample, and thins a sample that is too large.
    fn evict(&mut self) {
        loop {
            // The initial state cannot be recomputed.
            for id in 1..self.records.len() {
                // The table already uses the lower half of the hash.
                if !(self.records[id].hash >> 32).is_multiple_of(self.stride) {
                    self.evict_one(id as StateId);
                }
            }
            self.work += self.records.len() as u64;
            if self.kept <= self.capacity / 2 || self.stride > u64::from(u32::MAX) {
                return;
            }
            self.stride *= 2;
        }
    }

    /// The number of the candidate of the space, which is stored if it is new.
    fn intern_candidate(&mut self, from: (StateId, u32)) -> StateId {
        let (hash, words) = self.space.measure();
        self.work += words;
        let mut slot = self.slot(hash);
        while let Some(other) = self.slots[slot].checked_sub(1) {
            if self.records[other as usize].hash == hash && self.load(other, other).is_candidate(other) {
                return other;
            }
            slot = self.next_slot(slot);
        }
        if self.kept + words > self.capacity {
            self.evict();
        }
        self.add(Record { is_stored: true, words, hash, from })
    }

    /// Stores the candidate of the space.
    fn add(&mut self, record: Record) -> StateId {
        self.kept += record.words;
        self.space.store();
        self.records.push(record);
        let all = StateId::try_from(self.records.len()).expect("fewer than 2^32 model states");
        // Half full at most: probe sequences stay short.
        let mut place = all..=all;
        if self.records.len() * 2 > self.slots.len() {
            self.slots = vec![0; self.slots.len() * 2];
            place = 1..=all;
        }
        for number in place {
            let mut slot = self.slot(self.records[number as usize - 1].hash);
            while self.slots[slot] != 0 {
                slot = self.next_slot(slot);
            }
            self.slots[slot] = number;
        }
        all - 1
    }

    fn slot(&self, hash: u64) -> usize {
        hash as usize & (self.slots.len() - 1)
    }

    fn next_slot(&self, slot: usize) -> usize {
        (slot + 1) & (self.slots.len() - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::super::object::Object;
    use super::super::space::SpaceOf;
    use super::*;

    /// A list to which operation `number` adds that number; no step leads from a list that has it.
    struct Growing;

    impl Object for Growing {
        type State = Vec<usize>;

        fn init(&self) -> Vec<usize> {
            Vec::new()
        }

        fn step(&self, state: &Vec<usize>, number: usize) -> Option<Vec<usize>> {
            (!state.contains(&number)).then(|| [state, &[number][..]].concat())
        }

        fn is_read_only(&self, _: usize) -> bool {
            false
        }

        fn is_read(&self, _: usize) -> bool {
            false
        }

        fn have_equal_effects(&self, one: usize, other: usize) -> bool {
            one == other
        }

        fn are_equal(&self, one: usize, other: usize) -> bool {
            one == other
        }
    }

    #[test]
    fn an_evicted_state_is_recomputed_and_keeps_its_number() {
        let capacity = 100;
        let mut space = SpaceOf::new(&Growing);
        let mut states = States::new(&mut space, 60, capacity);
        let mut ids = vec![0];
        for number in 0..60 {
            ids.push(states.step(ids[number as usize], number).expect("a new number"));
            assert!(states.kept <= capacity + 61, "{} words", states.kept);
        }
        let evicted = states.records.iter().filter(|record| !record.is_stored).count();
        assert!(evicted > 40, "{evicted}");
        for (length, &id) in ids.iter().enumerate().rev() {
            assert_eq!(*states.load(id, id).get(id), (0..length).collect::<Vec<_>>());
            assert!(states.kept <= 2 * capacity + 61, "{} words", states.kept);
        }
        // The table finds an evicted state by its hash.
        states.steps.clear();
        for number in 0..60 {
            assert_eq!(states.step(ids[number as usize], number), Some(ids[number as usize + 1]));
        }
        let space = states.load(ids[3], ids[50]);
        assert_eq!((space.get(ids[3]), space.get(ids[50])), (&vec![0, 1, 2], &(0..50).collect::<Vec<usize>>()));
    }
}
