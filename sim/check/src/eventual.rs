//! Checks the eventual consistency of a grow-only set, like Jepsen's `set-full`, and of a counter, like Maelstrom's
//! `pn-counter`.
//!
//! Reads may be stale, except for the *final* reads, which are performed after the replicas have had time to converge.
//! The parameter `finals` lists the completion times of these reads. Without a final read, a history cannot show that
//! the replicas converge.
//!
//! ```
//! use seedbed_check::models::{CounterOp::*, CounterRet::*};
//! use seedbed_check::{BUDGET, Conclusion, Operation, eventual};
//!
//! let history = [
//!     Operation::ok(0, 10..20, Add { by: 3 }, Done),
//!     Operation::ok(1, 30..40, Read, Value(0)),
//!     Operation::ok(1, 80..90, Read, Value(3)),
//! ];
//! assert_eq!(eventual::counter(&history, &[90], BUDGET), Conclusion::default());
//! assert_eq!(eventual::counter(&history, &[40, 90], BUDGET).violations[0].about, "count");
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{completed, not_failed};
use crate::models::{CounterOp, CounterRet, SetOp, SetRet};
use crate::sums::Sums;
use crate::values::Values;
use crate::violation::seconds;
use crate::{Conclusion, Details, Invocation, Missed, Operation, Violation, Violations, sort};

/// The completion time of an operation with an unknown outcome, which may take effect at any later time.
const NEVER: u64 = u64::MAX;

/// The time within which an operation has taken effect, if it has at all.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Interval {
    pub invoked: u64,
    /// The time of the completion, or [`NEVER`].
    pub completed: u64,
}

/// A successful read of a set or a counter.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Read<T> {
    pub invoked: u64,
    pub completed: u64,
    pub found: T,
}

/// An addition to a counter that has not failed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Addition {
    pub invoked: u64,
    /// The time of the completion, or [`NEVER`].
    pub completed: u64,
    pub amount: i128,
}

/// Checks the additions and reads of a set.
///
/// A violation is about `made-up` if a read contains an element that nobody had begun to add, and about `lost` if a
/// final read lacks an element that was added or read before the final read began.
pub fn set(all: &[Operation<SetOp, SetRet>], finals: &[u64]) -> Violations {
    check_set(all, finals, &seconds, Values::DECIMAL)
}

/// As [`set`], with its own way to show times and elements.
pub(crate) fn check_set(
    all: &[Operation<SetOp, SetRet>],
    finals: &[u64],
    time: &dyn Fn(u64) -> String,
    values: Values<'_>,
) -> Violations {
    let mut added = set_additions(all);
    let mut violations = Violations::default();
    for Read { completed: at, found, .. } in set_reads(all) {
        for element in found {
            match added.get_mut(element) {
                // The read proves that the addition has taken effect, even if its outcome is unknown.
                Some(addition) if addition.invoked < at => addition.completed = addition.completed.min(at),
                _ => {
                    let element = values.one(*element);
                    let text = format!("set: the read at {} contains {element}, which was never added", time(at));
                    violations.add(Violation::about("made-up", text).at(at));
                }
            }
        }
    }

    for (read, at, ret) in completed(all).filter(|(_, at, _)| finals.contains(at)) {
        let SetRet::Values(found) = ret else { continue };
        let mut lost = BTreeSet::new();
        for (element, addition) in &added {
            if addition.completed < read.invoked && !found.contains(element) {
                lost.insert(*element);
            }
        }
        let Some(first) = lost.first() else { continue };

        let text = format!(
            "set: the final read at {} lacks {}, which was in the set at {}; {} lost in all",
            time(at),
            values.one(*first),
            time(added[first].completed),
            lost.len()
        );
        let details = Details::Lost(missed_additions(all, &lost, read));
        violations.add(Violation::about("lost", text).at(at).with_details(details));
    }
    violations
}

/// The additions of the `lost` elements that began before a read.
fn missed_additions(all: &[Operation<SetOp, SetRet>], lost: &BTreeSet<i64>, read: &Operation<SetOp, SetRet>) -> Missed {
    let mut writes = Vec::new();
    for operation in not_failed(all) {
        if let SetOp::Add { value } = operation.op
            && lost.contains(&value)
            && operation.invoked < read.invoked
        {
            writes.push(Invocation::from_operation(operation));
        }
    }
    Missed { writes, by: Invocation::from_operation(read) }
}

