//! Queues with acknowledgements. A dequeue or a drain only *delivers* messages, and nothing but an `:ack` removes one.
//!
//! An acknowledgement names its message, so one with an unknown outcome excuses the loss of no other. A dequeue with an
//! unknown outcome excuses no loss at all, since its message must be delivered again.
//!
//! | violation | from the level | meaning |
//! |---|---|---|
//! | `made-up` | `eventual` | A message is delivered that nobody had begun to enqueue, or whose enqueue has failed. |
//! | `lost` | `eventual` | The last drain lacks a confirmed message that nobody has acknowledged. |
//! | `order` | `ordered` | A message is delivered before the first delivery of one that was ahead of it. |
//! | `redelivered` | `strict` | A message is delivered after its acknowledgement has succeeded. |

use std::collections::BTreeMap;
use std::iter;
use std::ops::Range;

use super::history::{BadEvent, Call, INITIAL_PROCESS};
use super::objects::{Finding, Object};
use crate::{Details, Invocation, Missed, Outcome, Violation, Violations, sort};

/// What has happened to one message. All times are positions.
#[derive(Default)]
struct Message {
    /// Its enqueue, unless that has failed.
    enqueue: Option<Invocation>,
    /// When its enqueue has succeeded.
    confirmed: Option<u64>,
    /// The operations that have returned it, each from its invocation to its completion.
    deliveries: Vec<Range<u64>>,
    /// The outcomes of its acknowledgements that have not failed.
    acks: Vec<Outcome<()>>,
}

impl Message {
    /// When a client has first received it.
    fn received(&self) -> Option<u64> {
        self.deliveries.iter().map(|delivery| delivery.end).min()
    }
}

type Messages = BTreeMap<i64, Message>;

/// The first time that a client has received a message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Receipt {
    at: u64,
    value: i64,
}

impl Object<'_, '_> {
    pub(super) fn broker(&self) -> Result<Finding, BadEvent> {
        let messages = self.messages()?;
        let level = self.options.level.as_deref();
        let mut violations = self.made_up(&messages);
        if matches!(level, Some("ordered" | "strict")) {
            violations.extend(self.disorder(&messages));
        }
        if level == Some("strict") {
            violations.extend(self.redeliveries(&messages));
        }
        Ok(match self.losses(&messages) {
            Finding::Fail(lost) => Finding::Fail(violations.into_iter().chain(lost).collect()),
            finding => finding.unless(violations),
        })
    }

    fn messages(&self) -> Result<Messages, BadEvent> {
        let mut messages = Messages::new();
        for (n, value) in (0..).zip(self.initial_items()) {
            let enqueue = Some(Invocation { process: INITIAL_PROCESS, invoked_ns: 2 * n });
            messages.insert(value, Message { enqueue, confirmed: Some(2 * n + 1), ..Message::default() });
        }
        for call in self.calls.iter().filter(|call| !matches!(call.outcome(), Outcome::Failed { .. })) {
            let argument = call.argument();
            match call.f() {
                "enqueue" | "ack" if argument.is_nil() => return Err(call.bad_input(argument.is_not("a message"))),
                "enqueue" => {
                    Self::confirmed(call, ()).map_err(|why| call.bad_output(why))?;
                    let message = messages.entry(self.code(argument)).or_default();
                    if message.enqueue.is_some() {
                        return Err(call.bad_input(argument.is_not("a new message, which an `:ack` can refer to")));
                    }
                    message.enqueue = Some(invocation(call));
                    message.confirmed = call.ok();
                }
                "ack" => {
                    Self::confirmed(call, ()).map_err(|why| call.bad_output(why))?;
                    let message = messages.entry(self.code(argument)).or_default();
                    if message.deliveries.is_empty() {
                        return Err(call.bad_input(argument.is_not("a message that has been delivered")));
                    }
                    message.acks.push(call.outcome());
                }
                f @ ("dequeue" | "drain") => {
                    let Some(at) = call.ok().filter(|_| !call.output.is_nil()) else { continue };
                    let found =
                        if f == "drain" { call.output.elements() } else { Ok(std::slice::from_ref(call.output)) };
                    for value in found.map_err(|why| call.bad_output(why))? {
                        messages.entry(self.code(value)).or_default().deliveries.push(call.pair.invoked..at);
                    }
                }
                _ => return Err(call.bad_input(call.is_not("`:enqueue`, `:dequeue`, `:ack` or `:drain`"))),
            }
        }
        Ok(messages)
    }

    fn made_up(&self, messages: &Messages) -> Violations {
        let mut violations = Violations::default();
        for (value, message) in messages {
            if let Some(at) = message.received()
                && message.enqueue.is_none_or(|enqueue| enqueue.invoked_ns > at)
            {
                let text = format!("queue: {value} is delivered at {}, but was not enqueued", self.moment(at));
                violations.add(Violation::about("made-up", text).at(at));
            }
        }
        violations
    }

