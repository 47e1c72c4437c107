//! String values under keys, prepared for a search.
//!
//! The search needs to know only which observed values a value can still become. Observed values are sorted, so a
//! prefix is represented by a range of them and a length. All other values share the state `UNOBSERVED`. A value of
//! many kilobytes is thus three numbers, and all unobserved orders of appends lead to one state.
//!
//! Clients usually write distinct texts, so a value reveals its writers and their order. The only writer of a text is
//! placed only where that text was observed. A value that cannot be rebuilt is not replaced until all its observers are
//! placed.

mod analysis;

use std::ops::Range;

use crate::linearizable::memo::BitSet;
use crate::linearizable::object::{Call, Object, Task};
use crate::linearizable::partition::KeySet;
use crate::linearizable::{Keys, Model};
use analysis::{ABSENT, KeyAnalysis, Text, Value};

/// An operation on texts with its result, if known. The value `None` is an absent key.
pub(super) enum TextOp<'a> {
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
    Impossible,
}

/// A [`TextOp`] with interned values.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Get(Option<Value>),
    Put(Value),
    Append(Text),
    Cas { expected: Value, new: Value, swapped: Option<bool> },
    Delete(Option<bool>),
    Scan(Option<Vec<Value>>),
    Impossible,
}

/// The operations on the keys of a part.
pub(super) struct Texts<'a> {
    /// The analysis of each key.
    keys: Vec<KeyAnalysis<'a>>,
    /// Each operation, with the indexes of its keys.
    steps: Vec<(Range<usize>, Step)>,
    /// The resulting value of each operation that is the only writer of its text.
    produced: Vec<Option<Produced>>,
    init: Vec<Value>,
}

/// The value that an operation produced.
#[derive(Clone, Copy)]
enum Produced {
    Unique(Value),
    /// The text was observed at several positions.
    Conflicting,
}

/// Collects the observed values and the written texts of each key.
fn collect_texts<'a, M: Model<Key = String>>(
    task: &Task<'a, M>,
    acts: &[(Range<usize>, TextOp<'a>)],
) -> Vec<KeyAnalysis<'a>> {
    let mut keys: Vec<KeyAnalysis<'a>> = task.keys.iter().map(|_| KeyAnalysis::default()).collect();
    for (number, (range, act)) in acts.iter().enumerate() {
        let invoked = task.calls[number].invoked;
        if let TextOp::Scan(pairs) = act {
            for (key, value) in pairs.unwrap_or_default() {
                if let Ok(place) = task.keys.binary_search(key) {
                    keys[place].add_value(Some(value));
                }
            }
            continue;
        }
        let Some(key) = keys.get_mut(range.start) else { continue };
        match *act {
            TextOp::Get(value) => key.add_value(value.flatten()),
            TextOp::Put(text) => key.add_write(text, number, invoked, false),
            TextOp::Append(text) => key.add_write(text, number, invoked, true),
            TextOp::Cas { expected, new, swapped } => {
                key.add_value(expected);
                if swapped != Some(false) {
                    key.add_write(new, number, invoked, false);
                }
            }
            TextOp::Delete(_) => key.add_delete(),
            TextOp::Scan(_) | TextOp::Impossible => {}
        }
    }
    keys.iter_mut().for_each(KeyAnalysis::sort);
    keys
}

