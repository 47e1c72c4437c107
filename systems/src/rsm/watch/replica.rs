//! The rules for a replica's snapshots, its replies, and the work of a leader.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;

use sim::{always, sometimes, time};

use crate::raft::driver::Raft;
use crate::raft::{Index, Term};
use crate::rsm::replica::GIVE_UP;
use crate::rsm::{Options, SubmitError};

/// A snapshot is made when the log has outgrown its bound, and not long before (thesis, section 5.1.3).
pub struct SnapshotWatch {
    snapshot_bytes: usize,
    expansion_percent: usize,
    /// The last entry of the last snapshot that Raft got.
    written: Cell<Index>,
    /// Whether the last batch of entries allows a snapshot, and whether it demands one.
    may: Cell<bool>,
    must: Cell<Option<Index>>,
}

impl SnapshotWatch {
    pub fn new(options: &Options) -> SnapshotWatch {
        let Options { snapshot_bytes, expansion_percent, .. } = *options;
        SnapshotWatch {
            snapshot_bytes,
            expansion_percent,
            written: Cell::new(0),
            may: Cell::new(false),
            must: Cell::new(None),
        }
    }

    /// The replica has applied a batch of entries.
    pub fn applied(&self, raft: &Raft, applied: Index) {
        let ((log, snapshot), durable) = (raft.size(), raft.snapshot_index());
        let is_settled = self.must.get().is_none_or(|index| index <= durable.max(self.written.get()));
        always!(is_settled, "rsm.log-is-bounded", "has {log} bytes of entries, and makes no snapshot");
        let is_free = self.snapshot_bytes > 0 && self.written.get() <= durable;
        let exceeds = |log| is_free && log > self.snapshot_bytes && log > snapshot * self.expansion_percent / 100;
        // A fault point makes snapshots from a quarter of the bound on.
        self.may.set(exceeds(4 * log));
        self.must.set(exceeds(log).then_some(applied));
    }

    /// The replica has written the state after that entry.
    pub fn wrote(&self, index: Index) {
        always!(self.may.get(), "rsm.snapshots-are-due");
        self.written.set(index);
    }
}

/// Runs the work of a leader. Each step must be within the term, and the state must have all entries of earlier terms.
pub async fn leading(raft: &Raft, term: Term, applied_term: Term, work: impl Future<Output = ()>) {
    let mut work = pin!(work);
    poll_fn(|cx| {
        always!(raft.leads() == Some(term) && applied_term == term, "rsm.works-only-as-leader");
        work.as_mut().poll(cx)
    })
    .await;
}

/// Awaits the result of a submitted request. A server that does not lead must send the client elsewhere: its state may be stale for ever.
pub async fn submitted<T>(raft: &Raft, result: impl Future<Output = Result<T, SubmitError>>) -> Result<T, SubmitError> {
    let (leads, began) = (raft.status().1 && raft.stopped().is_none(), time::now());
    let result = result.await;
    let error = result.as_ref().err();
    always!(leads || matches!(error, Some(SubmitError::NotLeader { .. })), "rsm.only-leaders-take-requests");
    sometimes!(error == Some(&SubmitError::TooLarge), "rsm: a request is too large");
    sometimes!(error.is_some() && began.elapsed() == GIVE_UP, "rsm: a replica gives a request up");
    result
}
