//! The requests to the directory, and those to the caches.

use kit::session::RequestId;
use seedbed::rpc::Service;
use serde::{Deserialize, Serialize};

use super::table::Input;
use crate::LineId;

/// The port of the directory.
pub const DIRECTORY_PORT: u16 = 1;

/// The port of each cache.
pub const CACHE_PORT: u16 = 2;

/// Identifies a grant. Only the grants of one boot of the directory are ordered, since it keeps nothing on its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GrantId {
    /// The [boot id](seedbed::node::boot_id) of the directory.
    pub boot: u64,
    /// Counts the grants of the line in that boot, from 1.
    pub number: u64,
}

/// The service of the directory.
pub struct Directory;

impl Service for Directory {
    type Request = Request;
    type Reply = Reply;
}

/// A request of a cache.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Requests the line, for writing (GetM) or for reading (GetS): [`Reply::Granted`].
    Get {
        /// The line.
        line: LineId,
        /// Identifies duplicates of the request.
        id: RequestId,
        /// Whether the line is wanted for writing.
        writes: bool,
    },
    /// Writes back a dirty line (PutM): [`Reply::Done`].
    Put {
        /// The line.
        line: LineId,
        /// The number of the grant.
        epoch: GrantId,
        /// The value.
        value: u64,
    },
    /// Renews the lease of a grant: [`Reply::Done`], or no reply if it is recalled.
    Renew {
        /// The line.
        line: LineId,
        /// The number of the grant.
        epoch: GrantId,
    },
}

/// A reply of the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The cache has the line from now on.
    Granted(Grant),
    /// Done.
    Done,
}

/// A line for a cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// Its number.
    pub epoch: GrantId,
    /// The value of the line.
    pub value: u64,
    /// What the cache may do with it: [`Input::Shared`], [`Input::Exclusive`] or [`Input::Modified`].
    pub kind: Input,
}

/// The service of a cache.
pub struct Cache;

impl Service for Cache {
    type Request = Recall;
    type Reply = Answer;
}

/// The answer to a recall.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The directory has the latest value.
    Clean,
    /// The copy was dirty, with this value.
    Changed(u64),
    /// The cache never had the line, as far as it knows: it may have crashed since.
    Unknown,
}

/// Invalidates or downgrades the copies of a line that were granted up to this number, by the same boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recall {
    /// The line.
    pub line: LineId,
    /// The number.
    pub epoch: GrantId,
    /// The number of the grant by which the cache may write the line, if it may.
    pub owned: Option<GrantId>,
    /// Whether this is a downgrade: the cache may keep a shared copy.
    pub may_share: bool,
}
