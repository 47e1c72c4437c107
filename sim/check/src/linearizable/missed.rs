//! The writes that an illegal operation has missed.
//!
//! A stale read misses the last writes before it. After a failover or a power loss, the system may have accepted
//! further writes on top of the state that it fell back to. So the missed writes are a contiguous range of the longest
//! legal order, without which the operation is legal. The latest such range is taken, and of these the shortest.

use super::partition::Entry;
use super::typed::DynHistory;

/// The most writes that may follow the range, and the most in it. They bound the steps for a violation of another kind.
const MAX_KEPT: usize = 8;
const MAX_MISSED: usize = 1000;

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

#[cfg(test)]
mod tests {
    use super::super::{Linearizability, Operation, check};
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

    #[test]
    fn a_value_that_nobody_wrote_misses_nothing() {
        assert_eq!(missed_by("abx"), None);
    }
}
