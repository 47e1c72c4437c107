//! The resource limits of a process: see getrlimit(2).

use std::cell::Cell;
use std::time::Duration;

use libc::{RLIM_INFINITY, RLIMIT_CPU};

use crate::abi::errno::{EINVAL, EPERM};
use crate::abi::types::Rlimit;
use crate::abi::{Result, require};

/// The most descriptors of a process.
const MAX_DESCRIPTORS: u64 = 1 << 16;

/// The most signals and timers that a process may have queued.
const MAX_QUEUED_SIGNALS: u64 = 1 << 14;

/// The number of resources that Linux limits.
pub(crate) const RESOURCES: u32 = 16;

#[derive(Clone)]
pub(crate) struct Limits([Cell<Rlimit>; RESOURCES as usize]);

impl Default for Limits {
    fn default() -> Limits {
        let both = |limit| Rlimit { soft: limit, hard: limit };
        Limits(std::array::from_fn(|resource| {
            Cell::new(match resource as u32 {
                libc::RLIMIT_STACK => Rlimit { soft: loader::STACK as u64, hard: RLIM_INFINITY },
                libc::RLIMIT_CORE => Rlimit { soft: 0, hard: RLIM_INFINITY },
                libc::RLIMIT_NOFILE => both(MAX_DESCRIPTORS),
                libc::RLIMIT_SIGPENDING => both(MAX_QUEUED_SIGNALS),
                libc::RLIMIT_NICE | libc::RLIMIT_RTPRIO => both(0),
                _ => both(RLIM_INFINITY),
            })
        }))
    }
}

impl Limits {
    pub(crate) fn get(&self, resource: u32) -> Result<Rlimit> {
        self.0.get(resource as usize).map(Cell::get).ok_or(EINVAL)
    }

    /// A process without privileges cannot raise a hard limit.
    pub(crate) fn set(&self, resource: u32, limit: Rlimit) -> Result<()> {
        let before = self.get(resource)?;
        require(limit.soft <= limit.hard, EINVAL)?;
        require(limit.hard <= before.hard, EPERM)?;
        self.0[resource as usize].set(limit);
        Ok(())
    }

    #[inline]
    pub(crate) fn soft(&self, resource: u32) -> u64 {
        self.0[resource as usize].get().soft
    }

    pub(crate) fn max_descriptors(&self) -> usize {
        self.soft(libc::RLIMIT_NOFILE) as usize
    }

    /// The signal that a process gets for having used this much processor time. As on Linux, each `SIGXCPU` raises the
    /// soft limit by a second.
    pub(super) fn charge_cpu(&self, used: Duration) -> Option<i32> {
        let limit = &self.0[RLIMIT_CPU as usize];
        let Rlimit { soft, hard } = limit.get();
        if used.as_secs() >= hard {
            return Some(libc::SIGKILL);
        }
        if used.as_secs() >= soft {
            limit.set(Rlimit { soft: soft + 1, hard });
            return Some(libc::SIGXCPU);
        }
        None
    }
}
