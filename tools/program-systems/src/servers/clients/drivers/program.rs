//! Performs operations with a client program, whose replies are typed already.

use check::jepsen::{Model, Value};
use check::recording::{Function, Scale, Subscription};
use seedbed::OpError;
use serde_json::{Value as Json, json};

use super::{Answer, Change, Driver, Operation, Step, Unsuccessful};
use crate::servers::clients::values::text;
use crate::servers::config::operations::Kind;
use crate::servers::wire::process::Channel;
use crate::servers::wire::program::{self, Call, Message};
use crate::servers::wire::{Problem, quoted};

impl Driver<'_> {
    /// Sends an operation to the client program, and checks that the value in the reply suits the operation.
    pub(super) async fn call(&mut self, kind: Kind, operation: Operation<'_>) -> Result<Answer, Unsuccessful> {
        let value = match operation.value.name() {
            Some(name) => Json::String(self.shared.padded(name)),
            None => operation.value.to_json(),
        };
        let old = operation.old.map(|old| self.shared.padded(old));
        let message = self.request(kind, Call { key: Some(operation.key), value, old, ..Call::default() }).await?;

        let mut answer = Answer::default();
        match operation.function {
            Function::Read | Function::Dequeue => {
                let Some(found) = &message.value else {
                    let why = "expected a `value`, which is `null` if there is nothing to read";
                    return Err(wrong(kind, why.to_owned()));
                };
                answer = self.parse_state(found).map_err(|why| wrong(kind, why))?;
            }
            Function::Cas | Function::Acquire | Function::Release => check_condition(kind, message.value_or_null())?,
            _ if *message.value_or_null() == false => {
                return Err(wrong(kind, format!("expected `fail` or no value, since `{kind}` has no condition")));
            }
            _ => {}
        }
        answer.numbers = message.numbers();
        Ok(answer)
    }

    /// Performs a transaction, and returns the answers to its reads.
    ///
    /// The request has a list of steps, such as `["append", KEY, VALUE]` and `["r", KEY, null]`. The reply has the same
    /// list with the results of the reads in place of `null`, or `false` if the transaction was aborted.
    pub(crate) async fn transact(&mut self, steps: &[Step]) -> Result<Vec<Answer>, Unsuccessful> {
        let requested: Vec<Json> = steps.iter().map(|step| self.encode_step(step)).collect();
        let message = self.request(Kind::Txn, Call { value: requested.clone().into(), ..Call::default() }).await?;

        let results = match message.value_or_null() {
            Json::Array(results) if repeats_steps(results, &requested) => results,
            Json::Bool(false) => {
                return Err(Unsuccessful { kind: Kind::Txn, problem: Problem::Aborted, outcome: OpError::Failed });
            }
            other => return Err(wrong(Kind::Txn, unexpected_value("the steps of the request", other))),
        };

        let mut reads = Vec::new();
        for (step, result) in steps.iter().zip(results) {
            if let Step::Read { .. } = step {
                let answer = self.parse_state(&result[2]).map_err(|why| wrong(Kind::Txn, why))?;
                reads.push(answer);
            }
        }
        Ok(reads)
    }

    fn encode_step(&self, step: &Step) -> Json {
        match step {
            Step::Read { key } => json!(["r", key, null]),
            Step::Append { key, name } => json!(["append", key, self.shared.padded(name)]),
        }
    }

    /// Opens a subscription, which lasts until its channel is dropped. It covers only `key`, and begins at `from`, as
    /// far as the program supports that. The fields of `subscription` are set to what the program has confirmed.
    pub(crate) async fn subscribe(
        &mut self,
        key: &str,
        from: Option<(Scale, u64)>,
        subscription: &mut Subscription,
    ) -> Result<Channel, Problem> {
        let call = Call { key: Some(key), from: from.map(|(_, number)| number), ..Call::default() };
        let confirmation = self.request(Kind::Watch, call).await.map_err(|unsuccessful| unsuccessful.problem)?;
        subscription.server = confirmation.host.unwrap_or_default();
        subscription.key = confirmation.key;
        subscription.from = if confirmation.resumed == Some(false) { None } else { from };
        subscription.allows_duplicates = confirmation.duplicates;
        Ok(self.session.detach_channel())
    }

    /// Receives the next change. An error says how the subscription has ended. Cancel-safe.
    pub(crate) async fn receive(&self, channel: &mut Channel) -> Result<Change, Problem> {
        let message = channel.receive(program::Kind::Change).await?;
        let Some(key) = message.key.clone() else {
            return Err(Problem::Wrong("expected a `key` in each `change`, found none".to_owned()));
        };
        let mut change = Change { key, value: None, numbers: message.numbers() };
        let written = message.value_or_null();
        if !written.is_null() {
            let name = self.parse_name(written).map_err(|why| Problem::Wrong(format!("{why} in a `change`")))?;
            change.value = Some(name);
        }
        Ok(change)
    }

    async fn request(&mut self, kind: Kind, call: Call<'_>) -> Result<Message, Unsuccessful> {
        let timeout = self.params.connect().timeout.duration() * self.session.timeout_factor;
        let result = self.session.call(Call { f: &kind.to_string(), ..call }, timeout).await;
        result.map_err(|problem| Unsuccessful { kind, outcome: problem.outcome(), problem })
    }

    /// Converts the result of a read to a state of the model. An error says why it cannot be one.
    fn parse_state(&self, found: &Json) -> Result<Answer, String> {
        let value = match (self.model_operations.model, found) {
            (Model::Counter, Json::Null) => Value::Int(0),
            (Model::Counter, _) => {
                let count = found.as_i64().ok_or_else(|| unexpected_value("an integer", found))?;
                Value::Int(count)
            }
            (Model::Register | Model::Queue, Json::Null) => Value::Nil,
            (Model::Register | Model::Queue, _) => text(&self.parse_name(found)?),
            _ => {
                let names = self.parse_list(found)?;
                Value::Seq(names.iter().map(|name| text(name)).collect())
            }
        };
        Ok(Answer { value, text: found.to_string(), ..Answer::default() })
    }

    /// Returns the names of the values in a list. Under the model `kv`, the values may also be joined in one string.
    fn parse_list(&self, found: &Json) -> Result<Vec<String>, String> {
        match found {
            Json::Null => Ok(Vec::new()),
            Json::String(joined) if self.model_operations.model == Model::Kv => {
                self.shared.values.borrow().split(joined)
            }
            Json::Array(values) => values.iter().map(|value| self.parse_name(value)).collect(),
            _ => Err(unexpected_value("a list", found)),
        }
    }

    /// Returns the name of a value, which must be exactly as it was written.
    fn parse_name(&self, found: &Json) -> Result<String, String> {
        if let Json::String(value) = found {
            let mut names = self.shared.values.borrow().split(value)?;
            if names.len() == 1 {
                return Ok(names.remove(0));
            }
        }
        Err(format!("expected a string with one value, found {}", quoted(&found.to_string())))
    }
}

/// Interprets the value in the reply to a conditional operation. It is `false` if the condition does not hold.
fn check_condition(kind: Kind, value: &Json) -> Result<(), Unsuccessful> {
    match value {
        Json::Null | Json::Bool(true) => Ok(()),
        Json::Bool(false) => Err(Unsuccessful { kind, problem: Problem::Mismatch, outcome: OpError::Failed }),
        other => Err(wrong(kind, format!("expected `true` or `false` as the value, found `{other}`"))),
    }
}

/// Whether the reply to a transaction has the function and the key of each requested step, followed by a value.
fn repeats_steps(results: &[Json], requested: &[Json]) -> bool {
    if results.len() != requested.len() {
        return false;
    }
    let mut pairs = results.iter().zip(requested);
    pairs.all(|(result, step)| result[0] == step[0] && result[1] == step[1] && result.get(2).is_some())
}

fn unexpected_value(expected: &str, found: &Json) -> String {
    format!("expected {expected} as the value, found {}", quoted(&found.to_string()))
}

fn wrong(kind: Kind, why: String) -> Unsuccessful {
    Unsuccessful::unknown(kind, Problem::Wrong(why))
}
