//! The events of look-aside caches.

use raft::Index;
use seedbed::{NodeId, event};

use crate::LineId;

event! {
    /// A replica of the database has changed a row.
    "cache.row_changed" => pub struct RowChanged {
        /// The line.
        pub line: LineId,
        /// The new value, which no other write has.
        pub value: u64,
        /// The entry of the log.
        pub index: Index,
    }

    /// A cache hit.
    "cache.hit" => pub struct Hit {
        /// The line.
        pub line: LineId,
        /// The value.
        pub value: u64,
        /// It was the latest at some moment within this time, in nanoseconds.
        pub within_ns: u64,
    }

    /// A cache miss.
    "cache.missed" => pub struct Missed {
        /// The line.
        pub line: LineId,
        /// Whether the client gets the lease token.
        pub fills: bool,
    }

    /// A cache server takes a value.
    "cache.filled" => pub struct Filled {
        /// The line.
        pub line: LineId,
        /// Whether it comes from another cluster.
        pub is_copy: bool,
    }

    /// A cache server refuses a fill that may be stale.
    "cache.fill_refused" => pub struct FillRefused {
        /// The line.
        pub line: LineId,
    }

    /// A cache server has applied invalidations.
    "cache.invalidated" => pub struct Invalidated {
        /// The lines, and the last change of each.
        pub lines: Vec<(LineId, Index)>,
    }

    /// All cache servers have applied the invalidations up to an entry.
    "cache.invalidated_everywhere" => pub struct InvalidatedEverywhere {
        /// The entry.
        pub index: Index,
    }

    /// A client asks a gutter server, since the cache server does not answer.
    "cache.gutter_asked" => pub struct GutterAsked {
        /// The line.
        pub line: LineId,
    }

    /// A client pauses before it asks again, because another one has the lease token.
    "cache.fill_wait" => pub struct FillWait {
        /// The line.
        pub line: LineId,
    }

    /// A request to a cache server has timed out, and the client sends it none for ten timeouts.
    "cache.server_suspected" => pub struct ServerSuspected {
        /// The server.
        pub server: NodeId,
    }
}
