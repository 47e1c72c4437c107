//! The two ways to perform an operation: with the requests that the scenario has for it, or with a client program.
//!
//! Only a client program has transactions, versions and watches.
//!
//! A driver turns a typed operation into a typed answer. It records nothing and judges nothing.

mod program;
mod templates;

use std::rc::Rc;

use check::jepsen::Value;
use check::recording::{Failure, Function, Numbers};
use seedbed::OpError;

use super::shared::SharedState;
use crate::servers::base::template::Values;
use crate::servers::config::operations::{Kind, ModelOperations, Operations};
use crate::servers::config::params::Params;
use crate::servers::config::request::Request;
use crate::servers::session::Session;
use crate::servers::wire::Problem;

/// An operation on one key.
#[derive(Clone, Copy)]
pub(super) struct Operation<'o> {
    pub function: Function,
    pub key: &'o str,
    /// The name of the value or of the lock's owner, the amount for a counter, or `nil`.
    pub value: &'o Value,
    /// The name of the value that a compare-and-set expects.
    pub old: Option<&'o str>,
}

/// A step of a transaction.
pub(crate) enum Step {
    Read {
        key: String,
    },
    /// Appends the value with this name to the list at the key.
    Append {
        key: String,
        name: String,
    },
}

/// What a server has answered to a successful operation.
#[derive(Default)]
pub(crate) struct Answer {
    /// The result, with the names of values in place of the values.
    pub value: Value,
    pub numbers: Numbers,
    /// The original text of the reply, for messages.
    pub text: String,
}

/// An operation that has not succeeded.
pub(crate) struct Unsuccessful {
    pub kind: Kind,
    pub problem: Problem,
    /// Whether the operation has certainly had no effect, or may have had one.
    pub outcome: OpError,
}

impl Unsuccessful {
    /// An operation that may have had its effect.
    pub(super) fn unknown(kind: Kind, problem: Problem) -> Unsuccessful {
        Unsuccessful { kind, problem, outcome: OpError::Unknown }
    }

    /// Whether a healthy server may answer so, because a condition does not hold or a transaction conflicts.
    pub(super) fn is_refusal(&self) -> bool {
        let is_conflict = match self.problem {
            Problem::Mismatch | Problem::Aborted => true,
            Problem::Failed(_) => matches!(self.kind, Kind::Cas | Kind::Acquire | Kind::Txn),
            _ => false,
        };
        is_conflict && self.outcome == OpError::Failed
    }

    pub(super) fn failure(&self) -> Failure {
        self.problem.failure(self.outcome)
    }
}

/// A change that a subscription has delivered.
pub(crate) struct Change {
    pub key: String,
    /// The name of the value, or `None` for a deletion.
    pub value: Option<String>,
    pub numbers: Numbers,
}

/// Performs the operations of one client, one after another.
pub(super) struct Driver<'a> {
    /// The operations that the scenario provides.
    pub operations: &'a Operations,
    /// The scenario's model, and the names that it has for operations.
    pub model_operations: &'static ModelOperations,
    pub session: Session<'a>,
    params: &'a Params,
    shared: Rc<SharedState>,
    /// The requests of `dequeue` that follow the delivery, if they have turned out to be its acknowledgement.
    implied_ack: &'a [Request],
}

impl<'a> Driver<'a> {
    pub(super) fn new(params: &'a Rc<Params>, shared: Rc<SharedState>) -> Driver<'a> {
        let model_operations =
            ModelOperations::for_model(shared.settings.borrow().model()).expect("the model has been validated");
        Driver {
            operations: params.operations(),
            model_operations,
            session: Session::new(params, None),
            params,
            shared,
            implied_ack: &[],
        }
    }

    /// Whether the message that has just been dequeued is still to be acknowledged.
    pub(super) fn acknowledges(&self) -> bool {
        self.operations.has(Kind::Ack) || !self.implied_ack.is_empty()
    }

    /// Performs an operation. `groups` carries what templates capture from an acquire to its release, and from a
    /// dequeue to its acknowledgement.
    pub(super) async fn perform(
        &mut self,
        operation: Operation<'_>,
        groups: &mut Values,
    ) -> Result<Answer, Unsuccessful> {
        let kind = self.model_operations.kind_of(operation.function);
        if self.operations.are_calls() {
            self.call(kind, operation).await
        } else {
            self.send(kind, operation, groups).await
        }
    }
}
