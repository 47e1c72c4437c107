//! The rules for a replica's snapshots, its replies, and the work of a leader.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;

use raft::driver::Raft;
use raft::{Index, Term};
use seedbed::{always, sometimes, time};

use crate::replica::REQUEST_TIMEOUT;
use crate::{Options, Outcome, Reads, Replica, Request, StateMachine, SubmitError};

/// A snapshot is made when the log has outgrown its bound, and not long before (thesis, section 5.1.3).
pub(crate) struct SnapshotMonitor {
    snapshot_bytes: usize,
    expansion_percent: usize,
    /// The last entry of the last snapshot that Raft got.
    written: Cell<Index>,
    /// Whether the last batch of entries allows a snapshot, and whether it demands one.
    may: Cell<bool>,
    must: Cell<Option<Index>>,
}

impl SnapshotMonitor {
    pub(crate) fn new(options: &Options) -> SnapshotMonitor {
        let Options { snapshot_bytes, expansion_percent, .. } = *options;
        SnapshotMonitor {
            snapshot_bytes,
            expansion_percent,
            written: Cell::new(0),
            may: Cell::new(false),
            must: Cell::new(None),
        }
    }

    /// The replica has applied a batch of entries.
    pub(crate) fn applied(&self, raft: &Raft, applied: Index) {
        let (log, snapshot) = raft.size();
        let durable = raft.snapshot_index();
        let is_settled = self.must.get().is_none_or(|index| index <= durable.max(self.written.get()));
        always!(
            is_settled,
            "rsm.log-is-bounded",
            index = self.must.get(),
            index = self.written.get(),
            "has {log} bytes of entries, and makes no snapshot"
        );
        let is_free = self.snapshot_bytes > 0 && self.written.get() <= durable;
        let exceeds = |log| is_free && log > self.snapshot_bytes && log > snapshot * self.expansion_percent / 100;
        // A failpoint makes snapshots from a quarter of the bound on.
        self.may.set(exceeds(4 * log));
        self.must.set(exceeds(log).then_some(applied));
    }

    /// The replica has written the state after that entry.
    pub(crate) fn wrote(&self, index: Index) {
        always!(self.may.get(), "rsm.snapshots-are-due", index, "makes a snapshot at entry {index}, where none is due");
        self.written.set(index);
    }
}

/// Runs the work of a leader. Each step must be within the term, and the state must have all entries of earlier terms.
pub(crate) async fn leading(raft: &Raft, term: Term, applied_term: Term, work: impl Future<Output = ()>) {
    let mut work = pin!(work);
    poll_fn(|cx| {
        always!(
            raft.leads() == Some(term) && applied_term == term,
            "rsm.works-only-as-leader",
            term,
            "works as the leader of term {term}, but leads {:?} and has applied term {applied_term}",
            raft.leads()
        );
        work.as_mut().poll(cx)
    })
    .await;
}

/// [`Replica::submit`]: only the log decides about sessions, and a server that does not lead redirects the client.
pub(crate) async fn submit<S: StateMachine>(
    replica: &Replica<S>,
    request: Request<S>,
) -> Result<Outcome<S>, SubmitError> {
    let leads = replica.raft().status().1 && replica.raft().stopped().is_none();
    let began = time::now();
    let applied = replica.applied();
    let is_command = matches!(request, Request::Command(_));
    let status = replica.raft().status();
    let result = replica.submit(request).await;
    always!(
        result.is_err() || is_command || replica.applied() > applied,
        "rsm.replies-come-from-the-log",
        index = applied + 1,
        "replies to a request without having applied an entry after {applied}"
    );
    let error = result.as_ref().err();
    always!(
        leads || matches!(error, Some(SubmitError::NotLeader { .. })),
        "rsm.only-leaders-take-requests",
        term = status.0,
        "does not redirect a request, although it does not lead"
    );
    let is_undisturbed = leads && replica.raft().status() == status && replica.raft().stopped().is_none();
    let has_reason = match error {
        Some(SubmitError::NotLeader { .. } | SubmitError::TooLarge) => began.elapsed().is_zero(),
        // The other entry may be of an earlier term, if a later leader has committed it.
        Some(SubmitError::Overwritten) => replica.applied_term() != status.0,
        Some(SubmitError::Unknown) => !is_undisturbed || began.elapsed() >= REQUEST_TIMEOUT,
        None => true,
    };
    always!(has_reason, "rsm.errors-have-reasons", "a request ends with {error:?} after {:?}", began.elapsed());
    // A full log and a failpoint are reasons: scenarios without them forbid this. Any slow disk may cause a transfer.
    sometimes!(
        is_undisturbed && !replica.raft().is_transferring() && matches!(error, Some(SubmitError::NotLeader { .. })),
        "rsm: a leader refuses a request"
    );
    sometimes!(error == Some(&SubmitError::TooLarge), "rsm: a request is too large");
    sometimes!(error.is_some() && began.elapsed() == REQUEST_TIMEOUT, "rsm: a replica gives a request up");
    result
}

/// [`Replica::query`]: a running replica answers each query that Raft confirms, unless its log is stalled.
pub(crate) async fn query<S: StateMachine>(replica: &Replica<S>, query: S::Query) -> Result<S::Answer, SubmitError> {
    let raft = replica.raft();
    let began = time::now();
    let unconfirmed = raft.unconfirmed_reads();
    let result = replica.query(query).await;
    if let Err(error) = &result
        && replica.reads() != Reads::Log
    {
        let has_reason =
            raft.unconfirmed_reads() > unconfirmed || raft.stopped().is_some() || began.elapsed() >= REQUEST_TIMEOUT;
        always!(has_reason, "rsm.errors-have-reasons", "a query ends with {error:?} after {:?}", began.elapsed());
    }
    result
}
