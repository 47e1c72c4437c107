//! Checks the eventual consistency of a grow-only set, like Jepsen's `set-full`, and of a counter, like Maelstrom's
//! `pn-counter`.
//!
//! Reads may be stale, except for the *final* reads, which are performed after the replicas have had time to converge.
//! The parameter `finals` lists the completion times of these reads. Without a final read, a history cannot show that
//! the replicas converge.
//!
//! ```
//! use seedbed_check::models::{CounterOp::*, CounterRet::*};
//! use seedbed_check::{BUDGET, Findings, Operation, eventual};
//!
//! let history = [
//!     Operation::ok(0, 10..20, Add { by: 3 }, Done),
//!     Operation::ok(1, 30..40, Read, Value(0)),
//!     Operation::ok(1, 80..90, Read, Value(3)),
//! ];
//! assert_eq!(eventual::counter(&history, &[90], BUDGET), Findings::default());
//! assert_eq!(eventual::counter(&history, &[40, 90], BUDGET).violations[0].about, "count");
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crate::history::completed;
use crate::models::{CounterOp, CounterRet, SetOp, SetRet};
use crate::sums::Sums;
use crate::violation::seconds;
use crate::{Details, Findings, Invocation, Missed, Operation, Outcome, Violation, Violations, sort};

/// The completion time of an operation with an unknown outcome, which may take effect at any later time.
const NEVER: u64 = u64::MAX;

/// Checks the additions and reads of a set.
///
/// A violation is about `made-up` if a read contains an element that nobody had begun to add, and about `lost` if a
/// final read lacks an element that was added or read before the final read began.
pub fn set(all: &[Operation<SetOp, SetRet>], finals: &[u64]) -> Violations {
    check_set(all, finals, &seconds)
}

/// As [`set`], with a function that shows times.
pub(crate) fn check_set(all: &[Operation<SetOp, SetRet>], finals: &[u64], time: &dyn Fn(u64) -> String) -> Violations {
    let mut added = set_additions(all);
    let mut violations = Violations::default();
    for (_, at, found) in set_reads(all) {
        for element in found {
            match added.get_mut(element) {
                Some((invoked, known)) if *invoked < at => *known = at.min(*known),
                _ => {
                    let text = format!("set: the read at {} contains {element}, which was never added", time(at));
                    violations.add(Violation::about("made-up", text).at(at));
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
            let read = time(at);
            let known = time(*known);
            let count = lost.len();
            let text = format!(
                "set: the final read at {read} lacks {first}, which was in the set at {known}; {count} lost in all"
            );
            violations.add(Violation { details, ..Violation::about("lost", text).at(at) });
        }
    }
    violations
}

/// Checks the additions and reads of a counter.
///
/// A violation is about `count` if a read is no sum of additions that had begun, or if a final read is not the sum of
/// all earlier additions and some that are concurrent or have an unknown outcome. It is about `diverged` if a final
/// read differs from an earlier read by an amount that is no sum of the additions which that read may have lacked.
///
/// If there are too many different sums to list in `budget` steps, a final read is undecided. The other reads then only
/// have to lie between the least and the greatest sum.
pub fn counter(all: &[Operation<CounterOp, CounterRet>], finals: &[u64], budget: u64) -> Findings {
    check_counter(all, finals, budget, &seconds)
}

/// As [`counter`], with a function that shows times.
pub(crate) fn check_counter(
    all: &[Operation<CounterOp, CounterRet>],
    finals: &[u64],
    budget: u64,
    time: &dyn Fn(u64) -> String,
) -> Findings {
    let mut additions = Vec::from_iter(counter_additions(all));
    let mut reads = Vec::from_iter(counter_reads(all));
    sort::ascending(&mut additions);
    sort::by_key(&mut reads, |(_, at, _)| *at);
    // The sums of the additions that may take effect between two times.
    let between = |from: u64, to: u64| {
        let open = additions.iter().filter(|(invoked, done, _)| *done >= from && *invoked < to);
        Sums::of(&Vec::from_iter(open.map(|(.., by)| *by)), budget)
    };
    let mut begun = Sums::new(additions.len(), budget);
    let mut waiting = additions.iter().peekable();
    let mut findings = Findings::default();
    for &(invoked, at, found) in &reads {
        while let Some((.., by)) = waiting.next_if(|(invoked, ..)| *invoked < at) {
            begun.add(*by);
        }
        let wrong = |about, read: &str, why: &str| {
            Violation::about(about, format!("counter: the {read} at {} returned {found}. {why}", time(at))).at(at)
        };
        if !finals.contains(&at) {
            if !begun.contains(found) {
                findings.violations.add(wrong("count", "read", "That is no sum of the additions that had begun"));
            }
            continue;
        }
        let certain: i128 = additions.iter().filter(|(_, done, _)| *done < invoked).map(|(.., by)| by).sum();
        let possible = between(invoked, at);
        let has_diverged = |&&(since, ended, earlier): &&(u64, u64, i128)| match finals.contains(&ended) {
            _ if ended >= invoked || earlier == found => false,
            true => !between(since, at).contains(found - earlier),
            false => !begun.contains(found - earlier),
        };
        if !possible.contains(found - certain) {
            let why = "and no unknown or concurrent ones explain the difference";
            findings.violations.add(wrong(
                "count",
                "final read",
                &format!("The earlier additions total {certain}, {why}"),
            ));
        } else if let Some((_, ended, earlier)) = reads.iter().find(has_diverged) {
            let why = format!("The read at {} returned {earlier}, and no addition explains the change", time(*ended));
            findings.violations.add(wrong("diverged", "final read", &why));
        } else if !possible.is_exact {
            findings.undecided = Some(format!("{budget} steps were not enough to decide: raise the budget"));
        }
    }
    findings
}

/// Returns an upper bound on the number of successful additions that the last read of a counter may lack, because
/// additions with an unknown outcome make up for them. A count does not show which additions it includes.
pub fn hidden_losses(all: &[Operation<CounterOp, CounterRet>]) -> usize {
    let Some((began, at, found)) = counter_reads(all).max() else { return 0 };
    let additions = || counter_additions(all).filter(|(invoked, ..)| *invoked < at);
    let certain: i128 = additions().filter(|(_, done, _)| *done < began).map(|(.., by)| by).sum();
    let mut losses = 0;
    for sign in [1, -1] {
        let amounts = |is_wanted: &dyn Fn(u64) -> bool| {
            let wanted = additions().filter(|(_, done, by)| by.signum() == sign && is_wanted(*done));
            Vec::from_iter(wanted.map(|(.., by)| by.abs()))
        };
        let open: i128 = amounts(&|done| done >= began).iter().sum();
        let unknown: i128 = amounts(&|done| done == NEVER).iter().sum();
        // The part of the unknown amounts that is not needed to explain the read.
        let mut spare = unknown.min(open - sign * (found - certain));
        let mut successful = amounts(&|done| done < began);
        sort::ascending(&mut successful);
        for amount in successful {
            spare -= amount;
            losses += usize::from(spare >= 0);
        }
    }
    losses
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
        *from = one.invoked.min(*from);
        *to = at.min(*to);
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
