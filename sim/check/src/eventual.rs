//! Checks the eventual consistency of a grow-only set, like Jepsen's `set-full`, and of a counter, like Maelstrom's
//! `pn-counter`.
//!
//! Reads may be stale, except for the *final* reads, which are performed after the replicas have had time to converge.
//! The parameter `finals` lists the completion times of these reads. Without a final read, a history cannot show that
//! the replicas converge.
//!
//! ```
//! use seedbed_check::models::{CounterOp::*, CounterRet::*};
//! use seedbed_check::{BUDGET, Operation, eventual};
//!
//! let history = [
//!     Operation::ok(0, 10..20, Add { by: 3 }, Done),
//!     Operation::ok(1, 30..40, Read, Value(0)),
//!     Operation::ok(1, 80..90, Read, Value(3)),
//! ];
//! assert_eq!(eventual::counter(&history, &[90], BUDGET), Some(Ok(())));
//! assert!(eventual::counter(&history, &[40, 90], BUDGET).unwrap().is_err());
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crate::history::completed;
use crate::models::{CounterOp, CounterRet, SetOp, SetRet};
use crate::violation::seconds;
use crate::{Details, Invocation, Missed, Operation, Outcome, Violation};

/// The completion time of an operation with an unknown outcome, which may take effect at any later time.
const NEVER: u64 = u64::MAX;

/// Checks the additions and reads of a set.
///
/// # Errors
///
/// Returns a violation if a read contains an element that was never added, or if a final read lacks an element that was
/// added or read before the final read began.
pub fn set(all: &[Operation<SetOp, SetRet>], finals: &[u64]) -> Result<(), Violation> {
    check_set(all, finals, &seconds)
}

/// As [`set`], with a function that shows times.
pub(crate) fn check_set(
    all: &[Operation<SetOp, SetRet>],
    finals: &[u64],
    time: &dyn Fn(u64) -> String,
) -> Result<(), Violation> {
    let mut added = set_additions(all);
    for (_, at, found) in set_reads(all) {
        for element in found {
            match added.get_mut(element) {
                Some((invoked, known)) if *invoked < at => *known = at.min(*known),
                _ => {
                    let text = format!("set: the read at {} contains {element}, which was never added", time(at));
                    return Err(Violation::about("made-up", text).at(at));
                }
            }
        }
    }
    for (read, at, ret) in completed(all).filter(|(_, at, _)| finals.contains(at)) {
        let SetRet::Values(found) = ret else { continue };
        let lost = added.iter().filter(|(one, (_, known))| *known < read.invoked && !found.contains(one));
        let lost: BTreeMap<_, _> = lost.collect();
        if let Some((first, (_, known))) = lost.first_key_value() {
            let is_lost = |one: &&Operation<SetOp, SetRet>| match (&one.op, &one.outcome) {
                (SetOp::Add { value }, Outcome::Ok { .. } | Outcome::Unknown) => {
                    lost.contains_key(value) && one.invoked < read.invoked
                }
                _ => false,
            };
            let writes = all.iter().filter(is_lost).map(Invocation::of).collect();
            let details = Some(Box::new(Details::Lost(Missed { writes, by: Invocation::of(read) })));
            let (read, known, count) = (time(at), time(*known), lost.len());
            let text = format!(
                "set: the final read at {read} lacks {first}, which was in the set at {known}; {count} lost in all"
            );
            return Err(Violation { details, ..Violation::about("lost", text).at(at) });
        }
    }
    Ok(())
}

/// Checks that each final read equals the sum of all earlier additions, plus some subset of the additions that are
/// concurrent or have an unknown outcome. Returns `None` if the check would take more than `budget` steps.
pub fn counter(all: &[Operation<CounterOp, CounterRet>], finals: &[u64], budget: u64) -> Option<Result<(), Violation>> {
    check_counter(all, finals, budget, &seconds)
}

/// As [`counter`], with a function that shows times.
pub(crate) fn check_counter(
    all: &[Operation<CounterOp, CounterRet>],
    finals: &[u64],
    budget: u64,
    time: &dyn Fn(u64) -> String,
) -> Option<Result<(), Violation>> {
    let mut steps = 0;
    for (read, at, found) in counter_reads(all).filter(|(_, at, _)| finals.contains(at)) {
        let (mut certain, mut possible) = (0, BTreeSet::from([0]));
        for (invoked, done, by) in counter_additions(all) {
            if done < read {
                certain += by;
            } else if invoked < at {
                steps += possible.len() as u64;
                if steps > budget {
                    return None;
                }
                possible.append(&mut possible.iter().map(|sum| sum + by).collect());
            }
        }
        if !possible.contains(&(found - certain)) {
            let text = format!(
                "counter: the final read at {} returned {found}. The earlier additions total {certain}, and no \
                 unknown or concurrent ones explain the difference",
                time(at)
            );
            return Some(Err(Violation::about("count", text).at(at)));
        }
    }
    Some(Ok(()))
}

/// The completed reads: invocation, completion and result.
pub(crate) fn set_reads(all: &[Operation<SetOp, SetRet>]) -> impl Iterator<Item = (u64, u64, &BTreeSet<i64>)> {
    completed(all).filter_map(|(one, at, ret)| match ret {
        SetRet::Values(found) => Some((one.invoked, at, found)),
        SetRet::WasPresent(_) | SetRet::Done => None,
    })
}

/// When each element may have entered the set: from the first invocation of an addition to the first completion.
pub(crate) fn set_additions(all: &[Operation<SetOp, SetRet>]) -> BTreeMap<i64, (u64, u64)> {
    let mut added = BTreeMap::new();
    for one in all {
        let (SetOp::Add { value }, Outcome::Ok { .. } | Outcome::Unknown) = (&one.op, &one.outcome) else { continue };
        let at = one.outcome.ok_at().unwrap_or(NEVER);
        let (from, to) = added.entry(*value).or_insert((one.invoked, at));
        (*from, *to) = (one.invoked.min(*from), at.min(*to));
    }
    added
}

/// The additions that may have taken effect: invocation, completion or [`NEVER`], and amount.
pub(crate) fn counter_additions(all: &[Operation<CounterOp, CounterRet>]) -> impl Iterator<Item = (u64, u64, i128)> {
    all.iter().filter_map(|one| {
        let (CounterOp::Add { by } | CounterOp::FetchAdd { by }) = one.op else { return None };
        match one.outcome {
            Outcome::Ok { at, .. } => Some((one.invoked, at, by.into())),
            Outcome::Unknown => Some((one.invoked, NEVER, by.into())),
            Outcome::Failed { .. } => None,
        }
    })
}

/// The operations that returned a count: invocation, completion and count.
pub(crate) fn counter_reads(all: &[Operation<CounterOp, CounterRet>]) -> impl Iterator<Item = (u64, u64, i128)> {
    completed(all).filter_map(|(one, at, ret)| match ret {
        CounterRet::Value(found) => Some((one.invoked, at, i128::from(*found))),
        CounterRet::Done => None,
    })
}
