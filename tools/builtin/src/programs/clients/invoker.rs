//! Performs single operations for the workloads of the built-in client.
//!
//! An [`Invoker`] sends the requests that the scenario has for an operation, interprets the reply as a state of the
//! model, and records the invocation and the completion in the history.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::rc::Rc;

use check::jepsen::{Model, Value};
use seedbed::check::Violation;
use seedbed::{OpError, history, node, rand};

use super::log::{Log, Pending, Process};
use super::service::Attempt;
use super::values::{DIGITS, has_repeats, names_in};
use super::versions::{Floor, Witness, numbers_in};
use crate::programs::base::template::{CLIENT, Values};
use crate::programs::config::operations::{Kind, ModelOperations, Operations, Scale};
use crate::programs::config::params::Params;
use crate::programs::session::{Position, Session};
use crate::programs::wire::pattern::Extremes;
use crate::programs::wire::{Problem, Reply, quoted};
use crate::violations::report_violation;

/// An operation that has not succeeded.
pub(super) struct Unsuccessful {
    /// The operation, or the part of a transaction, that has not succeeded.
    pub kind: Kind,
    pub problem: Problem,
    /// Whether the operation has certainly had no effect, or may have had one.
    pub outcome: OpError,
}

/// The result of a read, with the reply that it comes from.
pub(super) struct Found {
    pub value: Value,
    pub reply: String,
}

/// A completed operation whose reply may have a version or a revision.
struct Numbered<'k> {
    kind: Kind,
    key: &'k str,
    /// The name of the value that it has written, or of the latest one that it has read.
    value: Option<&'k str>,
    /// The highest numbers at the time of its invocation.
    floor: Floor,
}

/// The operations of one client, one after another.
pub(super) struct Invoker<'a> {
    pub operations: &'a Operations,
    pub of_model: &'static ModelOperations,
    pub session: Session<'a>,
    /// Whether its reads are the final ones, which the level `eventual` checks.
    pub is_final: bool,
    /// Whether the lengths of its values are drawn, as in the main workload. Otherwise they have the greatest length.
    ///
    /// The trial does not draw them, because a server might leave a stale tail after a shorter value, and that bug
    /// would look like an error in a template. The final workload does not, because a server is the likeliest to refuse
    /// the longest value.
    pub draws_lengths: bool,
    pub log: Rc<Log>,
    pub process: Process,
    /// Whether the servers free a lock whose owner has gone.
    pub has_leases: bool,
}

pub(super) fn text(value: &str) -> Value {
    Value::String(value.into())
}

