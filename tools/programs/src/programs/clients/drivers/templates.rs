//! Performs operations with the requests that the scenario has for them, and finds the values in the replies.

use std::collections::BTreeSet;

use check::jepsen::{Model, Value};
use seedbed::OpError;

use super::{Answer, Driver, Operation, Unsuccessful};
use crate::programs::base::template::Values;
use crate::programs::clients::values::{DIGITS, has_repeats, names_in, text};
use crate::programs::config::operations::Kind;
use crate::programs::session::Position;
use crate::programs::wire::pattern::Extremes;
use crate::programs::wire::{Problem, Reply, Unmatched, quoted};

impl Driver<'_> {
    pub(super) async fn send(
        &mut self,
        kind: Kind,
        operation: Operation<'_>,
        values: &mut Values,
    ) -> Result<Answer, Unsuccessful> {
        let value = match operation.value {
            Value::Nil => None,
            // The dequeue has captured a group of this name.
            _ if kind == Kind::Ack && values.contains_key("value") => None,
            Value::String(name) => Some(self.log.padded(name)),
            amount => Some(amount.to_string()),
        };
        let old = operation.old.map(|old| self.log.padded(old));
        let arguments = [("key", Some(operation.key.to_owned())), ("value", value), ("old", old)];
        values.extend(arguments.into_iter().filter_map(|(word, text)| Some((word.to_owned(), text?))));
        values.entry("id".to_owned()).or_insert_with(|| format!("1{:0DIGITS$}", self.log.next_number()));
        self.answer(kind, values).await
    }

    /// Sends the requests of an operation, and interprets the reply.
    async fn answer(&mut self, kind: Kind, values: &mut Values) -> Result<Answer, Unsuccessful> {
        let is_read = matches!(kind, Kind::Read | Kind::Get | Kind::Dequeue);
        let answer = match self.send_requests(kind, values).await {
            Ok(reply) => {
                let value = if is_read { self.interpret(&reply) } else { Ok(Value::Nil) };
                value.map(|value| Answer { value, text: reply.text, ..Answer::default() })
            }
            Err(Unsuccessful { problem: Problem::Unmatched(reply), .. }) if is_read && reply.is_corrupt => {
                Err(Problem::Wrong(reply.why))
            }
            Err(unsuccessful) => return Err(unsuccessful),
        };
        answer.map_err(|problem| {
            self.session.close();
            Unsuccessful::unknown(kind, problem)
        })
    }

    /// Sends the requests of an operation, and returns the last reply that has a result.
    async fn send_requests(&mut self, kind: Kind, values: &mut Values) -> Result<Reply, Unsuccessful> {
        let is_ack = kind == Kind::Ack;
        let implied_ack = std::mem::take(&mut self.implied_ack);
        // An error names the operation that has the request in the scenario.
        let (kind, requests) = match self.operations.get(kind) {
            None if is_ack => (Kind::Dequeue, implied_ack),
            given => (kind, given.expect("only the given operations are drawn").iter().as_slice()),
        };
        let may_imply_ack =
            kind == Kind::Dequeue && !is_ack && self.log.settings.is_eventual() && !self.operations.has(Kind::Ack);

        // A later reply, such as that to COMMIT, must not hide one whose value is damaged or cut off.
        let is_counter = self.of_model.model == Model::Counter;
        let has_value = |reply: &Reply| !is_counter && names_in(&reply.result).next().is_some();
        let rank = |reply: &Reply| if has_value(reply) { 2 } else { u8::from(reply.has_group || reply.may_be_cut) };
        let mut result = Reply::default();
        for (index, request) in requests.iter().enumerate() {
            let rest = &requests[index + 1..];
            let is_referred_to = |reply: &Reply| reply.groups.keys().any(|group| rest.iter().any(|it| it.uses(group)));
            let position = if index == 0 && !is_ack { Position::First } else { Position::Later };
            match self.session.request(request, values, position).await {
                Ok(reply) if reply.is_empty => return Ok(reply),
                Ok(reply) if may_imply_ack && has_value(&reply) && is_referred_to(&reply) => {
                    self.implied_ack = rest;
                    return Ok(reply);
                }
                Ok(reply) if rank(&reply) >= rank(&result) => result = reply,
                Ok(_) => {}
                Err(problem) => {
                    // These two fail in the normal course of things.
                    let is_usual = matches!((kind, &problem), (Kind::Cas | Kind::Acquire, Problem::Failed(_)));
                    if !is_usual || !rest.is_empty() {
                        self.session.close();
                    }
                    let outcome = match problem {
                        Problem::Failed(_) => OpError::Failed,
                        // Otherwise an earlier request may have had its effect.
                        Problem::Rejected(_) | Problem::NotSent(_) if index == 0 => OpError::Failed,
                        _ => OpError::Unknown,
                    };
                    return Err(Unsuccessful { kind, problem, outcome });
                }
            }
        }
        Ok(result)
    }

    /// Converts the result of a read to a state of the model. An error says why it cannot be one.
    fn parse(&self, result: &str) -> Result<Value, String> {
        if self.of_model.model == Model::Counter {
            let count = if result.is_empty() { Ok(0) } else { result.trim().parse() };
            return count.map(Value::Int).map_err(|_| "expected an integer as the group `value`".to_owned());
        }
        let values = self.log.values.borrow();
        values.verify(result)?;
        let distinct: BTreeSet<&str> = names_in(result).collect();
        match self.of_model.model {
            Model::Set if values.allows_repeats() => Ok(Value::Seq(distinct.into_iter().map(text).collect())),
            Model::Kv | Model::Set => Ok(Value::Seq(names_in(result).map(text).collect())),
            _ if distinct.len() > 1 || (has_repeats(result) && !values.allows_repeats()) => {
                Err("expected one value (select it with a group `(?<value>..)`), but found several".to_owned())
            }
            _ => Ok(distinct.into_iter().next().map(text).unwrap_or_default()),
        }
    }

    /// The state that the reply to a read shows.
    fn interpret(&self, reply: &Reply) -> Result<Value, Problem> {
        let within = |why: &str| format!("{why} in {}", quoted(&reply.text));
        if self.session.is_trial
            && let Some(flaw) = self.template_flaw(reply)
        {
            return Err(Problem::Unmatched(Unmatched::new(within(flaw), &reply.text)));
        }

        let value = self.parse(&reply.result);
        // If the object has only one value, and that is intact, a fault cannot have cut off anything that matters.
        let has_one_value = matches!(self.of_model.model, Model::Register | Model::Queue);
        let is_whole = has_one_value && matches!(value, Ok(Value::String(_)));
        if reply.may_be_cut && !is_whole {
            return Err(Problem::NoReply(format!("a fault may have cut {}", quoted(&reply.text))));
        }
        let value = value.map_err(|why| Problem::Wrong(within(&why)))?;

        let has_no_value = self.of_model.model != Model::Counter && names_in(&reply.result).next().is_none();
        if reply.has_group && has_no_value && !self.log.values.borrow_mut().means_absent(&reply.result) {
            let why =
                within("expected a value or the usual reply for none (match any other with `empty`), found neither");
            // Without a trial, it is not known which reply is the usual one.
            let is_corrupt = self.params.has_tried.get();
            return Err(if is_corrupt {
                Problem::Wrong(why)
            } else {
                Problem::Unmatched(Unmatched::new(why, &reply.text))
            });
        }
        Ok(value)
    }

    /// Learns from a reply of the trial. Returns a defect of the template that could make a later read show too few or
    /// too many values, even if the server is right.
    fn template_flaw(&self, reply: &Reply) -> Option<&'static str> {
        // Once a value has come back once, a repetition is the server's doing.
        let is_list = self.of_model.model == Model::Kv;
        let is_last_repeated = || names_in(&reply.result).last().is_some_and(|it| reply.result.matches(it).count() > 1);
        if is_list && !self.log.values.borrow().has_learnt() && is_last_repeated() {
            return Some("expected each value once (select them with a group `(?<value>..)`), but found one twice");
        }
        self.log.values.borrow_mut().learn(reply);
        let differ =
            |Extremes { piecemeal, at_once }: &Extremes| self.parse(piecemeal).ok() != self.parse(at_once).ok();
        let is_open_ended = reply.extremes.as_ref().is_some_and(differ);
        is_open_ended.then_some("`ok` must match the reply up to its end, but it matches before the last value")
    }
}
