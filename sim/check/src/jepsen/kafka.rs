//! Parses operations that mirror the requests of Maelstrom's workload `kafka`, and passes them to [`crate::kafka`].
//! The histories that Maelstrom itself records have another form, which [`consumers`](super::consumers) parses.
//!
//! | `:f` | argument | result |
//! |---|---|---|
//! | `:send` | a message, and the field `:key` | its offset |
//! | `:poll` | `{key offset}` | `{key [[offset message] ...]}` |
//! | `:commit-offsets` | `{key offset}` | ignored |
//! | `:list-committed-offsets` | `[key ...]` | `{key offset}` |

use std::collections::{BTreeMap, BTreeSet};

use super::Value;
use super::history::{BadEvent, Call, operations};
use super::objects::{Object, Verdict};
use crate::Operation;
use crate::kafka::{self, LogOp, LogRet};
use crate::meaning::Meaning;

impl<'h> Object<'_, 'h> {
    pub(super) fn kafka(&self) -> Result<Verdict, BadEvent> {
        let all = operations(self.calls, |call| self.parse_log_op(call), |op, call| self.parse_log_result(op, call))?;
        self.reject_repeated_messages(&all)?;

        let final_calls = self.calls.iter().filter(|call| call.is_final());
        let finals: BTreeSet<u64> = final_calls.map(|call| call.pair.invoked).collect();
        let conclusion =
            kafka::check_with(&all, &|invoked| finals.contains(&invoked), &|at| self.moment(at), self.values());
        Ok(conclusion.into())
    }

    fn parse_log_op(&self, call: &Call<'h>) -> Result<LogOp, String> {
        match call.meaning() {
            Some(Meaning::Send) => {
                let key = call.key().ok_or("expected a field `:key`")?;
                Ok(LogOp::Send { key: key.to_plain_text(), msg: self.legend.code(call.input) })
            }
            Some(Meaning::Poll) => Ok(LogOp::Poll { offsets: parse_map(call.input, Value::integer)? }),
            Some(Meaning::CommitOffsets) => Ok(LogOp::Commit { offsets: parse_map(call.input, Value::integer)? }),
            Some(Meaning::ListOffsets) => {
                let keys = call.input.list()?;
                Ok(LogOp::Committed { keys: keys.iter().map(Value::to_plain_text).collect() })
            }
            _ => Err(call.unexpected_function("`:send`, `:poll`, `:commit-offsets` or `:list-committed-offsets`")),
        }
    }

    fn parse_log_result(&self, op: &LogOp, call: &Call<'h>) -> Result<LogRet, String> {
        match op {
            LogOp::Send { .. } => call.output.integer().map(LogRet::Offset),
            LogOp::Poll { .. } => parse_map(call.output, |batch| self.parse_batch(batch)).map(LogRet::Messages),
            LogOp::Commit { .. } => Ok(LogRet::Done),
            LogOp::Committed { .. } => parse_map(call.output, Value::integer).map(LogRet::Offsets),
        }
    }

    /// Parses the offsets and messages that a poll has returned for one key.
    fn parse_batch(&self, batch: &'h Value) -> Result<Vec<(i64, u64)>, String> {
        let mut messages = Vec::new();
        for pair in batch.list()? {
            let [offset, msg] = pair.pair().ok_or_else(|| pair.expected("`[offset message]`"))?;
            let offset = offset.integer()?;
            messages.push((offset, self.legend.code(msg)));
        }
        Ok(messages)
    }

    /// Fails if a message is sent to one key twice. The checker would mistake that for a duplicate in the log.
    fn reject_repeated_messages(&self, all: &[Operation<LogOp, LogRet>]) -> Result<(), BadEvent> {
        let mut sent = BTreeSet::new();
        for (call, operation) in self.calls.iter().zip(all).filter(|(call, _)| !call.has_failed()) {
            let LogOp::Send { key, msg } = &operation.op else { continue };
            let is_new = sent.insert((key, msg));
            if !is_new {
                return Err(call.bad_input(call.input.expected("a message that is new to its key")));
            }
        }
        Ok(())
    }
}

/// Parses a map that has an entry for each log.
fn parse_map<'h, T>(
    map: &'h Value,
    parse_value: impl Fn(&'h Value) -> Result<T, String>,
) -> Result<BTreeMap<String, T>, String> {
    let Value::Map(entries) = map else { return Err(map.expected("a map with an entry for each key")) };
    let mut parsed = BTreeMap::new();
    for (key, value) in entries {
        parsed.insert(key.to_plain_text(), parse_value(value)?);
    }
    Ok(parsed)
}
