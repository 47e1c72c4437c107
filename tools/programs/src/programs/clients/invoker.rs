//! Performs single operations for the workloads of the built-in client, and records them.

use std::rc::Rc;
use std::time::Duration;

use check::jepsen::{Model, Value};
use check::recording::{Function, Purpose, Reply, Request};
use seedbed::{node, rand, time};

use super::drivers::{Answer, Driver, Operation, Step, Unsuccessful};
use super::log::{Log, Pending};
use super::values::{Length, text};
use crate::programs::base::template::{CLIENT, Values};
use crate::programs::base::{PAUSE, record};
use crate::programs::config::operations::Kind;
use crate::programs::config::params::Params;

/// The operations of one client, one after another.
pub(super) struct Invoker<'a> {
    pub driver: Driver<'a>,
    pub params: &'a Rc<Params>,
    pub model: Model,
    pub purpose: Purpose,
    /// The lengths of its values, which only the main workload draws.
    ///
    /// The trial does not draw them, because a server might leave a stale tail after a shorter value, and that bug
    /// would look like an error in a template. The final workload repeats each write until it succeeds, so it must
    /// not get past a server that refuses long values by drawing a short one.
    pub length: Length,
    pub log: Rc<Log>,
    /// The pause for [`Invoker::after_own_write`].
    pace: Duration,
    /// Its number in the history.
    pub process: i64,
}

