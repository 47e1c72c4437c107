//! The parameters of the system: the keys of `[system]` in a scenario.

use std::time::Duration;

use crate::scheduler::Policy;

kit::args! {
    /// The keys of `[system]`. The table `dfs` has those of the file system: its `servers` are the masters as well as
    /// the schedulers, and its `clients` submit jobs. The first `chunkservers` machines have chunks.
    pub struct Params {
        /// The file system.
        dfs: dfs::Params = dfs::Params::default(),
        /// The number of machines: 1 to 1,000.
        #[schemars(range(min = 1, max = 1_000))]
        machines: usize = 5,
        /// The last so many machines are workers: 1 to 1,000.
        #[schemars(range(min = 1, max = 1_000))]
        workers: usize = 4,
        /// The interval of a worker's heartbeats: 1 ms to one minute.
        #[schemars(range(min = 1, max = 60_000))]
        report_ms: u64 = 100,
        /// The heartbeat timeout, after which a worker is declared dead. More than `report_ms`.
        #[schemars(range(min = 1, max = 3_600_000))]
        silence_ms: u64 = 600,
        /// How long a worker takes for a record, in microseconds.
        #[schemars(range(max = 60_000_000))]
        record_us: u64 = 200,
        /// A task that takes this percentage of the mean time is a straggler, and gets a backup task; 0 is never.
        /// Backup tasks need two workers.
        #[schemars(range(max = 1_000_000))]
        straggler_percent: u32 = 300,
        /// But not before so many milliseconds.
        #[schemars(range(max = 3_600_000))]
        straggler_ms: u64 = 300,
    }
}

impl Params {
    /// The scheduler's configuration.
    pub fn policy(&self) -> Policy {
        Policy {
            silence: Duration::from_millis(self.silence_ms),
            straggler_percent: self.straggler_percent,
            straggler_least: Duration::from_millis(self.straggler_ms),
        }
    }

    /// The conflict between parameters, if there is one.
    pub fn problem(&self) -> Option<String> {
        let (most, default) = (self.dfs.chunkservers.max(self.workers), Params::default());
        let has_delay = self.straggler_ms != default.straggler_ms;
        let has_percent = ![0, default.straggler_percent].contains(&self.straggler_percent);
        let void = |key, cause| Some(format!("`{key}` has no effect with `{cause}`\nhelp: remove one of the two"));
        self.dfs.problem().or_else(|| match () {
            () if most > self.machines => {
                Some(format!("{most} chunkservers or workers need as many machines, and there are {}", self.machines))
            }
            () if self.silence_ms <= self.report_ms => Some(format!(
                "`silence_ms` is {}, and must be more than `report_ms`, {}: workers would time out between heartbeats",
                self.silence_ms, self.report_ms
            )),
            () if has_delay && self.straggler_percent == 0 => void("straggler_ms", "straggler_percent = 0"),
            () if has_delay && self.workers == 1 => void("straggler_ms", "workers = 1"),
            () if has_percent && self.workers == 1 => void("straggler_percent", "workers = 1"),
            () => None,
        })
    }
}
