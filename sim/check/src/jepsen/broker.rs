//! Queues with acknowledgements. A dequeue or a drain only *delivers* messages, and nothing but an `:ack` removes one.
//!
//! An acknowledgement names its message, so one with an unknown outcome excuses the loss of no other. A dequeue with an
//! unknown outcome excuses no loss at all, since its message must be delivered again.
//!
//! | violation | from the level | meaning |
//! |---|---|---|
//! | `made-up` | `eventual` | A message is delivered that nobody had begun to enqueue, or whose enqueue has failed. |
//! | `lost` | `eventual` | The last drain lacks a confirmed message that nobody has received. |
//! | `not-redelivered` | `eventual` | The last drain lacks a confirmed message that was received, but not acknowledged. |
//! | `order` | `ordered` | A message is delivered before the first delivery of one that was ahead of it. |
//! | `redelivered` | `strict` | A message is delivered after its acknowledgement has succeeded. |

use std::collections::BTreeMap;
use std::ops::Range;
use std::{iter, slice};

use super::history::{BadEvent, Call, INITIAL_PROCESS, initial_interval};
use super::objects::{Object, Verdict};
use crate::meaning::Meaning;
use crate::{Details, Invocation, Missed, Outcome, Violation, Violations, sort};

/// What has happened to one message. All times are positions in the history.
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

/// A message that was still undelivered when a client received one that had been enqueued later.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Overtaken {
    /// The earliest receipt of a later message.
    by: Receipt,
    value: i64,
}

/// A confirmed message that nobody has acknowledged, and that must therefore still be in the queue.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Unacknowledged {
    confirmed: u64,
    value: i64,
}

