//! A watch on leadership, for work that only the leader does: coordination, scheduling, timeouts.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use raft::Term;
use seedbed::planted;
use seedbed::sync::watch::Receiver;

use crate::{Replica, StateMachine, monitor};

/// Watches whether a replica leads. Most work of leaders needs only [`Replica::while_leading`]; this is for a server
/// that also has to do something when a term is over.
///
/// # What it promises
///
/// - No loss of leadership is missed. Terms distinguish one leadership from the next: if a watcher looks too late to
///   see the loss of term 3, [`Leadership::lost`] of term 3 returns at once, and [`Leadership::gained`] returns the
///   later term.
/// - A leader that was paused or isolated for at least two election timeouts loses leadership before the work in
///   [`Leadership::hold`] continues. This needs [`check_quorum`](raft::Config::check_quorum).
/// - When [`Leadership::gained`] returns, the replica has applied everything that earlier leaders committed.
///
/// # What it does not promise
///
/// That no other replica leads at the same time. An isolated leader learns of its loss one to two election timeouts
/// later, and another leader may be elected in the meantime. An action that two leaders must not both perform goes
/// through the log: [`Replica::submit`] fails on the deposed one.
pub struct Leadership<S: StateMachine> {
    replica: Replica<S>,
    watched: Receiver<Option<Term>>,
    /// The last term that was returned.
    last: Term,
}

/// The replica has stopped: it was closed, or its disk failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the replica has stopped")]
pub struct Stopped;

impl<S: StateMachine> Replica<S> {
    /// Does `work` whenever this replica leads, once in each of its terms. When the replica loses leadership, `work` is
    /// cancelled. Returns when the replica has stopped. [`Leadership`] says what this promises.
    ///
    /// ```
    /// # use rsm::{Replica, StateMachine};
    /// # async fn coordinate<S: StateMachine>(_: &Replica<S>) {}
    /// async fn coordinator<S: StateMachine>(replica: Replica<S>) {
    ///     replica.while_leading(async || coordinate(&replica).await).await;
    /// }
    /// ```
    pub async fn while_leading(&self, mut work: impl AsyncFnMut()) {
        let mut leadership = self.leadership();
        while let Ok(term) = leadership.gained().await {
            leadership.hold(term, monitor::leading(self.raft(), term, self.applied_term(), work())).await;
        }
    }
}

impl<S: StateMachine> Leadership<S> {
    pub(super) fn new(replica: Replica<S>) -> Self {
        let watched = replica.raft().leadership();
        Leadership { replica, watched, last: 0 }
    }

    /// Waits until the replica leads in a later term than the last returned one, and has applied an entry of that term.
    /// Returns the term.
    ///
    /// Without [`noop`](raft::Config::noop) entries, a new leader has an entry of its term only after a client's
    /// request.
    ///
    /// # Errors
    ///
    /// [`Stopped`]: this replica will not lead again. Its server may start another replica.
    pub async fn gained(&mut self) -> Result<Term, Stopped> {
        loop {
            let term = self.replica.raft().leads().filter(|term| *term > self.last);
            let Some(term) = term else {
                self.watched.changed().await.map_err(|_| Stopped)?;
                continue;
            };
            let replica = self.replica.clone();
            if self.hold(term, replica.has_applied_term(term)).await.is_some() {
                self.last = term;
                return Ok(term);
            }
            if planted!("rsm.short-term-ends-the-watch") {
                return Err(Stopped);
            }
        }
    }

    /// Waits until the replica does not lead in `term` any more, or has stopped.
    pub async fn lost(&mut self, term: Term) {
        while self.replica.raft().leads() == Some(term) && self.watched.changed().await.is_ok() {}
    }

    /// Runs `work` while the replica leads in `term`. Returns `None` if the replica loses leadership first, and drops
    /// `work`. Before each poll of `work`, the replica checks by its clock that it still leads.
    pub async fn hold<T>(&mut self, term: Term, work: impl Future<Output = T>) -> Option<T> {
        let replica = self.replica.clone();
        let mut lost = pin!(self.lost(term));
        let mut work = pin!(work);
        poll_fn(|cx| {
            let is_over = lost.as_mut().poll(cx).is_ready() || replica.raft().leads() != Some(term);
            if is_over { Poll::Ready(None) } else { work.as_mut().poll(cx).map(Some) }
        })
        .await
    }
}
