//! The limits of a run, which only a worker process can enforce.

use std::time::Duration;

use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit};
use serde::{Deserialize, Serialize};

/// The limits that were asked for; `None` stands for the default.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Limits {
    /// The CPU time of a run, and of each of its crash states.
    pub timeout: Option<Duration>,
    /// The memory of a worker.
    pub memory: Option<Memory>,
}

/// The memory limit of a worker, in bytes; 0 for no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Memory(pub u64);

/// The default limit on the CPU time of a run. Most runs take milliseconds, and slow ones take seconds.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);
/// The default memory limit of a worker: far more than a run needs, and less than a host has. Only Linux counts
/// memory in a way that makes a limit useful.
const DEFAULT_MEMORY: Memory = Memory(if cfg!(target_os = "linux") { 4 << 30 } else { 0 });

impl Limits {
    /// These limits, with each unset one taken from `other`.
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

/// The shell command for the resource limit that may have made an allocation fail, if one is set. `RLIMIT_AS` and
/// `RLIMIT_DATA` also count address space that is only reserved, so even a large value may be the cause.
pub(super) fn limit_of_host() -> Option<&'static str> {
    let is_set = |resource| getrlimit(resource).is_ok_and(|(soft, _)| soft != RLIM_INFINITY);
    let limits = [(Resource::RLIMIT_AS, "ulimit -v"), (Resource::RLIMIT_DATA, "ulimit -d")];
    limits.into_iter().find(|(resource, _)| is_set(*resource)).map(|(_, name)| name)
}

/// The memory that a process uses, in bytes, if the operating system reports it. Addresses that it has only reserved
/// do not count, and neither do the pages of files, which the kernel can drop.
pub(super) fn memory_in_use(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let bytes = |key: &str| {
        let kib = status.lines().find_map(|line| line.strip_prefix(key))?.trim().strip_suffix(" kB")?;
        Some(kib.parse::<u64>().ok()? << 10)
    };
    Some(["RssAnon:", "RssShmem:", "VmSwap:"].into_iter().filter_map(bytes).sum())
}