impl<'a> Invoker<'a> {
    pub(super) fn new(params: &'a Params) -> Invoker<'a> {
        let log = Log::shared(params);
        Invoker {
            operations: &params.roles[CLIENT].operations,
            of_model: ModelOperations::of(log.settings.model()).expect("the model has been validated"),
            session: Session::new(params, None),
            is_final: false,
            draws_lengths: false,
            process: Process { session: log.begin_session(), number: 0 },
            log,
            has_leases: params.roles[CLIENT].leases,
        }
    }

    /// Whether the scenario has an operation.
    pub(super) fn has(params: &Params, kind: Kind) -> bool {
        params.roles[CLIENT].operations.has(kind)
    }

    pub(super) fn is_eventual(&self) -> bool {
        self.log.settings.is_eventual()
    }

    /// The kinds of write that the scenario has. A compare-and-set comes last.
    pub(super) fn write_kinds(&self) -> Vec<Kind> {
        let kinds = self.of_model.writes.iter().copied().chain([Kind::Cas]);
        kinds.filter(|kind| self.operations.has(*kind)).collect()
    }

    /// Returns the name of a new value. No client of the run has used it, not even before a restart.
    pub(super) fn new_value(&self) -> String {
        self.log.values.borrow_mut().issue(self.log.next_number(), self.draws_lengths)
    }

    /// The value of this name, as a request has it.
    pub(super) fn padded(&self, name: &str) -> String {
        self.log.values.borrow().padded(name)
    }

    /// The placeholders of an operation: the given ones, and a new `{id}`.
    pub(super) fn arguments(&self, given: &[(&str, &str)]) -> Values {
        let id = ("id".to_owned(), format!("1{:0DIGITS$}", self.log.next_number()));
        given.iter().map(|(word, value)| ((*word).to_owned(), (*value).to_owned())).chain([id]).collect()
    }

    pub(super) fn invoke(&self, f: impl Display, key: Option<&str>, value: Value) -> Pending {
        self.log.invoke(self.process, f, key, value, self.is_final)
    }

    /// Sends the requests of an operation, or of a part of a transaction, and notes how the server has responded.
    /// `position` is that of the first of these requests.
    ///
    /// Returns the last reply that has a result, with the groups of the very last reply.
    pub(super) async fn send(
        &mut self,
        kind: Kind,
        values: &mut Values,
        position: Position,
    ) -> Result<Reply, Unsuccessful> {
        let began = history::now_ns();
        let key = values.get("key").cloned();
        let result = self.send_requests(kind, values, position).await;

        if let Some(key) = &key
            && !self.session.is_trial
            && self.write_kinds().contains(&kind)
        {
            self.log.written.borrow_mut().insert(key.clone(), result.is_ok());
        }
        let attempt = Attempt { server: self.session.entry(), kind, key };
        match &result {
            Ok(_) => self.log.service.borrow_mut().note_success(attempt, began),
            Err(Unsuccessful { problem: Problem::Unmatched(reply), .. }) if !self.session.is_trial => {
                self.log.service.borrow_mut().note_unmatched(&attempt, reply);
            }
            Err(_) => {}
        }
        result
    }

    async fn send_requests(
        &mut self,
        kind: Kind,
        values: &mut Values,
        position: Position,
    ) -> Result<Reply, Unsuccessful> {
        let requests = self.operations.get(kind).expect("only the given operations are drawn");
        let mut result = Reply::default();
        for (index, request) in requests.iter().enumerate() {
            let position = if index == 0 { position } else { Position::Later };
            match self.session.request(request, values, position).await {
                Ok(reply) if reply.is_empty => return Ok(reply),
                Ok(reply) if self.has_result(&reply) || !self.has_result(&result) => result = reply,
                Ok(reply) => result.groups = reply.groups,
                Err(problem) => {
                    let is_last = index + 1 == requests.iter().len();
                    if !self.keeps_connection(kind, &problem, is_last) {
                        self.session.close();
                    }
                    return Err(Unsuccessful { kind, outcome: self.outcome(&problem, position), problem });
                }
            }
        }
        Ok(result)
    }

    /// Whether the connection can be used again after a problem. `is_last` tells whether the problem was with the last
    /// request of the operation.
    fn keeps_connection(&self, kind: Kind, problem: &Problem, is_last: bool) -> bool {
        match (kind, problem) {
            // These two fail in the normal course of things.
            (Kind::Cas | Kind::Acquire, Problem::Failed(_)) => is_last,
            (Kind::Begin | Kind::Rollback, _) => false,
            // A rollback ends the transaction. Without one, only closing the connection does.
            (_, Problem::Failed(_) | Problem::Rejected(_)) => self.operations.has(Kind::Rollback),
            _ => false,
        }
    }

    /// The outcome to record for an operation, after a problem with its first request or with a later one.
    fn outcome(&self, problem: &Problem, position: Position) -> OpError {
        let is_first = position == Position::First;
        match problem {
            Problem::Failed(_) => OpError::Failed,
            // An earlier request may have had its effect, unless both belong to a transaction.
            Problem::Rejected(_) if is_first || self.operations.has(Kind::Begin) => OpError::Failed,
            Problem::NotSent(_) if is_first => OpError::Failed,
            _ => OpError::Unknown,
        }
    }

    fn has_result(&self, reply: &Reply) -> bool {
        if self.of_model.model == Model::Counter { reply.has_group } else { names_in(&reply.result).next().is_some() }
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
            Model::Kv => Ok(text(&names_in(result).collect::<String>())),
            Model::ListAppend => Ok(Value::Seq(names_in(result).map(text).collect())),
            Model::Set => Ok(Value::Seq(distinct.into_iter().map(text).collect())),
            _ if distinct.len() > 1 || (has_repeats(result) && !values.allows_repeats()) => {
                Err("expected one value (select it with a group `(?<value>..)`), but found several".to_owned())
            }
            _ => Ok(distinct.into_iter().next().map(text).unwrap_or_default()),
        }
    }

