//! The resource limits of a process: see getrlimit(2). Only the limit of descriptors has an effect.

use std::cell::Cell;

use crate::abi::Result;
use crate::abi::errno::EINVAL;

/// The most descriptors of a process.
const MAX_DESCRIPTORS: u64 = 1 << 16;

/// The number of resources that Linux limits.
const RESOURCES: usize = 16;

/// The soft and the hard limit of each resource.
pub(crate) struct Limits([Cell<[u64; 2]>; RESOURCES]);

impl Default for Limits {
    fn default() -> Limits {
        let mut limits = [[libc::RLIM_INFINITY; 2]; RESOURCES];
        limits[libc::RLIMIT_STACK as usize] = [platform::loader::STACK as u64, libc::RLIM_INFINITY];
        limits[libc::RLIMIT_NOFILE as usize] = [MAX_DESCRIPTORS; 2];
        Limits(limits.map(Cell::new))
    }
}

impl Limits {
    /// The soft and the hard limit of a resource.
    pub(crate) fn of(&self, resource: u32) -> Result<&Cell<[u64; 2]>> {
        self.0.get(resource as usize).ok_or(EINVAL)
    }

    pub(crate) fn max_descriptors(&self) -> usize {
        let [soft, _] = self.0[libc::RLIMIT_NOFILE as usize].get();
        soft as usize
    }
}
