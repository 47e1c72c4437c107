//! Parses the histories of `jepsen.tests.kafka`, which Maelstrom's workload `kafka` records too.
//!
//! Here a poll names no offset. Each process is a consumer that continues where its last poll has ended.
//!
//! | `:f` | invocation | completion |
//! |---|---|---|
//! | `:send`, `:poll`, `:txn` | `[[:send key 7] [:poll]]` | `[[:send key [offset 7]] [:poll {key [[offset 7]]}]]` |
//! | `:assign`, `:subscribe` | `[key ...]`, perhaps with `:seek-to-beginning? true` | ignored |
//! | `:crash`, `:debug-topic-partitions` | ignored | ignored |

mod cycles;
mod rules;

use std::collections::BTreeSet;

use super::Value;
use super::history::{BadEvent, Call};
use super::objects::{Object, Verdict};
use crate::Outcome;
use crate::meaning::Meaning;

/// The functions that change the keys of a consumer.
const ASSIGNMENTS: [&str; 2] = ["assign", "subscribe"];

/// The functions that only concern the test itself. A `:crash` is meant to end with `:info`.
const IGNORED: [&str; 2] = ["crash", "debug-topic-partitions"];

/// The fields of an event that this form adds.
pub(super) const SEEKS_TO_BEGINNING: &str = "seek-to-beginning?";
pub(super) const REBALANCE_LOG: &str = "rebalance-log";

/// Whether an operation manages a client, and neither sends nor polls.
pub(super) fn is_management(call: &Call<'_>) -> bool {
    ASSIGNMENTS.contains(&call.f()) || IGNORED.contains(&call.f())
}

