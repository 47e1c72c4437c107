//! Examples of each session guarantee, and comparisons of the checks with their definitions on random histories.

use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::Outcome;

/// An operation on one of three keys: the written value, the replaced values and the result.
#[derive(Clone, Debug)]
struct Op {
    key: usize,
    write: Option<(u64, Vec<u64>)>,
    found: Vec<u64>,
}

type Entry = Operation<Op, ()>;

const KEYS: [&str; 3] = ["x", "y", "z"];

/// Fails with the subject and the time of the first violation.
fn judge(history: &[Entry]) -> Result<(), (String, u64)> {
    match check(history, to_access).first() {
        Some(first) => wrong(&first.about, first.at_ns.unwrap()),
        None => Ok(()),
    }
}

fn to_access<'h>(op: &'h Op, ret: Option<&()>) -> Option<Access<'h>> {
    let write = op.write.as_ref().map(|(value, replaces)| Write { value: *value, replaces });
    let is_read = op.write.is_none() && ret.is_some();
    Some(Access { key: KEYS[op.key], write, found: is_read.then_some(op.found.as_slice()) })
}

/// A successful operation on the first key, which completes 5 nanoseconds after its invocation.
fn op(process: u32, invoked: u64, write: Option<(u64, Vec<u64>)>, found: &[u64]) -> Entry {
    let op = Op { key: 0, write, found: found.to_vec() };
    Operation { process, op, invoked, outcome: Outcome::Ok { at: invoked + 5, ret: () } }
}

fn write(process: u32, invoked: u64, value: u64, replaces: &[u64]) -> Entry {
    op(process, invoked, Some((value, replaces.to_vec())), &[])
}

fn read(process: u32, invoked: u64, found: &[u64]) -> Entry {
    op(process, invoked, None, found)
}

fn wrong(about: &str, at: u64) -> Result<(), (String, u64)> {
    Err((about.to_owned(), at))
}

#[test]
fn a_session_reads_what_it_wrote_or_what_replaced_that() {
    let own = || write(0, 0, 1, &[]);
    assert_eq!(judge(&[own(), read(0, 10, &[])]), wrong("read-your-writes", 15));

    // A read of only the value 2 is right if 2 has replaced the session's own value, but not if the two are siblings.
    let replacement = write(1, 6, 2, &[1]);
    let sibling = write(1, 6, 2, &[]);
    assert_eq!(judge(&[own(), replacement, read(0, 20, &[2])]), Ok(()));
    assert_eq!(judge(&[own(), sibling, read(0, 20, &[2])]), wrong("read-your-writes", 25));
}

#[test]
fn a_session_may_miss_the_write_of_another() {
    assert_eq!(judge(&[write(0, 0, 1, &[]), read(1, 10, &[])]), Ok(()));
}

#[test]
fn a_session_may_miss_its_own_write_if_the_outcome_is_unknown() {
    let unknown = Operation { outcome: Outcome::Unknown, ..write(0, 0, 1, &[]) };
    assert_eq!(judge(&[unknown, read(0, 10, &[])]), Ok(()));
}

#[test]
fn the_reads_of_a_session_are_monotonic() {
    // The value 2 replaces 1, so a session may go from 1 to 2, but not back.
    let judge_reads = |first, second| judge(&[write(0, 0, 1, &[]), write(0, 10, 2, &[1]), first, second]);
    assert_eq!(judge_reads(read(1, 20, &[1]), read(1, 30, &[2])), Ok(()));
    assert_eq!(judge_reads(read(1, 20, &[2]), read(1, 30, &[1])), wrong("monotonic-reads", 35));

    // Another session may still read the old value.
    assert_eq!(judge_reads(read(1, 20, &[2]), read(2, 30, &[1])), Ok(()));
}

#[test]
fn a_write_is_seen_with_the_earlier_writes_of_its_session() {
    // Session 0 writes the siblings 1 and 2, and the reader sees only the second.
    let history = [write(0, 0, 1, &[]), write(0, 10, 2, &[]), read(1, 20, &[2])];
    assert_eq!(judge(&history), wrong("monotonic-writes", 25));
}

#[test]
fn a_write_is_seen_with_the_values_that_its_session_had_read() {
    // Session 1 reads 1 and then writes its sibling 2, so whoever sees 2 must see 1 too.
    let judge_read = |last| judge(&[write(0, 0, 1, &[]), read(1, 10, &[1]), write(1, 20, 2, &[]), last]);
    assert_eq!(judge_read(read(2, 30, &[1, 2])), Ok(()));
    assert_eq!(judge_read(read(2, 30, &[2])), wrong("writes-follow-reads", 35));
}

#[test]
fn a_read_may_return_a_write_that_began_later() {
    let slow = Operation { outcome: Outcome::Ok { at: 50, ret: () }, ..read(0, 0, &[1]) };
    assert_eq!(judge(&[slow, write(1, 10, 1, &[])]), Ok(()));
}

