//! Details for the checks that would crowd a trace.

use seedbed::NodeId;

use crate::JobId;

/// The scheduler has accepted a job whose splits are on these machines.
pub(crate) struct Hosts(pub JobId, pub Vec<Vec<NodeId>>);

/// A worker has written an intermediate file, and will report its map task as done.
pub(crate) struct Written {
    pub job: JobId,
    pub path: String,
    pub len: u64,
}

/// A worker has started from its disk.
pub(crate) struct Opened;
