//! The rules of `jepsen.tests.kafka`. Anomalies have the names that they have there, except for `made-up`.
//!
//! | violation | meaning |
//! |---|---|
//! | `made-up` | A poll returns a message that nobody had begun to send to its key, or whose send failed (G1a). |
//! | `inconsistent-offsets`, `duplicate` | An offset has two messages, or a message has two offsets. |
//! | `nonmonotonic-send` | A process receives an offset that is not above its last one. |
//! | `nonmonotonic-poll`, `poll-skip` | A consumer goes back, or omits a message. |
//! | `lost-write` | No poll returns a message, but one returns a later message. |
//! | `unseen` | No poll returns a message, and a consumer that has begun again finds nothing more. |
//! | `precommitted-read`, `G1c` | A transaction polls its own message, or one that depends on it; see [`cycles`]. |
//!
//! Within one operation, the rules about order have the prefix `int-`. The sends of transactions may interleave, so the
//! order of the offsets implies no dependencies.

use std::collections::{BTreeMap, BTreeSet};

use super::{Action, Message, Op, cycles};
use crate::jepsen::objects::Object;
use crate::{Conclusion, Violation, Violations, sort};

/// A key and the code of a message.
pub(super) type MessageId<'a> = (&'a str, i64);

/// Checks the operations, which are in order of invocation. With consumer groups, a consumer's keys may be taken away
/// and given back between any two operations, so only the order within one operation is checked.
pub(super) fn check(object: &Object<'_, '_>, ops: &[Op], has_groups: bool) -> Conclusion {
    let mut judge = Judge::new(object, ops);
    judge.check_origins();
    judge.reconstruct_logs();

    let mut clients: BTreeMap<u32, Client<'_>> = BTreeMap::new();
    for op in ops {
        let client = clients.entry(op.process).or_default();
        if has_groups {
            client.last_polled.clear();
        }
        judge.follow(client, op);
    }

    let undecided = judge.check_losses(&clients);
    if let Some(cycle) = cycles::find(ops, &judge.senders) {
        judge.violations.add(cycle.violation(&|at| object.moment(at)));
    }
    Conclusion { violations: judge.violations, undecided }
}

/// What a process has done so far, by key.
#[derive(Default)]
struct Client<'a> {
    last_sent: BTreeMap<&'a str, i64>,
    last_polled: BTreeMap<&'a str, i64>,
    /// The keys that it has read from their beginning, each with the last poll if that has returned nothing of the key.
    rewound: BTreeMap<&'a str, Option<&'a Op>>,
}

/// The first reply that shows a message at an offset.
#[derive(Clone, Copy)]
struct Sighting {
    code: i64,
    at: u64,
}

struct Judge<'a, 'h> {
    object: &'a Object<'a, 'h>,
    ops: &'a [Op],
    /// For each message, the index of the operation that has sent it and has not failed.
    senders: BTreeMap<MessageId<'a>, usize>,
    /// The messages that successful operations have polled.
    seen: BTreeSet<MessageId<'a>>,
    /// The contents of the logs, by key and offset.
    logs: BTreeMap<(&'a str, i64), Sighting>,
    /// The offset at which each message was first shown.
    offsets: BTreeMap<MessageId<'a>, i64>,
    violations: Violations,
}

impl<'a, 'h> Judge<'a, 'h> {
    fn new(object: &'a Object<'a, 'h>, ops: &'a [Op]) -> Self {
        let mut senders = BTreeMap::new();
        for (index, op) in ops.iter().enumerate().filter(|(_, op)| !op.has_failed()) {
            senders.extend(op.sent().iter().map(|message| (message.id(), index)));
        }
        let seen = ops.iter().filter(|op| op.is_ok()).flat_map(Op::polled).map(Message::id).collect();
        let violations = Violations::default();
        Judge { object, ops, senders, seen, logs: BTreeMap::new(), offsets: BTreeMap::new(), violations }
    }

