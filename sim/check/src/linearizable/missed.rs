//! The writes that an illegal operation has missed, or the failed write that it has seen.
//!
//! A stale read misses the last writes before it. After a failover or a power loss, the system may have accepted
//! further writes on top of the state that it fell back to. So the missed writes are a contiguous range of the longest
//! legal order, without which the operation is legal. The latest such range is taken, and of these the shortest.

use super::Outcome;
use super::partition::Entry;
use super::typed::DynHistory;

/// The most writes that may follow the range, and the most in it. They bound the steps for a violation of another kind.
const MAX_KEPT: usize = 8;
const MAX_MISSED: usize = 1000;

/// The most failed writes that are tried.
const MAX_FAILED: usize = 100;

/// The writes of `order` that `illegal` has missed. Empty if no range of writes explains its result.
pub(super) fn writes<'e>(history: &dyn DynHistory, order: &[&'e Entry], illegal: &'e Entry) -> Vec<&'e Entry> {
    let writes: Vec<&Entry> = order.iter().copied().filter(|entry| !history.is_read_only(entry)).collect();
    for end in (1..=writes.len()).rev().take(MAX_KEPT + 1) {
        let rest = [&writes[end..], &[illegal]].concat();
        let mut execution = history.execution();
        let mut start = None;
        for (place, write) in writes[..end].iter().enumerate() {
            if end - place <= MAX_MISSED && execution.allows(&rest) {
                start = Some(place);
            }
            execution.apply(write);
        }
        if let Some(start) = start {
            return writes[start..end].to_vec();
        }
    }
    Vec::new()
}

/// The index of a write that was reported as failed, but explains the result of `illegal` if it is inserted among the
/// last writes of `order`. The latest such write is taken.
pub(super) fn failed_write(history: &dyn DynHistory, order: &[&Entry], illegal: &Entry) -> Option<usize> {
    let writes: Vec<&Entry> = order.iter().copied().filter(|entry| !history.is_read_only(entry)).collect();
    let as_pending = |index: usize| {
        let timing = history.timing(index);
        let is_candidate = matches!(timing.outcome, Outcome::Failed { .. }) && Some(timing.invoked) <= illegal.at;
        is_candidate.then_some(Entry { index, projection: None, invoked: timing.invoked, at: None, ..*illegal })
    };
    let failed = (0..history.keys().len()).rev().filter_map(as_pending);
    let failed = failed.filter(|entry| !history.is_read_only(entry) && history.may_conflict(entry, illegal));
    let failed = Vec::from_iter(failed.take(MAX_FAILED));

    let mut execution = history.execution();
    let mut found = None;
    for place in 0..=writes.len() {
        if writes.len() - place <= MAX_KEPT {
            let explains = |write: &&Entry| execution.allows(&[&[*write], &writes[place..], &[illegal]].concat());
            found = found.max(failed.iter().find(explains).map(|write| write.index));
        }
        if let Some(write) = writes.get(place) {
            execution.apply(write);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::super::{Linearizability, Operation, Outcome, check};
    use crate::models::{Kv, KvOp, KvRet};

    /// The letters that a read misses, after "a" to "d" were appended and "ab" was read in between.
    fn missed_by(read: &str) -> Option<String> {
        let append = |value: &str| (KvOp::Append { key: "k".into(), value: value.into() }, KvRet::Done);
        let get = |value: &str| (KvOp::Get { key: "k".into() }, KvRet::Value(value.into()));
        let calls = [append("a"), append("b"), get("ab"), append("c"), append("d"), get(read)];
        let history: Vec<_> =
            (0..).zip(calls).map(|(n, (op, ret))| Operation::ok(0, 2 * n..2 * n + 1, op, ret)).collect();
        let Linearizability::Violation(violation) = check::<Kv>(&history, 1_000) else { panic!("accepted") };
        let missed = violation.data.missed?;
        assert_eq!(missed.by.invoked_ns, 10);
        Some(missed.writes.iter().map(|write| char::from(b"ab?cd"[write.invoked_ns as usize / 2])).collect())
    }

    #[test]
    fn a_read_misses_the_last_writes_or_earlier_ones() {
        for (read, missed) in [("abc", "d"), ("a", "bcd"), ("", "abcd"), ("ad", "bc"), ("bcd", "a")] {
            assert_eq!(missed_by(read).as_deref(), Some(missed), "{read}");
        }
    }

    /// The failed write that a read of the key "k" has seen, after "a" and "c" were appended, and "b" and "x" failed.
    fn failed_write_in(read: &str) -> Option<String> {
        let append = |key: &str, value: &str| KvOp::Append { key: key.into(), value: value.into() };
        let failed = |op, invoked| Operation { process: 1, op, invoked, outcome: Outcome::Failed { at: invoked + 1 } };
        let history = [
            Operation::ok(0, 0..1, append("k", "a"), KvRet::Done),
            failed(append("k", "b"), 2),
            failed(append("other", "x"), 4),
            Operation::ok(0, 6..7, append("k", "c"), KvRet::Done),
            Operation::ok(0, 8..9, KvOp::Get { key: "k".into() }, KvRet::Value(read.into())),
        ];
        let Linearizability::Violation(violation) = check::<Kv>(&history, 1_000) else { panic!("accepted") };
        let write = violation.data.failed_write?;
        assert!(violation.explanation.contains(&write.input));
        Some(format!("invoked at {}", write.invoked_ns))
    }

    #[test]
    fn a_failed_write_is_named_only_if_it_explains_the_read() {
        assert_eq!(failed_write_in("abc").as_deref(), Some("invoked at 2"));
        assert_eq!(failed_write_in("axc"), None, "that write is on another key");
        assert_eq!(failed_write_in("a"), None, "that read is stale");
    }

    #[test]
    fn a_value_that_nobody_wrote_misses_nothing() {
        assert_eq!(missed_by("abx"), None);
    }
}
