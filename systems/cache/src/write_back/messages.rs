//! The requests between clients.

use seedbed::rpc::Service;
use serde::{Deserialize, Serialize};

use super::locks::SessionId;
use crate::{Epoch, LineId};

/// The port of each client.
pub const PORT: u16 = 3;

/// The service of a client.
pub struct Holder;

impl Service for Holder {
    type Request = Revoke;
    /// The client has released or downgraded the lock.
    type Reply = ();
}

/// Revokes a lock that another client wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revoke {
    /// The session that has the lock.
    pub session: SessionId,
    /// The line.
    pub line: LineId,
    /// The number of the grant.
    pub epoch: Epoch,
    /// Whether a downgrade is enough: the other client only reads.
    pub may_share: bool,
}
