//! The events of the directory, and of caches that ask it.

use seedbed::{NodeId, event};

use super::messages::GrantId;
use super::table::{Input, State};
use crate::LineId;

event! {
    /// A client has read a line.
    "cache.read" => pub struct Read {
        /// The line.
        pub line: LineId,
        /// What was there.
        pub value: u64,
    }

    /// A client has written a line.
    "cache.wrote" => pub struct Wrote {
        /// The line.
        pub line: LineId,
        /// The new value, which no other write has.
        pub value: u64,
    }

    /// A copy makes a transition.
    "cache.step" => pub struct Step {
        /// The line.
        pub line: LineId,
        /// The state before.
        pub state: State,
        /// What happens.
        pub input: Input,
    }

    /// The lease of a dirty copy has expired: its write may be lost.
    "cache.lapsed" => pub struct Lapsed {
        /// The line.
        pub line: LineId,
    }

    /// The directory gives a line to a cache.
    "cache.granted" => pub struct Granted {
        /// The line.
        pub line: LineId,
        /// The number of the grant.
        pub epoch: GrantId,
    }

    /// The directory has given up on an owner, whose copy may have been dirty: its own value is the latest again.
    "cache.recovered" => pub struct Recovered {
        /// The line.
        pub line: LineId,
        /// The value of the directory.
        pub value: u64,
        /// The node that had the copy; the directory itself if that has crashed.
        pub owner: NodeId,
    }

    /// The directory begins to recall a copy. It waits until the cache answers, or the lease of the copy expires.
    "cache.recalled" => pub struct Recalled {
        /// The line.
        pub line: LineId,
        /// The node that has the copy.
        pub cache: NodeId,
        /// What is left of the lease, in nanoseconds.
        pub left_ns: u64,
    }

    /// A restarted directory begins its grace period: it serves nobody until all earlier leases have expired.
    "cache.grace_period" => pub struct GracePeriod {
        /// Its length, in nanoseconds.
        pub left_ns: u64,
    }
}