impl<'a> Invoker<'a> {
    pub(super) fn new(params: &'a Rc<Params>) -> Invoker<'a> {
        let log = Log::shared(params);
        let driver = Driver::new(params, log.clone());
        let model = driver.of_model.model;
        let process = log.begin_session();
        Invoker {
            driver,
            params,
            model,
            purpose: Purpose::Test,
            length: Length::Greatest,
            log,
            pace: Duration::ZERO,
            process,
        }
    }

    /// A client of the main workload, whose timeouts are longer by a factor.
    pub(super) fn for_workload(params: &'a Rc<Params>, timeout_factor: u32) -> Invoker<'a> {
        let mut client = Invoker { length: Length::Drawn, ..Invoker::new(params) };
        client.driver.session.timeout_factor = timeout_factor;
        client
    }

    pub(super) fn for_trial(params: &'a Rc<Params>) -> Invoker<'a> {
        let mut client = Invoker { purpose: Purpose::Trial, ..Invoker::new(params) };
        client.driver.session.is_trial = true;
        client
    }

    /// Whether the scenario has an operation.
    pub(super) fn has(&self, kind: Kind) -> bool {
        self.driver.operations.has(kind)
    }

    pub(super) fn is_eventual(&self) -> bool {
        self.log.settings.is_eventual()
    }

    /// The ways in which the scenario can write a new value, apart from a compare-and-set. There is at least one.
    pub(super) fn writes(&self) -> Vec<Function> {
        let kinds = self.driver.of_model.writes.iter().filter(|kind| self.has(**kind));
        // A transaction writes with an append.
        kinds.map(|kind| kind.function().unwrap_or(Function::Append)).collect()
    }

    /// The name that the scenario has for an operation.
    pub(super) fn kind_of(&self, function: Function) -> Kind {
        self.driver.of_model.kind_of(function)
    }

    /// Returns the name of a new value. No client of the run has used it, not even before a restart.
    pub(super) fn new_value(&self) -> String {
        self.log.values.borrow_mut().issue(self.log.next_number(), self.length)
    }

    /// Records an invocation.
    pub(super) fn invoke(&self, function: Function, key: &str, argument: Value) -> Pending {
        let request = Request::new(&node::this().name(), function, key, argument, record::now());
        self.log.invoke(Request { process: self.process, purpose: self.purpose, ..request })
    }

    /// Records the completion of what the driver has just done.
    pub(super) fn complete(&self, pending: Pending, result: Result<&Answer, &Unsuccessful>) {
        let reply = result.map(|answer| Reply { value: answer.value.clone(), numbers: answer.numbers });
        pending.end(self.driver.session.entry(), reply.map_err(Unsuccessful::failure));
    }

    async fn perform(&mut self, operation: Operation<'_>) -> Result<Answer, Unsuccessful> {
        self.perform_with(operation, &mut Values::new()).await
    }

    /// Performs and records an operation that shares the groups of its replies with another one.
    pub(super) async fn perform_with(
        &mut self,
        operation: Operation<'_>,
        groups: &mut Values,
    ) -> Result<Answer, Unsuccessful> {
        let argument = match operation.old {
            Some(old) => Value::Seq([text(old), operation.value.clone()].into()),
            None => operation.value.clone(),
        };
        let pending = self.invoke(operation.function, operation.key, argument);
        let result = self.driver.perform(operation, groups).await;
        self.complete(pending, result.as_ref());
        result
    }

    /// Performs a write that needs the client's last one. Some servers limit the rate of the writes of a key, and would
    /// refuse the second of each pair for ever. So each failure lengthens the pause between the two, up to 1.1 s.
    pub(super) async fn after_own_write<T>(
        &mut self,
        write: impl AsyncFnOnce(&mut Self) -> Result<T, Unsuccessful>,
    ) -> Result<T, Unsuccessful> {
        if !self.pace.is_zero() {
            time::sleep(self.pace).await;
        }
        write(self).await.inspect_err(|_| self.pace = (2 * self.pace).clamp(PAUSE / 2, 11 * PAUSE))
    }

    /// Reads a key, or dequeues from it.
    pub(super) async fn read(&mut self, key: &str) -> Result<Answer, Unsuccessful> {
        match self.model {
            Model::ListAppend => Ok(self.transaction(&[(key.to_owned(), None)]).await?.remove(0)),
            Model::Queue => self.consume(key).await,
            _ => self.perform(Operation { function: Function::Read, key, value: &Value::Nil, old: None }).await,
        }
    }

    /// Records that a queue has just been found empty.
    pub(super) fn note_drained(&self, key: &str) {
        let reply = Reply { value: Value::Seq([].into()), ..Reply::default() };
        self.invoke(Function::Drain, key, Value::Nil).end(None, Ok(reply));
    }

    /// Writes a new value, and returns it. For a counter that is the amount.
    pub(super) async fn write(&mut self, function: Function, key: &str) -> Result<Value, Unsuccessful> {
        let value = match self.model {
            Model::ListAppend => {
                let value = self.new_value();
                return self.transaction(&[(key.to_owned(), Some(value.clone()))]).await.map(|_| text(&value));
            }
            Model::Counter if self.params.roles[CLIENT].operations.takes_value(Kind::Add) => {
                Value::Int(1 + rand::below(9) as i64)
            }
            Model::Counter => Value::Int(1),
            _ => text(&self.new_value()),
        };
        self.perform(Operation { function, key, value: &value, old: None }).await.map(|_| value)
    }

    /// Replaces `old` by a new value with a compare-and-set. The answer has the new value.
    pub(super) async fn cas(&mut self, key: &str, old: &Value) -> Result<Answer, Unsuccessful> {
        let value = text(&self.new_value());
        let answer = self.perform(Operation { function: Function::Cas, key, value: &value, old: old.name() }).await?;
        Ok(Answer { value, ..answer })
    }

    pub(super) async fn delete(&mut self, key: &str) -> Result<(), Unsuccessful> {
        self.perform(Operation { function: Function::Delete, key, value: &Value::Nil, old: None }).await.map(drop)
    }

    /// Runs a transaction, and returns the answers to its reads.
    pub(super) async fn transaction(&mut self, steps: &[Step]) -> Result<Vec<Answer>, Unsuccessful> {
        let describe = |reads: &[Answer]| {
            let mut reads = reads.iter().map(|answer| answer.value.clone());
            let step = |(key, value): &Step| match value {
                Some(value) => Value::Seq([Value::Keyword("append".into()), text(key), text(value)].into()),
                None => Value::Seq([Value::Keyword("r".into()), text(key), reads.next().unwrap_or_default()].into()),
            };
            Value::Seq(steps.iter().map(step).collect())
        };
        let pending = self.invoke(Function::Transaction, "", describe(&[]));
        let reads = self.driver.transact(steps).await;
        match &reads {
            Ok(reads) => self.complete(pending, Ok(&Answer { value: describe(reads), ..Answer::default() })),
            Err(unsuccessful) => self.complete(pending, Err(unsuccessful)),
        }
        reads
    }
}
