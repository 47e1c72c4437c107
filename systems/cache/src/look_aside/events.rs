//! The events of look-aside caches.

use raft::Index;
use sim::event;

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

    /// A cache server answers with a value that it has.
    "cache.hit" => pub struct Hit {
        /// The line.
        pub line: LineId,
        /// The value.
        pub value: u64,
        /// It was the latest at some moment within this time, in nanoseconds.
        pub within_ns: u64,
    }

    /// A cache server has no value.
    "cache.missed" => pub struct Missed {
        /// The line.
        pub line: LineId,
        /// Whether the client is to fill it, and not another one.
        pub fills: bool,
    }

    /// A cache server takes a value.
    "cache.filled" => pub struct Filled {
        /// The line.
        pub line: LineId,
        /// Whether it comes from another cluster.
        pub is_copy: bool,
    }

    /// A cache server refuses a value that may be old.
    "cache.fill_refused" => pub struct FillRefused {
        /// The line.
        pub line: LineId,
    }

    /// A cache server has dropped what was changed up to an entry.
    "cache.invalidated" => pub struct Invalidated {
        /// The lines, and the last change of each.
        pub lines: Vec<(LineId, Index)>,
    }

    /// All cache servers have dropped what was changed up to an entry.
    "cache.invalidated_everywhere" => pub struct InvalidatedEverywhere {
        /// The entry.
        pub index: Index,
    }

    /// A client asks a gutter server, since the cache server does not answer.
    "cache.gutter_asked" => pub struct GutterAsked {
        /// The line.
        pub line: LineId,
    }
}
