//! The client library, which finds the primary and retries.

use std::io;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::CALL_TIMEOUT;
use crate::message::{Reply, Request};
use crate::net::{Peer, unexpected};
use crate::store::Append;

const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(250);
const RETRY_DELAY: Duration = Duration::from_millis(60);
/// The time after which an operation begins no further attempt. It spans a failover.
const PATIENCE: Duration = Duration::from_secs(1);

/// A session. An error leaves open whether a write has taken effect. Drop the session if you cancel an operation.
pub struct Client {
    id: u64,
    writes: u64,
    coordinator: Peer,
    primary: Option<Peer>,
}

impl Client {
    /// No other session may ever use the same `id`.
    pub fn new(id: u64, coordinator: &str) -> Client {
        Client { id, writes: 0, coordinator: Peer::new(coordinator), primary: None }
    }

    /// Returns the string of a key, which is at first empty.
    pub async fn get(&mut self, key: &str) -> io::Result<String> {
        match self.call(Request::Get { key: key.to_owned() }).await? {
            Reply::Value { value } => Ok(value),
            reply => Err(unexpected(reply)),
        }
    }

    /// Extends the string of a key, at most once.
    pub async fn append(&mut self, key: &str, suffix: &str) -> io::Result<()> {
        self.writes += 1;
        let append = Append { client: self.id, number: self.writes, key: key.to_owned(), suffix: suffix.to_owned() };
        match self.call(Request::Append { append }).await? {
            Reply::Done => Ok(()),
            reply => Err(unexpected(reply)),
        }
    }

    async fn call(&mut self, request: Request) -> io::Result<Reply> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            if let Some(primary) = &mut self.primary {
                let error = match primary.call(&request, ATTEMPT_TIMEOUT).await {
                    Ok(reply @ Reply::Refused) => unexpected(reply),
                    Ok(reply) => return Ok(reply),
                    Err(error) => error,
                };
                warn!(client = self.id, primary = %primary.address, %error, "request failed");
                sleep(RETRY_DELAY).await;
            }
            // Without the coordinator, the last known primary is still the best guess.
            if let Err(error) = self.find_primary().await {
                warn!(client = self.id, %error, "lookup failed");
                sleep(RETRY_DELAY).await;
            }
            if Instant::now() >= deadline {
                warn!(client = self.id, "giving up on a request");
                return Err(io::ErrorKind::TimedOut.into());
            }
        }
    }

    async fn find_primary(&mut self) -> io::Result<()> {
        let view = match self.coordinator.call(&Request::Lookup, CALL_TIMEOUT).await? {
            Reply::View { view } => view,
            reply => return Err(unexpected(reply)),
        };
        let address = view.members.first().ok_or(io::ErrorKind::InvalidData)?;
        if self.primary.as_ref().is_none_or(|primary| primary.address != *address) {
            info!(client = self.id, epoch = view.epoch, primary = %address, "found a new primary");
            self.primary = Some(Peer::new(address));
        }
        Ok(())
    }
}
