//! Performs operations with the requests that the scenario has for them, and finds the values in the replies.
//!
//! An operation may consist of several requests, such as `BEGIN`, `SELECT` and `COMMIT`. They are sent in order on one
//! link, and the result of a read is taken from the most relevant of their replies.
//!
//! A queue without the operation `ack` can have an *implied acknowledgement*. If `dequeue` consists of `reserve` and
//! `delete {job}`, and the first reply has both the message and the group `job`, the dequeue ends after `reserve`. The
//! driver keeps the remaining requests in `implied_ack`, and sends them when its caller performs the `ack`.

use std::collections::BTreeSet;

use check::jepsen::{Model, Value};
use seedbed::OpError;

use super::{Answer, Driver, Operation, Unsuccessful};
use crate::servers::base::template::Values;
use crate::servers::clients::absence::AcceptedBy;
use crate::servers::clients::values::{DIGITS, has_repeats, names_in, text};
use crate::servers::config::operations::Kind;
use crate::servers::config::request::Request;
use crate::servers::session::Position;
use crate::servers::wire::pattern::Extremes;
use crate::servers::wire::{Problem, Reply, Unmatched, quoted};

/// How likely a reply is to carry the result of its operation, in ascending order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Relevance {
    Unrelated,
    /// The reply has the group `value`, or may be truncated. A later reply, such as that to `COMMIT`, must not hide a
    /// value that is damaged or cut off.
    MayHaveValue,
    HasValue,
}