impl<'a> Texts<'a> {
    /// Analyses the operations of `task`, as `act` interprets them. A key that was never written holds `init`.
    pub(crate) fn new<M: Model<Key = String>>(
        task: &Task<'a, M>,
        init: Option<&str>,
        act: fn(&'a M::Op, Option<&'a M::Ret>) -> TextOp<'a>,
    ) -> Self {
        let place = |key: &str| task.keys.partition_point(|other| **other < *key);
        let range = |call: &Call<'a, M>| match M::keys(call.op, call.ret) {
            Keys::One(key) => place(&key)..place(&key) + 1,
            Keys::Range { from, to } => place(&from)..place(&to).max(place(&from)),
            Keys::All => 0..task.keys.len(),
        };
        let act = |call: &Call<'a, M>| match act(call.op, call.ret) {
            // Nothing ever wrote such a key.
            TextOp::Scan(Some(pairs)) if pairs.iter().any(|(key, _)| task.keys.binary_search(key).is_err()) => {
                TextOp::Impossible
            }
            act => act,
        };
        let acts: Vec<(Range<usize>, TextOp<'a>)> = task.calls.iter().map(|call| (range(call), act(call))).collect();
        let mut keys = collect_texts(task, &acts);

        let found = |(range, act): &(Range<usize>, TextOp<'a>)| -> Vec<Value> {
            let value = |key: usize, text| keys[key].value(text);
            match act {
                TextOp::Get(Some(text)) => vec![value(range.start, *text)],
                TextOp::Cas { expected, swapped: Some(true), .. } => vec![value(range.start, *expected)],
                TextOp::Delete(Some(false)) => vec![ABSENT],
                TextOp::Scan(Some(pairs)) => {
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
        let mut produced: Vec<Option<Produced>> = vec![None; acts.len()];
        let at = |number: u32| task.calls[number as usize].at.unwrap_or(u64::MAX);
        for key in &mut keys {
            key.infer_writers(at, |number, value| {
                let produced = &mut produced[number as usize];
                *produced = Some(if produced.is_none() { Produced::Unique(value) } else { Produced::Conflicting });
            });
        }

        let step = |((range, act), found): ((Range<usize>, TextOp<'a>), Vec<Value>)| {
            let key = range.start;
            let step = match act {
                TextOp::Get(_) => Step::Get(found.first().copied()),
                TextOp::Put(text) => Step::Put(keys[key].value(Some(text))),
                TextOp::Append(text) => Step::Append(keys[key].text(text)),
                TextOp::Cas { expected, new, swapped } => {
                    Step::Cas { expected: keys[key].value(expected), new: keys[key].value(Some(new)), swapped }
                }
                TextOp::Delete(was_there) => Step::Delete(was_there),
                TextOp::Scan(pairs) => Step::Scan(pairs.map(|_| found)),
                TextOp::Impossible => Step::Impossible,
            };
            (range, step)
        };
        let steps = acts.into_iter().zip(found).map(step).collect();
        let init = keys.iter().map(|key| key.value(init)).collect();
        Texts { keys, steps, produced, init }
    }

    /// The value that a read observed for a key; `None` if the read does not cover the key.
    fn observed(&self, read: usize, key: usize) -> Option<Value> {
        let (range, step) = &self.steps[read];
        match step {
            Step::Get(value) if range.start == key => *value,
            Step::Scan(Some(values)) if range.contains(&key) => Some(values[key - range.start]),
            _ => None,
        }
    }

    /// The only key of an operation that is not a scan.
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
            Step::Impossible => return None,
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
        match self.produced[number] {
            Some(Produced::Conflicting) => return None,
            Some(Produced::Unique(value)) if value != to => return None,
            _ => {}
        }
        let mut state = state.clone();
        state[key] = to;
        Some(state)
    }

    fn is_read_only(&self, number: usize) -> bool {
        self.is_read(number)
            || matches!(self.steps[number].1, Step::Cas { swapped: Some(false), .. } | Step::Delete(Some(false)))
    }

    fn is_read(&self, number: usize) -> bool {
        matches!(self.steps[number].1, Step::Get(_) | Step::Scan(_) | Step::Impossible)
    }

    fn have_equal_effects(&self, one: usize, other: usize) -> bool {
        let one = &self.steps[one];
        let other = &self.steps[other];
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

    fn affects(&self, by: usize, read: usize) -> bool {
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
        let (now, Some(wanted)) = (state[key], self.observed(read, key)) else { return true };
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
        let before = before[key];
        let after = after[key];
        let leads = |from: Value, to: Value| from == to || from.may_grow_to(to);
        others.any(|other| match self.steps[other].1 {
            Step::Get(_) | Step::Scan(_) => self.observed(other, key).is_some_and(|value| leads(after, value)),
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
        !self.keys[key].strands_a_read(from[key], to[key], placed)
    }

    fn conflicting_keys(&self, state: &Vec<Value>, read: usize) -> KeySet {
        let is_refused = |key: &usize| self.observed(read, *key).is_some_and(|value| value != state[*key]);
        KeySet::of(self.steps[read].0.clone().filter(is_refused))
    }

    fn is_impossible(&self) -> bool {
        self.keys.iter().any(|key| key.is_impossible) || self.steps.iter().any(|(_, step)| *step == Step::Impossible)
    }
}
