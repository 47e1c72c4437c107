//! An [`Object`] behind a trait object, so that the search is compiled once for all objects.
//!
//! A [`Space`] stores states under their numbers. [`States`](super::states::States) decides which ones it keeps.

use std::hash::{Hash, Hasher};

use super::memo::BitSet;
use super::object::Object;
use super::partition::KeySet;
use super::states::StateId;
use super::timeline::Others;
use crate::hash::FixedHasher;

/// The answers of an [`Object`] about one operation that do not depend on a state.
#[derive(Clone, Copy)]
pub(super) struct Class {
    pub is_read_only: bool,
    pub is_read: bool,
    pub observes: bool,
}

/// The state space of an object: its stored states, and the *candidate*, a state that has no number yet. At first the
/// candidate is the initial state. Each state that a method is given must be stored.
pub(super) trait Space {
    /// Whether a read-only operation is legal in a state.
    fn is_legal(&self, state: StateId, number: usize) -> bool;

    /// Makes the state after an operation the candidate. Returns `false` if the operation is illegal.
    fn advance(&mut self, from: StateId, number: usize) -> bool;

    /// The hash of the candidate, and the number of words hashed, which is about its size.
    fn measure(&self) -> (u64, u64);

    /// Whether a state equals the candidate.
    fn is_candidate(&self, state: StateId) -> bool;

    /// Stores the candidate under the next number.
    fn store(&mut self);

    fn evict(&mut self, state: StateId);

    /// Stores an evicted state again: the one after an operation in the state `from`.
    fn restore(&mut self, state: StateId, from: StateId, number: usize);

    // The rest is as in `Object`.
    fn class(&self, number: usize) -> Class;
    fn have_equal_effects(&self, one: usize, other: usize) -> bool;
    fn are_equal(&self, one: usize, other: usize) -> bool;
    fn affects(&self, by: usize, read: usize) -> bool;
    fn may_return(&self, state: StateId, placed: usize, read: usize, others: Others<'_>) -> bool;
    fn matters(&self, before: StateId, placed: usize, after: StateId, others: Others<'_>) -> bool;
    fn may_follow(&self, from: StateId, number: usize, to: StateId, placed: &BitSet) -> bool;
    fn conflicting_keys(&self, state: StateId, read: usize) -> KeySet;
    fn is_impossible(&self) -> bool;
}

/// The state space of the object `O`.
pub(super) struct SpaceOf<'a, O: Object> {
    object: &'a O,
    states: Vec<Option<O::State>>,
    candidate: Option<O::State>,
}

impl<'a, O: Object> SpaceOf<'a, O> {
    pub(super) fn new(object: &'a O) -> Self {
        SpaceOf { object, states: Vec::new(), candidate: Some(object.init()) }
    }

    pub(super) fn get(&self, state: StateId) -> &O::State {
        self.states[state as usize].as_ref().expect("the state is stored")
    }
}

impl<O: Object> Space for SpaceOf<'_, O> {
    fn is_legal(&self, state: StateId, number: usize) -> bool {
        let Some(after) = self.object.step(self.get(state), number) else { return false };
        if cfg!(any(test, debug_assertions)) {
            assert!(after == *self.get(state), "operation {number} is read-only and changed the state");
        }
        true
    }

    fn advance(&mut self, from: StateId, number: usize) -> bool {
        self.candidate = self.object.step(self.get(from), number);
        self.candidate.is_some()
    }

    fn measure(&self) -> (u64, u64) {
        let mut measure = Measure::default();
        self.candidate.as_ref().expect("there is a candidate").hash(&mut measure);
        (measure.finish(), measure.words)
    }

    fn is_candidate(&self, state: StateId) -> bool {
        self.candidate.as_ref() == Some(self.get(state))
    }

    fn store(&mut self) {
        self.states.push(self.candidate.take());
    }

    fn evict(&mut self, state: StateId) {
        self.states[state as usize] = None;
    }

    fn restore(&mut self, state: StateId, from: StateId, number: usize) {
        self.states[state as usize] = self.object.step(self.get(from), number);
    }

    fn class(&self, number: usize) -> Class {
        let object = self.object;
        Class {
            is_read_only: object.is_read_only(number),
            is_read: object.is_read(number),
            observes: object.observes(number),
        }
    }

    fn have_equal_effects(&self, one: usize, other: usize) -> bool {
        self.object.have_equal_effects(one, other)
    }

    fn are_equal(&self, one: usize, other: usize) -> bool {
        self.object.are_equal(one, other)
    }

    fn affects(&self, by: usize, read: usize) -> bool {
        self.object.affects(by, read)
    }

    fn may_return(&self, state: StateId, placed: usize, read: usize, others: Others<'_>) -> bool {
        self.object.may_return(self.get(state), placed, read, others)
    }

    fn matters(&self, before: StateId, placed: usize, after: StateId, others: Others<'_>) -> bool {
        self.object.matters(self.get(before), placed, self.get(after), others)
    }

    fn may_follow(&self, from: StateId, number: usize, to: StateId, placed: &BitSet) -> bool {
        self.object.may_follow(self.get(from), number, self.get(to), placed)
    }

    fn conflicting_keys(&self, state: StateId, read: usize) -> KeySet {
        self.object.conflicting_keys(self.get(state), read)
    }

    fn is_impossible(&self) -> bool {
        self.object.is_impossible()
    }
}

/// A hasher that counts the words that it is given.
#[derive(Default)]
struct Measure {
    hasher: FixedHasher,
    words: u64,
}

impl Hasher for Measure {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.words += bytes.len().div_ceil(8) as u64;
        self.hasher.write(bytes);
    }

    fn finish(&self) -> u64 {
        self.hasher.finish()
    }
}