    fn report(&mut self, name: &str, key: &str, at: u64, text: &str) {
        self.violations.add(Violation::about(name, format!("{name}: key {key}: {text}")).at(at).with("key", key));
    }

    fn show(&self, code: i64) -> String {
        self.object.values().one(code)
    }

    /// Whether an operation has certainly taken effect. One with an unknown outcome has if any of its messages is seen.
    fn is_committed(&self, op: &Op) -> bool {
        op.is_ok() || !op.has_failed() && op.sent().iter().any(|message| self.seen.contains(&message.id()))
    }

    /// Checks that each polled message had been sent, and by another operation.
    fn check_origins(&mut self) {
        for op in self.ops {
            for message in op.polled() {
                let sender = self.senders.get(&message.id()).map(|index| &self.ops[*index]);
                let (name, why) = if op.sent().iter().any(|own| own.id() == message.id()) {
                    ("precommitted-read", "which its own transaction has sent")
                } else if op.is_ok() && sender.is_none_or(|sender| sender.invoked > op.at) {
                    ("made-up", "which had not been sent to this key, or whose send failed")
                } else {
                    continue;
                };
                let text =
                    format!("the poll at {} returned {}, {why}", self.object.moment(op.at), self.show(message.code));
                self.report(name, &message.key, op.at, &text);
            }
        }
    }

    /// Fills the logs, and reports the replies that contradict each other. A consumer must receive correct data even in
    /// a transaction that aborts, so all polls count.
    fn reconstruct_logs(&mut self) {
        let mut ops = Vec::from_iter(self.ops);
        sort::by_key(&mut ops, |op| op.at);
        for op in ops {
            let sent = if self.is_committed(op) { op.sent() } else { &[] };
            for message in sent.iter().chain(op.polled()) {
                let Message { ref key, code, offset: Some(offset) } = *message else { continue };
                let known = *self.logs.entry((key, offset)).or_insert(Sighting { code, at: op.at });
                let first_offset = *self.offsets.entry(message.id()).or_insert(offset);
                if known.code != code {
                    let [first, second] = [(known.code, known.at), (code, op.at)]
                        .map(|(code, at)| format!("{} at {}", self.show(code), self.object.moment(at)));
                    let text = format!("the offset {offset} has the message {first}, and {second}");
                    self.report("inconsistent-offsets", key, op.at, &text);
                }
                if first_offset != offset {
                    let text = format!("the message {} has the offsets {first_offset} and {offset}", self.show(code));
                    self.report("duplicate", key, op.at, &text);
                }
            }
        }
    }

    /// The offset of a message, which a client may not have learnt itself.
    fn offset(&self, message: &Message) -> Option<i64> {
        message.offset.or_else(|| self.offsets.get(&message.id()).copied())
    }

    /// Checks the next operation of a client against its earlier ones.
    fn follow(&mut self, client: &mut Client<'a>, op: &'a Op) {
        match &op.action {
            Action::Assignment { .. } if op.has_failed() => {}
            Action::Assignment { keys, seeks_to_beginning } => {
                client.last_sent.retain(|key, _| keys.contains(*key));
                client.last_polled.retain(|key, _| keys.contains(*key) && !seeks_to_beginning);
                client.rewound.retain(|key, _| keys.contains(*key));
                if *seeks_to_beginning {
                    client.rewound.extend(keys.iter().map(|key| (key.as_str(), None)));
                }
            }
            Action::Transaction { steps, rebalanced } => {
                if self.is_committed(op) {
                    self.check_sends(client, op);
                }
                self.check_polls(client, op, rebalanced);
                if steps.has_poll && op.is_ok() {
                    for (key, empty_poll) in &mut client.rewound {
                        *empty_poll = steps.polled.iter().all(|message| message.key != *key).then_some(op);
                    }
                }
            }
        }
    }

