//! The requests to a cache server.

use std::time::Duration;

use raft::Index;
use seedbed::rpc::Service;
use serde::{Deserialize, Serialize};

use crate::LineId;

/// The port of each cache server.
pub const PORT: u16 = 4;

/// A lease token: the right to fill a line, once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token(pub u64);

/// The service of a cache server.
pub struct CacheServer;

impl Service for CacheServer {
    type Request = Request;
    type Reply = Reply;
}

/// A request to a cache server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Reads a line: [`Reply::Hit`] or [`Reply::Miss`].
    Get {
        /// The line.
        line: LineId,
    },
    /// Reads a line for another cluster: [`Reply::Hit`], or [`Reply::Miss`] without a token.
    Copy {
        /// The line.
        line: LineId,
    },
    /// Fills a line: [`Reply::Done`], also if the token is not good any more.
    Fill {
        /// The line.
        line: LineId,
        /// The token of the miss.
        token: Token,
        /// The value.
        value: u64,
        /// Where it comes from, if not from the database.
        copied: Option<Copied>,
    },
    /// Drops a line, which the client has just changed: [`Reply::Done`].
    Delete {
        /// The line.
        line: LineId,
    },
    /// Asks for the server's position in the stream of invalidations: [`Reply::Position`].
    Position,
    /// The lines that have changed after the entry `since` and up to `upto`, and the last change of each:
    /// [`Reply::Position`].
    Invalidate {
        /// The position that the server must have.
        since: Index,
        /// The position that it then has.
        upto: Index,
        /// What it drops.
        lines: Vec<(LineId, Index)>,
    },
}

/// The reply to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The value, and what another server must know to take it.
    Hit(u64, Copied),
    /// There is no value. The client fills the line if it has a token, and tries again soon if not.
    Miss {
        /// The token.
        token: Option<Token>,
        /// Whether the server has just started, so that another cluster is likely to have the value.
        is_cold: bool,
    },
    /// All changes up to this entry are invalidated.
    Position(Index),
    /// Done.
    Done,
}

/// What a server knows of its copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copied {
    /// No change up to this entry is missing.
    pub position: Index,
    /// The copy expires after this time.
    pub left: Duration,
}
