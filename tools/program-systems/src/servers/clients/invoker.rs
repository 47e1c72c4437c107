//! Performs single operations for the workloads of the built-in client, and records them.

use std::rc::Rc;
use std::time::Duration;

use check::jepsen::{Model, Value};
use check::recording::{Function, Purpose, Reply, Request};
use seedbed::{node, rand, time};

use super::drivers::{Answer, Driver, Operation, Step, Unsuccessful};
use super::shared::{Pending, SharedState};
use super::values::{Length, text};
use crate::servers::base::record;
use crate::servers::base::template::{CLIENT, Values};
use crate::servers::config::operations::Kind;
use crate::servers::config::params::Params;

/// The bounds of the pause in [`Invoker::after_own_write`], once a write has failed.
const MIN_PACE: Duration = Duration::from_millis(50);
const MAX_PACE: Duration = Duration::from_millis(1100);

/// The greatest amount that one operation adds to a counter.
const MAX_AMOUNT: u64 = 9;

/// The operations of one client, one after another.
pub(super) struct Invoker<'a> {
    pub driver: Driver<'a>,
    pub params: &'a Rc<Params>,
    pub model: Model,
    /// Recorded with each operation, so that the checks can tell the smoke test and the final reads from the rest.
    pub purpose: Purpose,
    /// The lengths of its values, which only the main workload draws.
    ///
    /// The smoke test does not draw them, because a server might leave a stale tail after a shorter value, and that bug
    /// would look like an error in a template. The final workload repeats each write until it succeeds, so it must
    /// not get past a server that refuses long values by drawing a short one.
    pub length: Length,
    pub shared: Rc<SharedState>,
    /// The pause for [`Invoker::after_own_write`].
    pace: Duration,
    /// The number of this client in the history.
    pub process: i64,
}

impl<'a> Invoker<'a> {
    pub(super) fn new(params: &'a Rc<Params>) -> Invoker<'a> {
        let shared = SharedState::current(params);
        let driver = Driver::new(params, shared.clone());
        let model = driver.model_operations.model;
        let process = shared.begin_session();
        Invoker {
            driver,
            params,
            model,
            purpose: Purpose::Test,
            length: Length::Greatest,
            shared,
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

    pub(super) fn for_smoke_test(params: &'a Rc<Params>) -> Invoker<'a> {
        let mut client = Invoker { purpose: Purpose::SmokeTest, ..Invoker::new(params) };
        client.driver.session.is_smoke_test = true;
        client
    }

    /// Whether the scenario has an operation.
    pub(super) fn has(&self, kind: Kind) -> bool {
        self.driver.operations.has(kind)
    }

    pub(super) fn is_eventual(&self) -> bool {
        self.shared.settings.borrow().is_eventual()
    }

    /// The ways in which the scenario can write a new value, apart from a compare-and-set. There is at least one.
    pub(super) fn writes(&self) -> Vec<Function> {
        let kinds = self.driver.model_operations.writes.iter().filter(|kind| self.has(**kind));
        // A transaction writes with an append.
        kinds.map(|kind| kind.function().unwrap_or(Function::Append)).collect()
    }

    /// The name that the scenario has for an operation.
    pub(super) fn kind_of(&self, function: Function) -> Kind {
        self.driver.model_operations.kind_of(function)
    }

    /// Returns the name of a new value. No client of the run has used it, not even before a restart.
    pub(super) fn new_value(&self) -> String {
        self.shared.values.borrow_mut().issue(self.shared.next_number(), self.length)
    }

    /// Records an invocation.
    pub(super) fn invoke(&self, function: Function, key: &str, argument: Value) -> Pending {
        let request = Request::new(&node::this().name(), function, key, argument, record::now());
        self.shared.invoke(Request { process: self.process, purpose: self.purpose, ..request })
    }

    /// Records the completion of what the driver has just done.
    pub(super) fn complete(&self, pending: Pending, result: Result<&Answer, &Unsuccessful>) {
        if let Err(unsuccessful) = result
            && unsuccessful.is_refusal()
        {
            return pending.refuse(self.driver.session.entry(), unsuccessful.failure());
        }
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
        let may_be_full = operation.function == Function::Append && self.params.roles[CLIENT].size_limit.is_some();
        let result = self.driver.perform(operation, groups).await;
        if may_be_full && result.as_ref().is_err_and(|unsuccessful| unsuccessful.problem.is_an_answer()) {
            pending.expect_failure();
        }
        self.complete(pending, result.as_ref());
        result
    }

    /// Performs a write that directly follows another on the same key, such as the deletion of a new value.
    ///
    /// Some servers limit the rate of the writes of a key, and would
    /// refuse the second of each pair for ever. So each failure lengthens the pause between the two.
    pub(super) async fn after_own_write<T>(
        &mut self,
        write: impl AsyncFnOnce(&mut Self) -> Result<T, Unsuccessful>,
    ) -> Result<T, Unsuccessful> {
        if !self.pace.is_zero() {
            time::sleep(self.pace).await;
        }
        let result = write(self).await;
        if result.is_err() {
            self.pace = (2 * self.pace).clamp(MIN_PACE, MAX_PACE);
        }
        result
    }

    /// Reads a key, or dequeues from it.
    pub(super) async fn read(&mut self, key: &str) -> Result<Answer, Unsuccessful> {
        match self.model {
            Model::ListAppend => {
                let mut reads = self.transaction(&[Step::Read { key: key.to_owned() }]).await?;
                Ok(reads.remove(0))
            }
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
        if self.model == Model::ListAppend {
            let name = self.new_value();
            let value = text(&name);
            self.transaction(&[Step::Append { key: key.to_owned(), name }]).await?;
            return Ok(value);
        }

        let value = match self.model {
            Model::Counter if self.params.roles[CLIENT].operations.takes_value(Kind::Add) => {
                Value::Int(1 + rand::below(MAX_AMOUNT) as i64)
            }
            Model::Counter => Value::Int(1),
            _ => text(&self.new_value()),
        };
        self.perform(Operation { function, key, value: &value, old: None }).await?;
        Ok(value)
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
        // A transaction has no key of its own. Its keys are in its steps.
        let pending = self.invoke(Function::Transaction, "", transaction_value(steps, &[]));
        let reads = self.driver.transact(steps).await;
        match &reads {
            Ok(reads) => {
                self.complete(pending, Ok(&Answer { value: transaction_value(steps, reads), ..Answer::default() }))
            }
            Err(unsuccessful) => self.complete(pending, Err(unsuccessful)),
        }
        reads
    }
}

/// Converts a transaction to Jepsen's format, as in `[[:append "k000" "v0000001"] [:r "k001" nil]]`. `reads` has the
/// results of its reads, and is empty for an invocation.
fn transaction_value(steps: &[Step], reads: &[Answer]) -> Value {
    let mut results = reads.iter().map(|answer| answer.value.clone());
    let mut items = Vec::new();
    for step in steps {
        let item = match step {
            Step::Append { key, name } => [Value::Keyword("append".into()), text(key), text(name)],
            Step::Read { key } => [Value::Keyword("r".into()), text(key), results.next().unwrap_or_default()],
        };
        items.push(Value::Seq(item.into()));
    }
    Value::Seq(items.into())
}
