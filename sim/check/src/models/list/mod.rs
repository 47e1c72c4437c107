//! A list.

mod growing;
mod unique;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::wrong_type;
use crate::linearizable::hints::apply_by_step;
use crate::linearizable::object::{Call, Task, WithLookahead};
use crate::linearizable::search::{Conclusion, Findings};
use crate::linearizable::wording::Wording;
use crate::linearizable::{Hints, Keys, Lookahead, Model};
use crate::values::Values;
use growing::GrowingList;
use unique::UniqueList;

/// A list of integers, initially empty.
///
/// A modification with an unknown outcome may take effect at any later time, or never.
pub struct List;

/// An operation on a [`List`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ListOp {
    /// Returns all values in order: [`ListRet::Values`].
    Read,
    /// Adds a value at the end: [`ListRet::Done`].
    Append {
        /// The value.
        value: i64,
    },
    /// Inserts a value at an index: [`ListRet::Done`].
    Insert {
        /// The index at which to insert. If it is beyond the end of the list, the value is appended.
        at: usize,
        /// The value.
        value: i64,
    },
    /// Removes the last value: [`ListRet::Popped`].
    Pop,
}

/// The result of a [`ListOp`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ListRet {
    /// The values that a read returned.
    Values(Vec<i64>),
    /// The value that a pop returned, or `None` if the list was empty.
    Popped(Option<i64>),
    /// The result of an append or an insert.
    Done,
}

impl Model for List {
    type Op = ListOp;
    type Ret = ListRet;
    type State = Vec<i64>;
    type Key = &'static str;
    const NAME: &'static str = "list";
    const KEY: &'static str = "the";
    const HINTS: Hints<List> = Hints { search, apply, ..Hints::NONE.precondition(precondition) };

    fn keys(_: &ListOp, _: Option<&ListRet>) -> Keys<&'static str> {
        Keys::One("list")
    }

    fn init() -> Vec<i64> {
        Vec::new()
    }

    fn step(state: &Vec<i64>, op: &ListOp, ret: Option<&ListRet>) -> Option<Vec<i64>> {
        match (op, ret) {
            (ListOp::Read, None) => Some(state.clone()),
            (ListOp::Read, Some(ListRet::Values(values))) => (values == state).then(|| state.clone()),
            (ListOp::Append { value }, None | Some(ListRet::Done)) => {
                Some(state.iter().chain([value]).copied().collect())
            }
            (ListOp::Insert { at, value }, None | Some(ListRet::Done)) => {
                let (before, behind) = state.split_at((*at).min(state.len()));
                Some(before.iter().chain([value]).chain(behind).copied().collect())
            }
            (ListOp::Pop, None | Some(ListRet::Popped(_))) => {
                let fits = ret.is_none_or(|ret| *ret == ListRet::Popped(state.last().copied()));
                fits.then(|| state[..state.len().saturating_sub(1)].to_vec())
            }
            (_, Some(ret)) => wrong_type(op, ret),
        }
    }

    fn describe(op: &ListOp, ret: Option<&ListRet>) -> String {
        Wording::<List>::operation(&Values::DECIMAL, op, ret)
    }

    fn is_read_only(op: &ListOp, ret: Option<&ListRet>) -> bool {
        *op == ListOp::Read || ret == Some(&ListRet::Popped(None))
    }
}

fn apply(state: &mut Vec<i64>, op: &ListOp, ret: Option<&ListRet>) -> bool {
    if let (ListOp::Append { value }, None | Some(ListRet::Done)) = (op, ret) {
        state.push(*value);
        return true;
    }
    apply_by_step::<List>(state, op, ret)
}

fn search(task: &Task<'_, List>) -> (u64, Conclusion) {
    let findings = Findings { needless: needless_additions(task.calls), ..Findings::default() };
    if let Some(list) = GrowingList::new(task.calls) {
        task.search_with(&list, &findings)
    } else if let Some(list) = UniqueList::new(task.calls) {
        task.search_with(&list, &findings)
    } else {
        task.search_with(&WithLookahead { keys: task.keys, calls: task.calls }, &findings)
    }
}

/// The pending additions that no linearization needs, because no operation has returned their values.
///
/// Such a value stays until the end, or until a pending pop removes it, and no read comes in between. It shows only if
/// it shifts the position of an insert, and a pop then returns another value than it would have.
fn needless_additions(calls: &[Call<'_, List>]) -> Vec<u32> {
    let has_insert = calls.iter().any(|call| matches!(call.op, ListOp::Insert { .. }));
    let has_popped = calls.iter().any(|call| matches!(call.ret, Some(ListRet::Popped(Some(_)))));
    if has_insert && has_popped {
        return Vec::new();
    }

    let pending_value = |call: &Call<'_, List>| match call.op {
        ListOp::Append { value } | ListOp::Insert { value, .. } if call.at.is_none() => Some(*value),
        _ => None,
    };
    let mut unobserved: BTreeSet<i64> = calls.iter().filter_map(pending_value).collect();
    for value in calls.iter().flat_map(returned_values) {
        unobserved.remove(value);
    }
    let is_needless = |call: &Call<'_, List>| pending_value(call).is_some_and(|value| unobserved.contains(&value));
    (0..).zip(calls).filter(|(_, call)| is_needless(call)).map(|(number, _)| number).collect()
}

/// The values that a read or a pop has returned.
fn returned_values<'a>(call: &Call<'a, List>) -> &'a [i64] {
    match call.ret {
        Some(ListRet::Values(values)) => values,
        Some(ListRet::Popped(value)) => value.as_slice(),
        Some(ListRet::Done) | None => &[],
    }
}

fn precondition(op: &ListOp, ret: &ListRet) -> Option<String> {
    Wording::<List>::precondition(&Values::DECIMAL, op, ret)
}

impl Wording<List> for Values<'_> {
    fn operation(&self, op: &ListOp, ret: Option<&ListRet>) -> String {
        let call = match *op {
            ListOp::Read => "read()".to_owned(),
            ListOp::Append { value } => format!("append({})", self.one(value)),
            ListOp::Insert { at, value } => format!("insert({at}, {})", self.one(value)),
            ListOp::Pop => "pop()".to_owned(),
        };
        match ret {
            None | Some(ListRet::Done) => call,
            Some(ListRet::Values(values)) => format!("{call} -> {}", self.list(values)),
            Some(ListRet::Popped(Some(value))) => format!("{call} -> {}", self.one(*value)),
            Some(ListRet::Popped(None)) => format!("{call} -> empty"),
        }
    }

    fn precondition(&self, _: &ListOp, ret: &ListRet) -> Option<String> {
        match ret {
            ListRet::Values(values) => Some(format!("the list would have to be {}", self.list(values))),
            ListRet::Popped(Some(value)) => Some(format!("{} would have to be last in the list", self.one(*value))),
            ListRet::Popped(None) => Some("the list would have to be empty".to_owned()),
            ListRet::Done => None,
        }
    }

    fn state(&self, state: &Vec<i64>) -> String {
        self.list(state)
    }
}

impl Lookahead for List {
    /// If only appends follow, the current list is a prefix of every later list.
    fn may_return<'a>(
        state: &Vec<i64>,
        _: &ListOp,
        (_, ret): (&ListOp, &ListRet),
        mut others: impl Iterator<Item = &'a ListOp>,
    ) -> bool {
        let ListRet::Values(values) = ret else { return true };
        values.starts_with(state) || others.any(|other| matches!(other, ListOp::Insert { .. } | ListOp::Pop))
    }
}
