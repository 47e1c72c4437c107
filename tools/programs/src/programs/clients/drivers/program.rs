//! Performs operations with a client program, whose replies are typed already.

use check::jepsen::{Model, Value};
use check::recording::{Function, Scale, Subscription};
use seedbed::OpError;
use serde_json::{Value as Json, json};

use super::{Answer, Change, Driver, Operation, Step, Unsuccessful};
use crate::programs::clients::values::text;
use crate::programs::config::operations::Kind;
use crate::programs::wire::process::Channel;
use crate::programs::wire::program::{self, Call, Message};
use crate::programs::wire::{Problem, quoted};

impl Driver<'_> {
    pub(super) async fn call(&mut self, kind: Kind, operation: Operation<'_>) -> Result<Answer, Unsuccessful> {
        let Operation { function, key, value, old } = operation;
        let value = value.name().map_or_else(|| value.to_json(), |name| self.log.padded(name).into());
        let old = old.map(|old| self.log.padded(old));
        let message = self.request(kind, Call { key: Some(key), value, old, ..Call::default() }).await?;
        let answer = match function {
            Function::Read | Function::Dequeue if message.value.is_none() => {
                return Err(wrong(kind, "expected a `value`, which is `null` if there is nothing to read".to_owned()));
            }
            Function::Read | Function::Dequeue => {
                self.state(message.value_or_null()).map_err(|why| wrong(kind, why))?
            }
            Function::Cas | Function::Acquire | Function::Release => match message.value_or_null() {
                Json::Null | Json::Bool(true) => Answer::default(),
                Json::Bool(false) => {
                    return Err(Unsuccessful { kind, problem: Problem::Mismatch, outcome: OpError::Failed });
                }
                other => return Err(wrong(kind, format!("expected `true` or `false` as the value, found `{other}`"))),
            },
            _ if *message.value_or_null() == false => {
                return Err(wrong(kind, format!("expected `fail` or no value, since `{kind}` has no condition")));
            }
            _ => Answer::default(),
        };
        Ok(Answer { numbers: message.numbers(), ..answer })
    }

    /// Performs a transaction, and returns the answers to its reads.
    pub(crate) async fn transact(&mut self, steps: &[Step]) -> Result<Vec<Answer>, Unsuccessful> {
        let step = |(key, value): &Step| match value {
            Some(value) => json!(["append", key, self.log.padded(value)]),
            None => json!(["r", key, null]),
        };
        let asked: Vec<Json> = steps.iter().map(step).collect();
        let found = self
            .request(Kind::Txn, Call { value: asked.clone().into(), ..Call::default() })
            .await?
            .value
            .unwrap_or_default();
        if found == false {
            return Err(Unsuccessful { kind: Kind::Txn, problem: Problem::Aborted, outcome: OpError::Failed });
        }

        let is_same =
            |(asked, found): (&Json, &Json)| asked[0] == found[0] && asked[1] == found[1] && found.get(2).is_some();
        let Some(found) = found.as_array().filter(|it| it.len() == asked.len() && asked.iter().zip(*it).all(is_same))
        else {
            let why = format!("expected the steps of the request as the value, found {}", quoted(&found.to_string()));
            return Err(wrong(Kind::Txn, why));
        };
        let reads = steps.iter().zip(found).filter(|((_, value), _)| value.is_none());
        reads.map(|(_, step)| self.state(&step[2]).map_err(|why| wrong(Kind::Txn, why))).collect()
    }

    /// Opens a subscription, which lasts until its channel is dropped. It covers only `key`, and begins at `from`, as
    /// far as the client can ask for that. The fields of `subscription` are set to what it does.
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
        subscription.from = from.filter(|_| confirmation.resumed != Some(false));
        subscription.allows_duplicates = confirmation.duplicates;
        Ok(self.session.detach_channel())
    }

    /// Receives the next change. An error says how the subscription has ended. Cancel-safe.
    pub(crate) async fn receive(&self, channel: &mut Channel) -> Result<Change, Problem> {
        let message = channel.receive(program::Kind::Change).await?;
        let value =
            if message.value_or_null().is_null() { Ok(None) } else { self.name(message.value_or_null()).map(Some) };
        match (message.numbers(), message.key, value) {
            (numbers, Some(key), Ok(value)) => Ok(Change { key, value, numbers }),
            (_, None, _) => Err(Problem::Wrong("expected a `key` in each `change`, found none".to_owned())),
            (_, _, Err(why)) => Err(Problem::Wrong(format!("{why} in a `change`"))),
        }
    }

    async fn request(&mut self, kind: Kind, call: Call<'_>) -> Result<Message, Unsuccessful> {
        let timeout = self.params.connect().timeout.duration() * self.session.timeout_factor;
        let result = self.session.call(Call { f: &kind.to_string(), ..call }, timeout).await;
        result.map_err(|problem| Unsuccessful { kind, outcome: problem.outcome(), problem })
    }

    /// Converts the result of a read to a state of the model. An error says why it cannot be one.
    fn state(&self, found: &Json) -> Result<Answer, String> {
        let list = |names: Vec<String>| Value::Seq(names.iter().map(|name| text(name)).collect());
        let not = |expected: &str| format!("expected {expected} as the value, found {}", quoted(&found.to_string()));
        let value = match (self.of_model.model, found) {
            (Model::Counter, Json::Null) => Value::Int(0),
            (Model::Counter, count) => Value::Int(count.as_i64().ok_or_else(|| not("an integer"))?),
            (Model::Register | Model::Queue, Json::Null) => Value::Nil,
            (Model::Register | Model::Queue, value) => text(&self.name(value)?),
            (_, Json::Null) => list(Vec::new()),
            (Model::Kv, Json::String(joined)) => list(self.log.values.borrow().split(joined)?),
            (_, Json::Array(all)) => list(all.iter().map(|value| self.name(value)).collect::<Result<_, _>>()?),
            _ => return Err(not("a list")),
        };
        Ok(Answer { value, text: found.to_string(), ..Answer::default() })
    }

    /// The name of a value, which must be exactly as it was written.
    fn name(&self, found: &Json) -> Result<String, String> {
        let names = found.as_str().map(|found| self.log.values.borrow().split(found)).transpose()?;
        match <[String; 1]>::try_from(names.unwrap_or_default()) {
            Ok([name]) => Ok(name),
            Err(_) => Err(format!("expected a string with one value, found {}", quoted(&found.to_string()))),
        }
    }
}

fn wrong(kind: Kind, why: String) -> Unsuccessful {
    Unsuccessful::unknown(kind, Problem::Wrong(why))
}
