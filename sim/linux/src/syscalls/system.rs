//! The machine that a program sees: the same on every real one.

use std::mem::offset_of;

use seedbed_core::api::node;

use crate::abi::errno::*;
use crate::abi::{Result, require};
use crate::process::Thread;

/// The memory of a node in bytes, all of it free.
const MEMORY: u64 = 4 << 30;

/// Linux's limit for one call of getrandom(2).
const MAX_RANDOM: usize = (32 << 20) - 1;

/// Text in a field of fixed length that ends with a NUL.
fn field<const N: usize>(text: &str) -> [u8; N] {
    std::array::from_fn(|index| text.as_bytes().get(index).copied().filter(|_| index < N - 1).unwrap_or(0))
}

pub(super) fn prlimit(thread: &Thread, resource: u32, new: usize, old: usize) -> Result {
    let limit = thread.process.limits.of(resource)?;
    let before @ [_, hard_before] = limit.get();
    if new != 0 {
        let [soft, hard]: [u64; 2] = thread.memory.read(new)?;
        require(soft <= hard, EINVAL)?;
        require(hard <= hard_before, EPERM)?;
        limit.set([soft, hard]);
    }
    thread.write_optional(old, before)
}

pub(super) fn getrandom(thread: &Thread, address: usize, len: usize) -> Result {
    let bytes: Vec<u8> = thread.random_bytes().take(len.min(MAX_RANDOM)).collect();
    Ok(thread.memory.write_bytes(address, &bytes).map(|()| bytes.len())?)
}

pub(super) fn uname(thread: &Thread, address: usize) -> Result {
    let fields = ["Linux", &node::this().name(), "6.1.0", "#1", "x86_64", "(none)"];
    Ok(thread.memory.write(address, fields.map(field::<65>)).map(|()| 0)?)
}

pub(super) fn sysinfo(thread: &Thread, address: usize) -> Result {
    let word = |offset: usize| offset / size_of::<u64>();
    let mut info = [0; size_of::<libc::sysinfo>() / size_of::<u64>()];
    info[word(offset_of!(libc::sysinfo, uptime))] = thread.clock(libc::CLOCK_BOOTTIME)?.as_secs();
    info[word(offset_of!(libc::sysinfo, totalram))] = MEMORY;
    info[word(offset_of!(libc::sysinfo, freeram))] = MEMORY;
    info[word(offset_of!(libc::sysinfo, procs))] = 1;
    info[word(offset_of!(libc::sysinfo, mem_unit))] = 1;
    thread.memory.write(address, info)?;
    Ok(0)
}

pub(super) fn sched_getaffinity(thread: &Thread, len: u32, address: usize) -> Result {
    let cpus = thread.process.program.cpus;
    require(len >= 8, EINVAL)?;
    Ok(thread.memory.write(address, u64::MAX >> (64 - cpus)).map(|()| 8)?)
}

/// Every thread keeps the normal policy, whose only priority is 0.
pub(super) fn sched_setscheduler(thread: &Thread, policy: i32, address: usize) -> Result {
    let priority: u32 = thread.memory.read(address)?;
    match (policy, priority) {
        (libc::SCHED_OTHER | libc::SCHED_BATCH | libc::SCHED_IDLE, 0) => Ok(0),
        (libc::SCHED_FIFO | libc::SCHED_RR, 1..=99) => Err(EPERM),
        _ => Err(EINVAL),
    }
}

pub(super) fn prctl(thread: &Thread, operation: i32, address: usize) -> Result {
    match operation {
        libc::PR_SET_NAME => {
            let name = thread.memory.read_string(address, 15)?;
            thread.name.replace(String::from_utf8_lossy(&name).into());
        }
        libc::PR_GET_NAME => thread.memory.write(address, field::<16>(&thread.name.borrow()))?,
        // These concern the parent, core dumps and speed.
        libc::PR_SET_PDEATHSIG | libc::PR_SET_DUMPABLE | libc::PR_SET_TIMERSLACK => {}
        libc::PR_SET_THP_DISABLE | libc::PR_GET_THP_DISABLE => {}
        // As a kernel that does not know the operation.
        _ => return Err(EINVAL),
    }
    Ok(0)
}
