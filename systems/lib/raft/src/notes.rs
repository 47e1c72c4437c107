//! What servers report to the checks without a record in the trace: see [`seedbed::event::note`].

use crate::messages::{Position, SnapshotMeta};
use crate::{Index, Term};

/// A server begins to write a snapshot of its own state.
pub(crate) struct SnapshotBegun(pub SnapshotMeta);

/// A server continues from the snapshot that ends with this entry: one on its disk, or the leader's.
pub(crate) struct SnapshotLoaded(pub Position);

/// A state machine was in this state when a snapshot of it was written, or is in it after a snapshot was loaded.
pub struct SnapshotState {
    /// The last entry in the snapshot.
    pub index: Index,
    /// A hash of the state in memory.
    pub hash: u64,
    /// Whether the snapshot was loaded.
    pub is_loaded: bool,
}

/// A server has replied to a client that its entry is applied, or that it never will be.
pub struct Settled {
    /// The index of the entry.
    pub index: Index,
    /// The term of the entry.
    pub term: Term,
    /// Whether the entry is applied.
    pub is_applied: bool,
}
