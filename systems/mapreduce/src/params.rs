//! The parameters of the system: the keys of `[system]` in a scenario or a cluster file.

use seedbed::Time;
use seedbed::scenario::Diagnostic;

use crate::scheduler::Policy;

kit::args! {
    /// The keys of `[system]`. The table `dfs` has those of the file system: its `servers` are the masters as well as
    /// the schedulers, and its `clients` submit jobs. The first `chunkservers` machines have chunks.
    pub struct Params {
        /// The file system.
        // Jobs are expensive, so a swarm has few clients and small chunks. Each worker needs sessions of its own.
        #[schemars(extend("one_of" = [{
            "servers": { "one_of": [1, 1, 1, 3] },
            "spares": 0,
            "max_sessions": 10_000,
            "clients": { "one_of": [1, 1, 2] },
            "chunkservers": { "one_of": [3, 4] },
            "chunk_bytes": { "one_of": [256, 512] },
            "block_bytes": 64,
        }]))]
        dfs: dfs::Params = dfs::Params::default(),
        /// The number of machines: 1 to 1,000.
        #[schemars(range(min = 1, max = 1_000))]
        #[schemars(extend("limits" = [4, 7]))]
        machines: usize = 5,
        /// The last so many machines are workers: 1 to 1,000.
        #[schemars(range(min = 1, max = 1_000))]
        #[schemars(extend("limits" = [1, 4]))]
        workers: usize = 4,
        /// The interval of a worker's heartbeats: 1 ms to one minute.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1m"))]
        #[schemars(extend("limits" = ["60ms", "100ms"]))]
        report_interval: Time = Time::from_millis(100),
        /// The heartbeat timeout, after which a worker is declared dead. More than `report_interval`.
        #[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["200ms", "600ms"]))]
        heartbeat_timeout: Time = Time::from_millis(600),
        /// How long a worker takes for a record.
        #[schemars(extend("maxDuration" = "1m"))]
        #[schemars(extend("limits" = ["0s", "1ms"]))]
        record_time: Time = Time::from_micros(200),
        /// A task that takes this percentage of the mean time is a straggler, and gets a backup task; 0 is never.
        /// Backup tasks need two workers.
        #[schemars(range(max = 1_000_000))]
        #[schemars(extend("one_of" = [0, 200, 300, 500]))]
        straggler_percent: u32 = 300,
        /// A task is no straggler before it has run for this long. A worker is slow if a fetch from it takes longer.
        #[schemars(extend("maxDuration" = "1h"))]
        #[schemars(extend("limits" = ["20ms", "300ms"]))]
        straggler_delay: Time = Time::from_millis(300),
    }
}

impl Params {
    /// The scheduler's configuration.
    pub fn policy(&self) -> Policy {
        Policy {
            silence: self.heartbeat_timeout.duration(),
            straggler_percent: self.straggler_percent,
            straggler_least: self.straggler_delay.duration(),
        }
    }

    /// The conflict between parameters, if there is one.
    pub fn problem(&self) -> Option<Diagnostic> {
        let most = self.dfs.chunkservers.max(self.workers);
        let default = Params::default();
        let has_delay = self.straggler_delay != default.straggler_delay;
        let has_percent = ![0, default.straggler_percent].contains(&self.straggler_percent);
        let void = |key, cause| {
            Some(Diagnostic::error(format!("`{key}` has no effect with `{cause}`")).help("remove one of the two"))
        };
        self.dfs.problem().or_else(|| {
            if most > self.machines {
                Some(Diagnostic::error(format!(
                    "{most} chunkservers or workers need as many machines, and there are {}",
                    self.machines
                )))
            } else if self.heartbeat_timeout <= self.report_interval {
                Some(Diagnostic::error(format!(
                    "`heartbeat_timeout` is {}, and must be more than `report_interval`, {}: workers \
                 would time out between heartbeats",
                    self.heartbeat_timeout, self.report_interval
                )))
            } else if has_delay && self.straggler_percent == 0 {
                void("straggler_delay", "straggler_percent = 0")
            } else if has_delay && self.workers == 1 {
                void("straggler_delay", "workers = 1")
            } else if has_percent && self.workers == 1 {
                void("straggler_percent", "workers = 1")
            } else {
                None
            }
        })
    }
}