    fn check_sends(&mut self, client: &mut Client<'a>, op: &'a Op) {
        let mut keys = BTreeSet::new();
        for message in op.sent() {
            let Some(offset) = self.offset(message) else { continue };
            let name = if keys.insert(&message.key) { "nonmonotonic-send" } else { "int-nonmonotonic-send" };
            if let Some(earlier) = client.last_sent.insert(&message.key, offset)
                && earlier >= offset
            {
                let text =
                    format!("the send at {} has offset {offset}, after offset {earlier}", self.object.moment(op.at));
                self.report(name, &message.key, op.at, &text);
            }
        }
    }

    fn check_polls(&mut self, client: &mut Client<'a>, op: &'a Op, rebalanced: &BTreeSet<String>) {
        let mut last_polled = BTreeMap::new();
        for message in op.polled() {
            let key = message.key.as_str();
            let Some(offset) = self.offset(message) else { continue };
            match (last_polled.insert(key, offset), client.last_polled.get(key)) {
                _ if rebalanced.contains(key) => {}
                (Some(earlier), _) => self.check_succession("int-", key, [earlier, offset], op.at),
                (None, Some(&earlier)) => self.check_succession("", key, [earlier, offset], op.at),
                (None, None) => {}
            }
        }
        // A consumer goes back to where it was if its transaction does not commit.
        if op.is_ok() {
            client.last_polled.extend(last_polled);
        }
    }

    /// Checks that a consumer has received neighbours in a log. Offsets without a message may lie between them.
    fn check_succession(&mut self, prefix: &str, key: &'a str, [earlier, offset]: [i64; 2], at: u64) {
        let (name, addition) = if offset <= earlier {
            ("nonmonotonic-poll", String::new())
        } else if let Some(((_, skipped), sighting)) = self.logs.range((key, earlier + 1)..(key, offset)).next() {
            ("poll-skip", format!(", and skipped {skipped} with the message {}", self.show(sighting.code)))
        } else {
            return;
        };
        let text = format!("the poll at {} returned offset {offset} after {earlier}{addition}", self.object.moment(at));
        self.report(&format!("{prefix}{name}"), key, at, &text);
    }

    /// Reports the messages that are lost. Returns the reason if no poll decides that for some acknowledged message.
    fn check_losses(&mut self, clients: &BTreeMap<u32, Client<'a>>) -> Option<String> {
        // By key: the highest offset that was polled, and where.
        let mut highest: BTreeMap<&str, (i64, u64)> = BTreeMap::new();
        for op in self.ops.iter().filter(|op| op.is_ok()) {
            for message in op.polled() {
                let Some(&offset) = self.offsets.get(&message.id()) else { continue };
                let known = highest.entry(&message.key).or_insert((offset, op.at));
                *known = (offset, op.at).max(*known);
            }
        }

        let mut undecided = None;
        for op in self.ops {
            for message in op.sent() {
                if self.seen.contains(&message.id()) || !self.is_committed(op) {
                    continue;
                }
                let key = message.key.as_str();
                let sent = format!("the message {} from {}", self.show(message.code), self.object.moment(op.at));
                let mut empty_polls = clients.values().filter_map(|client| *client.rewound.get(key)?);
                if let Some((offset, &(later, at))) = self.offset(message).zip(highest.get(key))
                    && offset < later
                {
                    let poll = self.object.moment(at);
                    let text =
                        format!("no poll returned {sent} with offset {offset}, but the one at {poll} returned {later}");
                    self.report("lost-write", key, at.max(op.at), &text);
                } else if !op.is_ok() {
                    // Nobody was promised this message.
                } else if let Some(poll) = empty_polls.find(|poll| poll.invoked > op.at) {
                    let end = self.object.moment(poll.at);
                    let text = format!("no poll returned {sent}, and the final one at {end} was empty");
                    self.report("unseen", key, poll.at, &text);
                } else {
                    undecided.get_or_insert_with(|| format!("key {key}: no final poll shows whether {sent} is lost"));
                }
            }
        }
        undecided
    }
}
