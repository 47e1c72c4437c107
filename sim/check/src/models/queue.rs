//! A queue.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use super::wrong_type;
use crate::linearizable::memo::BitSet;
use crate::linearizable::object::{Call, Object, Plain, Task};
use crate::linearizable::search::Conclusion;
use crate::linearizable::wording::Wording;
use crate::linearizable::{Hints, Keys, Model};
use crate::sort;
use crate::values::Values;

/// A first-in-first-out queue of integers, initially empty.
///
/// An enqueue or dequeue with an unknown outcome may take effect at any later time, or never. If such a dequeue takes
/// effect, it removes the head of the queue, if there is one.
pub struct Queue;

/// An operation on a [`Queue`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum QueueOp {
    /// Adds a value at the end: [`QueueRet::Done`].
    Enqueue {
        /// The value.
        value: i64,
    },
    /// Removes the head: [`QueueRet::Value`].
    Dequeue,
}

/// The result of a [`QueueOp`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum QueueRet {
    /// The result of an enqueue.
    Done,
    /// The value that a dequeue returned, or `None` if the queue was empty.
    Value(Option<i64>),
}

impl Model for Queue {
    type Op = QueueOp;
    type Ret = QueueRet;
    type State = VecDeque<i64>;
    type Key = &'static str;
    const NAME: &'static str = "queue";
    const KEY: &'static str = "the";
    const HINTS: Hints<Queue> = Hints { search, ..Hints::NONE.precondition(precondition) };

    fn keys(_: &QueueOp, _: Option<&QueueRet>) -> Keys<&'static str> {
        Keys::One("queue")
    }

    fn init() -> VecDeque<i64> {
        VecDeque::new()
    }

    fn step(state: &VecDeque<i64>, op: &QueueOp, ret: Option<&QueueRet>) -> Option<VecDeque<i64>> {
        match (op, ret) {
            (QueueOp::Enqueue { value }, None | Some(QueueRet::Done)) => {
                Some(state.iter().chain([value]).copied().collect())
            }
            (QueueOp::Dequeue, None) => Some(state.iter().skip(1).copied().collect()),
            (QueueOp::Dequeue, Some(QueueRet::Value(value))) => {
                (state.front() == value.as_ref()).then(|| state.iter().skip(1).copied().collect())
            }
            (_, Some(ret)) => wrong_type(op, ret),
        }
    }

    fn describe(op: &QueueOp, ret: Option<&QueueRet>) -> String {
        Wording::<Queue>::operation(&Values::DECIMAL, op, ret)
    }

    fn is_read_only(_: &QueueOp, ret: Option<&QueueRet>) -> bool {
        ret == Some(&QueueRet::Value(None))
    }
}

fn search(task: &Task<'_, Queue>) -> (u64, Conclusion) {
    task.search(&QueueObject::new(task.calls))
}

fn precondition(op: &QueueOp, ret: &QueueRet) -> Option<String> {
    Wording::<Queue>::precondition(&Values::DECIMAL, op, ret)
}

impl Wording<Queue> for Values<'_> {
    fn operation(&self, op: &QueueOp, ret: Option<&QueueRet>) -> String {
        let call = match *op {
            QueueOp::Enqueue { value } => format!("enqueue({})", self.one(value)),
            QueueOp::Dequeue => "dequeue()".to_owned(),
        };
        match ret {
            None | Some(QueueRet::Done) => call,
            Some(QueueRet::Value(Some(value))) => format!("{call} -> {}", self.one(*value)),
            Some(QueueRet::Value(None)) => format!("{call} -> empty"),
        }
    }

    fn precondition(&self, _: &QueueOp, ret: &QueueRet) -> Option<String> {
        match ret {
            QueueRet::Done => None,
            QueueRet::Value(Some(value)) => Some(format!("{} would have to be first in the queue", self.one(*value))),
            QueueRet::Value(None) => Some("the queue would have to be empty".to_owned()),
        }
    }

    fn state(&self, state: &VecDeque<i64>) -> String {
        self.list(state)
    }
}

/// The operations on a queue, prepared for a search.
///
/// Values that were never dequeued are interchangeable. If the other values are unique, the order of the dequeues gives
/// the order of the enqueues.
struct QueueObject<'a> {
    calls: &'a [Call<'a, Queue>],
    /// The required predecessors of each enqueue whose value was dequeued.
    after: BTreeMap<usize, Vec<u32>>,
    /// The required predecessors of a value that stays in the queue: the enqueues of all dequeued values, and the
    /// dequeues that found the queue empty.
    before_staying: Vec<u32>,
    /// The dequeues with unknown outcome.
    pending: Vec<u32>,
    /// Each value that was dequeued was enqueued once.
    is_unique: bool,
    is_impossible: bool,
}

