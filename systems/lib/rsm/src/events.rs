//! The events of replicas: the beginnings of their waits, at which scenarios can aim faults.

use seedbed::event;

event! {
    /// A query begins to wait until its read index is applied, or a snapshot is loaded.
    "rsm.query_waiting" => pub struct QueryWaiting {
        /// The read index.
        pub index: u64,
    }

    /// A task of the leader begins to repeat a command that was not executed, with pauses.
    "rsm.command_deferred" => pub struct CommandDeferred {
        /// The term of the replica.
        pub term: u64,
    }
}
