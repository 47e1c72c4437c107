//! What clients report.

use seedbed::event;

event! {
    /// A client holds a lock.
    "lock.acquired" => pub struct Acquired {
        /// The lock.
        pub name: String,
        /// The fencing token.
        pub token: u64,
        /// The remaining lease, by the client's own clock.
        pub left_ns: u64,
    }

    /// A client has released a lock.
    "lock.released" => pub struct Released {
        /// The lock.
        pub name: String,
        /// The fencing token.
        pub token: u64,
    }
}
