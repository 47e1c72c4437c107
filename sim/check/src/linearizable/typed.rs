//! A history behind a trait object, so that the checker is compiled once for all models.
//!
//! The checker knows operations and keys by their numbers. It asks a [`DynHistory`] for whatever depends on their
//! types.

use std::cmp::Ordering;

use super::object::{Call, Plain, Task};
use super::partition::Entry;
use super::search::Conclusion;
use super::wording::{OwnWording, Wording};
use super::{Keys, Model, Operation, Outcome};

/// The number of a key. Equal keys may have different numbers.
pub(super) type KeyId = usize;

/// The constants of a [`Model`].
pub(super) struct Constants {
    pub name: &'static str,
    pub key: &'static str,
    pub is_partitioned: bool,
}

/// The rules that prune a search.
#[derive(Clone, Copy)]
pub(super) enum Pruning {
    /// Those of the model's hints.
    Hints,
    /// Only those that hold for all models.
    General,
}

/// A history of any model.
pub(super) trait DynHistory {
    fn model(&self) -> Constants;

    /// The keys of each operation; `None` if it failed, or is pending and read-only, and so constrains nothing.
    fn keys(&self) -> &[Option<Keys<KeyId>>];

    fn compare(&self, one: KeyId, other: KeyId) -> Ordering;

    fn key_name(&self, key: KeyId) -> String;

    /// The process, the times and the outcome of an operation.
    fn timing(&self, index: usize) -> Operation<(), ()>;

    /// An operation in words, with or without its result.
    fn describe(&self, index: usize, has_result: bool) -> String;

    fn precondition(&self, entry: &Entry) -> Option<String>;

    fn is_read_only(&self, entry: &Entry) -> bool;
    /// Whether two operations may access the same key. Unlike [`DynHistory::keys`], this covers failed operations.
    fn may_conflict(&self, one: &Entry, other: &Entry) -> bool;

    /// Projects completed reads onto one key each, for [`Entry::projection`]. Replaces the earlier projections. Returns
    /// `false` if some read has no projection.
    fn project(&mut self, reads: &[(usize, KeyId)]) -> bool;

    /// Searches for a linearization of a [prefix](super::cut::cut) of a part. Also returns the number of steps taken.
    fn search(&self, keys: &[KeyId], entries: &[Entry], budget: u64, pruning: Pruning) -> (u64, Conclusion);

    /// An execution that is in the initial state.
    fn execution(&self) -> Box<dyn Execution + '_>;
}

/// A sequential execution of the model.
pub(super) trait Execution {
    /// Applies the operation, if it is legal in the current state.
    fn apply(&mut self, entry: &Entry) -> bool;

    /// Whether these operations would be legal now, one after another.
    fn allows(&self, entries: &[&Entry]) -> bool;

    /// The current state in words.
    fn state(&self) -> String;
}

/// A history of the model `M`.
pub(super) struct Typed<'a, M: Model> {
    operations: &'a [Operation<M::Op, M::Ret>],
    keys: Vec<Option<Keys<KeyId>>>,
    by_id: Vec<M::Key>,
    projections: Vec<(M::Op, M::Ret)>,
    wording: &'a dyn Wording<M>,
}

impl<'a, M: Model> Typed<'a, M> {
    pub(super) fn new(operations: &'a [Operation<M::Op, M::Ret>]) -> Self {
        let mut keys = Vec::with_capacity(operations.len());
        let mut by_id = Vec::with_capacity(operations.len());
        let mut id = |key| {
            by_id.push(key);
            by_id.len() - 1
        };
        for Operation { op, outcome, .. } in operations {
            keys.push(match outcome {
                Outcome::Failed { .. } => None,
                Outcome::Unknown if M::is_read_only(op, None) => None,
                _ => Some(match M::keys(op, outcome.ret()) {
                    Keys::One(key) => Keys::One(id(key)),
                    Keys::Range { from, to } => Keys::Range { from: id(from), to: id(to) },
                    Keys::All => Keys::All,
                }),
            });
        }
        Typed { operations, keys, by_id, projections: Vec::new(), wording: &OwnWording }
    }

    pub(super) fn with_wording(self, wording: &'a dyn Wording<M>) -> Self {
        Typed { wording, ..self }
    }