/// Checks the additions and reads of a counter.
///
/// A violation is about `count` if a read is no sum of additions that had begun, or if a final read is not the sum of
/// all earlier additions and some that are concurrent or have an unknown outcome. It is about `diverged` if a final
/// read differs from an earlier read by an amount that is no sum of the additions which that read may have lacked.
///
/// If there are too many different sums to list in `budget` steps, a final read is undecided. The other reads then only
/// have to lie between the least and the greatest sum.
pub fn counter(all: &[Operation<CounterOp, CounterRet>], finals: &[u64], budget: u64) -> Conclusion {
    check_counter(all, finals, budget, &seconds)
}

/// As [`counter`], with a function that shows times.
pub(crate) fn check_counter(
    all: &[Operation<CounterOp, CounterRet>],
    finals: &[u64],
    budget: u64,
    time: &dyn Fn(u64) -> String,
) -> Conclusion {
    let mut additions = Vec::from_iter(counter_additions(all));
    let mut reads = Vec::from_iter(counter_reads(all));
    sort::ascending(&mut additions);
    sort::by_key(&mut reads, |read| read.completed);
    let check = CounterCheck { additions: &additions, reads: &reads, finals, budget, time };

    // The sums of the additions that began before the current read ended.
    let mut begun = Sums::new(additions.len(), budget);
    let mut upcoming = additions.iter().peekable();
    let mut conclusion = Conclusion::default();
    for read in &reads {
        while let Some(addition) = upcoming.next_if(|addition| addition.invoked < read.completed) {
            begun.add(addition.amount);
        }
        if check.is_final(read) {
            check.check_final_read(read, &begun, &mut conclusion);
        } else if !begun.contains(read.found) {
            conclusion.violations.add(check.violation("count", read, "That is no sum of the additions that had begun"));
        }
    }
    conclusion
}

/// The history of a counter, with the parameters of [`check_counter`].
struct CounterCheck<'a> {
    additions: &'a [Addition],
    reads: &'a [Read<i128>],
    finals: &'a [u64],
    budget: u64,
    time: &'a dyn Fn(u64) -> String,
}

impl CounterCheck<'_> {
    fn is_final(&self, read: &Read<i128>) -> bool {
        self.finals.contains(&read.completed)
    }

    /// `begun` has the sums of all subsets of the additions that began before the read ended.
    fn check_final_read(&self, read: &Read<i128>, begun: &Sums, conclusion: &mut Conclusion) {
        let certain = total_before(self.additions, read.invoked);
        let optional = self.sums_between(read.invoked, read.completed);
        if !optional.contains(read.found - certain) {
            let why = format!(
                "The earlier additions total {certain}, and no unknown or concurrent ones explain the difference"
            );
            conclusion.violations.add(self.violation("count", read, &why));
        } else if let Some(earlier) = self.reads.iter().find(|earlier| self.has_diverged(earlier, read, begun)) {
            let ended = (self.time)(earlier.completed);
            let why = format!("The read at {ended} returned {}, and no addition explains the change", earlier.found);
            conclusion.violations.add(self.violation("diverged", read, &why));
        } else if !optional.is_exact {
            conclusion.undecided = Some(format!("{} steps were not enough to decide: raise the budget", self.budget));
        }
    }

    /// Whether `earlier` precedes a final `read`, and no additions explain the difference between their results.
    fn has_diverged(&self, earlier: &Read<i128>, read: &Read<i128>, begun: &Sums) -> bool {
        let difference = read.found - earlier.found;
        if earlier.completed >= read.invoked || difference == 0 {
            return false;
        }
        if self.is_final(earlier) {
            // The earlier read was up to date, so it can lack only the additions that had not completed before it.
            !self.sums_between(earlier.invoked, read.completed).contains(difference)
        } else {
            // The earlier read may be stale, and so may lack any addition.
            !begun.contains(difference)
        }
    }

    /// The sums of the additions that may take effect between two times.
    fn sums_between(&self, from: u64, to: u64) -> Sums {
        let overlapping = self.additions.iter().filter(|addition| addition.completed >= from && addition.invoked < to);
        let amounts: Vec<i128> = overlapping.map(|addition| addition.amount).collect();
        Sums::from_amounts(&amounts, self.budget)
    }

    fn violation(&self, about: &str, read: &Read<i128>, why: &str) -> Violation {
        let kind = if self.is_final(read) { "final read" } else { "read" };
        let text = format!("counter: the {kind} at {} returned {}. {why}", (self.time)(read.completed), read.found);
        Violation::about(about, text).at(read.completed)
    }
}

