//! The parameters of the system: the keys of `[system]` in a scenario.

rsm::params! {
    /// The keys of `[system]`.
    pub struct Params {
        /// The size of the log at which a snapshot is due, in percent of the last snapshot.
        #[schemars(range(max = 10_000))]
        expansion_percent: usize = 100,
        /// The pause between two commands of the leader's own task. With 0 the task ends after one command.
        #[schemars(range(max = 3_600_000))]
        heartbeat_ms: u64 = 0,
        /// The longest pause of two further tasks on each server, which call the replica and watch its leadership
        /// whether it leads or not. With 0 there are no such tasks.
        #[schemars(range(max = 3_600_000))]
        callers_ms: u64 = 0,
    }
}
