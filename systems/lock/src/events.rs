//! What clients report.

use sim::event;

event! {
    /// A client counts on a lock.
    "lock.acquired" => pub struct Acquired {
        /// The lock.
        pub name: String,
        /// The fencing token.
        pub token: u64,
        /// For how long at most, by the client's own clock.
        pub left_ns: u64,
    }

    /// A client does not count on a lock any more.
    "lock.released" => pub struct Released {
        /// The lock.
        pub name: String,
        /// The fencing token.
        pub token: u64,
    }
}
