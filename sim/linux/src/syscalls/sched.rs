//! The settings of Linux's scheduler. A thread can read back what it has set, but the seed alone decides who runs.

use std::rc::Rc;

use libc::{SCHED_BATCH, SCHED_FIFO, SCHED_IDLE, SCHED_OTHER, SCHED_RR};

use crate::abi::errno::*;
use crate::abi::{Ptr, Result, USER, require};
use crate::process::{Process, Scheduling, Thread};

/// The thread that an argument names, where 0 is the caller.
pub(super) fn target(thread: &Thread, id: i32) -> Result<Rc<Thread>> {
    require(id >= 0, EINVAL)?;
    thread.process.table().thread(if id == 0 { thread.id } else { id })
}

pub(super) fn sched_yield(thread: &Thread) -> Result<()> {
    thread.cpu.end_slice();
    Ok(())
}

pub(super) fn getaffinity(thread: &Thread, id: i32, len: u32, into: Ptr<u64>) -> Result {
    require(len > 0 && len.is_multiple_of(8), EINVAL)?;
    thread.write(into, target(thread, id).map_err(|_| ESRCH)?.affinity()).map(|()| size_of::<u64>())
}

pub(super) fn setaffinity(thread: &Thread, id: i32, len: u32, mask: Ptr<u8>) -> Result<()> {
    let bytes = thread.read_bytes(mask, len.min(8) as usize)?;
    let wanted = bytes.iter().rev().fold(0, |mask, byte| mask << 8 | u64::from(*byte));
    let target = target(thread, id).map_err(|_| ESRCH)?;
    require(wanted << (64 - thread.process.program().cpus) != 0, EINVAL)?;
    target.scheduling.update(|old| Scheduling { excluded_cpus: !wanted, ..old });
    Ok(())
}

/// A thread is always on the first processor that it may use.
pub(super) fn getcpu(thread: &Thread, cpu: Ptr<u32>, node: Ptr<u32>) -> Result<()> {
    thread.write_optional(cpu, thread.affinity().trailing_zeros()).and(thread.write_optional(node, 0))
}

/// The lowest and the highest priority of a policy.
pub(super) fn priorities(policy: i32) -> Result<[i32; 2]> {
    match policy {
        SCHED_OTHER | SCHED_BATCH | SCHED_IDLE | libc::SCHED_DEADLINE => Ok([0, 0]),
        SCHED_FIFO | SCHED_RR => Ok([1, 99]),
        _ => Err(EINVAL),
    }
}

/// Sets the priority, and the policy if one is given. The policies for real time need privileges.
pub(super) fn setscheduler(thread: &Thread, id: i32, policy: Option<i32>, priority: Ptr<i32>) -> Result<()> {
    require(!priority.is_null() && policy.is_none_or(|policy| policy >= 0), EINVAL)?;
    let (priority, target) = (thread.read(priority)?, target(thread, id)?);
    let policy = policy.unwrap_or(target.scheduling.get().policy);
    let [lowest, highest] = priorities(policy & !libc::SCHED_RESET_ON_FORK)?;
    require((lowest..=highest).contains(&priority) && policy != libc::SCHED_DEADLINE, EINVAL)?;
    require(priority == 0, EPERM)?;
    target.scheduling.update(|old| Scheduling { policy, ..old });
    Ok(())
}

pub(super) fn getparam(thread: &Thread, id: i32, into: Ptr<i32>) -> Result<()> {
    require(!into.is_null(), EINVAL).and(target(thread, id)).and_then(|_| thread.write(into, 0))
}

/// The threads that the first two arguments of getpriority(2) name. Those of ioprio_get(2) count from 1.
fn targets(thread: &Thread, which: i32, who: i32) -> Result<Vec<Rc<Thread>>> {
    let (table, own_group) = (thread.process.table(), thread.process.relations.group.get());
    let threads_of = |processes: Vec<Rc<Process>>| {
        require(!processes.is_empty(), ESRCH).map(|()| processes.iter().flat_map(|it| it.threads()).collect())
    };
    match which as u32 {
        libc::PRIO_PROCESS => Ok(vec![target(thread, who).map_err(|_| ESRCH)?]),
        libc::PRIO_PGRP => threads_of(table.group(if who == 0 { own_group } else { who })),
        libc::PRIO_USER => threads_of(table.select(|_| [0, USER].contains(&(who as u32)))),
        _ => Err(EINVAL),
    }
}

/// The call returns 20 minus the nice value, so that it is never negative.
pub(super) fn getpriority(thread: &Thread, which: i32, who: i32) -> Result<i32> {
    targets(thread, which, who)?.iter().map(|target| 20 - target.scheduling.get().nice).max().ok_or(ESRCH)
}

/// A process without privileges can only raise its nice value.
pub(super) fn setpriority(thread: &Thread, which: i32, who: i32, nice: i32) -> Result<()> {
    let nice = nice.clamp(-20, 19);
    targets(thread, which, who)?.iter().try_for_each(|target| {
        require(nice >= target.scheduling.get().nice, EACCES)?;
        target.scheduling.update(|old| Scheduling { nice, ..old });
        Ok(())
    })
}

pub(super) fn ioprio_get(thread: &Thread, which: i32, who: i32) -> Result<i32> {
    targets(thread, which.wrapping_sub(1), who)?.iter().map(|it| it.scheduling.get().io_priority).min().ok_or(ESRCH)
}

pub(super) fn ioprio_set(thread: &Thread, which: i32, who: i32, io_priority: i32) -> Result<()> {
    const REAL_TIME: i32 = 1;
    const IDLE: i32 = 3;
    let class = io_priority >> 13;
    require((0..=IDLE).contains(&class), EINVAL).and(require(class != REAL_TIME, EPERM))?;
    for target in targets(thread, which.wrapping_sub(1), who)? {
        target.scheduling.update(|old| Scheduling { io_priority, ..old });
    }
    Ok(())
}

/// One thread runs at a time, so each call is a barrier for all of them.
pub(super) fn membarrier(command: i32, flags: u32) -> Result<i32> {
    /// The global and the private commands, with and without a serializing instruction, and their registrations.
    const COMMANDS: i32 = 0x7F;
    require(flags == 0 && command & !COMMANDS == 0 && command.count_ones() <= 1, EINVAL)?;
    Ok(if command == libc::MEMBARRIER_CMD_QUERY { COMMANDS } else { 0 })
}
