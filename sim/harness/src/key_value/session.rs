//! Retries the operations of a key/value client, as far as that is safe.

use std::rc::Rc;
use std::time::Duration;

use check::models::{KvOp, KvRet};
use seedbed_core::api::{rand, time};
use seedbed_core::base::OpError;
use serde::{Deserialize, Serialize};

/// The pause before the first retry is at most this long. The limit doubles with each retry, up to the second value.
const BACKOFF: [Duration; 2] = [Duration::from_millis(10), Duration::from_millis(200)];

/// An operation with its id. All attempts at one operation have the same id.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Request {
    /// The random id of the session, which has one request in progress at a time.
    pub session: u64,
    /// The number of the request in its session, from 1.
    pub number: u64,
    /// The operation.
    pub op: KvOp,
}

/// The client of a key/value store. See the [module](super) for an example.
pub trait KeyValueClient: 'static {
    /// The parameters of the system.
    type Params: 'static;

    /// Whether the store executes a [`Request`] at most once, however many attempts carry it. If not, a write is never
    /// retried after an attempt whose outcome is unknown.
    const DEDUPLICATES: bool = false;

    /// Creates a client on the current node.
    fn new(params: &Rc<Self::Params>) -> Self;

    /// Makes one attempt at an operation. The attempt is cancelled if the operation's deadline passes. A get returns
    /// the empty string for a key that has never been written.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] if the attempt certainly had no effect, and [`OpError::Unknown`] otherwise.
    fn attempt(&mut self, request: &Request) -> impl Future<Output = Result<KvRet, OpError>>;
}

/// A [`KeyValueClient`] with request ids and retries.
pub struct Session<C> {
    client: C,
    id: u64,
    requests: u64,
}

impl<C: KeyValueClient> Session<C> {
    /// Creates a client with a new session id.
    pub fn new(params: &Rc<C::Params>) -> Session<C> {
        Session { client: C::new(params), id: rand::below(u64::MAX), requests: 0 }
    }

    /// Makes attempts at an operation until one succeeds, with a random and growing pause between them.
    ///
    /// # Errors
    ///
    /// Gives up after `timeout`, or as soon as another attempt could execute a write twice. The error is
    /// [`OpError::Unknown`] if any attempt may have written, and [`OpError::Failed`] otherwise.
    pub async fn execute(&mut self, op: KvOp, timeout: Duration) -> Result<KvRet, OpError> {
        let deadline = time::now() + timeout;
        let is_write = !matches!(op, KvOp::Get { .. });
        self.requests += 1;
        let request = Request { session: self.id, number: self.requests, op };

        let [mut backoff, longest] = BACKOFF;
        let mut outcome = OpError::Failed;
        while time::now() < deadline {
            match time::timeout_at(deadline, self.client.attempt(&request)).await.unwrap_or(Err(OpError::Unknown)) {
                Ok(result) => return Ok(result),
                Err(OpError::Unknown) if is_write && !C::DEDUPLICATES => return Err(OpError::Unknown),
                Err(OpError::Unknown) if is_write => outcome = OpError::Unknown,
                Err(_) => {}
            }
            time::sleep_until(deadline.min(time::now() + rand::duration(backoff / 2, backoff))).await;
            backoff = longest.min(2 * backoff);
        }
        Err(outcome)
    }
}
