//! What the servers report beside [`raft::events`].

seedbed::event! {
    /// A server acknowledged a client's command as committed.
    "raft.acked" => pub struct Acked {
        /// The index of the command's entry.
        pub index: u64,
        /// The hash of the command.
        pub hash: u64,
    }
}
