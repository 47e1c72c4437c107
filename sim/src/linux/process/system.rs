//! The machine that a program sees: the same on every real one.

use crate::api::node;
use crate::linux::descriptors::MAX_DESCRIPTORS;
use crate::linux::errno::*;
use crate::linux::{Result, Thread, require};

/// The memory of a node in bytes, all of it free.
const MEMORY: u64 = 4 << 30;

/// Linux's limit for one call of getrandom(2).
const MAX_RANDOM: usize = (32 << 20) - 1;

/// The soft and the hard limit of each resource. Only that of descriptors has an effect.
pub(crate) struct Limits([[u64; 2]; 16]);

impl Default for Limits {
    fn default() -> Limits {
        let mut limits = [[libc::RLIM_INFINITY; 2]; 16];
        limits[libc::RLIMIT_STACK as usize][0] = loader::STACK as u64;
        limits[libc::RLIMIT_NOFILE as usize] = [MAX_DESCRIPTORS as u64; 2];
        Limits(limits)
    }
}

/// Text in a field of fixed length that ends with a NUL.
fn field<const N: usize>(text: &str) -> [u8; N] {
    std::array::from_fn(|index| text.as_bytes().get(index).copied().filter(|_| index < N - 1).unwrap_or(0))
}

impl Thread {
    pub(crate) fn max_descriptors(&self) -> usize {
        self.process.limits.borrow().0[libc::RLIMIT_NOFILE as usize][0] as usize
    }

    pub(crate) fn prlimit(&self, resource: u32, new: usize, old: usize) -> Result {
        let mut limits = self.process.limits.borrow_mut();
        let limit = limits.0.get_mut(resource as usize).ok_or(EINVAL)?;
        let before = *limit;
        if new != 0 {
            let [soft, hard]: [u64; 2] = self.memory.read(new)?;
            require(soft <= hard, EINVAL).and(require(hard <= before[1], EPERM))?;
            *limit = [soft, hard];
        }
        self.put(old, before)
    }

    pub(crate) fn getrandom(&self, address: usize, len: usize) -> Result {
        let bytes: Vec<u8> = self.random_bytes().take(len.min(MAX_RANDOM)).collect();
        Ok(self.memory.write_bytes(address, &bytes).map(|()| bytes.len())?)
    }

    pub(crate) fn uname(&self, address: usize) -> Result {
        let fields = ["Linux", &node::this().name(), "6.1.0", "#1", "x86_64", "(none)"];
        Ok(self.memory.write(address, fields.map(field::<65>)).map(|()| 0)?)
    }

    pub(crate) fn sysinfo(&self, address: usize) -> Result {
        let uptime = self.clock(libc::CLOCK_BOOTTIME)?.as_secs();
        // After the loads come the total and the free memory; then one process, and the unit.
        Ok(self.memory.write(address, [uptime, 0, 0, 0, MEMORY, MEMORY, 0, 0, 0, 0, 1, 0, 0, 1]).map(|()| 0)?)
    }

    pub(crate) fn sched_getaffinity(&self, len: u32, address: usize) -> Result {
        let cpus = self.process.program.cpus;
        require(len >= 8, EINVAL)?;
        Ok(self.memory.write(address, u64::MAX >> (64 - cpus)).map(|()| 8)?)
    }

    /// Every thread keeps the normal policy, whose only priority is 0.
    pub(crate) fn sched_setscheduler(&self, policy: i32, address: usize) -> Result {
        let priority: u32 = self.memory.read(address)?;
        match (policy, priority) {
            (libc::SCHED_OTHER | libc::SCHED_BATCH | libc::SCHED_IDLE, 0) => Ok(0),
            (libc::SCHED_FIFO | libc::SCHED_RR, 1..=99) => Err(EPERM),
            _ => Err(EINVAL),
        }
    }

    pub(crate) fn prctl(&self, operation: i32, address: usize) -> Result {
        match operation {
            libc::PR_SET_NAME => {
                drop(self.name.replace(String::from_utf8_lossy(&self.memory.read_string(address, 15)?).into()))
            }
            libc::PR_GET_NAME => self.memory.write(address, field::<16>(&self.name.borrow()))?,
            // These concern the parent, core dumps and speed.
            libc::PR_SET_PDEATHSIG | libc::PR_SET_DUMPABLE | libc::PR_SET_TIMERSLACK => {}
            libc::PR_SET_THP_DISABLE | libc::PR_GET_THP_DISABLE => {}
            // As a kernel that does not know the operation.
            _ => return Err(EINVAL),
        }
        Ok(0)
    }
}
