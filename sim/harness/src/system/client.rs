//! The context of workloads and actions.

use std::rc::Rc;

use seedbed_core::api::history::{self, Call, Op};
use seedbed_core::observation::history::OpError;

/// The context of a workload on a client, or of an action on an operator.
pub struct Client<P> {
    /// The system's parameters.
    pub params: Rc<P>,
    /// The index of this client, from 0.
    pub index: usize,
    /// How many clients run the workload.
    pub count: usize,
    pub(crate) stop: Rc<std::cell::Cell<bool>>,
}

impl<P> Client<P> {
    /// Whether the workload should continue: false once its phase is over.
    pub fn running(&self) -> bool {
        !self.stop.get()
    }

    /// Runs `work` and records it in the history as the operation `op`. If the client crashes first, the outcome is
    /// unknown.
    ///
    /// ```
    /// # use seedbed::{Client, OpError, models::{KvOp, KvRet}};
    /// # async fn ask(op: &KvOp) -> Option<KvRet> { None }
    /// async fn workload(cx: Client<()>, _: seedbed::NoArgs) {
    ///     let op = KvOp::Get { key: "k".into() };
    ///     // Without an answer, it may still be executed later.
    ///     let _value = cx.record(op.clone(), async { ask(&op).await.ok_or(OpError::Unknown) }).await;
    /// }
    /// ```
    ///
    /// # Errors
    /// The error of `work`.
    pub async fn record<O: Op>(
        &self,
        op: O,
        work: impl Future<Output = Result<O::Ret, OpError>>,
    ) -> Result<O::Ret, OpError> {
        let call = self.invoke(op);
        let outcome = work.await;
        call.end_with(outcome.clone());
        outcome
    }

    /// Records the invocation of an operation.
    pub fn invoke<O: Op>(&self, op: O) -> Call<O> {
        history::invoke(op)
    }
}
