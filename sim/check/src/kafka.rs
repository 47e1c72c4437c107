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

use crate::history::completed;
use crate::violation::seconds;
use crate::{Findings, Operation, Outcome, Violation, Violations, sort};

/// An offset for each key.
pub type Offsets = BTreeMap<String, i64>;

/// The offsets and messages of each key.
pub type Batches = BTreeMap<String, Vec<(i64, u64)>>;

/// An operation on the logs.
#[derive(Clone, Debug, Hash, Serialize)]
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
pub fn check(history: &History, is_final: &dyn Fn(u64) -> bool) -> Findings {
    check_with(history, is_final, &seconds)
}

/// As [`check`], with a function that shows times.
pub(crate) fn check_with(history: &History, is_final: &dyn Fn(u64) -> bool, time: &dyn Fn(u64) -> String) -> Findings {
    let mut judge = Judge { history, time, violations: Violations::default() };
    let contents = judge.contents();
    judge.order_of_sends();
    batches(history).for_each(|batch| judge.order_of_poll(&batch, &contents));
    judge.commits();
    let undecided = judge.losses(is_final);
    Findings { violations: judge.violations, undecided }
}

/// What a poll has returned for one key.
struct Batch<'a> {
    key: &'a str,
    from: i64,
    messages: &'a [(i64, u64)],
    invoked: u64,
    at: u64,
}

/// An acknowledged send.
struct Sent<'a> {
    key: &'a str,
    offset: i64,
    msg: u64,
    process: u32,
    at: u64,
}

/// The message at each offset of each key, and the time of the first reply that shows it.
type Contents<'a> = BTreeMap<(&'a str, i64), (u64, u64)>;

fn sends(history: &History) -> impl Iterator<Item = Sent<'_>> {
    history.iter().filter_map(|one| match (&one.op, &one.outcome) {
        (LogOp::Send { key, msg }, &Outcome::Ok { at, ret: LogRet::Offset(offset) }) => {
            Some(Sent { key, offset, msg: *msg, process: one.process, at })
        }
        _ => None,
    })
}

fn batches(history: &History) -> impl Iterator<Item = Batch<'_>> {
    let polls = history.iter().filter_map(|one| match (&one.op, &one.outcome) {
        (LogOp::Poll { offsets }, Outcome::Ok { at, ret: LogRet::Messages(found) }) => {
            Some((offsets, found, one.invoked, *at))
        }
        _ => None,
    });
    polls.flat_map(|(offsets, found, invoked, at)| {
        offsets.iter().map(move |(key, &from)| Batch {
            key,
            from,
            messages: found.get(key).map_or(&[], Vec::as_slice),
            invoked,
            at,
        })
    })
}

struct Judge<'a> {
    history: &'a History,
    time: &'a dyn Fn(u64) -> String,
    violations: Violations,
}

impl<'a> Judge<'a> {
    fn report(&mut self, name: &str, key: &str, at: u64, text: String) {
        self.violations.add(Violation::about(name, format!("key {key}: {text}")).at(at));
    }