impl Driver<'_> {
    /// Sends the requests of an operation, and interprets the reply. `values` receives the arguments of the operation,
    /// and the groups of the replies.
    pub(super) async fn send(
        &mut self,
        kind: Kind,
        operation: Operation<'_>,
        values: &mut Values,
    ) -> Result<Answer, Unsuccessful> {
        self.add_arguments(kind, operation, values);
        let is_read = matches!(kind, Kind::Read | Kind::Get | Kind::Dequeue);
        let reply = match self.send_requests(kind, values).await {
            Ok(reply) => reply,
            Err(Unsuccessful { problem: Problem::Unmatched(reply), .. }) if is_read && reply.is_corrupt => {
                return Err(self.reject_reply(kind, Problem::Wrong(reply.why)));
            }
            Err(unsuccessful) => return Err(unsuccessful),
        };

        let mut value = Value::Nil;
        if is_read {
            value = self.interpret(&reply).map_err(|problem| self.reject_reply(kind, problem))?;
        }
        Ok(Answer { value, text: reply.text, ..Answer::default() })
    }

    /// Sets the placeholders `{key}`, `{value}`, `{old}` and `{id}`.
    fn add_arguments(&self, kind: Kind, operation: Operation<'_>, values: &mut Values) {
        values.insert("key".to_owned(), operation.key.to_owned());

        // An acknowledgement keeps the group `value` that its dequeue has captured.
        let is_captured = kind == Kind::Ack && values.contains_key("value");
        if *operation.value != Value::Nil && !is_captured {
            let value = match operation.value {
                Value::String(name) => self.shared.padded(name),
                amount => amount.to_string(),
            };
            values.insert("value".to_owned(), value);
        }
        if let Some(old) = operation.old {
            values.insert("old".to_owned(), self.shared.padded(old));
        }
        // `{id}` is a unique number of fixed width. A release or an ack keeps the id of its acquire or dequeue.
        values.entry("id".to_owned()).or_insert_with(|| format!("1{:0DIGITS$}", self.shared.next_number()));
    }

    /// Closes the link after a reply that is unusable, and leaves the outcome of the operation unknown.
    fn reject_reply(&mut self, kind: Kind, problem: Problem) -> Unsuccessful {
        self.session.close();
        Unsuccessful::unknown(kind, problem)
    }

    /// Sends the requests of an operation, and returns the last of the most relevant replies.
    async fn send_requests(&mut self, kind: Kind, values: &mut Values) -> Result<Reply, Unsuccessful> {
        let is_ack = kind == Kind::Ack;
        let may_imply_ack =
            kind == Kind::Dequeue && self.shared.settings.borrow().is_eventual() && !self.operations.has(Kind::Ack);
        let implied_ack = std::mem::take(&mut self.implied_ack);
        // The scenario lists an implied acknowledgement under `dequeue`, so its errors must name that operation.
        let (kind, requests) = match self.operations.get(kind) {
            Some(requests) => (kind, requests.iter().as_slice()),
            None if is_ack => (Kind::Dequeue, implied_ack),
            None => unreachable!("only the given operations are drawn"),
        };

        let mut best = Reply::default();
        for (index, request) in requests.iter().enumerate() {
            let rest = &requests[index + 1..];
            // An acknowledgement must use the link of its dequeue.
            let position = if index == 0 && !is_ack { Position::First } else { Position::Later };
            let reply = match self.session.request(request, values, position).await {
                Ok(reply) => Reply { has_empty_pattern: request.empty.is_some(), ..reply },
                Err(problem) => {
                    // A compare-and-set or an acquire often fails on a healthy server. Its link is kept, unless
                    // the failure has left the sequence of requests unfinished.
                    let is_usual = matches!(kind, Kind::Cas | Kind::Acquire) && matches!(problem, Problem::Failed(_));
                    let keeps_link = is_usual && rest.is_empty();
                    if !keeps_link {
                        self.session.close();
                    }
                    return Err(Unsuccessful { kind, outcome: outcome_after(&problem, index), problem });
                }
            };
            if reply.is_empty {
                return Ok(reply);
            }

            // If the remaining requests of a dequeue refer to the delivered message, they are its acknowledgement.
            let relevance = self.relevance(&reply);
            if may_imply_ack && relevance == Relevance::HasValue && refer_to(rest, &reply) {
                self.implied_ack = rest;
                return Ok(reply);
            }
            if relevance >= self.relevance(&best) {
                best = reply;
            }
        }
        Ok(best)
    }

    fn relevance(&self, reply: &Reply) -> Relevance {
        if self.model_operations.model != Model::Counter && names_in(&reply.result).next().is_some() {
            Relevance::HasValue
        } else if reply.has_group || reply.may_be_cut {
            Relevance::MayHaveValue
        } else {
            Relevance::Unrelated
        }
    }

    /// Converts the result of a read to a state of the model. An error says why it cannot be one.
    fn parse(&self, result: &str) -> Result<Value, String> {
        if self.model_operations.model == Model::Counter {
            let count = if result.is_empty() { Ok(0) } else { result.trim().parse() };
            return count.map(Value::Int).map_err(|_| "expected an integer as the group `value`".to_owned());
        }

        let values = self.shared.values.borrow();
        values.verify(result)?;
        let distinct: BTreeSet<&str> = names_in(result).collect();
        match self.model_operations.model {
            Model::Set if values.allows_repeats() => Ok(Value::Seq(distinct.into_iter().map(text).collect())),
            Model::Kv | Model::Set => Ok(Value::Seq(names_in(result).map(text).collect())),
            // The read of a register or a queue has at most one value.
            _ if distinct.len() > 1 || (has_repeats(result) && !values.allows_repeats()) => {
                Err("expected one value (select it with a group `(?<value>..)`), but found several".to_owned())
            }
            _ => Ok(distinct.into_iter().next().map(text).unwrap_or_default()),
        }
    }

    /// The state that the reply to a read shows.
    fn interpret(&self, reply: &Reply) -> Result<Value, Problem> {
        let with_reply = |why: &str| format!("{why} in {}", quoted(&reply.text));
        if self.session.is_smoke_test {
            self.learn_from_smoke_test(reply)
                .map_err(|flaw| Problem::Unmatched(Unmatched::new(with_reply(flaw), &reply.text)))?;
        }

        let value = self.parse(&reply.result);
        // If the object has only one value, and that is intact, a fault cannot have cut off anything that matters.
        let has_one_value = matches!(self.model_operations.model, Model::Register | Model::Queue);
        let is_whole = has_one_value && matches!(value, Ok(Value::String(_)));
        if reply.may_be_cut && !is_whole {
            return Err(Problem::NoReply(format!("a fault may have cut {}", quoted(&reply.text))));
        }
        let value = value.map_err(|why| Problem::Wrong(with_reply(&why)))?;

        if self.contradicts_empty_pattern(reply) {
            let why = "expected a value that a client has written, or a reply that matches `empty`, found neither";
            return Err(Problem::Wrong(with_reply(why)));
        }

        // If the group `value` has captured something that is not a value, it must be the server's way of saying that
        // the key is absent, such as `(nil)`. Anything else may be a damaged value.
        let has_no_value = self.model_operations.model != Model::Counter && names_in(&reply.result).next().is_none();
        if reply.has_group && has_no_value && !self.shared.absence.borrow_mut().is_usual_group(&reply.result) {
            let why = with_reply(
                "expected a value or the usual reply for none (match any other with `empty`), found neither",
            );
            if self.params.has_smoke_test_begun.get() {
                return Err(Problem::Wrong(why));
            }
            // Without a smoke test, it is not known which reply is the usual one.
            return Err(Problem::Unmatched(Unmatched::new(why, &reply.text)));
        }
        Ok(value)
    }

    /// Whether a reply has junk in the place of a value, although its request says how the lack of one looks. Other
    /// replies to that request show where this place is.
    fn contradicts_empty_pattern(&self, reply: &Reply) -> bool {
        let model = self.model_operations.model;
        if !reply.has_empty_pattern || model == Model::Counter {
            return false;
        }
        let mut absence = self.shared.absence.borrow_mut();
        if names_in(&reply.result).next().is_some() {
            if !absence.has_frame()
                && let Some((before, after)) = self.shared.values.borrow().around_only_value(&reply.result)
            {
                absence.learn_frame(before, after);
            }
            return false;
        }

        // The setup may have given each key a placeholder, such as `0`, whereas a queue begins without messages.
        let first = absence.note_reply(if reply.is_empty { AcceptedBy::Empty } else { AcceptedBy::Ok });
        let may_be_placeholder = model != Model::Queue && first == AcceptedBy::Ok;
        !reply.is_empty && !may_be_placeholder && absence.has_junk(&reply.result)
    }

    /// Learns the format of replies from a read of the smoke test. An error describes a flaw in the template that could
    /// make a later read show too few or too many values, even if the server is right.
    fn learn_from_smoke_test(&self, reply: &Reply) -> Result<(), &'static str> {
        // Only the first reply with values can blame a repetition on the template. After that, the server is to blame.
        let is_first = !self.shared.values.borrow().has_learnt();
        if is_first
            && self.model_operations.model == Model::Kv
            && let Some(last) = names_in(&reply.result).last()
            && reply.result.matches(last).count() > 1
        {
            return Err("expected each value once (select them with a group `(?<value>..)`), but found one twice");
        }
        self.shared.values.borrow_mut().learn(reply);

        // The result must not depend on how the reply is split into packets.
        if let Some(Extremes { piecemeal, at_once }) = &reply.extremes
            && self.parse(piecemeal).ok() != self.parse(at_once).ok()
        {
            return Err("`ok` must match the reply up to its end, but it matches before the last value");
        }
        Ok(())
    }
}

/// The outcome of an operation whose request at `index` has had a problem.
fn outcome_after(problem: &Problem, index: usize) -> OpError {
    match problem {
        Problem::Failed(_) => OpError::Failed,
        // At a later index, an earlier request may have had its effect.
        Problem::Rejected(_) | Problem::NotSent(_) if index == 0 => OpError::Failed,
        _ => OpError::Unknown,
    }
}

/// Whether any of the requests uses a group of the reply as a placeholder.
fn refer_to(requests: &[Request], reply: &Reply) -> bool {
    reply.groups.keys().any(|group| requests.iter().any(|request| request.uses(group)))
}
