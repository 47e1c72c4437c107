//! A list.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::wrong_type;
use crate::linearizable::hints::with_lookahead;
use crate::linearizable::memo::BitSet;
use crate::linearizable::object::{Call, Object, Task};
use crate::linearizable::search::Conclusion;
use crate::linearizable::{Hints, Keys, Lookahead, Model};
use crate::sort;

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
    const HINTS: Hints<List> = Hints { search, ..Hints::NONE.precondition(precondition) };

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
        let call = match op {
            ListOp::Read => "read()".to_owned(),
            ListOp::Append { value } => format!("append({value})"),
            ListOp::Insert { at, value } => format!("insert({at}, {value})"),
            ListOp::Pop => "pop()".to_owned(),
        };
        match ret {
            None | Some(ListRet::Done) => call,
            Some(ListRet::Values(values)) => format!("{call} -> {values:?}"),
            Some(ListRet::Popped(Some(value))) => format!("{call} -> {value}"),
            Some(ListRet::Popped(None)) => format!("{call} -> empty"),
        }
    }

    fn is_read_only(op: &ListOp, ret: Option<&ListRet>) -> bool {
        *op == ListOp::Read || ret == Some(&ListRet::Popped(None))
    }
}

fn search(task: &Task<'_, List>) -> (u64, Conclusion) {
    match ListObject::new(task.calls) {
        Some(tracked) => task.search(&tracked),
        None => with_lookahead(task),
    }
}

