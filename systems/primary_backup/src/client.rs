//! The client library: finds the primary, retries, and never sends two requests at a time.

use std::ops::ControlFlow;
use std::time::Duration;

use kit::retry::{Pause, retry};
use kit::session::Requests;
use sim::models::{KvOp, KvRet};
use sim::rpc::{self, CallOptions};
use sim::{NodeId, OpError, node, sometimes, time};

use crate::messages::{Answer, Call, PORT, Service, VIEW_PORT, ViewRequest, ViewService};
use crate::notes::Begun;
use crate::store::Request;

/// How long a client waits for one answer.
const ATTEMPT: Duration = Duration::from_millis(200);
/// The pause before a retry.
const PAUSE: Pause = Pause::Fixed(Duration::from_millis(30));

/// A client of the service. It remembers the primary, and asks the view service only when a request to the primary
/// fails.
pub struct Client {
    requests: Requests,
    primary: Option<NodeId>,
}

impl Default for Client {
    fn default() -> Self {
        Client { requests: Requests::begin(), primary: None }
    }
}

impl Client {
    /// Executes an operation at most once. Tries for so long.
    ///
    /// # Errors
    ///
    /// [`OpError::Unknown`] when the time is up: the request may have been executed, or may still be.
    pub async fn execute(&mut self, op: KvOp, within: Duration) -> Result<KvRet, OpError> {
        let id = self.requests.next_id();
        if !matches!(op, KvOp::Get { .. }) {
            sim::event::note(Begun(id));
        }
        let call = Call::Execute(Request { id, op });
        let mut attempts = 0;
        let result = retry(time::now() + within, PAUSE, async || {
            attempts += 1;
            sometimes!(attempts > 3, "pb: a client needs more than three attempts");
            match self.attempt(&call).await {
                Some(result) => ControlFlow::Break(result),
                None => ControlFlow::Continue(()),
            }
        });
        result.await.ok_or(OpError::Unknown)
    }

    async fn attempt(&mut self, call: &Call) -> Option<KvRet> {
        let primary = self.find_primary().await?;
        match rpc::call::<Service>(primary.port(PORT), call, CallOptions::timeout(ATTEMPT)).await {
            Ok(Answer::Done(result)) => Some(result),
            _ => {
                self.primary = None;
                None
            }
        }
    }

    async fn find_primary(&mut self) -> Option<NodeId> {
        if self.primary.is_none() {
            let service = node::lookup("view-0")?.port(VIEW_PORT);
            let view = rpc::call::<ViewService>(service, &ViewRequest::Get, ATTEMPT).await.ok()?.view;
            self.primary = view.primary.map(|primary| primary.node);
        }
        self.primary
    }
}
