//! Checks append-only logs with offsets, as in Maelstrom's workload `kafka`.
//!
//! Each key has a log. Offsets may have gaps, and a poll may be stale or return only some of the messages that are
//! there, except that a *final* poll is not empty while messages remain. Most anomalies have the names that they have
//! in Jepsen's `jepsen.tests.kafka`:
//!
//! | violation | meaning |
//! |---|---|
//! | `made-up` | A poll returns a message that nobody had begun to send to its key, or whose send failed. |
//! | `inconsistent-offsets` | An offset has two messages. |
//! | `duplicate` | A message has two offsets. |
//! | `nonmonotonic-send` | The offsets that one process receives for one key decrease. |
//! | `nonmonotonic-poll` | The offsets of a poll do not ascend from the one that it asked for. |
//! | `poll-skip` | A poll omits a message, and returns a later one. |
//! | `lost-write` | A final poll is empty although a message was acknowledged, and no other final poll returns it. |
//! | `uncommitted-offset` | A positive offset is listed as committed, although nobody had begun to commit it. |
//!
//! ```
//! use seedbed_check::Operation;
//! use seedbed_check::kafka::{self, LogOp, LogRet};
//!
//! let send = |msg| Operation::ok(0, msg..msg + 1, LogOp::Send { key: "k".into(), msg }, LogRet::Offset(5));
//! let found = kafka::check(&[send(10), send(20)], &|_| false);
//! assert_eq!(found.violations[0].about, "inconsistent-offsets");
//! ```

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::history::{completed, not_failed};
use crate::values::Values;
use crate::violation::seconds;
use crate::{Conclusion, Operation, Violation, Violations, sort};

/// An offset for each key.
pub type Offsets = BTreeMap<String, i64>;

/// The offsets and messages of each key.
pub type Batches = BTreeMap<String, Vec<(i64, u64)>>;

/// An operation on the logs.
#[derive(Clone, Debug, Hash, Serialize)]
#[allow(clippy::exhaustive_enums, reason = "a system must implement every operation")]
pub enum LogOp {
    /// Appends a message, and returns its [offset](LogRet::Offset).
    Send {
        /// The key of the log.
        key: String,
        /// The message, which no other operation sends to this key, unless it fails.
        msg: u64,
    },
    /// Returns some [messages](LogRet::Messages) of several logs.
    Poll {
        /// The first offset that is wanted of each log.
        offsets: Offsets,
    },
    /// Records how far the logs have been consumed.
    Commit {
        /// The last offset that was consumed of each log.
        offsets: Offsets,
    },
    /// Returns the committed [offsets](LogRet::Offsets).
    Committed {
        /// The keys of the logs.
        keys: Vec<String>,
    },
}

/// The result of a [`LogOp`].
#[derive(Clone, Debug, Hash, Serialize)]
#[allow(clippy::exhaustive_enums, reason = "a system must implement every operation")]
pub enum LogRet {
    /// The offset of a message that was sent.
    Offset(i64),
    /// The result of a poll.
    Messages(Batches),
    /// The result of a commit.
    Done,
    /// The committed offsets.
    Offsets(Offsets),
}

type History = [Operation<LogOp, LogRet>];

/// Checks a history. `is_final` says whether the poll that was invoked at a time is final. The history is undecided if
/// no poll shows whether an acknowledged message is in its log.
pub fn check(history: &History, is_final: &dyn Fn(u64) -> bool) -> Conclusion {
    check_with(history, is_final, &seconds, Values::DECIMAL)
}

/// As [`check`], with its own way to show times and messages.
pub(crate) fn check_with(
    history: &History,
    is_final: &dyn Fn(u64) -> bool,
    time: &dyn Fn(u64) -> String,
    values: Values<'_>,
) -> Conclusion {
    let mut judge = Judge { history, time, values, violations: Violations::default() };
    let contents = judge.reconstruct_logs();
    let batches = batches(history);

    judge.check_order_of_sends();
    for batch in &batches {
        judge.check_order_of_poll(batch, &contents);
    }
    judge.check_commits();
    let undecided = judge.check_losses(batches, is_final);
    Conclusion { violations: judge.violations, undecided }
}

/// What a poll has returned for one key.
struct Batch<'a> {
    key: &'a str,
    /// The first offset that the poll has asked for.
    from: i64,
    /// The offsets with their messages.
    messages: &'a [(i64, u64)],
    invoked: u64,
    /// When the poll has completed.
    at: u64,
}

