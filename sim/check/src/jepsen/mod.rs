//! Histories in the format of [Jepsen](https://github.com/jepsen-io/jepsen), as EDN or as JSON.
//!
//! A history is a sequence of *events*, one after another or in one vector. An event is a map:
//!
//! | field | content |
//! |---|---|
//! | `:type` | `:invoke`, or a completion: `:ok`, `:fail` (no effect) or `:info` (unknown outcome) |
//! | `:process` | an integer; the events of other processes, such as `:nemesis`, are skipped |
//! | `:time` | nanoseconds; without it, the index of the event |
//! | `:f`, `:value` | the operation and its argument or result: see [`Decode`] and [`Workload`] |
//!
//! A completion belongs to the last invocation of its process. Without one, the outcome is unknown.
//!
//! ```
//! use check::jepsen::{History, Workload};
//! use check::transactions::{self, Isolation, Order};
//!
//! let history = History::parse(
//!     "{:process 0, :type :invoke, :f :txn, :value [[:append 1 7]]}
//!      {:process 0, :type :fail, :f :txn, :value [[:append 1 7]]}
//!      {:process 1, :type :invoke, :f :txn, :value [[:r 1 nil]]}
//!      {:process 1, :type :ok, :f :txn, :value [[:r 1 [7]]]}",
//! )?;
//! let report = transactions::check(&history.transactions(Workload::ListAppend)?, check::BUDGET);
//! let anomaly = report.worst(Isolation::ReadCommitted.with(Order::Any)).unwrap();
//! assert_eq!(anomaly.name(), "G1a");
//! # Ok::<(), check::ParseError>(())
//! ```

mod decode;
mod syntax;
#[cfg(test)]
mod tests;
mod transactions;
mod write;

use std::collections::BTreeMap;

pub use decode::Decode;
pub use serde_json::Value;
pub use transactions::Workload;
pub use write::{renumbered, write};

use crate::lines::{Ended, Line};
use crate::transactions::{Status, Transaction};
use crate::{Operation, Outcome, ParseError};

/// A parsed history: invocations, each with its completion.
#[derive(Clone, Debug)]
pub struct History {
    pairs: Vec<Pair>,
}

#[derive(Clone, Debug)]
struct Pair {
    process: u32,
    invoked: u64,
    invocation: Event,
    completion: Option<(u64, Ended, Event)>,
}

/// An invocation or a completion. Keywords are strings without the colon; lists and sets are arrays.
#[derive(Clone, Debug)]
pub struct Event {
    line: usize,
    column: usize,
    fields: Value,
}

impl Event {
    /// The field with this name, or null.
    pub fn get(&self, name: &str) -> &Value {
        &self.fields[name]
    }

    /// The name of the operation, `:f`; empty if there is none.
    pub fn f(&self) -> &str {
        self.get("f").as_str().unwrap_or_default()
    }

    /// The argument or the result, `:value`.
    pub fn value(&self) -> &Value {
        self.get("value")
    }

    fn error(&self, message: impl Into<String>) -> ParseError {
        ParseError { line: self.line, column: self.column, message: message.into() }
    }

    /// How the event ends an operation; `None` for an invocation.
    fn ending(&self) -> Result<Option<Ended>, ParseError> {
        match self.get("type").as_str() {
            Some("invoke") => Ok(None),
            Some("ok") => Ok(Some(Ended::Ok)),
            Some("fail") => Ok(Some(Ended::Failed)),
            Some("info") => Ok(Some(Ended::Unknown)),
            _ => Err(self.error("expected `:type` to be `:invoke`, `:ok`, `:fail` or `:info`")),
        }
    }
}