impl<'h> Object<'_, 'h> {
    pub(super) fn broker(&self) -> Result<Verdict, BadEvent> {
        let messages = self.parse_messages()?;
        let level = self.options.level.as_deref();

        let mut violations = self.check_made_up(&messages);
        if matches!(level, Some("ordered" | "strict")) {
            violations.extend(self.check_order(&messages));
        }
        if level == Some("strict") {
            violations.extend(self.check_redeliveries(&messages));
        }

        match self.check_losses(&messages) {
            Verdict::Fail(lost) => {
                violations.extend(lost);
                Ok(Verdict::Fail(violations))
            }
            verdict => Ok(verdict.unless_violated(violations)),
        }
    }

    fn parse_messages(&self) -> Result<Messages, BadEvent> {
        let mut messages = Messages::new();
        for (index, value) in self.initial_items().enumerate() {
            let interval = initial_interval(index);
            let enqueue = Some(Invocation { process: INITIAL_PROCESS, invoked_ns: interval.start });
            messages.insert(value, Message { enqueue, confirmed: Some(interval.end), ..Message::default() });
        }

        for call in self.calls.iter().filter(|call| !call.has_failed()) {
            match call.meaning() {
                Some(Meaning::Enqueue) => self.add_enqueue(call, &mut messages)?,
                Some(Meaning::Ack) => self.add_ack(call, &mut messages)?,
                Some(Meaning::Dequeue | Meaning::Drain) => self.add_deliveries(call, &mut messages)?,
                _ => return Err(call.bad_input(call.unexpected_function("`:enqueue`, `:dequeue`, `:ack` or `:drain`"))),
            }
        }
        Ok(messages)
    }

    fn add_enqueue(&self, call: &Call<'h>, messages: &mut Messages) -> Result<(), BadEvent> {
        let value = self.parse_message(call)?;
        let message = messages.entry(value).or_default();
        if message.enqueue.is_some() {
            return Err(call.bad_input(call.argument().expected("a new message, which an `:ack` can refer to")));
        }
        message.enqueue = Some(invocation(call));
        message.confirmed = call.ok_at();
        Ok(())
    }

    fn add_ack(&self, call: &Call<'h>, messages: &mut Messages) -> Result<(), BadEvent> {
        let value = self.parse_message(call)?;
        let message = messages.entry(value).or_default();
        if message.deliveries.is_empty() {
            return Err(call.bad_input(call.argument().expected("a message that has been delivered")));
        }
        message.acks.push(call.outcome());
        Ok(())
    }

    fn add_deliveries(&self, call: &Call<'h>, messages: &mut Messages) -> Result<(), BadEvent> {
        let Some(at) = call.ok_at() else { return Ok(()) };
        if call.output.is_nil() {
            return Ok(());
        }

        let delivered = if call.is(Meaning::Drain) {
            call.output.elements().map_err(|why| call.bad_output(why))?
        } else {
            slice::from_ref(call.output)
        };
        for value in delivered {
            messages.entry(self.code(value)).or_default().deliveries.push(call.pair.invoked..at);
        }
        Ok(())
    }

    /// The code of the message that an enqueue or an acknowledgement names.
    fn parse_message(&self, call: &Call<'h>) -> Result<i64, BadEvent> {
        if call.argument().is_nil() {
            return Err(call.bad_input(call.argument().expected("a message")));
        }
        Self::check_echo(call, ()).map_err(|why| call.bad_output(why))?;
        Ok(self.code(call.argument()))
    }

    fn check_made_up(&self, messages: &Messages) -> Violations {
        let mut violations = Violations::default();
        for (value, message) in messages {
            if let Some(at) = message.received()
                && message.enqueue.is_none_or(|enqueue| enqueue.invoked_ns > at)
            {
                let value = self.values().one(*value);
                let text = format!("queue: {value} is delivered at {}, but was not enqueued", self.moment(at));
                violations.add(Violation::about("made-up", text).at(at));
            }
        }
        violations
    }

    /// Checks that messages are first delivered in the order of their enqueues.
    ///
    /// Suppose that 1 is enqueued before 2, but 2 is received first. That is legal only if 1 had already gone to a
    /// dequeue whose reply was lost. Each such dequeue takes one message, so the n-th message to be overtaken needs n
    /// dequeues with an unknown outcome that had begun by then.
    fn check_order(&self, messages: &Messages) -> Option<Violation> {
        // The invocation of each delivery that no client may have seen.
        let mut unseen_deliveries = Vec::new();
        for call in self.calls.iter().filter(|call| call.outcome() == Outcome::Unknown) {
            match call.meaning() {
                Some(Meaning::Dequeue) => unseen_deliveries.push(call.pair.invoked),
                // A drain may have taken every message.
                Some(Meaning::Drain) => unseen_deliveries.extend(iter::repeat_n(call.pair.invoked, messages.len())),
                _ => {}
            }
        }
        sort::ascending(&mut unseen_deliveries);

        let overtaken = overtaken(messages);
        for (nth, Overtaken { by, value }) in overtaken.iter().enumerate() {
            let Receipt { at, value: later } = by;
            if unseen_deliveries.get(nth).is_none_or(|invoked| invoked > at) {
                let [later, value] = [*later, *value].map(|code| self.values().one(code));
                let text = format!(
                    "queue: {later} is delivered at {}, but {value} was enqueued before it and has not been delivered",
                    self.moment(*at)
                );
                return Some(Violation::about("order", text).at(*at));
            }
        }

        // The lost replies excuse these messages, but each of them could also be a real reordering.
        self.hidden.borrow_mut().reorderings += overtaken.len();
        None
    }

    fn check_redeliveries(&self, messages: &Messages) -> Violations {
        let mut violations = Violations::default();
        for (value, message) in messages {
            let Some(removed) = message.acks.iter().filter_map(Outcome::ok_at).min() else { continue };
            for delivery in message.deliveries.iter().filter(|delivery| delivery.start > removed) {
                let text = format!(
                    "queue: {} is delivered again at {}, after its acknowledgement at {}",
                    self.values().one(*value),
                    self.moment(delivery.end),
                    self.moment(removed)
                );
                violations.add(Violation::about("redelivered", text).at(delivery.end));
            }
        }
        violations
    }

    fn check_losses(&self, messages: &Messages) -> Verdict {
        let mut missing = Vec::new();
        for (&value, message) in messages {
            if let Some(confirmed) = message.confirmed
                && message.acks.is_empty()
            {
                missing.push(Unacknowledged { confirmed, value });
            }
        }
        sort::ascending(&mut missing);

        let last_drain = self.calls.iter().rfind(|call| call.is(Meaning::Drain) && call.ok_at().is_some());
        if let Some(drain) = last_drain {
            // Any delivery since the drain began shows that its message has survived.
            let began = drain.pair.invoked;
            missing.retain(|message| messages[&message.value].deliveries.iter().all(|delivery| delivery.end < began));

            // The drain says nothing about the messages that were confirmed after it began.
            let gone = &missing[..missing.partition_point(|message| message.confirmed < began)];
            if !gone.is_empty() {
                // Some queues redeliver only after a restart. A signature of their own keeps that from hiding a loss.
                let (lost, delivered): (Vec<_>, Vec<_>) =
                    gone.iter().partition(|message| messages[&message.value].deliveries.is_empty());
                let mut violations = Violations::default();
                violations.extend(self.loss_violation(&lost, drain, messages));
                violations.extend(self.redelivery_violation(&delivered, drain, messages));
                return Verdict::Fail(violations);
            }
        }

        match missing.len() {
            0 => Verdict::Pass,
            count => Verdict::Unknown(format!("no drain follows {count} enqueues, whose messages may be lost")),
        }
    }

    fn loss_violation(&self, lost: &[&Unacknowledged], drain: &Call<'_>, messages: &Messages) -> Option<Violation> {
        let first = lost.first()?;
        let at = drain.ok_at().expect("only a successful drain shows a loss");
        let text = format!(
            "queue: {}, enqueued at {} and never acknowledged, is missing after the drain at {}; {} lost in all",
            self.values().one(first.value),
            self.moment(first.confirmed),
            self.moment(at),
            lost.len()
        );
        let writes = lost.iter().filter_map(|message| messages[&message.value].enqueue).collect();
        let details = Details::Lost(Missed { writes, by: invocation(drain) });
        Some(Violation::about("lost", text).at(at).with_details(details))
    }

    fn redelivery_violation(
        &self,
        delivered: &[&Unacknowledged],
        drain: &Call<'_>,
        messages: &Messages,
    ) -> Option<Violation> {
        let first = delivered.first()?;
        let last_delivery = messages[&first.value].deliveries.iter().map(|delivery| delivery.end).max()?;
        let at = drain.ok_at().expect("only a successful drain shows a loss");
        let text = format!(
            "queue: {} is delivered at {} and never acknowledged, but is not delivered again until the drain at {}; {} \
             such in all",
            self.values().one(first.value),
            self.moment(last_delivery),
            self.moment(at),
            delivered.len()
        );
        let cited = [first.confirmed, last_delivery].into_iter().filter_map(|position| self.time_ns(position));
        Some(cited.fold(Violation::about("not-redelivered", text).at(at), Violation::citing))
    }
}

