//! The states that a search meets, as numbers.
//!
//! The states of a growing queue need quadratic memory. So the cache keeps only the recent states and a shrinking
//! sample of the others. An evicted state is recomputed from its nearest cached ancestor. That is cheap, because
//! backtracking visits the recomputed states next.

use std::hash::{Hash, Hasher};

use super::object::Object;
use crate::hash::{FixedHasher, FixedMap};

/// The index of a state in [`States`].
pub(crate) type StateId = u32;

/// The states met in one search, and the steps between them.
///
/// A search repeats the same transitions often, and a lookup is much cheaper than an operation on a large state.
pub(crate) struct States<S> {
    records: Vec<Record<S>>,
    /// 1 + the number of the state in this slot; 0 where it is free. A power of two long.
    slots: Vec<StateId>,
    steps: FixedMap<u64, Option<StateId>>,
    /// How many words the states have that are kept, and may have.
    kept: u64,
    capacity: u64,
    /// One in `stride` states survives eviction. A power of two.
    stride: u64,
    /// How many words were written and hashed.
    work: u64,
}

/// A state that the search met.
struct Record<S> {
    /// The state itself, unless it was forgotten.
    state: Option<S>,
    words: u64,
    hash: u64,
    /// The parent state, and the operation that led from the parent to this state.
    from: (StateId, u32),
}

impl<S: Eq + Hash> States<S> {
    /// A cache of `capacity` words that holds only `init`, with the number 0.
    pub(crate) fn new(init: S, capacity: u64) -> Self {
        let (records, slots) = (Vec::new(), vec![0; 32]);
        let mut states = Self { records, slots, steps: FixedMap::default(), kept: 0, capacity, stride: 1, work: 0 };
        let (hash, words) = measure(&init);
        states.add(Record { state: Some(init), words, hash, from: (0, 0) });
        states
    }

    /// The work so far, in words written and hashed.
    pub(crate) fn work(&self) -> u64 {
        self.work
    }

    /// The state after operation `number` in state `from`.
    pub(crate) fn step(&mut self, from: StateId, number: u32, object: &impl Object<State = S>) -> Option<StateId> {
        let edge = u64::from(from) << 32 | u64::from(number);
        if let Some(&known) = self.steps.get(&edge) {
            return known;
        }
        let before = self.get(from, object);
        let after = object.step(before, number as usize);
        let to = match object.is_read_only(number as usize) {
            true => {
                debug_assert!(
                    after.as_ref().is_none_or(|after| after == before),
                    "operation {number} changes nothing and changed the state"
                );
                after.map(|_| from)
            }
            false => after.map(|after| self.id(after, (from, number), object)),
        };
        self.steps.insert(edge, to);
        to
    }

    /// A state by its number.
    pub(crate) fn get(&mut self, id: StateId, object: &impl Object<State = S>) -> &S {
        self.both(id, id, object).0
    }

    /// Two states by their numbers.
    pub(crate) fn both(&mut self, one: StateId, other: StateId, object: &impl Object<State = S>) -> (&S, &S) {
        let is_cached = |id: StateId| self.records[id as usize].state.is_some();
        if self.kept > self.capacity && !(is_cached(one) && is_cached(other)) {
            self.evict();
        }
        self.recompute(one, object);
        self.recompute(other, object);
        (self.kept(one), self.kept(other))
    }

    fn kept(&self, id: StateId) -> &S {
        self.records[id as usize].state.as_ref().expect("it was recalled")
    }

    /// Recomputes an evicted state and its evicted ancestors.
    fn recompute(&mut self, id: StateId, object: &impl Object<State = S>) {
        let (mut path, mut last) = (Vec::new(), id);
        while self.records[last as usize].state.is_none() {
            path.push(last);
            last = self.records[last as usize].from.0;
        }
        path.reverse();
        let mut first = 0;
        for (place, &id) in path.iter().enumerate() {
            let (from, number) = self.records[id as usize].from;
            let state = object.step(self.kept(from), number as usize).expect("it was possible before");
            let records = &mut self.records[id as usize];
            records.state = Some(state);
            self.kept += records.words;
            self.work += records.words;
            // Only the end of a long path stays in the cache.
            while self.kept > 2 * self.capacity && first < place {
                self.drop(path[first]);
                first += 1;
            }
        }
    }

    fn drop(&mut self, id: StateId) {
        let records = &mut self.records[id as usize];
        if records.state.take().is_some() {
            self.kept -= records.words;
        }
    }

    /// Evicts all states outside the sample, and thins a sample that is too large.
    fn evict(&mut self) {
        loop {
            // The initial state cannot be recomputed.
            for id in 1..self.records.len() {
                // The table already uses the lower half of the hash.
                if !(self.records[id].hash >> 32).is_multiple_of(self.stride) {
                    self.drop(id as StateId);
                }
            }
            self.work += self.records.len() as u64;
            if self.kept <= self.capacity / 2 || self.stride > u64::from(u32::MAX) {
                return;
            }
            self.stride *= 2;
        }
    }

    fn id(&mut self, state: S, from: (StateId, u32), object: &impl Object<State = S>) -> StateId {
        let (hash, words) = measure(&state);
        self.work += words;
        let mut slot = self.slot(hash);
        while let Some(other) = self.slots[slot].checked_sub(1) {
            if self.records[other as usize].hash == hash && *self.get(other, object) == state {
                return other;
            }
            slot = self.next_slot(slot);
        }
        if self.kept + words > self.capacity {
            self.evict();
        }
        self.add(Record { state: Some(state), words, hash, from })
    }

    /// Adds a state that is new.
    fn add(&mut self, records: Record<S>) -> StateId {
        self.kept += records.words;
        self.records.push(records);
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

/// The hash of a state, and how many words were hashed: that is about how long it is.
fn measure(state: &impl Hash) -> (u64, u64) {
    let mut measure = Measure::default();
    state.hash(&mut measure);
    (measure.hasher.finish(), measure.words)
}

#[derive(Default)]
struct Measure {
    hasher: FixedHasher,
    words: u64,
}

impl Hasher for Measure {
    fn write(&mut self, bytes: &[u8]) {
        self.words += bytes.len().div_ceil(8) as u64;
        self.hasher.write(bytes);
    }

    fn finish(&self) -> u64 {
        self.hasher.finish()
    }
}

#[cfg(test)]
mod tests {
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
    fn a_state_that_was_forgotten_is_made_again_and_has_its_number() {
        let capacity = 100;
        let mut states = States::new(Growing.init(), capacity);
        let mut ids = vec![0];
        for number in 0..60 {
            ids.push(states.step(ids[number as usize], number, &Growing).expect("a new number"));
            assert!(states.kept <= capacity + 61, "{} words", states.kept);
        }
        let forgotten = states.records.iter().filter(|records| records.state.is_none()).count();
        assert!(forgotten > 40, "{forgotten}");
        for (length, &id) in ids.iter().enumerate().rev() {
            assert_eq!(*states.get(id, &Growing), (0..length).collect::<Vec<_>>());
            assert!(states.kept <= 2 * capacity + 61, "{} words", states.kept);
        }
        // The table finds an evicted state by its hash.
        states.steps.clear();
        for number in 0..60 {
            assert_eq!(states.step(ids[number as usize], number, &Growing), Some(ids[number as usize + 1]));
        }
        assert_eq!(states.both(ids[3], ids[50], &Growing), (&vec![0, 1, 2], &(0..50).collect::<Vec<usize>>()));
    }
}