impl<'a> QueueObject<'a> {
    fn new(calls: &'a [Call<'a, Queue>]) -> Self {
        let mut enqueues = BTreeMap::<i64, Vec<usize>>::new();
        let mut dequeues = Vec::new();
        let mut pending = Vec::new();
        for (number, call) in calls.iter().enumerate() {
            match (call.op, call.ret, call.at) {
                (QueueOp::Enqueue { value }, ..) => enqueues.entry(*value).or_default().push(number),
                (QueueOp::Dequeue, Some(QueueRet::Value(value)), Some(at)) => dequeues.push((at, number, *value)),
                (QueueOp::Dequeue, ..) => pending.push(number as u32),
            }
        }
        sort::ascending(&mut dequeues);
        let mut dequeued: BTreeMap<i64, usize> = BTreeMap::new();
        for value in dequeues.iter().filter_map(|(.., value)| *value) {
            *dequeued.entry(value).or_default() += 1;
        }
        let times = |value: &i64| enqueues.get(value).map_or(0, Vec::len);
        let is_impossible = dequeued.iter().any(|(value, &count)| times(value) < count);
        let is_unique = !is_impossible && dequeued.keys().all(|value| times(value) == 1);
        let after = BTreeMap::new();
        let before_staying = Vec::new();
        let mut object = QueueObject { calls, after, before_staying, pending, is_unique, is_impossible };
        if is_unique {
            let enqueue = |value: i64| enqueues[&value][0];
            let stays = |value: &i64| !dequeued.contains_key(value);
            object.infer_order(&dequeues, enqueue, stays);
        }
        object
    }

    /// Infers the required order. `dequeues` are the completed dequeues, each with its completion time and its number.
    fn infer_order(
        &mut self,
        dequeues: &[(u64, usize, Option<i64>)],
        enqueue: impl Fn(i64) -> usize,
        stays: impl Fn(&i64) -> bool,
    ) {
        let calls = self.calls;
        // A dequeue that found the queue empty has no enqueue, and is itself the predecessor.
        let guard = |&(_, number, value): &(u64, usize, Option<i64>)| value.map_or(number, &enqueue) as u32;
        self.before_staying = dequeues.iter().map(guard).collect();
        let empty: Vec<(u64, usize)> =
            dequeues.iter().filter(|(.., value)| value.is_none()).map(|&(at, number, _)| (at, number)).collect();

        let mut occupancy: Vec<(u64, u64)> = dequeues
            .iter()
            .filter_map(|&(_, number, value)| Some((calls[enqueue(value?)].at?, calls[number].invoked)))
            .collect();
        if self.pending.is_empty() {
            let stays = |call: &&Call<'_, Queue>| matches!(call.op, QueueOp::Enqueue { value } if stays(value));
            occupancy.extend(calls.iter().filter(stays).filter_map(|call| Some((call.at?, u64::MAX))));
        }
        let occupancy = Occupancy::new(occupancy);
        self.is_impossible = dequeues.iter().any(|&(at, number, value)| match value {
            Some(value) => occupancy.stays_longest(calls[enqueue(value)].invoked) > at,
            None => occupancy.filled_until(calls[number].invoked) > at,
        });

        for &(_, number, value) in dequeues {
            let Some(value) = value else { continue };
            let invoked = calls[number].invoked;
            let earlier = dequeues.partition_point(|(at, ..)| *at < invoked);
            // Earlier predecessors follow by transitivity.
            let latest = dequeues[..earlier]
                .iter()
                .rev()
                .take(PREDECESSOR_WINDOW)
                .map(|(_, other, _)| calls[*other].invoked)
                .max();
            let first = dequeues[..earlier].partition_point(|(at, ..)| Some(*at) < latest);
            let mut after = self.before_staying[first..earlier].to_vec();
            // Other values keep the queue non-empty from this dequeue on. A dequeue that found it empty by the end of
            // that interval came earlier.
            let until = occupancy.filled_until(invoked);
            let while_filled =
                empty.partition_point(|(at, _)| *at < invoked)..empty.partition_point(|(at, _)| *at < until);
            after.extend(empty[while_filled].iter().map(|(_, number)| *number as u32));
            self.after.insert(enqueue(value), after);
        }
    }
}