impl History {
    /// Parses EDN or JSON, and pairs invocations with completions.
    ///
    /// # Errors
    ///
    /// At a syntax error, a value that is no event, or a completion without an invocation.
    pub fn parse(text: &str) -> Result<History, ParseError> {
        let mut pairs: Vec<Pair> = Vec::new();
        let mut pending: BTreeMap<Option<i64>, usize> = BTreeMap::new();
        for (index, event) in syntax::events(text)?.into_iter().enumerate() {
            if !event.get("type").is_string() {
                return Err(event.error("expected an event: a map with `:type`"));
            }
            if event.fields.get("process").is_some_and(|process| !process.is_i64()) {
                continue;
            }
            let process = event.get("process").as_i64();
            let at = event.get("time").as_i64().map_or(index as u64, |time| time as u64);
            if let Some(ended) = event.ending()? {
                let pair = pending.remove(&process).ok_or_else(|| event.error("a completion without an invocation"))?;
                pairs[pair].completion = Some((at, ended, event));
            } else {
                pending.insert(process, pairs.len());
                // Without processes nothing is known of the order.
                let (process, invoked) = process.map_or((index as u32, 0), |process| (process as u32, at));
                pairs.push(Pair { process, invoked, invocation: event, completion: None });
            }
        }
        Ok(History { pairs })
    }

    /// The operations of the model `M`, for [`linearizable::check`](crate::linearizable::check).
    ///
    /// # Errors
    ///
    /// At the first event that does not fit the model.
    #[expect(clippy::type_complexity, reason = "an alias would hide the type that the checker takes")]
    pub fn operations<M: Decode>(&self) -> Result<Vec<Operation<M::Op, M::Ret>>, ParseError> {
        let mut operations = Vec::new();
        for Pair { process, invoked, invocation, completion } in &self.pairs {
            let op = M::op(invocation).map_err(|message| invocation.error(message))?;
            let outcome = match completion {
                Some((at, Ended::Ok, event)) => {
                    Outcome::Ok { at: *at, ret: M::ret(&op, event).map_err(|message| event.error(message))? }
                }
                Some((at, Ended::Failed, _)) => Outcome::Failed { at: *at },
                _ => Outcome::Unknown,
            };
            operations.push(Operation { process: *process, op, invoked: *invoked, outcome });
        }
        Ok(operations)
    }

    /// The transactions, for [`transactions::check`](crate::transactions::check).
    ///
    /// # Errors
    ///
    /// At the first event that does not fit the workload.
    pub fn transactions(&self, workload: Workload) -> Result<Vec<Transaction>, ParseError> {
        let transaction = |pair: &Pair| {
            let (event, status) = match &pair.completion {
                Some((at, Ended::Ok, event)) => (event, Status::Committed { at: *at }),
                Some((_, Ended::Failed, _)) => (&pair.invocation, Status::Aborted),
                _ => (&pair.invocation, Status::Unknown),
            };
            let accesses = transactions::accesses(workload, event.value(), matches!(status, Status::Committed { .. }));
            let accesses = accesses.map_err(|message| event.error(message))?;
            Ok(Transaction { process: pair.process, invoked: pair.invoked, accesses, status })
        };
        self.pairs.iter().map(transaction).collect()
    }

    /// The operations as text: the inverse of [`write()`]. Events of other programs give their `:value` as JSON.
    ///
    /// # Errors
    ///
    /// At the first invocation without `:f`.
    pub fn lines(&self) -> Result<Vec<Line>, ParseError> {
        let text = |event: &Event, name: &str| event.get(name).as_str().map(str::to_owned);
        let text_or_value = |event: &Event, name: &str| text(event, name).unwrap_or_else(|| event.value().to_string());
        let line = |Pair { process, invoked, invocation, completion }: &Pair| {
            let ok = completion.as_ref().filter(|(_, ended, _)| *ended == Ended::Ok);
            Ok(Line {
                process: *process,
                node: text(invocation, "node").unwrap_or_else(|| format!("process {process}")),
                kind: text(invocation, "f").ok_or_else(|| invocation.error("expected `:f`, the operation's name"))?,
                input: text_or_value(invocation, "input"),
                outcome: completion.as_ref().map(|(_, ended, _)| *ended),
                output: ok.map(|(_, _, event)| text_or_value(event, "output")),
                invoked_ns: *invoked,
                ended_ns: completion.as_ref().map(|(at, ..)| *at),
            })
        };
        self.pairs.iter().map(line).collect()
    }
}
