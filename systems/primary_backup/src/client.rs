//! The client library: finds the primary, retries, and never sends two requests at a time.

use std::ops::ControlFlow;
use std::time::Duration;

use kit::retry::{Attempt, Backoff, Pause};
use kit::session::Requests;
use seedbed::models::{KvOp, KvRet};
use seedbed::{NodeId, OpError, node, sometimes, time};

use crate::messages::{Answer, Call, PORT, Service, VIEW_PORT, ViewRequest, ViewService};
use crate::notes::Begun;
use crate::store::Request;

/// How long a client waits for one answer at first.
const ATTEMPT: Duration = Duration::from_millis(200);
/// After so many timeouts it waits longer. A change of view takes fewer.
const ROUND: usize = 8;
/// The pause before a retry.
const PAUSE: Pause = Pause::Fixed(Duration::from_millis(30));

/// A client of the service. It remembers the primary, and asks the view service only when a request to the primary
/// fails.
pub struct Client {
    requests: Requests,
    backoff: Backoff,
    primary: Option<NodeId>,
}

impl Default for Client {
    fn default() -> Self {
        Client { requests: Requests::begin(), backoff: Backoff::new(ATTEMPT, ROUND), primary: None }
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
            seedbed::event::note(Begun(id));
        }
        let call = Call::Execute(Request { id, op });
        let mut attempts = 0;
        let result = self.backoff.retry(time::now() + within, PAUSE, async |attempt| {
            attempts += 1;
            sometimes!(attempts > 3, "pb: a client needs more than three attempts");
            if self.primary.is_none() {
                self.primary = find_primary(attempt).await;
            }
            if let Some(primary) = self.primary
                && let Some(Answer::Done(result)) = attempt.call::<Service>(primary.port(PORT), &call).await
            {
                return ControlFlow::Break(Ok(result));
            }
            self.primary = None;
            ControlFlow::Continue(())
        });
        result.await.unwrap_or(Err(OpError::Unknown))
    }
}

async fn find_primary(attempt: Attempt<'_>) -> Option<NodeId> {
    let service = node::lookup("view-0")?.port(VIEW_PORT);
    Some(attempt.call::<ViewService>(service, &ViewRequest::Get).await?.view.primary?.node)
}
