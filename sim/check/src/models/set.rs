//! A set.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::wrong_type;
use crate::linearizable::wording::Wording;
use crate::linearizable::{Hints, Keys, Lookahead, Model};
use crate::values::Values;

/// A set of integers, initially empty.
///
/// Values are independent of each other, except that a [read](SetOp::Read) sees all of them at one moment.
///
/// An addition or removal with an unknown outcome may take effect at any later time, or never.
pub struct Set;

/// An operation on a [`Set`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SetOp {
    /// Adds a value: [`SetRet::WasPresent`], or [`SetRet::Done`] if that is not known.
    Add {
        /// The value.
        value: i64,
    },
    /// Removes a value: [`SetRet::WasPresent`], or [`SetRet::Done`] if that is not known.
    Remove {
        /// The value.
        value: i64,
    },
    /// Tests membership: [`SetRet::WasPresent`].
    Contains {
        /// The value.
        value: i64,
    },
    /// Returns all values: [`SetRet::Values`].
    Read,
}

/// The result of a [`SetOp`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum SetRet {
    /// Whether the value was present before the operation.
    WasPresent(bool),
    /// An addition or a removal that does not report the previous membership.
    Done,
    /// The values that a read returned.
    Values(BTreeSet<i64>),
}

impl SetOp {
    fn value(&self) -> Option<i64> {
        match self {
            SetOp::Add { value } | SetOp::Remove { value } | SetOp::Contains { value } => Some(*value),
            SetOp::Read => None,
        }
    }
}

impl Model for Set {
    type Op = SetOp;
    type Ret = SetRet;
    type State = BTreeSet<i64>;
    type Key = i64;
    const NAME: &'static str = "set";
    const KEY: &'static str = "value";
    const HINTS: Hints<Set> = Hints::NONE.precondition(precondition).project(project).lookahead();

    fn keys(op: &SetOp, _: Option<&SetRet>) -> Keys<i64> {
        op.value().map_or(Keys::All, Keys::One)
    }

    fn init() -> BTreeSet<i64> {
        BTreeSet::new()
    }

    fn step(state: &BTreeSet<i64>, op: &SetOp, ret: Option<&SetRet>) -> Option<BTreeSet<i64>> {
        let was = |value: &i64| state.contains(value);
        let fits = match (op, ret) {
            (_, None) | (SetOp::Add { .. } | SetOp::Remove { .. }, Some(SetRet::Done)) => true,
            (
                SetOp::Add { value } | SetOp::Remove { value } | SetOp::Contains { value },
                Some(SetRet::WasPresent(there)),
            ) => was(value) == *there,
            (SetOp::Read, Some(SetRet::Values(values))) => values == state,
            (_, Some(ret)) => wrong_type(op, ret),
        };
        fits.then(|| {
            let mut after = state.clone();
            match op {
                SetOp::Add { value } => drop(after.insert(*value)),
                SetOp::Remove { value } => drop(after.remove(value)),
                SetOp::Contains { .. } | SetOp::Read => {}
            }
            after
        })
    }

    fn describe(op: &SetOp, ret: Option<&SetRet>) -> String {
        Wording::<Set>::operation(&Values::DECIMAL, op, ret)
    }

    fn is_read_only(op: &SetOp, ret: Option<&SetRet>) -> bool {
        match op {
            SetOp::Contains { .. } | SetOp::Read => true,
            // The set was already in the requested state.
            SetOp::Add { .. } => ret == Some(&SetRet::WasPresent(true)),
            SetOp::Remove { .. } => ret == Some(&SetRet::WasPresent(false)),
        }
    }
}

impl Lookahead for Set {
    fn affects(op: &SetOp, read: &SetOp) -> bool {
        read.value().is_none_or(|value| op.value() == Some(value))
    }

    fn conflicting_keys(state: &BTreeSet<i64>, _: &SetOp, ret: &SetRet) -> Vec<i64> {
        let SetRet::Values(values) = ret else { return Vec::new() };
        values.symmetric_difference(state).copied().collect()
    }

    /// Only the value that has just changed is examined.
    fn may_return<'a>(
        state: &BTreeSet<i64>,
        placed: &SetOp,
        (_, ret): (&SetOp, &SetRet),
        mut others: impl Iterator<Item = &'a SetOp>,
    ) -> bool {
        let Some(value) = placed.value() else { return true };
        let seen = match ret {
            SetRet::WasPresent(was) => *was,
            SetRet::Values(values) => values.contains(&value),
            SetRet::Done => return true,
        };
        let may_become = |other: &SetOp| match other {
            SetOp::Add { value: other } => seen && *other == value,
            SetOp::Remove { value: other } => !seen && *other == value,
            _ => false,
        };
        state.contains(&value) == seen || others.any(may_become)
    }

    /// Only an operation that observes the membership which `placed` left can depend on `placed`.
    fn matters<'a>(
        _: &BTreeSet<i64>,
        placed: &SetOp,
        after: &BTreeSet<i64>,
        mut others: impl Iterator<Item = (&'a SetOp, Option<&'a SetRet>)> + Clone,
    ) -> bool {
        let Some(value) = placed.value() else { return true };
        others.any(|(op, ret)| match ret {
            Some(SetRet::WasPresent(was)) => op.value() == Some(value) && *was == after.contains(&value),
            Some(SetRet::Values(values)) => values.contains(&value) == after.contains(&value),
            Some(SetRet::Done) | None => false,
        })
    }
}

fn precondition(op: &SetOp, ret: &SetRet) -> Option<String> {
    Wording::<Set>::precondition(&Values::DECIMAL, op, ret)
}

impl Wording<Set> for Values<'_> {
    fn operation(&self, op: &SetOp, ret: Option<&SetRet>) -> String {
        let call = match *op {
            SetOp::Add { value } => format!("add({})", self.one(value)),
            SetOp::Remove { value } => format!("remove({})", self.one(value)),
            SetOp::Contains { value } => format!("contains({})", self.one(value)),
            SetOp::Read => "read()".to_owned(),
        };
        match ret {
            None | Some(SetRet::Done) => call,
            // By convention, `add` returns whether the value was new.
            Some(SetRet::WasPresent(was)) if matches!(op, SetOp::Add { .. }) => format!("{call} -> {}", !was),
            Some(SetRet::WasPresent(was)) => format!("{call} -> {was}"),
            Some(SetRet::Values(values)) => format!("{call} -> {}", self.set(values)),
        }
    }

    fn precondition(&self, op: &SetOp, ret: &SetRet) -> Option<String> {
        match (op.value().map(|value| self.one(value)), ret) {
            (Some(value), SetRet::WasPresent(true)) => Some(format!("{value} would have to be in the set")),
            (Some(value), SetRet::WasPresent(false)) => Some(format!("{value} would have to be absent from the set")),
            (None, SetRet::Values(values)) => Some(format!("the set would have to be {}", self.set(values))),
            _ => None,
        }
    }

    fn state(&self, state: &BTreeSet<i64>) -> String {
        self.set(state)
    }

    fn key(&self, element: &i64) -> String {
        self.one(*element)
    }
}

fn project(_: &SetOp, ret: &SetRet, value: &i64) -> Option<(SetOp, SetRet)> {
    let SetRet::Values(values) = ret else { return None };
    Some((SetOp::Contains { value: *value }, SetRet::WasPresent(values.contains(value))))
}