#[test]
fn each_kind_of_violation_is_reported() {
    // Session 0 misses its own write, and session 1 reads 2 before the write of 2 begins.
    let found = check(&[write(0, 0, 1, &[]), read(0, 10, &[]), read(1, 20, &[2]), write(2, 30, 2, &[])], to_access);
    assert_eq!(Vec::from_iter(found.iter().map(|violation| &*violation.about)), ["read-your-writes", "made-up"]);
}

fn written_value(entry: &Entry) -> Option<u64> {
    entry.op.write.as_ref().map(|(value, _)| *value)
}

fn is_completed_read(entry: &Entry) -> bool {
    entry.op.write.is_none() && entry.outcome.ok_at().is_some()
}

/// The values that a read has returned, and all that these replace directly or indirectly.
fn reflected(history: &[Entry], read: &Entry) -> BTreeSet<u64> {
    let mut values: BTreeSet<u64> = read.op.found.iter().copied().collect();
    // A write replaces only earlier writes, so one pass from the end is enough.
    for (value, replaces) in history.iter().rev().filter_map(|entry| entry.op.write.as_ref()) {
        if values.contains(value) {
            values.extend(replaces);
        }
    }
    values
}

/// The operations on the same key that began before an operation.
fn earlier_on_key<'h>(history: &'h [Entry], entry: &Entry) -> Vec<&'h Entry> {
    history.iter().filter(|other| other.op.key == entry.op.key && other.invoked < entry.invoked).collect()
}

/// The values that the session of an operation had written or reflected before that operation.
fn known_to_session(history: &[Entry], entry: &Entry) -> BTreeSet<u64> {
    let mut known = BTreeSet::new();
    for earlier in earlier_on_key(history, entry) {
        if earlier.process != entry.process || earlier.outcome == Outcome::Unknown {
            continue;
        }
        if let Some(value) = written_value(earlier) {
            known.insert(value);
        } else {
            known.extend(reflected(history, earlier));
        }
    }
    known
}

/// The definitions of the four guarantees, for a history whose operations do not overlap.
fn violates_guarantees(history: &[Entry], read: &Entry) -> bool {
    let written: Vec<u64> = earlier_on_key(history, read).into_iter().filter_map(written_value).collect();
    if read.op.found.iter().any(|value| !written.contains(value)) {
        return true;
    }

    let reflected = reflected(history, read);
    let mut required = known_to_session(history, read);
    for write in history {
        if written_value(write).is_some_and(|value| reflected.contains(&value)) {
            required.extend(known_to_session(history, write));
        }
    }
    !required.is_subset(&reflected)
}

/// Whether a read misses a write that is older than the bound.
fn is_stale(history: &[Entry], read: &Entry, bound: u64) -> bool {
    let reflected = reflected(history, read);
    let mut old = earlier_on_key(history, read);
    old.retain(|entry| entry.outcome.ok_at().is_some_and(|at| at + bound < read.invoked));
    old.into_iter().filter_map(written_value).any(|value| !reflected.contains(&value))
}

/// When the first read with a property has completed.
fn time_of_first_read(history: &[Entry], is_wrong: impl Fn(&Entry) -> bool) -> Option<u64> {
    let read = history.iter().find(|entry| is_completed_read(entry) && is_wrong(entry))?;
    read.outcome.ok_at()
}

/// Histories without overlaps. Each operation reads or replaces a random subset of the earlier values of its key.
fn histories() -> impl Strategy<Value = Vec<Entry>> {
    let draw = (0..3_u32, 0..2_usize, any::<bool>(), prop::bool::weighted(0.9), any::<u16>());
    prop::collection::vec(draw, 1..9).prop_map(|draws| {
        let mut history: Vec<Entry> = Vec::new();
        for (number, (process, key, is_read, has_ended, subset)) in (1_u64..).zip(draws) {
            // Bit n of `subset` selects the n-th earlier value.
            let earlier = history.iter().filter(|entry| entry.op.key == key).filter_map(written_value);
            let chosen = earlier.enumerate().filter(|(bit, _)| subset & (1_u16 << *bit) != 0);
            let values: Vec<u64> = chosen.map(|(_, value)| value).collect();

            let invoked = number * 10;
            let mut entry =
                if is_read { read(process, invoked, &values) } else { write(process, invoked, number, &values) };
            entry.op.key = key;
            if !has_ended {
                entry.outcome = Outcome::Unknown;
            }
            history.push(entry);
        }
        history
    })
}

proptest! {
    #![proptest_config(seeds::cases(300, 20_000))]

    #[test]
    fn the_verdict_is_that_of_the_definitions(mut history in histories(), nth in 0..20_usize, stray in 1..9_u64) {
        // Some reads also return a value from the future, or of another key.
        if let Some(entry) = history.get_mut(nth) {
            entry.op.found.push(stray);
        }
        let found = judge(&history).err().map(|(_, at)| at);
        prop_assert_eq!(found, time_of_first_read(&history, |read| violates_guarantees(&history, read)));
    }

    #[test]
    fn stale_reads_are_those_of_the_definition(history in histories(), bound in 0..40_u64) {
        let found = check_staleness(&history, to_access, bound).first().and_then(|violation| violation.at_ns);
        prop_assert_eq!(found, time_of_first_read(&history, |read| is_stale(&history, read, bound)));
    }
}
