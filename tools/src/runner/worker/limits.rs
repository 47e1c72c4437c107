//! The limits of a run, which only a worker process can enforce.

use std::time::Duration;

/// The limits that were asked for; `None` stands for the default.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Limits {
    /// The real time of a run.
    pub timeout: Option<Duration>,
    /// The address space of a worker.
    pub memory: Option<Memory>,
}

/// The memory limit of a worker, in bytes; `None` for no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Memory(pub Option<u64>);

/// The default limit on the real time of a run. Runs take milliseconds, and slow runs on a busy machine take seconds.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// The default memory limit of a worker: far more than a run needs, and less than a machine has. Only Linux counts
/// address space in a way that makes a limit useful.
const DEFAULT_MEMORY: Memory = Memory(if cfg!(target_os = "linux") { Some(4 << 30) } else { None });

impl Limits {
    /// How long a run may take.
    pub(crate) fn run_time(&self) -> Duration {
        self.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// How much memory a run may take, if there is a limit.
    pub(crate) fn memory_bytes(&self) -> Option<u64> {
        self.memory.unwrap_or(DEFAULT_MEMORY).0
    }
}
