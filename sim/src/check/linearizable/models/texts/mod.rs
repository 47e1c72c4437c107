//! String values under keys, prepared for a search.
//!
//! The search needs to know only which observed values a value can still become. Observed values are sorted, so a
//! prefix is represented by a range of them and a length. All other values share the state `LOST`. A value of many
//! kilobytes is thus three numbers, and all unobserved orders of appends lead to one state.
//!
//! Clients usually write distinct texts, so a value reveals its writers and their order. The only writer of a text is
//! placed only where that text was observed. A value that cannot be rebuilt is not replaced until all its observers are
//! placed.

mod known;

use std::ops::Range;

use super::super::cut::Entry;
use super::super::memo::BitSet;
use super::super::object::Object;
use super::super::partition::KeySet;
use super::super::search::Task;
use super::super::{Keys, Model};
use known::{ABSENT, Known, Text, Value};

/// An operation on texts with its result, if known. The value `None` is an absent key.
pub(super) enum Act<'a> {
    /// Reads the value.
    Get(Option<Option<&'a str>>),
    /// Replaces the value.
    Put(&'a str),
    /// Extends the value at its end.
    Append(&'a str),
    /// Replaces the value if it equals `expected`.
    Cas { expected: Option<&'a str>, new: &'a str, swapped: Option<bool> },
    /// Removes the key, and returns whether it was present.
    Delete(Option<bool>),
    /// Reads a range of keys. Keys that the result omits are absent.
    Scan(Option<&'a [(String, String)]>),
    /// Has a result that is impossible in every state.
    Nonsense,
}

/// An [`Act`] with interned values.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Get(Option<Value>),
    Put(Value),
    Append(Text),
    Cas { expected: Value, new: Value, swapped: Option<bool> },
    Delete(Option<bool>),
    Scan(Option<Vec<Value>>),
    Nonsense,
}

/// The operations on the keys of a part.
pub(super) struct Texts<'a> {
    /// The analysis of each key.
    keys: Vec<Known<'a>>,
    /// Each operation, with the indexes of its keys.
    steps: Vec<(Range<usize>, Step)>,
    /// The resulting value of each operation that is the only writer of its text.
    made: Vec<Option<Made>>,
    init: Vec<Value>,
}

/// The value that an operation produced.
#[derive(Clone, Copy)]
enum Made {
    This(Value),
    /// The text was observed at several positions.
    TooMuch,
}

impl<'a> Texts<'a> {
    /// Analyses the operations of `task`, as `act` interprets them. A key that was never written holds `init`.
    pub fn new<M: Model<Key = String>>(
        task: &Task<'a, M>,
        init: Option<&str>,
        act: fn(&'a M::Op, Option<&'a M::Ret>) -> Act<'a>,
    ) -> Self {
        let place = |key: &str| task.keys.partition_point(|other| **other < *key);
        let range = |entry: &Entry<'a, M>| match M::keys(entry.op, entry.ret) {
            Keys::One(key) => place(&key)..place(&key) + 1,
            Keys::Range { from, to } => place(&from)..place(&to).max(place(&from)),
            Keys::All => 0..task.keys.len(),
        };
        let act = |entry: &Entry<'a, M>| match act(entry.op, entry.ret) {
            // Nothing ever wrote such a key.
            Act::Scan(Some(pairs)) if pairs.iter().any(|(key, _)| task.keys.binary_search(key).is_err()) => {
                Act::Nonsense
            }
            act => act,
        };
        let acts: Vec<(Range<usize>, Act<'a>)> = task.entries.iter().map(|entry| (range(entry), act(entry))).collect();
        let mut keys: Vec<Known<'a>> = task.keys.iter().map(|_| Known::default()).collect();
        for (number, (range, act)) in acts.iter().enumerate() {
            let invoked = task.entries[number].invoked;
            if let Act::Scan(pairs) = act {
                for (key, value) in pairs.unwrap_or_default() {
                    if let Ok(place) = task.keys.binary_search(key) {
                        keys[place].speaks_of(Some(value));
                    }
                }
                continue;
            }
            let Some(key) = keys.get_mut(range.start) else { continue };
            match *act {
                Act::Get(value) => key.speaks_of(value.flatten()),
                Act::Put(text) => key.writes(text, number, invoked, false),
                Act::Append(text) => key.writes(text, number, invoked, true),
                Act::Cas { expected, new, swapped } => {
                    key.speaks_of(expected);
                    if swapped != Some(false) {
                        key.writes(new, number, invoked, false);
                    }
                }
                Act::Delete(_) => key.deletes(),
                Act::Scan(_) | Act::Nonsense => {}
            }
        }
        keys.iter_mut().for_each(Known::sort);

        let found = |(range, act): &(Range<usize>, Act<'a>)| -> Vec<Value> {
            let value = |key: usize, text| keys[key].value(text);
            match act {
                Act::Get(Some(text)) => vec![value(range.start, *text)],
                Act::Cas { expected, swapped: Some(true), .. } => vec![value(range.start, *expected)],
                Act::Delete(Some(false)) => vec![ABSENT],
                Act::Scan(Some(pairs)) => {
                    let text = |key| pairs.iter().find(|(other, _)| *other == task.keys[key]).map(|(_, text)| &**text);
                    range.clone().map(|key| value(key, text(key))).collect()
                }
                _ => Vec::new(),
            }
        };
        let found: Vec<Vec<Value>> = acts.iter().map(found).collect();
        for (number, values) in found.iter().enumerate() {
            for (key, &value) in acts[number].0.clone().zip(values) {
                keys[key].found(value, number);
            }
        }
        let mut made: Vec<Option<Made>> = vec![None; acts.len()];
        let at = |number: u32| task.entries[number as usize].at.unwrap_or(u64::MAX);
        for key in &mut keys {
            key.prove(at, |number, value| {
                let made = &mut made[number as usize];
                *made = Some(if made.is_none() { Made::This(value) } else { Made::TooMuch });
            });
        }

        let step = |((range, act), found): ((Range<usize>, Act<'a>), Vec<Value>)| {
            let key = range.start;
            let step = match act {
                Act::Get(_) => Step::Get(found.first().copied()),
                Act::Put(text) => Step::Put(keys[key].value(Some(text))),
                Act::Append(text) => Step::Append(keys[key].text(text)),
                Act::Cas { expected, new, swapped } => {
                    Step::Cas { expected: keys[key].value(expected), new: keys[key].value(Some(new)), swapped }
                }
                Act::Delete(was_there) => Step::Delete(was_there),
                Act::Scan(pairs) => Step::Scan(pairs.map(|_| found)),
                Act::Nonsense => Step::Nonsense,
            };
            (range, step)
        };
        let steps = acts.into_iter().zip(found).map(step).collect();
        let init = keys.iter().map(|key| key.value(init)).collect();
        Texts { keys, steps, made, init }
    }

    /// The value that a read observed for a key; `None` if the read does not cover the key.
    fn says(&self, read: usize, key: usize) -> Option<Value> {
        let (range, step) = &self.steps[read];
        match step {
            Step::Get(value) if range.start == key => *value,
            Step::Scan(Some(values)) if range.contains(&key) => Some(values[key - range.start]),
            _ => None,
        }
    }

    /// The only key of an operation that is no scan.
    fn key(&self, number: usize) -> usize {
        self.steps[number].0.start
    }
}

impl Object for Texts<'_> {
    type State = Vec<Value>;

    fn init(&self) -> Vec<Value> {
        self.init.clone()
    }

    fn step(&self, state: &Vec<Value>, number: usize) -> Option<Vec<Value>> {
        let (range, step) = &self.steps[number];
        let fits = |fits: bool| fits.then(|| state.clone());
        let key = range.start;
        let to = match *step {
            Step::Nonsense => return None,
            Step::Scan(ref values) => {
                return fits(values.as_ref().is_none_or(|values| state[range.clone()] == **values));
            }
            Step::Get(value) => return fits(value.is_none_or(|value| value == state[key])),
            Step::Put(value) => value,
            Step::Append(text) => self.keys[key].append(state[key], text),
            Step::Cas { expected, new, swapped } => {
                let swaps = state[key] == expected;
                if swapped.is_some_and(|swapped| swapped != swaps) {
                    return None;
                }
                if !swaps {
                    return fits(true);
                }
                new
            }
            Step::Delete(was_there) => {
                if was_there.is_some_and(|was_there| was_there != (state[key] != ABSENT)) {
                    return None;
                }
                ABSENT
            }
        };
        match self.made[number] {
            Some(Made::TooMuch) => return None,
            Some(Made::This(value)) if value != to => return None,
            _ => {}
        }
        let mut state = state.clone();
        state[key] = to;
        Some(state)
    }

    fn keeps(&self, number: usize) -> bool {
        self.is_read(number)
            || matches!(self.steps[number].1, Step::Cas { swapped: Some(false), .. } | Step::Delete(Some(false)))
    }

    fn is_read(&self, number: usize) -> bool {
        matches!(self.steps[number].1, Step::Get(_) | Step::Scan(_) | Step::Nonsense)
    }

    fn have_equal_effects(&self, one: usize, other: usize) -> bool {
        let (one, other) = (&self.steps[one], &self.steps[other]);
        one.0 == other.0
            && match (&one.1, &other.1) {
                (Step::Cas { expected, new, .. }, Step::Cas { expected: other, new: other_new, .. }) => {
                    (expected, new) == (other, other_new)
                }
                (Step::Delete(_), Step::Delete(_)) => true,
                (one, other) => one == other,
            }
    }

    fn are_equal(&self, one: usize, other: usize) -> bool {
        self.steps[one] == self.steps[other]
    }

    fn concerns(&self, by: usize, read: usize) -> bool {
        self.steps[read].0.contains(&self.key(by))
    }

    /// A value grows by appends, or is replaced.
    fn may_return(
        &self,
        state: &Vec<Value>,
        placed: usize,
        read: usize,
        mut others: impl Iterator<Item = usize> + Clone,
    ) -> bool {
        let key = self.key(placed);
        let (now, Some(wanted)) = (state[key], self.says(read, key)) else { return true };
        let may_grow = now.may_grow_to(wanted);
        let leads = |value: Value| value == wanted || value.may_grow_to(wanted);
        now == wanted
            || others.any(|other| match self.steps[other].1 {
                _ if self.key(other) != key => false,
                Step::Append(text) => may_grow && self.keys[key].leads(now, text, wanted),
                Step::Put(value) | Step::Cas { new: value, .. } => leads(value),
                Step::Delete(_) => leads(ABSENT),
                _ => false,
            })
    }

    /// The step matters if an operation needs a successor of the new value, or rules out a successor of the old value.
    /// A replacement ends the successors of a value.
    fn matters(
        &self,
        before: &Vec<Value>,
        placed: usize,
        after: &Vec<Value>,
        mut others: impl Iterator<Item = usize> + Clone,
    ) -> bool {
        let key = self.key(placed);
        let (before, after) = (before[key], after[key]);
        let leads = |from: Value, to: Value| from == to || from.may_grow_to(to);
        others.any(|other| match self.steps[other].1 {
            Step::Get(_) | Step::Scan(_) => self.says(other, key).is_some_and(|value| leads(after, value)),
            _ if self.key(other) != key => false,
            Step::Cas { expected, swapped: Some(false), .. } => leads(before, expected),
            Step::Cas { expected, .. } => leads(after, expected),
            Step::Delete(Some(true)) => before == ABSENT,
            Step::Delete(Some(false)) => after == ABSENT,
            _ => false,
        })
    }

    fn may_follow(&self, from: &Vec<Value>, number: usize, to: &Vec<Value>, placed: &BitSet) -> bool {
        let key = self.key(number);
        !self.keys[key].is_left_too_early(from[key], to[key], placed)
    }

    fn refused_by(&self, state: &Vec<Value>, read: usize) -> KeySet {
        let is_refused = |key: &usize| self.says(read, *key).is_some_and(|value| value != state[*key]);
        KeySet::of(self.steps[read].0.clone().filter(is_refused))
    }

    fn is_impossible(&self) -> bool {
        self.keys.iter().any(|key| key.is_impossible) || self.steps.iter().any(|(_, step)| *step == Step::Nonsense)
    }
}
