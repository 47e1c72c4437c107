//! The context of workloads and actions.

use std::rc::Rc;

use seedbed_core::api::arrivals::Arrivals;
use seedbed_core::api::history::{self, Call, Op};
use seedbed_core::base::OpError;

/// The context that is passed to a workload on a client, or to an action on an operator.
pub struct Client<P> {
    /// The system's parameters.
    pub params: Rc<P>,
    /// The index of this client among those that run the workload, starting at 0.
    pub index: usize,
    /// The number of clients that run the workload.
    pub count: usize,
    pub(crate) stop: Rc<std::cell::Cell<bool>>,
    /// Present if the workload has a `rate`.
    pub(crate) arrivals: Option<Rc<Arrivals>>,
}

impl<P> Client<P> {
    /// Whether the workload should continue. It returns `false` once the workload's phase is over.
    pub fn running(&self) -> bool {
        !self.stop.get()
    }

    /// Waits for the next request of an open-loop workload, which is one with a `rate` in its scenario. The latency of
    /// this client's next operation then counts from the arrival of that request, which may be long past.
    ///
    /// Returns `false` without a `rate`, and from the end of the main phase on. The client then sets its own pace.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # async fn operation(cx: &seedbed::Client<()>) {}
    /// async fn workload(cx: seedbed::Client<()>, _: seedbed::NoArgs) {
    ///     while cx.running() {
    ///         if !cx.await_arrival().await {
    ///             seedbed::time::sleep(Duration::from_millis(10)).await;
    ///         }
    ///         operation(&cx).await;
    ///     }
    /// }
    /// ```
    pub async fn await_arrival(&self) -> bool {
        match &self.arrivals {
            Some(arrivals) => arrivals.take().await,
            None => false,
        }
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
    /// Returns the error of `work`.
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

    /// Records the invocation of an operation in the history. Use the returned [`Call`] to record its outcome.
    pub fn invoke<O: Op>(&self, op: O) -> Call<O> {
        history::invoke(op)
    }
}