    /// Sends the requests of a read, and interprets the reply.
    async fn fetch(&mut self, values: &mut Values, position: Position) -> Result<Found, Unsuccessful> {
        let kind = self.of_model.read;
        let floor = self.log.versions.borrow().floor(&values["key"]);
        let found = match self.send(kind, values, position).await {
            Ok(mut reply) => {
                let groups = std::mem::take(&mut reply.groups);
                let latest = names_in(&reply.result).last().map(str::to_owned);
                let numbered = Numbered { kind, key: &values["key"], value: latest.as_deref(), floor };
                self.interpret(reply).and_then(|found| {
                    self.check_numbers(numbered, &groups)?;
                    Ok(found)
                })
            }
            Err(Unsuccessful { problem: Problem::Unmatched(reply), .. }) if reply.is_corrupt => {
                Err(Problem::Wrong(reply.why))
            }
            Err(unsuccessful) => return Err(unsuccessful),
        };
        found.map_err(|problem| self.reject_reply(kind, problem))
    }

    /// Gives up on an operation whose reply cannot be used, and fails the run if that reply is wrong.
    fn reject_reply(&mut self, kind: Kind, problem: Problem) -> Unsuccessful {
        // During the trial the template is blamed. Afterwards it counts as right, so the server must be wrong.
        if !self.session.is_trial
            && let Problem::Wrong(why) = &problem
        {
            report_violation("bad-reply", why.clone());
        }
        self.session.close();
        Unsuccessful { kind, problem, outcome: OpError::Unknown }
    }

    /// Checks the version and the revision that the last reply of an operation has, if it has any.
    fn check_numbers(&self, operation: Numbered<'_>, groups: &Values) -> Result<(), Problem> {
        let Numbered { kind, key, value, floor } = operation;
        let mut numbers = numbers_in(groups).map_err(Problem::Wrong)?;
        if numbers.is_empty() || !self.of_model.has_numbers() {
            return Ok(());
        }
        let witness = Witness {
            what: format!("{kind} of {key} by {}", node::this().name()),
            server: self.session.entry().name().to_string(),
            at_ns: history::now_ns(),
        };
        let is_change = kind != self.of_model.read;
        if self.log.settings.is_linearizable() {
            self.report_version(floor.check(&numbers, is_change, &witness))?;
        }
        self.log.versions.borrow_mut().complete(key, &numbers, &witness);

        if !is_change {
            // The revision in a read is that of the store, and not of the value.
            numbers.remove(&Scale::Revision);
            // The version belongs to the latest value, which a set does not have.
            if value.is_none() || self.of_model.model == Model::Set {
                numbers.remove(&Scale::Version);
            }
        }
        let assigned = self.log.versions.borrow_mut().assign(key, value, &numbers, &witness);
        self.report_version(assigned)
    }

    /// Keeps the first violation for the check of the run. During the trial, a violation is returned as a problem
    /// instead, because the template may be wrong.
    pub(super) fn report_version(&self, checked: Result<(), Violation>) -> Result<(), Problem> {
        let Err(violation) = checked else { return Ok(()) };
        if self.session.is_trial {
            return Err(Problem::Wrong(violation.explanation));
        }
        self.log.versions.borrow_mut().violation.get_or_insert(violation);
        Ok(())
    }

