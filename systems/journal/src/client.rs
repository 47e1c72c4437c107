//! The client library: sends one record at a time until it is acknowledged. A timeout is an unknown outcome, never a
//! failure.

use std::ops::ControlFlow;
use std::time::Duration;

use kit::retry::{Attempt, Backoff, Pause};
use kit::session::Requests;
use seedbed::{Addr, OpError, node, planted, time};

use crate::messages::{Answer, Call, PORT, Service};
use crate::state::{Lost, Record};

/// How long a client waits for one answer at first.
const ATTEMPT: Duration = Duration::from_millis(250);
/// After so many timeouts in a row it waits longer.
const ROUND: usize = 4;
/// The pause before a retry.
const PAUSE: Pause = Pause::Fixed(Duration::from_millis(20));

/// A client of the journal.
pub struct Client {
    requests: Requests,
    backoff: Backoff,
}

impl Default for Client {
    fn default() -> Self {
        Client { requests: Requests::begin(), backoff: Backoff::new(ATTEMPT, ROUND) }
    }
}

fn journal() -> Addr {
    node::lookup("journal-0").expect("there is a journal").port(PORT)
}

impl Client {
    /// The client's next record.
    pub fn record(&mut self, body: String) -> Record {
        Record { request: self.requests.next_id(), body }
    }

    /// Appends the client's latest record, and returns the number that it has. Tries for so long.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] if the record is too large. [`OpError::Unknown`] when the time is up, also if each attempt
    /// was refused: the network may have duplicated a request, and the journal may have kept the other copy.
    pub async fn append(&self, record: &Record, within: Duration) -> Result<u64, OpError> {
        let call = Call::Append(record.clone());
        let mut outcome = OpError::Unknown;
        if planted!("journal.refused-is-failed") {
            outcome = OpError::Failed;
        }
        let index = self.backoff.retry(time::now() + within, PAUSE, async |attempt| match ask(attempt, &call).await {
            Some(Answer::Appended(index)) => ControlFlow::Break(Ok(index)),
            Some(Answer::TooLarge) => ControlFlow::Break(Err(OpError::Failed)),
            Some(Answer::Refused) => ControlFlow::Continue(()),
            _ => {
                outcome = OpError::Unknown;
                ControlFlow::Continue(())
            }
        });
        index.await.unwrap_or(Err(outcome))
    }

    /// Everything that is in the journal, and what is lost. Tries for so long.
    ///
    /// # Errors
    ///
    /// [`OpError::Unknown`] when the time is up.
    pub async fn read(&self, within: Duration) -> Result<(Vec<(u64, Record)>, Vec<Lost>), OpError> {
        let contents =
            self.backoff.retry(time::now() + within, PAUSE, async |attempt| match ask(attempt, &Call::Read).await {
                Some(Answer::Contents(records, lost)) => ControlFlow::Break(Ok((records, lost))),
                _ => ControlFlow::Continue(()),
            });
        contents.await.unwrap_or(Err(OpError::Unknown))
    }
}

async fn ask(attempt: Attempt<'_>, call: &Call) -> Option<Answer> {
    attempt.call::<Service>(journal(), call).await
}