fn invocation(call: &Call<'_>) -> Invocation {
    Invocation { process: call.pair.process, invoked_ns: call.pair.invoked }
}

/// The messages that were overtaken, in the order in which that happened.
///
/// It is enough to compare pairs of messages (Henzinger, Sezgin & Vafeiadis, "Aspect-Oriented Linearizability Proofs",
/// CONCUR 2013).
fn overtaken(messages: &Messages) -> Vec<Overtaken> {
    // Map the invocation of each enqueue to the receipt of its message.
    let mut receipts = BTreeMap::new();
    for (&value, message) in messages {
        if let Some(enqueue) = message.enqueue
            && let Some(at) = message.received()
        {
            let receipt = Receipt { at, value };
            let earliest = receipts.entry(enqueue.invoked_ns).or_insert(receipt);
            *earliest = receipt.min(*earliest);
        }
    }

    // Replace each entry by the earliest receipt of that message or of any that was enqueued later.
    let mut earliest_later: Option<Receipt> = None;
    for receipt in receipts.values_mut().rev() {
        if let Some(later) = earliest_later {
            *receipt = later.min(*receipt);
        }
        earliest_later = Some(*receipt);
    }

    // Look up the first receipt of anything that was enqueued after a message was confirmed. The message is overtaken
    // if none of its own deliveries had begun by then.
    let mut overtaken = Vec::new();
    for (&value, message) in messages {
        if let Some(confirmed) = message.confirmed
            && let Some((_, &receipt)) = receipts.range(confirmed + 1..).next()
            && message.deliveries.iter().all(|delivery| delivery.start > receipt.at)
        {
            overtaken.push(Overtaken { by: receipt, value });
        }
    }
    sort::ascending(&mut overtaken);
    overtaken
}