    /// When each message was first sent to a key or each offset committed, as `of` selects, without a failure.
    fn attempts<T: Ord>(&self, of: impl Fn(&'a LogOp) -> Vec<T>) -> BTreeMap<T, u64> {
        let mut first = BTreeMap::new();
        for one in self.history.iter().filter(|one| !matches!(one.outcome, Outcome::Failed { .. })) {
            for what in of(&one.op) {
                first.entry(what).and_modify(|at| *at = one.invoked.min(*at)).or_insert(one.invoked);
            }
        }
        first
    }

    /// Reconstructs the logs from all replies.
    fn contents(&mut self) -> Contents<'a> {
        let Judge { history, time, .. } = *self;
        let sent = self.attempts(|op| if let LogOp::Send { key, msg } = op { vec![(&**key, *msg)] } else { vec![] });
        let mut shown = Vec::from_iter(sends(history).map(|it| (it.at, it.key, it.offset, it.msg)));
        // A reply counts even for the keys that its poll has not asked for.
        for (_, at, ret) in completed(history) {
            let LogRet::Messages(found) = ret else { continue };
            for (key, messages) in found {
                shown.extend(messages.iter().map(|&(offset, msg)| (at, key.as_str(), offset, msg)));
            }
        }
        sort::by_key(&mut shown, |(at, ..)| *at);

        let mut contents = Contents::new();
        let mut offsets = BTreeMap::new();
        for (at, key, offset, msg) in shown {
            let (other, since) = *contents.entry((key, offset)).or_insert((msg, at));
            let first = *offsets.entry((key, msg)).or_insert(offset);
            if sent.get(&(key, msg)).is_none_or(|invoked| *invoked > at) {
                let text =
                    format!("the poll at {} returned the message {msg}, which had not been sent to this key", time(at));
                self.report("made-up", key, at, text);
            } else if other != msg {
                let text = format!(
                    "the offset {offset} has the message {other} at {}, and {msg} at {}",
                    time(since),
                    time(at)
                );
                self.report("inconsistent-offsets", key, at, text);
            } else if first != offset {
                self.report("duplicate", key, at, format!("the message {msg} has the offsets {first} and {offset}"));
            }
        }
        contents
    }

    fn order_of_sends(&mut self) {
        let mut sends = Vec::from_iter(sends(self.history));
        let mut last_offsets = BTreeMap::new();
        sort::by_key(&mut sends, |sent| sent.at);
        for Sent { key, offset, process, at, .. } in sends {
            if let Some(earlier) = last_offsets.insert((process, key), offset).filter(|earlier| *earlier > offset) {
                let text = format!("a client received offset {offset} at {}, after offset {earlier}", (self.time)(at));
                self.report("nonmonotonic-send", key, at, text);
            }
        }
    }

    fn order_of_poll(&mut self, &Batch { key, from, messages, at, .. }: &Batch<'_>, contents: &Contents<'_>) {
        let mut expected = contents.range((key, from)..=(key, i64::MAX));
        let time = self.time;
        let poll = || format!("the poll at {} from offset {from}", time(at));
        for (offset, _) in messages {
            match expected.next() {
                Some(((_, next), _)) if next == offset => {}
                Some(((_, next), (msg, since))) if next < offset && messages.iter().all(|(other, _)| other != next) => {
                    let text =
                        format!("{} returned offset {offset}, but skipped {next} with the message {msg}", poll());
                    return self.report("poll-skip", key, at.max(*since), text);
                }
                _ => {
                    return self.report(
                        "nonmonotonic-poll",
                        key,
                        at,
                        format!("{} returned {offset} out of order", poll()),
                    );
                }
            }
        }
    }

    /// Many nodes list 0 or -1 for a key without a commit, so only positive offsets count.
    fn commits(&mut self) {
        let committed =
            self.attempts(|op| if let LogOp::Commit { offsets } = op { offsets.iter().collect() } else { vec![] });
        for (_, at, ret) in completed(self.history) {
            let LogRet::Offsets(listed) = ret else { continue };
            for (key, offset) in listed.iter().filter(|it| *it.1 > 0 && committed.get(it).is_none_or(|from| *from > at))
            {
                let text = format!("the offset {offset} is listed at {}, but had not been committed", (self.time)(at));
                self.report("uncommitted-offset", key, at, text);
            }
        }
    }