fn precondition(_: &ListOp, ret: &ListRet) -> Option<String> {
    match ret {
        ListRet::Values(values) => Some(format!("the list would have to be {values:?}")),
        ListRet::Popped(Some(value)) => Some(format!("{value} would have to be last in the list")),
        ListRet::Popped(None) => Some("the list would have to be empty".to_owned()),
        ListRet::Done => None,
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

/// A value, identified by the operation that added it. A value that no operation observed is [`UNOBSERVED`].
type Added = u32;

const UNOBSERVED: Added = u32::MAX;

/// A value that was observed but never added.
const NEVER_ADDED: Added = u32::MAX - 1;

/// An operation with its result.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Read(Option<Vec<Added>>),
    Append(Added),
    Insert(usize, Added),
    Pop(Option<Option<Added>>),
}

/// The operations on a list with unique values. Their results reveal the order in which values were added and removed.
struct ListObject {
    steps: Vec<Step>,
    /// For each operation that adds a value the completed ones that found it in the list, the last one first.
    found_by: Vec<Vec<u32>>,
    /// The required predecessors of each operation that adds a value.
    after: Vec<Vec<u32>>,
    /// A value was observed but never added.
    is_impossible: bool,
}

impl ListObject {
    /// None if some value was added twice.
    fn new(calls: &[Call<'_, List>]) -> Option<Self> {
        let mut added: BTreeMap<i64, Added> = BTreeMap::new();
        for (number, call) in calls.iter().enumerate() {
            if let ListOp::Append { value } | ListOp::Insert { value, .. } = call.op
                && added.insert(*value, number as u32).is_some()
            {
                return None;
            }
        }
        // The completed operations, in order of completion.
        let mut order: Vec<(u64, usize)> =
            calls.iter().enumerate().filter_map(|(number, call)| Some((call.at?, number))).collect();
        sort::ascending(&mut order);
        let mut found_by = vec![Vec::new(); calls.len()];
        let mut after = vec![Vec::new(); calls.len()];
        let mut is_impossible = false;
        for &(_, number) in order.iter().rev() {
            let found: &[i64] = match calls[number].ret {
                Some(ListRet::Values(values)) => values,
                Some(ListRet::Popped(Some(value))) => std::slice::from_ref(value),
                _ => continue,
            };
            let mut appended = None;
            for value in found {
                let Some(&adds) = added.get(value) else {
                    is_impossible = true;
                    continue;
                };
                found_by[adds as usize].push(number as u32);
                if let ListOp::Append { .. } = calls[adds as usize].op {
                    let after: &mut Vec<u32> = &mut after[adds as usize];
                    if let Some(before) = appended
                        && after.last() != Some(&before)
                    {
                        after.push(before);
                    }
                    appended = Some(adds);
                }
            }
        }
        for &adds in added.values() {
            let Some(&first) = found_by[adds as usize].last() else { continue };
            // A read that lacks the value and precedes an observation of the value also precedes its addition.
            let from = order.partition_point(|(at, _)| *at < calls[adds as usize].invoked);
            let until = order.partition_point(|(at, _)| *at < calls[first as usize].invoked);
            let reads = order[from..until.max(from)].iter().map(|(_, number)| *number as u32);
            after[adds as usize].extend(reads.filter(|&number| *calls[number as usize].op == ListOp::Read));
        }
        let name = |value: &i64| match added.get(value) {
            Some(&adds) if found_by[adds as usize].is_empty() => UNOBSERVED,
            Some(&adds) => adds,
            None => NEVER_ADDED,
        };
        let step = |call: &Call<'_, List>| match (call.op, call.ret) {
            (ListOp::Append { value }, _) => Step::Append(name(value)),
            (ListOp::Insert { at, value }, _) => Step::Insert(*at, name(value)),
            (ListOp::Read, Some(ListRet::Values(values))) => Step::Read(Some(values.iter().map(name).collect())),
            (ListOp::Pop, Some(ListRet::Popped(value))) => Step::Pop(Some(value.as_ref().map(name))),
            (ListOp::Read, _) => Step::Read(None),
            (ListOp::Pop, _) => Step::Pop(None),
        };
        let steps = calls.iter().map(step).collect();
        Some(ListObject { steps, found_by, after, is_impossible })
    }

    /// Whether the operations can pop all the values. A value that no completed pop returned needs a pop with unknown
    /// outcome.
    fn may_pop(&self, operations: impl Iterator<Item = usize>, values: &[Added]) -> bool {
        let mut known = Vec::new();
        let mut unknown = 0;
        for number in operations {
            match self.steps[number] {
                Step::Pop(Some(value)) => known.extend(value),
                Step::Pop(None) => unknown += 1,
                _ => {}
            }
        }
        values.iter().filter(|value| !known.contains(value)).count() <= unknown
    }

    fn adds(&self, number: usize) -> Option<Added> {
        match self.steps[number] {
            Step::Append(value) | Step::Insert(_, value) => Some(value),
            _ => None,
        }
    }
}

impl Object for ListObject {
    type State = Vec<Added>;

    fn init(&self) -> Vec<Added> {
        Vec::new()
    }

    fn step(&self, state: &Vec<Added>, number: usize) -> Option<Vec<Added>> {
        let with = |at: usize, value: Added| {
            let (before, behind) = state.split_at(at.min(state.len()));
            Some([before, &[value], behind].concat())
        };
        match &self.steps[number] {
            Step::Read(found) => found.as_ref().is_none_or(|found| found == state).then(|| state.clone()),
            Step::Append(value) => with(state.len(), *value),
            Step::Insert(at, value) => with(*at, *value),
            Step::Pop(found) => {
                let fits = found.is_none_or(|found| found == state.last().copied());
                fits.then(|| state[..state.len().saturating_sub(1)].to_vec())
            }
        }
    }

    fn is_read_only(&self, number: usize) -> bool {
        matches!(self.steps[number], Step::Read(_) | Step::Pop(Some(None)))
    }

    fn is_read(&self, number: usize) -> bool {
        matches!(self.steps[number], Step::Read(_))
    }

    fn have_equal_effects(&self, one: usize, other: usize) -> bool {
        match (&self.steps[one], &self.steps[other]) {
            (Step::Pop(_), Step::Pop(_)) => true,
            (one, other) => one == other,
        }
    }

    fn are_equal(&self, one: usize, other: usize) -> bool {
        self.steps[one] == self.steps[other]
    }

    /// The read must return the list's values in order, possibly with inserted values between them. A missing value
    /// must be popped, along with all values behind it.
    fn may_return(
        &self,
        state: &Vec<Added>,
        _: usize,
        read: usize,
        others: impl Iterator<Item = usize> + Clone,
    ) -> bool {
        let Step::Read(Some(found)) = &self.steps[read] else { return true };
        let is_inserted = |value: &Added| matches!(self.steps.get(*value as usize), Some(Step::Insert(..)));
        let mut rest = &found[..];
        for (place, value) in state.iter().enumerate() {
            let Some(between) = rest.iter().position(|other| other == value) else {
                let above = &state[place..];
                let is_needed = above.iter().any(|value| found.contains(value));
                return !is_needed && self.may_pop(others, above);
            };
            // Appended values come behind all others.
            if !rest[..between].iter().all(is_inserted) {
                return false;
            }
            rest = &rest[between + 1..];
        }
        true
    }

    /// An unobserved value is popped before the next read, along with all values behind it. It matters only to the pops
    /// of those values, by shifting the position of an insert.
    fn matters(
        &self,
        _: &Vec<Added>,
        placed: usize,
        after: &Vec<Added>,
        mut others: impl Iterator<Item = usize> + Clone,
    ) -> bool {
        if self.adds(placed) != Some(UNOBSERVED) {
            return true;
        }
        let place = match self.steps[placed] {
            Step::Insert(at, _) => at.min(after.len() - 1),
            _ => after.len() - 1,
        };
        let found_by = |value: Added| self.found_by.get(value as usize).into_iter().flatten();
        let was_read = |value: Added| found_by(value).any(|&number| self.is_read(number as usize));
        let is_behind = |value: Added| match after.iter().position(|other| *other == value) {
            Some(other) => other > place,
            None => !was_read(value),
        };
        others.clone().any(|other| matches!(self.steps[other], Step::Insert(at, _) if at > place))
            && others.any(|other| matches!(self.steps[other], Step::Pop(Some(Some(value))) if is_behind(value)))
    }

    fn may_follow(&self, from: &Vec<Added>, number: usize, to: &Vec<Added>, placed: &BitSet) -> bool {
        let is_placed = |number: &u32| placed.contains(*number);
        // A popped value does not come back.
        let popped = if to.len() < from.len() { from.last().filter(|value| **value != UNOBSERVED) } else { None };
        self.after[number].iter().all(is_placed)
            && popped.is_none_or(|value| self.found_by[*value as usize].iter().all(is_placed))
    }

    fn is_impossible(&self) -> bool {
        self.is_impossible
    }
}