/// A reply that shows a message at an offset: the acknowledgement of a send, or one message of a poll.
#[derive(Clone, Copy)]
struct Sighting<'a> {
    key: &'a str,
    offset: i64,
    msg: u64,
    process: u32,
    /// The time of the reply.
    at: u64,
}

/// The first sighting of each key and offset.
type Contents<'a> = BTreeMap<(&'a str, i64), Sighting<'a>>;

fn acknowledged_sends(history: &History) -> Vec<Sighting<'_>> {
    let mut sends = Vec::new();
    for (operation, at, ret) in completed(history) {
        if let LogOp::Send { key, msg } = &operation.op
            && let LogRet::Offset(offset) = *ret
        {
            sends.push(Sighting { key, offset, msg: *msg, process: operation.process, at });
        }
    }
    sends
}

/// All sightings, in order of time. The reply to a poll counts even for the keys that the poll has not asked for.
fn sightings(history: &History) -> Vec<Sighting<'_>> {
    let mut sightings = acknowledged_sends(history);
    for (poll, at, ret) in completed(history) {
        let LogRet::Messages(found) = ret else { continue };
        for (key, messages) in found {
            for &(offset, msg) in messages {
                sightings.push(Sighting { key, offset, msg, process: poll.process, at });
            }
        }
    }
    sort::by_key(&mut sightings, |sighting| sighting.at);
    sightings
}

/// One batch for each key that a successful poll has asked for.
fn batches(history: &History) -> Vec<Batch<'_>> {
    let mut batches = Vec::new();
    for (poll, at, ret) in completed(history) {
        let LogOp::Poll { offsets } = &poll.op else { continue };
        let LogRet::Messages(found) = ret else { continue };
        for (key, &from) in offsets {
            let messages = found.get(key).map(Vec::as_slice).unwrap_or_default();
            batches.push(Batch { key, from, messages, invoked: poll.invoked, at });
        }
    }
    batches
}

/// The keys and messages in some batches.
fn polled_messages<'a>(batches: &[Batch<'a>]) -> BTreeSet<(&'a str, u64)> {
    batches.iter().flat_map(|batch| batch.messages.iter().map(|(_, msg)| (batch.key, *msg))).collect()
}

/// For each key and message, when the first send began that has not failed.
fn first_sends(history: &History) -> BTreeMap<(&str, u64), u64> {
    let mut first = BTreeMap::new();
    for send in not_failed(history) {
        let LogOp::Send { key, msg } = &send.op else { continue };
        let earliest = first.entry((key.as_str(), *msg)).or_insert(send.invoked);
        *earliest = send.invoked.min(*earliest);
    }
    first
}

/// For each key and offset, when the first commit began that has not failed.
fn first_commits(history: &History) -> BTreeMap<(&str, i64), u64> {
    let mut first = BTreeMap::new();
    for commit in not_failed(history) {
        let LogOp::Commit { offsets } = &commit.op else { continue };
        for (key, offset) in offsets {
            let earliest = first.entry((key.as_str(), *offset)).or_insert(commit.invoked);
            *earliest = commit.invoked.min(*earliest);
        }
    }
    first
}

/// Collects the violations of a history.
struct Judge<'a> {
    history: &'a History,
    time: &'a dyn Fn(u64) -> String,
    values: Values<'a>,
    violations: Violations,
}

impl<'a> Judge<'a> {
    fn report(&mut self, name: &str, key: &str, at: u64, text: String) {
        self.violations.add(Violation::about(name, format!("key {key}: {text}")).at(at).with("key", key));
    }

    /// Reconstructs the logs from all replies, and reports the replies that contradict the sends or each other.
    fn reconstruct_logs(&mut self) -> Contents<'a> {
        let time = self.time;
        let first_sends = first_sends(self.history);

