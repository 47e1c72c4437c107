//! The parameters of the system: the keys of `[system]` in a scenario or a cluster file.

use std::time::Duration;

use seedbed::Time;
use seedbed::check::transactions::{Isolation, Level, Order};
use seedbed::scenario::Diagnostic;

use crate::ShardId;
use crate::variants::{Concurrency, Deadlock, Protocol, Timestamps};

rsm::params! {
    /// The keys of `[system]`. Transactions detect duplicates themselves, so the keys about sessions are errors.
    #[schemars(extend("one_of" = [
        { "servers": 1 },
        { "servers": 1, "spares": 0 },
        { "servers": 3, "spares": { "one_of": [0, 0, 1] } },
        { "servers": 3, "spares": 0 },
        // Three-phase commit is safe only while messages take less than its timeouts.
        { "protocol": "three-phase", "servers": 1, "vote_timeout": "400ms", "doubt_timeout": "200ms" },
    ]))]
    pub struct Params {
        /// The number of participants, each of which has a part of the keys: 1 to 100.
        #[schemars(range(min = 1, max = 100))]
        #[schemars(extend("limits" = [1, 4]))]
        participants: ShardId = 3,
        /// How transactions are committed: `two-phase` or `three-phase`.
        protocol: Protocol = Protocol::TwoPhase,
        /// Concurrency control: `locking` or `snapshot`. Three-phase commit needs `locking`.
        #[schemars(extend("one_of" = ["locking", "snapshot"]))]
        concurrency: Concurrency = Concurrency::Locking,
        /// Deadlock prevention: `wait-die` or `wound-wait`.
        #[schemars(extend("one_of" = ["wait-die", "wound-wait"]))]
        deadlock: Deadlock = Deadlock::WoundWait,
        /// Where timestamps come from: `oracle` or `clocks`. Three-phase commit needs `oracle`.
        #[schemars(extend("one_of" = ["oracle", "oracle", "clocks"]))]
        timestamps: Timestamps = Timestamps::Oracle,
        /// The greatest error of a wall clock, in either direction; only with `clocks`.
        #[schemars(extend("maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["1ms", "100ms"]))]
        clock_error: Time = Time::from_millis(30),
        /// How long the coordinator waits for votes, and a participant for the coordinator: 10 ms to one minute.
        /// Nothing commits if a request and its reply take longer.
        #[schemars(extend("minDuration" = "10ms", "maxDuration" = "1m"))]
        #[schemars(extend("limits" = ["300ms", "1s"]))]
        vote_timeout: Time = Time::from_secs(1),
        /// After this time without a decision a prepared participant is in doubt, and asks for it: 1 ms to one minute.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1m"))]
        #[schemars(extend("limits" = ["10ms", "300ms"]))]
        doubt_timeout: Time = Time::from_millis(300),
        /// Cooperative termination: a participant in doubt asks the others when the coordinator does not answer. Only
        /// with `two-phase`.
        #[schemars(extend("chance" = 0.7))]
        cooperative: bool = true,
        /// A transaction that has done nothing for this long is aborted, in the time of a participant's log.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["1500ms", "5s"]))]
        idle_timeout: Time = Time::from_secs(5),
        /// For how long at least old versions of values are kept for readers; only with `two-phase`.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["20ms", "5s"]))]
        version_retention: Time = Time::from_secs(5),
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
    pub(super) fn conflict(&self) -> Option<Diagnostic> {
        let default = Params::default();
        let is_three_phase = self.protocol == Protocol::ThreePhase;
        let sessions = |of: &Params| (of.session_timeout, of.max_sessions, of.client_session_timeout);
        Some(if is_three_phase && (self.concurrency, self.timestamps) != (Concurrency::Locking, Timestamps::Oracle) {
            Diagnostic::error("three-phase commit needs `concurrency = \"locking\"` and `timestamps = \"oracle\"`")
        } else if is_three_phase && self.replicas() > 1 {
            Diagnostic::error(
                "three-phase commit needs `servers = 1` without `spares`: its participants are \
                 single servers that crash",
            )
        } else if is_three_phase && !self.cooperative {
            Diagnostic::error(
                "`cooperative = false` has no effect on three-phase commit, whose participants \
                 always ask each other",
            )
            .help("remove it")
        } else if is_three_phase && self.version_retention != default.version_retention {
            Diagnostic::error("`version_retention` has no effect on three-phase commit, which collects no garbage")
                .help("remove it")
        } else if self.timestamps == Timestamps::Oracle && self.clock_error != default.clock_error {
            Diagnostic::error("`clock_error` has no effect with a timestamp oracle")
                .help("set `timestamps = \"clocks\"`, or remove it")
        } else if sessions(self) != sessions(&default) {
            Diagnostic::error(
                "`session_timeout`, `max_sessions` and `client_session_timeout` have no effect: \
                 transactions open no sessions",
            )
            .help("remove them; `idle_timeout` ends an idle transaction")
        } else if !self.raft.noop {
            Diagnostic::error("transactions need `raft.noop = true`: a new coordinator waits for an entry of its term")
        } else {
            return None;
        })
    }

    pub(crate) fn doubt(&self) -> Duration {
        self.doubt_timeout.duration()
    }

    pub(crate) fn vote(&self) -> Duration {
        self.vote_timeout.duration()
    }
}