    /// A message that was overtaken must have gone to a dequeue with an unknown outcome. Each of those takes one
    /// message, so the earliest one is matched with the message that was overtaken first.
    fn disorder(&self, messages: &Messages) -> Option<Violation> {
        let mut unseen_deliveries = Vec::new();
        for call in self.calls.iter().filter(|call| call.outcome() == Outcome::Unknown) {
            match call.f() {
                "dequeue" => unseen_deliveries.push(call.pair.invoked),
                "drain" => unseen_deliveries.extend(iter::repeat_n(call.pair.invoked, messages.len())),
                _ => {}
            }
        }
        sort::ascending(&mut unseen_deliveries);

        let overtaken = overtaken(messages);
        for (nth, (Receipt { at, value: later }, value)) in overtaken.iter().enumerate() {
            if unseen_deliveries.get(nth).is_none_or(|invoked| invoked > at) {
                let text = format!(
                    "queue: {later} is delivered at {}, but {value} was enqueued before it and has not been delivered",
                    self.moment(*at)
                );
                return Some(Violation::about("order", text).at(*at));
            }
        }
        self.hidden.borrow_mut().reorderings += overtaken.len();
        None
    }

    fn redeliveries(&self, messages: &Messages) -> Violations {
        let mut violations = Violations::default();
        for (value, message) in messages {
            let Some(removed) = message.acks.iter().filter_map(Outcome::ok_at).min() else { continue };
            for delivery in message.deliveries.iter().filter(|delivery| delivery.start > removed) {
                let text = format!(
                    "queue: {value} is delivered again at {}, after its acknowledgement at {}",
                    self.moment(delivery.end),
                    self.moment(removed)
                );
                violations.add(Violation::about("redelivered", text).at(delivery.end));
            }
        }
        violations
    }

    fn losses(&self, messages: &Messages) -> Finding {
        let unacknowledged = messages.iter().filter(|(_, message)| message.acks.is_empty());
        let mut left = Vec::from_iter(unacknowledged.filter_map(|(value, message)| Some((message.confirmed?, value))));
        sort::ascending(&mut left);

        let drains = self.calls.iter().filter(|call| call.f() == "drain");
        if let Some((drain, at)) = drains.filter_map(|call| Some((invocation(call), call.ok()?))).next_back() {
            left.retain(|(_, value)| messages[value].deliveries.iter().all(|it| it.end < drain.invoked_ns));
            let lost = &left[..left.partition_point(|(confirmed, _)| *confirmed < drain.invoked_ns)];
            if let Some((confirmed, value)) = lost.first() {
                let text = format!(
                    "queue: {value}, enqueued at {} and never acknowledged, is missing after the drain at {}; {} lost \
                     in all",
                    self.moment(*confirmed),
                    self.moment(at),
                    lost.len()
                );
                let writes = lost.iter().filter_map(|(_, value)| messages[value].enqueue).collect();
                let details = Some(Box::new(Details::Lost(Missed { writes, by: drain })));
                return Finding::Fail(Violation { details, ..Violation::about("lost", text).at(at) }.into());
            }
        }
        match left.len() {
            0 => Finding::Pass,
            count => Finding::Unknown(format!("no drain follows {count} enqueues, whose messages may be lost")),
        }
    }
}

fn invocation(call: &Call<'_>) -> Invocation {
    Invocation { process: call.pair.process, invoked_ns: call.pair.invoked }
}

/// The messages whose first known delivery began after the receipt of one that was enqueued later. Each comes with the
/// earliest such receipt, and in the order of those.
///
/// It is enough to compare pairs of messages (Henzinger, Sezgin & Vafeiadis, "Aspect-Oriented Linearizability Proofs",
/// CONCUR 2013).
fn overtaken(messages: &Messages) -> Vec<(Receipt, i64)> {
    // By the invocation of an enqueue, the earliest receipt of its message or of a later one.
    let mut receipts = BTreeMap::new();
    for (&value, message) in messages {
        if let Some((enqueue, at)) = message.enqueue.zip(message.received()) {
            let receipt = Receipt { at, value };
            let earliest = receipts.entry(enqueue.invoked_ns).or_insert(receipt);
            *earliest = receipt.min(*earliest);
        }
    }
    let mut earliest = Receipt { at: u64::MAX, value: 0 };
    for receipt in receipts.values_mut().rev() {
        earliest = earliest.min(*receipt);
        *receipt = earliest;
    }

    let mut overtaken = Vec::new();
    for (&value, message) in messages {
        if let Some(confirmed) = message.confirmed
            && let Some((_, &receipt)) = receipts.range(confirmed + 1..).next()
            && message.deliveries.iter().all(|delivery| delivery.start > receipt.at)
        {
            overtaken.push((receipt, value));
        }
    }
    sort::ascending(&mut overtaken);
    overtaken
}