        let mut contents = Contents::new();
        let mut first_offsets = BTreeMap::new();
        for sighting in sightings(self.history) {
            let Sighting { key, offset, msg, at, .. } = sighting;
            let known = *contents.entry((key, offset)).or_insert(sighting);
            let first_offset = *first_offsets.entry((key, msg)).or_insert(offset);
            let was_sent = first_sends.get(&(key, msg)).is_some_and(|invoked| *invoked <= at);

            if !was_sent {
                let msg = self.values.one(msg);
                let text =
                    format!("the poll at {} returned the message {msg}, which had not been sent to this key", time(at));
                self.report("made-up", key, at, text);
            } else if known.msg != msg {
                let text = format!(
                    "the offset {offset} has the message {} at {}, and {} at {}",
                    self.values.one(known.msg),
                    time(known.at),
                    self.values.one(msg),
                    time(at)
                );
                self.report("inconsistent-offsets", key, at, text);
            } else if first_offset != offset {
                let text = format!("the message {} has the offsets {first_offset} and {offset}", self.values.one(msg));
                self.report("duplicate", key, at, text);
            }
        }
        contents
    }

    fn check_order_of_sends(&mut self) {
        let mut sends = acknowledged_sends(self.history);
        sort::by_key(&mut sends, |send| send.at);

        let mut last_offsets = BTreeMap::new();
        for Sighting { key, offset, process, at, .. } in sends {
            let Some(earlier) = last_offsets.insert((process, key), offset) else { continue };
            if earlier > offset {
                let text = format!("a client received offset {offset} at {}, after offset {earlier}", (self.time)(at));
                self.report("nonmonotonic-send", key, at, text);
            }
        }
    }

    /// Checks that a batch is a prefix of its log from the requested offset on. Only the first deviation is reported.
    fn check_order_of_poll(&mut self, batch: &Batch<'a>, contents: &Contents<'a>) {
        let Batch { key, from, messages, at, .. } = *batch;
        let mut log = contents.range((key, from)..=(key, i64::MAX)).map(|(_, sighting)| sighting);
        for &(offset, _) in messages {
            let expected = log.next();
            if expected.is_some_and(|expected| expected.offset == offset) {
                continue;
            }

            // If the expected message comes later in the batch, it is out of order rather than skipped.
            let poll = format!("the poll at {} from offset {from}", (self.time)(at));
            if let Some(skipped) = expected
                && skipped.offset < offset
                && messages.iter().all(|(other, _)| *other != skipped.offset)
            {
                let text = format!(
                    "{poll} returned offset {offset}, but skipped {} with the message {}",
                    skipped.offset,
                    self.values.one(skipped.msg)
                );
                self.report("poll-skip", key, at.max(skipped.at), text);
            } else {
                self.report("nonmonotonic-poll", key, at, format!("{poll} returned {offset} out of order"));
            }
            return;
        }
    }

    fn check_commits(&mut self) {
        let first_commits = first_commits(self.history);
        for (_, at, ret) in completed(self.history) {
            let LogRet::Offsets(listed) = ret else { continue };
            for (key, &offset) in listed {
                let was_committed = first_commits.get(&(key.as_str(), offset)).is_some_and(|invoked| *invoked <= at);
                // Many nodes list 0 or -1 for a key without a commit, so only positive offsets count.
                if offset > 0 && !was_committed {
                    let text =
                        format!("the offset {offset} is listed at {}, but had not been committed", (self.time)(at));
                    self.report("uncommitted-offset", key, at, text);
                }
            }
        }
    }

    /// Reports the acknowledged messages that are lost. Returns the reason if no poll decides that for some message.
    fn check_losses(&mut self, batches: Vec<Batch<'a>>, is_final: &dyn Fn(u64) -> bool) -> Option<String> {
        let (finals, others): (Vec<_>, Vec<_>) = batches.into_iter().partition(|batch| is_final(batch.invoked));
        let in_final_polls = polled_messages(&finals);
        let in_other_polls = polled_messages(&others);

        let mut undecided = None;
        for Sighting { key, offset, msg, at, .. } in acknowledged_sends(self.history) {
            if in_final_polls.contains(&(key, msg)) {
                continue;
            }

            // A poll may stop early, so only an empty one proves that the message is missing.
            let mut later_polls = finals.iter().filter(|poll| poll.key == key && poll.invoked > at);
            if let Some(poll) = later_polls.find(|poll| poll.from <= offset && poll.messages.is_empty()) {
                let msg = self.values.one(msg);
                let sent = (self.time)(at);
                let end = (self.time)(poll.at);
                let text = format!(
                    "the message {msg} was given offset {offset} at {sent}, but no final poll returned it, and the one \
                     at {end} was empty"
                );
                self.report("lost-write", key, poll.at, text);
            } else if !in_other_polls.contains(&(key, msg)) {
                let msg = self.values.one(msg);
                undecided = Some(format!("no final poll shows whether the message {msg} of the key {key} is lost"));
            }
        }
        undecided
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A send that is acknowledged with `offset`. The message also serves as the time of the invocation.
    fn send(process: u32, msg: u64, offset: i64) -> Operation<LogOp, LogRet> {
        Operation::ok(process, msg..msg + 1, LogOp::Send { key: "k".into(), msg }, LogRet::Offset(offset))
    }

    /// A poll from the offset `from` on, which returns these pairs of an offset and a message.
    fn poll(invoked: u64, from: i64, messages: &[(i64, u64)]) -> Operation<LogOp, LogRet> {
        let op = LogOp::Poll { offsets: [("k".into(), from)].into() };
        Operation::ok(9, invoked..invoked + 1, op, LogRet::Messages([("k".into(), messages.to_vec())].into()))
    }

    /// Polls from this time on are final.
    const FINAL: u64 = 100;

    /// Checks a history in which process 0 sends message 1 to offset 10 and message 2 to offset 20, followed by `more`.
    fn check_after_two_sends(more: &[Operation<LogOp, LogRet>]) -> Conclusion {
        let mut history = vec![send(0, 1, 10), send(0, 2, 20)];
        history.extend_from_slice(more);
        check(&history, &|invoked| invoked >= FINAL)
    }

    /// Asserts that the first violation of [`check_after_two_sends`] has `expected` in its explanation.
    #[track_caller]
    fn assert_violation(more: &[Operation<LogOp, LogRet>], expected: &str) {
        let conclusion = check_after_two_sends(more);
        assert!(conclusion.violations[0].explanation.contains(expected), "{conclusion:?}");
    }

    #[test]
    fn polls_may_lag_and_may_show_a_send_whose_outcome_is_unknown() {
        let unknown = Operation::unknown(1, 3, LogOp::Send { key: "k".into(), msg: 3 });
        let stale = poll(5, 0, &[]);
        let partial = poll(6, 0, &[(10, 1)]);
        let rest = poll(7, 11, &[(15, 3), (20, 2)]);
        assert_eq!(check_after_two_sends(&[unknown, stale, partial, rest]), Conclusion::default());
    }

    #[test]
    fn a_polled_message_must_have_been_sent() {
        let poll_of_no_key = Operation { op: LogOp::Poll { offsets: Offsets::new() }, ..poll(5, 0, &[(30, 9)]) };
        assert_violation(&[poll_of_no_key], "9, which had not been sent");

        let failed_send = Operation::failed(1, 3..4, LogOp::Send { key: "k".into(), msg: 3 });
        assert_violation(&[failed_send, poll(5, 21, &[(30, 3)])], "3, which had not been sent");

        let later_send = send(1, 7, 30);
        assert_violation(&[poll(5, 21, &[(30, 7)]), later_send], "7, which had not been sent");
    }

    #[test]
    fn offsets_and_messages_correspond_one_to_one() {
        assert_violation(&[send(1, 3, 20)], "the offset 20 has the message 2");
        assert_violation(&[poll(5, 0, &[(10, 1), (11, 1)])], "the message 1 has the offsets 10 and 11");
    }

    #[test]
    fn the_offsets_of_one_sender_ascend() {
        assert_violation(&[send(0, 3, 15)], "received offset 15 at");
    }

    #[test]
    fn a_poll_returns_the_log_in_order_from_its_offset() {
        assert_violation(&[poll(5, 0, &[(20, 2)])], "skipped 10");
        assert_violation(&[poll(5, 0, &[(20, 2), (10, 1)])], "20 out of order");
        // Offset 10 precedes the requested offset 11.
        assert_violation(&[poll(5, 11, &[(10, 1), (20, 2)])], "10 out of order");
    }

    #[test]
    fn an_empty_final_poll_shows_a_loss() {
        assert_violation(&[poll(5, 0, &[(10, 1)]), poll(FINAL, 11, &[])], "no final poll returned it");
        // It does not help that an earlier poll has returned both messages.
        assert_violation(&[poll(5, 0, &[(10, 1), (20, 2)]), poll(FINAL, 0, &[])], "no final poll returned it");
    }

    #[test]
    fn an_empty_poll_that_is_not_final_leaves_a_loss_undecided() {
        let conclusion = check_after_two_sends(&[poll(5, 0, &[(10, 1)]), poll(FINAL - 1, 11, &[])]);
        assert!(conclusion.violations.is_empty());
        assert!(conclusion.undecided.unwrap().contains("no final poll shows"));
    }
}
