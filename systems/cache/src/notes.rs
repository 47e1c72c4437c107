//! What servers show of their state to the checks. These are [notes](seedbed::event::note), so they are in no trace.

use std::time::Duration;

use seedbed::NodeId;
use seedbed::collections::Map;

use crate::look_aside::messages::Token;
use crate::write_back::locks::{Mode, SessionId};
use crate::{Epoch, LineId};

/// The directory's entry for a line, after a request.
pub(crate) struct Listed {
    pub line: LineId,
    pub owner: Option<NodeId>,
    /// What is left of the leases of the owner and the sharers, by the directory's clock.
    pub leases: Map<NodeId, Duration>,
}

/// The state of the lock service after the entry at `index`.
#[derive(Clone, Default)]
pub(crate) struct Locked {
    pub index: u64,
    /// The node of each session, and what is left of its lease in the log time.
    pub sessions: Map<SessionId, (NodeId, Duration)>,
    /// In the order of the lines.
    pub locks: Vec<(LineId, SessionId, Mode, Epoch)>,
}

/// The logs of the storage after the entry at `index`.
#[derive(Clone, Default)]
pub(crate) struct Stored {
    pub index: u64,
    /// For each log, the lines of the records that are not written back.
    pub logs: Vec<(SessionId, Vec<LineId>)>,
}

/// A cache server has a client's request for a line.
pub(crate) struct Asked(pub LineId);

/// A cache server gives out a lease token.
pub(crate) struct Issued(pub Token);