    /// The state that the reply to a read shows.
    fn interpret(&self, reply: Reply) -> Result<Found, Problem> {
        let wrong = |why: &str| Problem::Wrong(format!("{why} in {}", quoted(&reply.text)));
        if self.session.is_trial {
            self.log.values.borrow_mut().learn(&reply);
            if let Some(flaw) = self.template_flaw(&reply) {
                return Err(wrong(flaw));
            }
        }

        let value = self.parse(&reply.result);
        // If the object has only one value, and that is intact, a fault cannot have cut off anything that matters.
        let has_one_value = matches!(self.of_model.model, Model::Register | Model::Queue);
        let is_whole = has_one_value && matches!(value, Ok(Value::String(_)));
        if reply.may_be_cut && !is_whole {
            return Err(Problem::NoReply(format!("a fault may have cut {}", quoted(&reply.text))));
        }
        let value = value.map_err(|why| wrong(&why))?;
        Ok(Found { value, reply: reply.text })
    }

    /// Returns a defect of the template that could make a later read show too few or too many values, even if the
    /// server is right.
    fn template_flaw(&self, reply: &Reply) -> Option<&'static str> {
        let is_list = matches!(self.of_model.model, Model::Kv | Model::ListAppend);
        let differ =
            |Extremes { piecemeal, at_once }: &Extremes| self.parse(piecemeal).ok() != self.parse(at_once).ok();
        if reply.extremes.as_ref().is_some_and(differ) {
            Some("`ok` must match the reply up to its end, but it matches before the last value")
        } else if is_list && has_repeats(&reply.result) {
            Some("expected each value once (select them with a group `(?<value>..)`), but found one twice")
        } else {
            None
        }
    }

    /// Reads a key, or dequeues from it.
    pub(super) async fn read(&mut self, key: &str) -> Result<Found, Unsuccessful> {
        if self.of_model.model == Model::ListAppend {
            return Ok(self.transaction(&[(key.to_owned(), None)]).await?.remove(0));
        }
        let pending = self.invoke(self.of_model.read, Some(key), Value::Nil);
        let found = self.fetch(&mut self.arguments(&[("key", key)]), Position::First).await;
        pending.end(found.as_ref().map(|found| Some(found.value.clone())).map_err(Unsuccessful::cause));
        found
    }

    /// Records that a queue has just been found empty.
    pub(super) fn note_drained(&self, key: &str) {
        self.invoke("drain", Some(key), Value::Nil).end(Ok(Some(Value::Seq([].into()))));
    }

    /// Writes a new value, and returns it. For a counter that is the amount.
    pub(super) async fn write(&mut self, kind: Kind, key: &str) -> Result<Value, Unsuccessful> {
        let (written, value) = match self.of_model.model {
            Model::ListAppend => {
                let value = self.new_value();
                return self.transaction(&[(key.to_owned(), Some(value.clone()))]).await.map(|_| text(&value));
            }
            Model::Counter => {
                let has_amount = self.operations.get(kind).is_some_and(|add| add.uses("value"));
                let amount = if has_amount { 1 + rand::below(9) as i64 } else { 1 };
                (amount.to_string(), Value::Int(amount))
            }
            _ => {
                let value = self.new_value();
                (self.padded(&value), text(&value))
            }
        };
        let mut values = self.arguments(&[("key", key), ("value", &written)]);
        self.change(kind, key, value.clone(), &mut values).await.map(|_| value)
    }

    /// Replaces `old` by a new value with a compare-and-set. Returns the new value and the reply.
    pub(super) async fn cas(&mut self, key: &str, old: &str) -> Result<Found, Unsuccessful> {
        let new = self.new_value();
        let mut values = self.arguments(&[("key", key), ("value", &self.padded(&new)), ("old", &self.padded(old))]);
        let reply = self.change(Kind::Cas, key, Value::Seq([text(old), text(&new)].into()), &mut values).await?;
        Ok(Found { value: text(&new), reply: reply.text })
    }

    /// Deletes a key. The history records that as the write of no value.
    pub(super) async fn delete(&mut self, key: &str) -> Result<(), Unsuccessful> {
        self.change(Kind::Delete, key, Value::Nil, &mut self.arguments(&[("key", key)])).await.map(drop)
    }

    /// Performs and records a write of any kind. The history gets `argument`, and the requests get `values`.
    async fn change(
        &mut self,
        kind: Kind,
        key: &str,
        argument: Value,
        values: &mut Values,
    ) -> Result<Reply, Unsuccessful> {
        let recorded = if kind == Kind::Delete { self.of_model.writes[0] } else { kind };
        let pending = self.invoke(recorded, Some(key), argument);
        let value = values.get("value").and_then(|value| names_in(value).next()).map(str::to_owned);
        let floor = self.log.versions.borrow().floor(key);
        if let Some(value) = &value {
            self.log.versions.borrow_mut().begin_write(key, value, history::now_ns());
        }

        let reply = self.send(kind, values, Position::First).await.and_then(|reply| {
            let numbered = Numbered { kind, key, value: value.as_deref(), floor };
            self.check_numbers(numbered, &reply.groups).map_err(|problem| self.reject_reply(kind, problem))?;
            Ok(reply)
        });

        if let Some(value) = &value {
            let outcome = match &reply {
                Ok(_) => Ok(history::now_ns()),
                Err(unsuccessful) => Err(unsuccessful.outcome),
            };
            self.log.versions.borrow_mut().end_write(value, outcome);
        }
        pending.end(reply.as_ref().map(|_| None).map_err(Unsuccessful::cause));
        reply
    }

    /// Runs a transaction, in which a step with a value is an append and one without is a read. Returns the reads.
    pub(super) async fn transaction(&mut self, steps: &[(String, Option<String>)]) -> Result<Vec<Found>, Unsuccessful> {
        let describe = |reads: &[Found]| {
            let mut reads = reads.iter().map(|found| found.value.clone());
            let step = |(key, value): &(String, Option<String>)| match value {
                Some(value) => Value::Seq([Value::Keyword("append".into()), text(key), text(value)].into()),
                None => Value::Seq([Value::Keyword("r".into()), text(key), reads.next().unwrap_or_default()].into()),
            };
            Value::Seq(steps.iter().map(step).collect())
        };
        let pending = self.invoke("txn", None, describe(&[]));
        let mut values = self.arguments(&[]);
        let reads = self.run_transaction(steps, &mut values).await;
        pending.end(reads.as_ref().map(|reads| Some(describe(reads))).map_err(Unsuccessful::cause));
        // If the connection has stayed open after a failure, so has the transaction.
        if let Err(Unsuccessful { kind, problem, .. }) = &reads
            && self.keeps_connection(*kind, problem, false)
        {
            _ = self.send(Kind::Rollback, &mut values, Position::Later).await;
        }
        reads
    }

    async fn run_transaction(
        &mut self,
        steps: &[(String, Option<String>)],
        values: &mut Values,
    ) -> Result<Vec<Found>, Unsuccessful> {
        let mut reads = Vec::new();
        let has_begin = self.operations.has(Kind::Begin);
        assert!(has_begin || steps.len() == 1, "without `begin`, each request is a transaction");
        if has_begin && let Err(unsuccessful) = self.send(Kind::Begin, values, Position::First).await {
            // Its appends count as tried. Otherwise the final workload would not write after an outage of a whole run.
            if !self.session.is_trial {
                for (key, _) in steps.iter().filter(|(_, value)| value.is_some()) {
                    self.log.written.borrow_mut().insert(key.clone(), false);
                }
            }
            return Err(unsuccessful);
        }

        let position = if has_begin { Position::Later } else { Position::First };
        for (key, value) in steps {
            let mut values = values.clone();
            values.insert("key".to_owned(), key.clone());
            if let Some(value) = value {
                values.insert("value".to_owned(), self.padded(value));
                self.send(Kind::Append, &mut values, position).await?;
            } else {
                reads.push(self.fetch(&mut values, position).await?);
            }
        }
        if has_begin {
            self.send(Kind::Commit, values, Position::Later).await?;
        }
        Ok(reads)
    }
}

impl Unsuccessful {
    /// The outcome and its explanation, for [`Pending::end`].
    pub(super) fn cause(&self) -> (OpError, String) {
        (self.outcome, self.problem.to_string())
    }
}
