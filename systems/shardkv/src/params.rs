//! The parameters of the system: the keys of `[system]` in a scenario or a cluster file.

use std::time::Duration;

use kv::store;
use seedbed::Time;
use seedbed::scenario::Diagnostic;

use crate::load::Policy;
use crate::shard::Limits;
use crate::{Gid, ShardId};

rsm::params! {
    /// The keys of `[system]`. Sessions belong to shards: `session_timeout` and `max_sessions` are those of one shard.
    /// `client_session_timeout` concerns only the sessions that operators and groups have with the controller.
    #[schemars(extend("one_of" = [
        { "servers": 1 },
        { "servers": 3, "spares": 0 },
        { "servers": 3, "spares": { "one_of": [0, 1] } },
    ]))]
    pub struct Params {
        /// The number of groups: 1 to 1,000.
        #[schemars(range(min = 1, max = 1_000))]
        #[schemars(extend("limits" = [2, 4]))]
        groups: Gid = 3,
        /// The number of groups in the first configuration: those with the lowest numbers, or all groups if there are
        /// fewer. At least 1.
        #[schemars(range(min = 1, max = 1_000))]
        #[schemars(extend("limits" = [1, 3]))]
        joined: Gid = 2,
        /// The number of shards: 1 to 10,000.
        #[schemars(range(min = 1, max = 10_000))]
        #[schemars(extend("limits" = [1, 12]))]
        shards: ShardId = 8,
        /// The number of operators, which act at the same time: 1 to 100.
        #[schemars(range(min = 1, max = 100))]
        #[schemars(extend("limits" = [1, 3]))]
        operators: usize = 1,
        /// The expansion factor of snapshots in percent: see
        /// [`Options::expansion_percent`](rsm::Options::expansion_percent).
        #[schemars(range(max = 1_000_000))]
        #[schemars(extend("limits" = [20, 300]))]
        expansion_percent: usize = 100,
        /// The most bytes of a value.
        #[schemars(range(max = 1_073_741_824))]
        #[schemars(extend("limits" = [120, 65_536]))]
        max_value: usize = 64 << 10,
        /// The most bytes of all keys and values of a shard.
        #[schemars(range(max = 1_073_741_824))]
        #[schemars(extend("limits" = [300, 1_048_576]))]
        max_bytes: usize = 4 << 20,
        /// The bytes of a shard that move in one message, at least one key: 1 to 524,288.
        #[schemars(range(min = 1, max = 524_288))]
        #[schemars(extend("limits" = [1, 4_000]))]
        chunk_bytes: usize = 4_000,
        /// How long a group pauses after each such message.
        #[schemars(extend("maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["0s", "20ms"]))]
        chunk_pause: Time = Time::ZERO,
        /// How often a group asks for the next configuration: every 1 ms to one minute.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1m"))]
        #[schemars(extend("limits" = ["5ms", "100ms"]))]
        poll_interval: Time = Time::from_millis(100),
        /// How often a group reports its load; `"0s"` is never.
        #[schemars(extend("maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["100ms", "1s"]))]
        report_interval: Time = Time::from_millis(500),
        /// The most shards that the controller moves by load within a minute; 0 is none. It needs reports.
        #[schemars(extend("one_of" = [0, 1, 3, 20]))]
        moves_per_minute: usize = 0,
        /// The controller begins to move shards by load only when a group has at least this load, in percent of the
        /// mean load.
        #[schemars(range(max = 1_000_000))]
        #[schemars(extend("limits" = [110, 150]))]
        hysteresis_percent: u64 = 130,
    }
}

impl Params {
    /// Explains a parameter that another one leaves without effect, if there is one.
    pub(super) fn conflict(&self) -> Option<Diagnostic> {
        let default = Params::default();
        let balances = self.moves_per_minute > 0;
        Some(if balances && self.report_interval == Time::ZERO {
            Diagnostic::error("`moves_per_minute` has no effect, since `report_interval = \"0s\"` reports no load")
                .help("remove one of them")
        } else if balances && self.groups == 1 {
            Diagnostic::error("`moves_per_minute` has no effect with one group").help("raise `groups`")
        } else if !balances && self.hysteresis_percent != default.hysteresis_percent {
            Diagnostic::error("`hysteresis_percent` has no effect without moves by load")
                .help("set `moves_per_minute`, or remove it")
        } else if self.snapshot_bytes == 0 && self.expansion_percent != default.expansion_percent {
            Diagnostic::error("`expansion_percent` has no effect, since `snapshot_bytes = 0` makes no snapshots")
                .help("remove one of them")
        } else if self.max_value != default.max_value && self.max_value > self.max_bytes {
            Diagnostic::error("`max_value` has no effect above `max_bytes`, which limits a whole shard")
                .help("lower it, or remove it")
        } else if !self.raft.noop {
            Diagnostic::error(
                "shards need `raft.noop = true`: a new leader adopts no configuration before it \
                 has an entry of its term",
            )
        } else {
            return None;
        })
    }

    pub(crate) fn limits(&self) -> Limits {
        Limits {
            store: store::Limits { value: self.max_value, total: self.max_bytes },
            idle: self.session_timeout.duration(),
            sessions: self.max_sessions,
        }
    }

    pub(crate) fn policy(&self) -> Policy {
        Policy { moves_per_minute: self.moves_per_minute, hysteresis_percent: self.hysteresis_percent }
    }

    pub(crate) fn poll(&self) -> Duration {
        self.poll_interval.duration()
    }
}
