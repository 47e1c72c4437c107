//! The limits of a run, which only a worker process can enforce.

use std::time::Duration;

use anyhow::{Context, Result};
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit, setrlimit};
use serde::{Deserialize, Serialize};

/// The limits that were asked for; `None` stands for the default.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Limits {
    /// The CPU time of a run, and of each of its crash images.
    pub timeout: Option<Duration>,
    /// The memory of a worker.
    pub memory: Option<Memory>,
}

/// The memory limit of a worker, in bytes; 0 for no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Memory(pub u64);

/// The default limit on the CPU time of a run. Most runs take milliseconds, and slow ones take seconds.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// The default memory limit of a worker: far more than a run needs, and less than a machine has. Only Linux counts
/// memory in a way that makes a limit useful.
const DEFAULT_MEMORY: Memory = Memory(if cfg!(target_os = "linux") { 4 << 30 } else { 0 });

impl Limits {
    /// These limits, and those of `other` in place of the defaults.
    pub(crate) fn or(self, other: Limits) -> Limits {
        Limits { timeout: self.timeout.or(other.timeout), memory: self.memory.or(other.memory) }
    }

    /// How much CPU time a run may take.
    pub(crate) fn run_time(&self) -> Duration {
        self.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// How much memory a run may take, if there is a limit.
    pub(crate) fn memory_bytes(&self) -> Option<u64> {
        Some(self.memory.unwrap_or(DEFAULT_MEMORY).0).filter(|&bytes| bytes > 0)
    }
}

/// The limit of the machine that a worker may reach before its own limit of `bytes`, as the shell names it.
pub(super) fn tighter_limit_of_machine(bytes: Option<u64>) -> Option<&'static str> {
    let is_below = |limit: u64| limit != RLIM_INFINITY && bytes.is_none_or(|bytes| limit < bytes);
    // Addresses that are only reserved count for the first limit, so it has no safe size. A worker raises the second
    // up to its hard value if it has a limit of its own.
    if getrlimit(Resource::RLIMIT_AS).is_ok_and(|(soft, _)| soft != RLIM_INFINITY) {
        Some("ulimit -v")
    } else {
        let (soft, hard) = getrlimit(Resource::RLIMIT_DATA).ok()?;
        is_below(if bytes.is_some() { hard } else { soft }).then_some("ulimit -d")
    }
}

/// Limits the private writable mappings of this process. A limit on its address space would also count what programs
/// only reserve, which is gigabytes.
///
/// # Errors
///
/// If the operating system refuses.
pub(crate) fn limit_memory(bytes: u64) -> Result<()> {
    let (_, hard) = getrlimit(Resource::RLIMIT_DATA).context("cannot read the memory limit")?;
    setrlimit(Resource::RLIMIT_DATA, bytes.min(hard), bytes.min(hard)).context("cannot limit the memory")
}
