//! The parameters of the system: the keys of `[system]` in a scenario.

use std::time::Duration;

use sim::check::transactions::{Isolation, Level, Order};

use crate::ShardId;
use crate::variants::{Concurrency, Deadlock, Protocol, Timestamps};

rsm::params! {
    /// The keys of `[system]`. Transactions detect duplicates themselves, so the keys about sessions are errors.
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
        clock_error_ms: u64 = 30,
        /// How long the coordinator waits for votes, and a participant for the coordinator: 10 ms to one minute.
        /// Nothing commits if a request and its reply take longer.
        #[schemars(range(min = 10, max = 60_000))]
        vote_ms: u64 = 1_000,
        /// After this time without a decision a prepared participant is in doubt, and asks for it: 1 ms to one minute.
        #[schemars(range(min = 1, max = 60_000))]
        doubt_ms: u64 = 300,
        /// Cooperative termination: a participant in doubt asks the others when the coordinator does not answer. Only
        /// with `two-phase`.
        cooperative: bool = true,
        /// A transaction that has done nothing for this long is aborted, in the time of a participant's log.
        #[schemars(range(min = 1, max = 3_600_000))]
        idle_ms: u64 = 5_000,
        /// For how long at least old versions of values are kept for readers; only with `two-phase`.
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

    /// Explains a parameter that another one excludes or leaves without effect, if there is one.
    pub(super) fn conflict(&self) -> Option<&'static str> {
        let (default, is_three_phase) = (Params::default(), self.protocol == Protocol::ThreePhase);
        let sessions = |of: &Params| (of.session_idle_ms, of.max_sessions, of.client_session_ms);
        Some(if is_three_phase && (self.concurrency, self.timestamps) != (Concurrency::Locking, Timestamps::Oracle) {
            "three-phase commit needs `concurrency = \"locking\"` and `timestamps = \"oracle\"`"
        } else if is_three_phase && self.replicas() > 1 {
            "three-phase commit needs `servers = 1` without `spares`: its participants are single servers that crash"
        } else if is_three_phase && !self.cooperative {
            "`cooperative = false` has no effect on three-phase commit, whose participants always ask each other\n\
             help: remove it"
        } else if is_three_phase && self.versions_ms != default.versions_ms {
            "`versions_ms` has no effect on three-phase commit, which collects no garbage\nhelp: remove it"
        } else if self.timestamps == Timestamps::Oracle && self.clock_error_ms != default.clock_error_ms {
            "`clock_error_ms` has no effect with a timestamp oracle\nhelp: set `timestamps = \"clocks\"`, or remove it"
        } else if sessions(self) != sessions(&default) {
            "`session_idle_ms`, `max_sessions` and `client_session_ms` have no effect: transactions open no sessions\n\
             help: remove them; `idle_ms` ends an idle transaction"
        } else if !self.raft.noop {
            "transactions need `raft.noop = true`: a new coordinator waits for an entry of its term"
        } else {
            return None;
        })
    }

    pub(crate) fn doubt(&self) -> Duration {
        Duration::from_millis(self.doubt_ms)
    }

    pub(crate) fn vote(&self) -> Duration {
        Duration::from_millis(self.vote_ms)
    }
}
