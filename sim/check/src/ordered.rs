//! Checks the linearizability of an append-only log from real-time order alone, without a search.
//!
//! An append returns the index that was assigned to it, and a read returns the last index of the log. Such a history is
//! linearizable if and only if all of the following hold:
//!
//! - No two appends have the same index.
//! - An append that began after another operation completed has a higher index than that operation.
//! - A read that began after another operation completed returns at least that operation's index.
//!
//! The indexes may have gaps, for entries that no client has appended. Pending operations are skipped, because they
//! may take effect at any later time. For the definition of real-time order, see Herlihy and Wing, "Linearizability: A
//! Correctness Condition for Concurrent Objects" (TOPLAS 1990), section 2.
//!
//! ```
//! use seedbed_check::Operation;
//! use seedbed_check::ordered::{self, Access};
//!
//! let append = |invoked, at, index| Operation::ok(0, invoked..at, "append", index);
//! let verify = |history: &[_]| ordered::check(history, |_: &&str, index: &u64| Some(Access::Append(*index)));
//! assert!(verify(&[append(0, 10, 1), append(11, 20, 2)]).is_empty());
//! assert_eq!(verify(&[append(0, 10, 2), append(11, 20, 1)])[0].about, "order");
//! ```

use std::collections::BTreeSet;

use crate::{Operation, Outcome, Violation, Violations, sort};

/// A completed operation on the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "a system must implement every operation")]
pub enum Access {
    /// The operation appended the entry with this index, counting from 1.
    Append(u64),
    /// The operation saw the log up to this index, where 0 means that the log was empty.
    Read(u64),
}

/// A completed operation.
struct Completed {
    invoked: u64,
    at: u64,
    index: u64,
    is_read: bool,
}

/// Checks a history. `access` interprets a completed operation, or returns `None` to skip it.
///
/// A violation is about `index` if two appends have the same index, `order` if an append's index is
/// not higher than an earlier operation's, and `stale` if a read's index is lower than an earlier operation's.
pub fn check<O, R>(history: &[Operation<O, R>], access: impl Fn(&O, &R) -> Option<Access>) -> Violations {
    let ended = history.iter().filter_map(|operation| {
        let Outcome::Ok { at, ret } = &operation.outcome else { return None };
        let (index, is_read) = match access(&operation.op, ret)? {
            Access::Append(index) => (index, false),
            Access::Read(index) => (index, true),
        };
        Some(Completed { invoked: operation.invoked, at: *at, index, is_read })
    });
    check_completed(ended.collect())
}

fn check_completed(mut by_end: Vec<Completed>) -> Violations {
    sort::by_key(&mut by_end, |one| (one.at, one.index));
    // The highest index of the first operations to end, by their number.
    let mut highest = vec![0];
    let mut taken = BTreeSet::new();
    let mut violations = Violations::default();
    for (nth, &Completed { invoked, at, index, is_read }) in by_end.iter().enumerate() {
        let seen = highest[by_end[..nth].partition_point(|earlier| earlier.at < invoked)];
        highest.push(highest[nth].max(index));
        let (about, text) = if !is_read && !taken.insert(index) {
            ("index", format!("two appends were given the index {index}"))
        } else if is_read && index < seen {
            ("stale", format!("a read saw the log up to {index}, but the log had reached {seen} before the read began"))
        } else if !is_read && index <= seen {
            ("order", format!("an append was given the index {index}, but the log had reached {seen} before it began"))
        } else {
            continue;
        };
        // Only the earliest of each kind is kept, so the search for its witness runs at most three times.
        if violations.iter().all(|earlier| earlier.about != about) {
            let contradicts = |other: &&Completed| match about {
                "index" => !other.is_read && other.index == index,
                _ => other.index == seen,
            };
            let mut violation = Violation::about(about, text).at(at).with("index", &index);
            if let Some(witness) = by_end[..nth].iter().find(contradicts) {
                violation = violation.citing(witness.at).with("index", &witness.index);
            }
            violations.add(violation);
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;

    type Op = Operation<fn(u64) -> Access, u64>;

    fn op(access: fn(u64) -> Access, (invoked, at): (u64, u64), index: u64) -> Op {
        Operation { process: 0, op: access, invoked, outcome: Outcome::Ok { at, ret: index } }
    }

    fn append(times: (u64, u64), index: u64) -> Op {
        op(Access::Append, times, index)
    }

    fn read(times: (u64, u64), index: u64) -> Op {
        op(Access::Read, times, index)
    }

    fn judge(history: &[Op]) -> Result<(), String> {
        check(history, |access, index| Some(access(*index)))
            .into_iter()
            .next()
            .map_or(Ok(()), |violation| Err(violation.about))
    }

    fn wrong(about: &str) -> Result<(), String> {
        Err(about.to_owned())
    }

    #[test]
    fn one_growing_log_is_accepted() {
        let history = [
            append((0, 10), 1),
            // Both at once: either may be first.
            append((11, 30), 3),
            append((12, 20), 2),
            read((13, 19), 1),
            read((31, 40), 3),
        ];
        assert_eq!(judge(&history), Ok(()));
        assert_eq!(judge(&[append((0, 6), 2), append((6, 7), 1)]), Ok(()), "the same moment is no order");
        assert_eq!(judge(&[]), Ok(()));
    }

    #[test]
    fn a_read_below_what_had_ended_is_stale() {
        assert_eq!(judge(&[append((0, 10), 5), read((11, 20), 4)]), wrong("stale"));
        assert_eq!(judge(&[read((0, 10), 5), read((11, 20), 4)]), wrong("stale"));
        assert_eq!(judge(&[read((0, 10), 5), read((11, 20), 5)]), Ok(()));
    }

    #[test]
    fn an_append_is_above_what_had_ended() {
        assert_eq!(judge(&[append((0, 10), 5), append((11, 20), 4)]), wrong("order"));
        assert_eq!(judge(&[read((0, 10), 5), append((11, 20), 5)]), wrong("order"));
        assert_eq!(judge(&[read((0, 10), 5), append((11, 20), 6)]), Ok(()));
    }

    #[test]
    fn no_two_appends_have_one_index() {
        assert_eq!(judge(&[append((0, 10), 5), append((5, 20), 5)]), wrong("index"));
        assert_eq!(judge(&[append((0, 10), 5), read((5, 20), 5)]), Ok(()));
    }

    #[test]
    fn operations_without_a_result_are_left_out() {
        let unknown = Operation { outcome: Outcome::Unknown, ..append((0, 10), 0) };
        let failed = Operation { outcome: Outcome::Failed { at: 10 }, ..append((0, 10), 0) };
        assert_eq!(judge(&[append((0, 10), 5), unknown, failed, read((11, 20), 5)]), Ok(()));
        let violation = check(&[append((0, 10), 5), read((11, 20), 4)], |_, _| None);
        assert!(violation.is_empty());
    }

    #[test]
    fn a_violation_says_when_the_operation_ended() {
        let found = check(&[append((0, 10), 5), read((11, 20), 4)], |access, index| Some(access(*index)));
        assert_eq!(found[0].at_ns, Some(20));
    }

    #[test]
    fn each_kind_of_violation_is_reported() {
        let history = [append((0, 1), 5), read((2, 3), 4), append((4, 5), 5), append((6, 7), 3)];
        let found = check(&history, |access, index| Some(access(*index)));
        assert_eq!(Vec::from_iter(found.iter().map(|it| &*it.about)), ["stale", "index", "order"]);
    }
}
