//! The events of write-back caches.

use seedbed::event;

use super::locks::SessionId;
use crate::LineId;

event! {
    /// A client has changed its copy of a line. Its log has the change.
    "cache.changed" => pub struct Changed {
        /// The line.
        pub line: LineId,
        /// The new value, which no other write has.
        pub value: u64,
    }

    /// A replica of the storage has a change in a log.
    "cache.logged" => pub struct Logged {
        /// The line.
        pub line: LineId,
        /// The new value.
        pub value: u64,
    }

    /// A client begins a session, and drops the copies of earlier ones.
    "cache.session_begun" => pub struct SessionBegun {
        /// The session.
        pub session: SessionId,
    }

    /// A client has renewed its lease: all its copies are valid for so long by its clock.
    "cache.renewed" => pub struct Renewed {
        /// How long, in nanoseconds.
        pub left_ns: u64,
    }

    /// A client has written back a dirty line.
    "cache.flushed" => pub struct Flushed {
        /// The line.
        pub line: LineId,
    }

    /// A client revokes the lock of another one, and waits for it.
    "cache.revoked" => pub struct Revoked {
        /// The line.
        pub line: LineId,
    }

    /// A client begins to replay the log of a session that is over. Others wait for its locks until the replay ends.
    "cache.replay_begun" => pub struct ReplayBegun {
        /// The session.
        pub session: SessionId,
    }

    /// A client has replayed the log of a session that was over, and freed its locks.
    "cache.replayed" => pub struct Replayed {
        /// The session.
        pub session: SessionId,
        /// How many records there were.
        pub records: usize,
    }
}