/// Whether a history of the model `kafka` has this form, and not that of the module [`kafka`](super::kafka).
pub(super) fn is_recognised(calls: &[Call<'_>]) -> bool {
    let has_steps = |call: &Call<'_>| is_transaction(call) && call.key().is_none() && call.argument().items().is_some();
    calls.iter().any(|call| is_management(call) || has_steps(call))
}

fn is_transaction(call: &Call<'_>) -> bool {
    matches!(call.meaning(), Some(Meaning::Send | Meaning::Poll | Meaning::Transaction))
}

/// A message that was sent or polled.
struct Message {
    key: String,
    /// The code of its contents.
    code: i64,
    /// `None` if the client has not learnt it.
    offset: Option<i64>,
}

impl Message {
    /// What distinguishes the message from all others.
    fn id(&self) -> (&str, i64) {
        (&self.key, self.code)
    }
}

/// The sends and the polls of one operation.
#[derive(Default)]
struct Steps {
    sent: Vec<Message>,
    polled: Vec<Message>,
    has_poll: bool,
}

/// What an operation does.
enum Action {
    /// Sends and polls. The consumer may have lost and regained the `rebalanced` keys meanwhile.
    Transaction { steps: Steps, rebalanced: BTreeSet<String> },
    /// Replaces the keys of the consumer.
    Assignment { keys: BTreeSet<String>, seeks_to_beginning: bool },
}

/// An operation of a client, which is both a producer and a consumer.
struct Op {
    process: u32,
    invoked: u64,
    /// The position of the completion, or else of the invocation.
    at: u64,
    outcome: Outcome<()>,
    action: Action,
}

impl Op {
    fn is_ok(&self) -> bool {
        self.outcome.ok_at().is_some()
    }

    fn has_failed(&self) -> bool {
        matches!(self.outcome, Outcome::Failed { .. })
    }

    fn sent(&self) -> &[Message] {
        if let Action::Transaction { steps, .. } = &self.action { &steps.sent } else { &[] }
    }

    fn polled(&self) -> &[Message] {
        if let Action::Transaction { steps, .. } = &self.action { &steps.polled } else { &[] }
    }
}

impl<'h> Object<'_, 'h> {
    pub(super) fn consumers(&self) -> Result<Verdict, BadEvent> {
        let mut ops = Vec::new();
        let mut sent = BTreeSet::new();
        for call in self.calls.iter().filter(|call| !IGNORED.contains(&call.f())) {
            let op = self.parse_op(call)?;
            // The checker would mistake a repetition for a duplicate in the log.
            if !op.has_failed() && !op.sent().iter().all(|message| sent.insert((message.key.clone(), message.code))) {
                return Err(call.bad_input(call.input.expected("messages that are new to their keys")));
            }
            ops.push(op);
        }

        if !self.calls.iter().any(|call| is_transaction(call) && call.ok_at().is_some()) {
            return Ok(Verdict::Vacuous("no send or poll succeeded, so nothing was checked".to_owned()));
        }
        let has_groups = self.calls.iter().any(|call| call.f() == "subscribe");
        Ok(rules::check(self, &ops, has_groups).into())
    }

    fn parse_op(&self, call: &Call<'h>) -> Result<Op, BadEvent> {
        let action = if ASSIGNMENTS.contains(&call.f()) {
            let keys = parse_keys(call.input).map_err(|why| call.bad_input(why))?;
            Action::Assignment { keys, seeks_to_beginning: call.field(SEEKS_TO_BEGINNING) == Some(&Value::Bool(true)) }
        } else if is_transaction(call) {
            let rebalanced = parse_rebalances(call).map_err(|why| call.bad_output(why))?;
            Action::Transaction { steps: self.parse_transaction(call)?, rebalanced }
        } else {
            let names = "`:send`, `:poll`, `:txn`, `:assign`, `:subscribe` or `:crash`";
            return Err(call.bad_input(call.unexpected_function(names)));
        };
        let invoked = call.pair.invoked;
        let at = call.completion().map_or(invoked, |(at, _)| at);
        Ok(Op { process: call.pair.process, invoked, at, outcome: call.outcome(), action })
    }

    fn parse_transaction(&self, call: &Call<'h>) -> Result<Steps, BadEvent> {
        let invoked = self.parse_steps(call.input).map_err(|why| call.bad_input(why))?;
        let Some((_, completion)) = call.completion() else { return Ok(invoked) };
        let completed = self.parse_steps(completion).and_then(|completed| {
            let has_same_sends = completed.sent.iter().map(Message::id).eq(invoked.sent.iter().map(Message::id));
            if has_same_sends || call.input.is_nil() {
                Ok(completed)
            } else {
                Err(completion.expected(&format!("the sends of the invocation, `{}`", call.input.short())))
            }
        });

        // Even an operation that has not succeeded may show what it has polled. But it may also have any other value.
        if call.ok_at().is_some() {
            completed.map_err(|why| call.bad_output(why))
        } else {
            Ok(completed.unwrap_or(invoked))
        }
    }

    fn parse_steps(&self, value: &'h Value) -> Result<Steps, String> {
        let mut steps = Steps::default();
        for step in value.list().map_err(|_| value.expected("a vector such as `[[:send key 7] [:poll]]`"))? {
            let items = step.items().unwrap_or_default();
            let meaning = items.first().and_then(Value::name).and_then(Meaning::named);
            match (meaning, items) {
                (Some(Meaning::Send), [_, key, message]) => steps.sent.push(self.parse_message_at(key, message)?),
                (Some(Meaning::Poll), [_] | [_, Value::Nil]) => steps.has_poll = true,
                (Some(Meaning::Poll), [_, Value::Map(batches)]) => {
                    steps.has_poll = true;
                    for (key, batch) in batches {
                        for message in batch.list()? {
                            message.pair().ok_or_else(|| message.expected("`[offset message]`"))?;
                            steps.polled.push(self.parse_message_at(key, message)?);
                        }
                    }
                }
                _ => return Err(step.expected("`[:send key message]` or `[:poll {key [[offset message]]}]`")),
            }
        }
        Ok(steps)
    }

    /// Parses `[offset message]`, where the offset may be `nil`, or a bare message.
    fn parse_message_at(&self, key: &Value, value: &'h Value) -> Result<Message, String> {
        let (offset, contents) = match value.pair() {
            Some([Value::Nil, contents]) => (None, contents),
            Some([offset, contents]) => (Some(offset.integer()?), contents),
            None => (None, value),
        };
        Ok(Message { key: key.to_plain_text(), code: self.code(contents), offset })
    }
}

fn parse_keys(keys: &Value) -> Result<BTreeSet<String>, String> {
    Ok(keys.elements()?.iter().map(Value::to_plain_text).collect())
}

/// The keys in a field such as `:rebalance-log [{:type :revoked, :keys [3]}]`.
fn parse_rebalances(call: &Call<'_>) -> Result<BTreeSet<String>, String> {
    let mut keys = BTreeSet::new();
    for rebalance in call.field(REBALANCE_LOG).unwrap_or(&Value::Nil).list()? {
        keys.extend(parse_keys(rebalance.field("keys").unwrap_or(&Value::Nil))?);
    }
    Ok(keys)
}