/// The total of the additions that completed before a time.
fn total_before(additions: &[Addition], time: u64) -> i128 {
    additions.iter().filter(|addition| addition.completed < time).map(|addition| addition.amount).sum()
}

/// Returns an upper bound on the number of successful additions that the last read of a counter may lack, because
/// additions with an unknown outcome make up for them. A count does not show which additions it includes.
///
/// For example, three increments succeed, two have an unknown outcome, and the last read returns 4. One unknown
/// increment is needed to explain the surplus of 1. The other may have replaced a lost increment, so the bound is 1.
pub fn hidden_losses(all: &[Operation<CounterOp, CounterRet>]) -> usize {
    let Some(read) = counter_reads(all).max() else { return 0 };
    let additions = Vec::from_iter(counter_additions(all).filter(|addition| addition.invoked < read.completed));
    let surplus = read.found - total_before(&additions, read.invoked);

    // Only an addition with the same sign can make up for a lost one.
    let increments = additions.iter().filter(|addition| addition.amount > 0);
    let decrements = additions.iter().filter(|addition| addition.amount < 0);
    count_replaceable(increments, &read, surplus) + count_replaceable(decrements, &read, -surplus)
}

/// Counts the successful additions that unknown ones could replace. All `additions` have the same sign, and `surplus`
/// is the amount by which the read exceeds the successful additions in that direction.
fn count_replaceable<'a>(additions: impl Iterator<Item = &'a Addition>, read: &Read<i128>, surplus: i128) -> usize {
    let mut successful = Vec::new();
    let mut concurrent: i128 = 0;
    let mut unknown: i128 = 0;
    for addition in additions {
        let amount = addition.amount.abs();
        if addition.completed < read.invoked {
            successful.push(amount);
        } else if addition.completed == NEVER {
            unknown += amount;
        } else {
            concurrent += amount;
        }
    }

    // The unknown additions must supply the part of the surplus that the concurrent ones cannot.
    let needed = i128::max(surplus - concurrent, 0);
    let mut spare = unknown - needed;

    // The rest hides the most losses if it stands in for the smallest additions.
    sort::ascending(&mut successful);
    let mut losses = 0;
    for amount in successful {
        if amount <= spare {
            spare -= amount;
            losses += 1;
        }
    }
    losses
}

pub(crate) fn set_reads(all: &[Operation<SetOp, SetRet>]) -> impl Iterator<Item = Read<&BTreeSet<i64>>> {
    completed(all).filter_map(|(read, at, ret)| match ret {
        SetRet::Values(found) => Some(Read { invoked: read.invoked, completed: at, found }),
        SetRet::WasPresent(_) | SetRet::Done => None,
    })
}

/// When each element may have entered the set: from the first invocation of an addition to the first completion.
pub(crate) fn set_additions(all: &[Operation<SetOp, SetRet>]) -> BTreeMap<i64, Interval> {
    let mut added = BTreeMap::new();
    for operation in not_failed(all) {
        let SetOp::Add { value } = operation.op else { continue };
        let interval = Interval { invoked: operation.invoked, completed: operation.outcome.ok_at().unwrap_or(NEVER) };
        let earliest = added.entry(value).or_insert(interval);
        earliest.invoked = earliest.invoked.min(interval.invoked);
        earliest.completed = earliest.completed.min(interval.completed);
    }
    added
}

pub(crate) fn counter_additions(all: &[Operation<CounterOp, CounterRet>]) -> impl Iterator<Item = Addition> {
    not_failed(all).filter_map(|operation| {
        let (CounterOp::Add { by } | CounterOp::FetchAdd { by }) = operation.op else { return None };
        let completed = operation.outcome.ok_at().unwrap_or(NEVER);
        Some(Addition { invoked: operation.invoked, completed, amount: by.into() })
    })
}

/// The operations that have returned a count, including fetch-and-add.
pub(crate) fn counter_reads(all: &[Operation<CounterOp, CounterRet>]) -> impl Iterator<Item = Read<i128>> {
    completed(all).filter_map(|(read, at, ret)| match ret {
        CounterRet::Value(found) => Some(Read { invoked: read.invoked, completed: at, found: i128::from(*found) }),
        CounterRet::Done => None,
    })
}