/// The intervals in which values are certainly in the queue: from the completion of the enqueue to the invocation of
/// the dequeue. With unique values and known outcomes, these intervals decide linearizability (Henzinger, Sezgin &
/// Vafeiadis, "Aspect-oriented linearizability proofs", CONCUR 2013).
struct Occupancy {
    /// In order of the completions of the enqueues: the completion, and the latest invocation of a dequeue so far.
    longest: Vec<(u64, u64)>,
    /// When the queue has a value: between two times (ns), not at these themselves.
    filled: Vec<(u64, u64)>,
}

impl Occupancy {
    fn new(mut values: Vec<(u64, u64)>) -> Self {
        sort::ascending(&mut values);
        let mut longest: Vec<(u64, u64)> = Vec::new();
        let mut filled: Vec<(u64, u64)> = Vec::new();
        for (from, to) in values {
            longest.push((from, longest.last().map_or(to, |last| last.1.max(to))));
            match filled.last_mut() {
                Some(last) if from < last.1 => last.1 = last.1.max(to),
                _ if from < to => filled.push((from, to)),
                _ => {}
            }
        }
        Occupancy { longest, filled }
    }

    /// The latest invocation of a dequeue among the values that were enqueued before `time`; 0 if there are none.
    fn stays_longest(&self, time: u64) -> u64 {
        let before = self.longest.partition_point(|(from, _)| *from < time);
        before.checked_sub(1).map_or(0, |last| self.longest[last].1)
    }

    /// The end of the interval around `time` in which the queue is not empty; `time` if there is none.
    fn filled_until(&self, time: u64) -> u64 {
        let before = self.filled.partition_point(|(from, _)| *from < time);
        before.checked_sub(1).map_or(time, |last| self.filled[last].1.max(time))
    }
}

/// The number of preceding dequeues that are searched for the latest invocation.
const PREDECESSOR_WINDOW: usize = 64;

impl Object for QueueObject<'_> {
    /// The values; `None` for a value that was never dequeued.
    type State = VecDeque<Option<i64>>;

    fn init(&self) -> Self::State {
        VecDeque::new()
    }

    fn step(&self, state: &Self::State, number: usize) -> Option<Self::State> {
        let Call { op, ret, .. } = &self.calls[number];
        match (op, ret) {
            (QueueOp::Enqueue { value }, _) => {
                let is_seen = !self.is_unique || self.after.contains_key(&number);
                // A pending enqueue of an unobserved value need not be placed.
                (is_seen || ret.is_some()).then(|| state.iter().copied().chain([is_seen.then_some(*value)]).collect())
            }
            (QueueOp::Dequeue, Some(QueueRet::Value(None))) => state.is_empty().then(VecDeque::new),
            // A pending dequeue cannot take a value that a completed dequeue returned.
            (QueueOp::Dequeue, None) if self.is_unique && state.front().is_some_and(Option::is_some) => None,
            (QueueOp::Dequeue, Some(QueueRet::Value(value))) if state.front() != Some(value) => None,
            (QueueOp::Dequeue, _) => Some(state.iter().skip(1).copied().collect()),
        }
    }

    fn is_read_only(&self, number: usize) -> bool {
        Plain(self.calls).is_read_only(number)
    }

    fn is_read(&self, _: usize) -> bool {
        false
    }

    fn have_equal_effects(&self, one: usize, other: usize) -> bool {
        let is_staying = |number| self.is_unique && !self.after.contains_key(&number);
        match (self.calls[one].op, self.calls[other].op) {
            (QueueOp::Enqueue { .. }, QueueOp::Enqueue { .. }) if is_staying(one) && is_staying(other) => true,
            (one, other) => one == other,
        }
    }

    fn are_equal(&self, one: usize, other: usize) -> bool {
        self.have_equal_effects(one, other) && self.calls[one].ret == self.calls[other].ret
    }

    fn may_follow(&self, _: &Self::State, number: usize, to: &Self::State, placed: &BitSet) -> bool {
        if !self.is_unique || *self.calls[number].op == QueueOp::Dequeue {
            return true;
        }
        let is_placed = |number: &u32| placed.contains(*number);
        let is_last = match self.after.get(&number) {
            Some(after) if !after.iter().all(is_placed) => return false,
            Some(_) => false,
            None => self.before_staying.iter().rev().all(is_placed),
        };
        // Pending dequeues must be able to remove all unobserved values in front of a value that is still to be
        // dequeued.
        let staying = to.iter().filter(|value| value.is_none()).count();
        is_last || staying <= self.pending.iter().filter(|number| !is_placed(number)).count()
    }

    fn is_impossible(&self) -> bool {
        self.is_impossible
    }
}
