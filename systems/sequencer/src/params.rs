//! The parameters of the system: the keys of `[system]` in a scenario or a cluster file.

use seedbed::Time;

rsm::params! {
    /// The keys of `[system]`.
    pub struct Params {
        /// The size of the log at which a snapshot is due, in percent of the last snapshot.
        #[schemars(range(max = 10_000))]
        #[schemars(extend("limits" = [10, 350]))]
        expansion_percent: usize = 100,
        /// The pause between two commands of the leader's own task. With `"0s"` the task ends after one command.
        #[schemars(extend("maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["30ms", "1500ms"]))]
        heartbeat_interval: Time = Time::ZERO,
        /// The longest pause of two further tasks on each server, which call the replica and watch its leadership
        /// whether it leads or not. With `"0s"` there are no such tasks.
        #[schemars(extend("maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["200ms", "1500ms"]))]
        caller_pause: Time = Time::ZERO,
    }
}