    /// Returns the reason if it remains open whether a message is lost.
    fn losses(&mut self, is_final: &dyn Fn(u64) -> bool) -> Option<String> {
        let polled = |all: &[Batch<'a>]| {
            BTreeSet::from_iter(all.iter().flat_map(|it| it.messages.iter().map(|(_, msg)| (it.key, *msg))))
        };
        let (finals, others): (Vec<_>, Vec<_>) = batches(self.history).partition(|it| is_final(it.invoked));
        let kept = polled(&finals);
        let seen = polled(&others);
        let mut undecided = None;
        for Sent { key, offset, msg, at, .. } in sends(self.history).filter(|it| !kept.contains(&(it.key, it.msg))) {
            let lacks =
                |it: &&Batch<'_>| it.key == key && it.from <= offset && it.invoked > at && it.messages.is_empty();
            if let Some(poll) = finals.iter().find(lacks) {
                let sent = (self.time)(at);
                let end = (self.time)(poll.at);
                let text = format!(
                    "the message {msg} was given offset {offset} at {sent}, but no final poll returned it, and the one \
                     at {end} was empty"
                );
                self.report("lost-write", key, poll.at, text);
            } else if !seen.contains(&(key, msg)) {
                undecided = Some(format!("no final poll shows whether the message {msg} of the key {key} is lost"));
            }
        }
        undecided
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn send(process: u32, msg: u64, offset: i64) -> Operation<LogOp, LogRet> {
        Operation::ok(process, msg..msg + 1, LogOp::Send { key: "k".into(), msg }, LogRet::Offset(offset))
    }

    fn poll(invoked: u64, from: i64, messages: &[(i64, u64)]) -> Operation<LogOp, LogRet> {
        let op = LogOp::Poll { offsets: [("k".into(), from)].into() };
        Operation::ok(9, invoked..invoked + 1, op, LogRet::Messages([("k".into(), messages.to_vec())].into()))
    }

    /// The explanation for two sends with sparse offsets, and further operations.
    fn verdict(more: &[Operation<LogOp, LogRet>]) -> String {
        let found = check(&[&[send(0, 1, 10), send(0, 2, 20)], more].concat(), &|invoked| invoked >= 100);
        let first = found.violations.into_iter().next().map(|violation| violation.explanation);
        first.or(found.undecided).unwrap_or_else(|| "pass".to_owned())
    }

    #[test]
    fn polls_may_lag_and_may_show_a_send_whose_outcome_is_unknown() {
        let unknown = Operation::unknown(1, 3, LogOp::Send { key: "k".into(), msg: 3 });
        assert_eq!(
            verdict(&[unknown, poll(5, 0, &[]), poll(6, 0, &[(10, 1)]), poll(7, 11, &[(15, 3), (20, 2)])]),
            "pass"
        );
    }

    #[test]
    fn each_anomaly_is_found() {
        let failed = Operation::failed(1, 3..4, LogOp::Send { key: "k".into(), msg: 3 });
        let unasked = Operation { op: LogOp::Poll { offsets: Offsets::new() }, ..poll(5, 0, &[(30, 9)]) };
        for (more, expected) in [
            (vec![unasked], "9, which had not been sent"),
            (vec![send(1, 3, 20)], "the offset 20 has the message 2"),
            (vec![send(0, 3, 15)], "received offset 15 at"),
            (vec![poll(5, 0, &[(10, 1), (11, 1)])], "the message 1 has the offsets 10 and 11"),
            (vec![failed, poll(5, 21, &[(30, 3)])], "3, which had not been sent"),
            (vec![poll(5, 0, &[(20, 2)])], "skipped 10"),
            (vec![poll(5, 0, &[(20, 2), (10, 1)])], "20 out of order"),
            (vec![poll(5, 11, &[(10, 1), (20, 2)])], "10 out of order"),
            (vec![poll(5, 0, &[(10, 1)]), poll(100, 11, &[])], "no final poll returned it"),
            (vec![poll(5, 0, &[(10, 1), (20, 2)]), poll(100, 0, &[])], "no final poll returned it"),
            (vec![poll(5, 21, &[(30, 7)]), send(1, 7, 30)], "7, which had not been sent"),
            (vec![poll(5, 0, &[(10, 1)]), poll(99, 11, &[])], "no final poll shows"),
        ] {
            assert!(verdict(&more).contains(expected), "{expected}: {}", verdict(&more));
        }
    }
}