    /// The operation of an entry, with its result if the entry has completed.
    pub(super) fn call(&self, entry: &Entry) -> Call<'_, M> {
        let (op, ret) = match entry.projection {
            Some(number) => (&self.projections[number as usize].0, Some(&self.projections[number as usize].1)),
            None => (&self.operations[entry.index].op, self.operations[entry.index].outcome.ret()),
        };
        Call { op, ret: entry.at.and(ret), invoked: entry.invoked, at: entry.at }
    }
}

impl<M: Model> DynHistory for Typed<'_, M> {
    fn model(&self) -> Constants {
        Constants { name: M::NAME, key: M::KEY, is_partitioned: M::HINTS.is_partitioned }
    }

    fn keys(&self) -> &[Option<Keys<KeyId>>] {
        &self.keys
    }

    fn compare(&self, one: KeyId, other: KeyId) -> Ordering {
        self.by_id[one].cmp(&self.by_id[other])
    }

    fn key_name(&self, key: KeyId) -> String {
        self.wording.key(&self.by_id[key])
    }

    fn timing(&self, index: usize) -> Operation<(), ()> {
        let Operation { process, invoked, ref outcome, .. } = self.operations[index];
        let outcome = match *outcome {
            Outcome::Ok { at, .. } => Outcome::Ok { at, ret: () },
            Outcome::Failed { at } => Outcome::Failed { at },
            Outcome::Unknown => Outcome::Unknown,
        };
        Operation { process, op: (), invoked, outcome }
    }

    fn describe(&self, index: usize, has_result: bool) -> String {
        let Operation { op, outcome, .. } = &self.operations[index];
        self.wording.operation(op, if has_result { outcome.ret() } else { None })
    }

    fn precondition(&self, entry: &Entry) -> Option<String> {
        let Call { op, ret, .. } = self.call(entry);
        self.wording.precondition(op, ret?)
    }

    fn is_read_only(&self, entry: &Entry) -> bool {
        let Call { op, ret, .. } = self.call(entry);
        M::is_read_only(op, ret)
    }

    fn may_conflict(&self, one: &Entry, other: &Entry) -> bool {
        match [one, other].map(|entry| self.call(entry)).map(|Call { op, ret, .. }| M::keys(op, ret)) {
            [Keys::One(one), Keys::One(other)] => one == other,
            _ => true,
        }
    }

    fn project(&mut self, reads: &[(usize, KeyId)]) -> bool {
        self.projections.clear();
        for &(index, key) in reads {
            let Operation { op, outcome: Outcome::Ok { ret, .. }, .. } = &self.operations[index] else { return false };
            let Some(projection) = (M::HINTS.project)(op, ret, &self.by_id[key]) else { return false };
            self.projections.push(projection);
        }
        true
    }

    fn search(&self, keys: &[KeyId], entries: &[Entry], budget: u64, pruning: Pruning) -> (u64, Conclusion) {
        let keys: Vec<M::Key> = keys.iter().map(|&key| self.by_id[key].clone()).collect();
        let calls: Vec<Call<'_, M>> = entries.iter().map(|entry| self.call(entry)).collect();
        let task = Task { keys: &keys, calls: &calls, entries, budget };
        match pruning {
            Pruning::Hints => (M::HINTS.search)(&task),
            Pruning::General => task.search(&Plain(&calls)),
        }
    }

    fn execution(&self) -> Box<dyn Execution + '_> {
        Box::new(TypedExecution { history: self, state: M::init() })
    }
}

struct TypedExecution<'a, M: Model> {
    history: &'a Typed<'a, M>,
    state: M::State,
}

impl<M: Model> Execution for TypedExecution<'_, M> {
    fn apply(&mut self, entry: &Entry) -> bool {
        let Call { op, ret, .. } = self.history.call(entry);
        (M::HINTS.apply)(&mut self.state, op, ret)
    }

    fn allows(&self, entries: &[&Entry]) -> bool {
        let mut copy = TypedExecution { history: self.history, state: self.state.clone() };
        entries.iter().all(|entry| copy.apply(entry))
    }

    fn state(&self) -> String {
        self.history.wording.state(&self.state)
    }
}
