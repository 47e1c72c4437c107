//! The parameters of the system: the keys of `[system]` in a scenario.

use std::time::Duration;

use sim::check::transactions::{Isolation, Level, Order};

use crate::ShardId;
use crate::variants::{Concurrency, Deadlock, Protocol, Timestamps};

rsm::params! {
    /// The keys of `[system]`.
    pub struct Params {
        /// The number of participants, each of which has a part of the keys: 1 to 100.
        #[schemars(range(min = 1, max = 100))]
        participants: ShardId = 3,
        /// How transactions are committed: `two-phase` or `three-phase`.
        protocol: Protocol = Protocol::TwoPhase,
        /// Concurrency control: `locking` or `snapshot`. Three-phase commit needs `locking`.
        concurrency: Concurrency = Concurrency::Locking,
        /// Deadlock prevention: `wait-die` or `wound-wait`.
        deadlock: Deadlock = Deadlock::WoundWait,
        /// Where timestamps come from: `oracle` or `clocks`. Three-phase commit needs `oracle`.
        timestamps: Timestamps = Timestamps::Oracle,
        /// The greatest error of a wall clock, in either direction; only with `clocks`.
        #[schemars(range(max = 3_600_000))]
        clock_error_ms: u64 = 5,
        /// How long the coordinator waits for votes, and a participant for the coordinator: 10 ms to one minute.
        /// Nothing commits if a request and its reply take longer.
        #[schemars(range(min = 10, max = 60_000))]
        vote_ms: u64 = 1_000,
        /// After this time without a decision a prepared participant is in doubt, and asks for it: 1 ms to one minute.
        #[schemars(range(min = 1, max = 60_000))]
        doubt_ms: u64 = 300,
        /// Cooperative termination: a participant in doubt asks the others when the coordinator does not answer.
        cooperative: bool = true,
        /// A transaction that has done nothing for this long is aborted, in the time of a participant's log.
        #[schemars(range(min = 1, max = 3_600_000))]
        idle_ms: u64 = 5_000,
        /// For how long at least old versions of values are kept for readers.
        #[schemars(range(min = 1, max = 3_600_000))]
        versions_ms: u64 = 5_000,
    }
}

impl Params {
    /// The isolation that clients are promised.
    pub fn level(&self) -> Level {
        match self.concurrency {
            Concurrency::Locking => Isolation::Serializable.with(Order::RealTime),
            Concurrency::Snapshot => Isolation::SnapshotIsolation.with(Order::RealTime),
        }
    }

    pub(crate) fn doubt(&self) -> Duration {
        Duration::from_millis(self.doubt_ms)
    }

    pub(crate) fn vote(&self) -> Duration {
        Duration::from_millis(self.vote_ms)
    }
}
