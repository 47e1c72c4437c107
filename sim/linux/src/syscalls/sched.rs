//! The calls that configure Linux's scheduler: affinity, policies, nice values and I/O priorities. A thread can read
//! back what it has set, but only the seed decides which thread runs.

use std::rc::Rc;

use libc::{SCHED_BATCH, SCHED_FIFO, SCHED_IDLE, SCHED_OTHER, SCHED_RR};

use crate::abi::errno::*;
use crate::abi::{INIT, Ptr, Result, require};
use crate::process::{Process, Scheduling, Thread};

/// The thread that an argument names, where 0 is the caller.
pub(super) fn target(thread: &Thread, id: i32) -> Result<Rc<Thread>> {
    require(id >= 0, EINVAL)?;
    thread.process.table().thread(if id == 0 { thread.id } else { id })
}

/// The parameters of the thread that an argument names. Init has no thread, and keeps the defaults.
pub(super) fn parameters(thread: &Thread, id: i32) -> Result<Scheduling> {
    if id == INIT { Ok(Scheduling::default()) } else { Ok(target(thread, id)?.scheduling.get()) }
}

pub(super) fn sched_yield(thread: &Thread) -> Result<()> {
    thread.cpu.end_slice();
    Ok(())
}

/// sched_getaffinity(2). The system call returns the size of the kernel's mask, which is one word here.
pub(super) fn getaffinity(thread: &Thread, id: i32, len: u32, into: Ptr<u64>) -> Result {
    require(len > 0 && len.is_multiple_of(8), EINVAL)?;
    let target = parameters(thread, id).map_err(|_| ESRCH)?;
    thread.write(into, target.affinity(thread.process.program().cpus))?;
    Ok(size_of::<u64>())
}

pub(super) fn setaffinity(thread: &Thread, id: i32, len: u32, mask: Ptr<u8>) -> Result<()> {
    let bytes = thread.read_bytes(mask, len.min(8) as usize)?;
    let wanted = bytes.iter().rev().fold(0, |mask, byte| mask << 8 | u64::from(*byte));
    let target = target(thread, id).map_err(|_| ESRCH)?;
    // The mask must include a processor that the node has.
    let existing = u64::MAX >> (64 - thread.process.program().cpus);
    require(wanted & existing != 0, EINVAL)?;
    target.scheduling.update(|old| Scheduling { excluded_cpus: !wanted, ..old });
    Ok(())
}

/// A thread is always on the first processor that it may use.
pub(super) fn getcpu(thread: &Thread, cpu: Ptr<u32>, node: Ptr<u32>) -> Result<()> {
    // Linux attempts both stores, even if the first one fails.
    let stored_cpu = thread.write_optional(cpu, thread.affinity().trailing_zeros());
    let stored_node = thread.write_optional(node, 0);
    stored_cpu.and(stored_node)
}

/// The lowest and the highest priority of a policy.
pub(super) fn priorities(policy: i32) -> Result<[i32; 2]> {
    match policy {
        SCHED_OTHER | SCHED_BATCH | SCHED_IDLE | libc::SCHED_DEADLINE => Ok([0, 0]),
        SCHED_FIFO | SCHED_RR => Ok([1, 99]),
        _ => Err(EINVAL),
    }
}

/// sched_setscheduler(2), or sched_setparam(2) if there is no policy.
pub(super) fn setscheduler(thread: &Thread, id: i32, policy: Option<i32>, priority: Ptr<i32>) -> Result<()> {
    require(!priority.is_null() && policy.is_none_or(|policy| policy >= 0), EINVAL)?;
    let priority = thread.read(priority)?;
    let target = target(thread, id)?;
    let policy = policy.unwrap_or(target.scheduling.get().policy);
    let [lowest, highest] = priorities(policy & !libc::SCHED_RESET_ON_FORK)?;
    require((lowest..=highest).contains(&priority), EINVAL)?;
    // Only sched_setattr(2) can pass the parameters of this policy.
    require(policy != libc::SCHED_DEADLINE, EINVAL)?;
    // Only the real-time policies have higher priorities, and they need privileges.
    require(priority == 0, EPERM)?;
    target.scheduling.update(|old| Scheduling { policy, ..old });
    Ok(())
}

pub(super) fn getparam(thread: &Thread, id: i32, into: Ptr<i32>) -> Result<()> {
    require(!into.is_null(), EINVAL)?;
    parameters(thread, id)?;
    // No thread can have a real-time priority.
    thread.write(into, 0)
}

/// The threads that the arguments `which` and `who` of getpriority(2) select. ioprio_get(2) has the same choices, but
/// numbers them from 1.
fn targets(thread: &Thread, which: i32, who: i32) -> Result<Vec<Rc<Thread>>> {
    let table = thread.process.table();
    let own_group = thread.process.relations.group.get();
    let threads_of = |processes: Vec<Rc<Process>>| {
        require(!processes.is_empty(), ESRCH)?;
        Ok(processes.iter().flat_map(|process| process.threads()).collect())
    };
    match which as u32 {
        // On Linux the nice value belongs to a thread, so this selects only one.
        libc::PRIO_PROCESS => Ok(vec![target(thread, who).map_err(|_| ESRCH)?]),
        libc::PRIO_PGRP => threads_of(table.group(if who == 0 { own_group } else { who })),
        libc::PRIO_USER => {
            let user = if who == 0 { thread.credentials().user.real } else { who as u32 };
            threads_of(table.select(|process| process.user.get().real == user))
        }
        _ => Err(EINVAL),
    }
}

/// The parameters of the [`targets`], or those of init.
fn parameters_of_targets(thread: &Thread, which: i32, who: i32) -> Result<Vec<Scheduling>> {
    if (which as u32, who) == (libc::PRIO_PROCESS, INIT) {
        return Ok(vec![parameters(thread, INIT)?]);
    }
    Ok(targets(thread, which, who)?.iter().map(|target| target.scheduling.get()).collect())
}

/// The call returns 20 minus the nice value, so that it is never negative.
pub(super) fn getpriority(thread: &Thread, which: i32, who: i32) -> Result<i32> {
    parameters_of_targets(thread, which, who)?.iter().map(|target| 20 - target.nice).max().ok_or(ESRCH)
}

/// A process without privileges can only raise its nice value.
pub(super) fn setpriority(thread: &Thread, which: i32, who: i32, nice: i32) -> Result<()> {
    let nice = nice.clamp(-20, 19);
    for target in targets(thread, which, who)? {
        require(nice >= target.scheduling.get().nice, EACCES)?;
        target.scheduling.update(|old| Scheduling { nice, ..old });
    }
    Ok(())
}

pub(super) fn ioprio_get(thread: &Thread, which: i32, who: i32) -> Result<i32> {
    parameters_of_targets(thread, which.wrapping_sub(1), who)?.iter().map(|it| it.io_priority).min().ok_or(ESRCH)
}

pub(super) fn ioprio_set(thread: &Thread, which: i32, who: i32, io_priority: i32) -> Result<()> {
    const REAL_TIME: i32 = 1;
    const IDLE: i32 = 3;
    const CLASS_SHIFT: i32 = 13;
    let class = io_priority >> CLASS_SHIFT;
    require((0..=IDLE).contains(&class), EINVAL)?;
    // The real-time class needs privileges.
    require(class != REAL_TIME, EPERM)?;
    for target in targets(thread, which.wrapping_sub(1), who)? {
        target.scheduling.update(|old| Scheduling { io_priority, ..old });
    }
    Ok(())
}

/// membarrier(2). Only one thread runs at a time, so memory is always ordered, and the commands have nothing to do.
pub(super) fn membarrier(command: i32, flags: u32) -> Result<i32> {
    /// The global and the private commands, with and without a serializing instruction, and their registrations.
    const COMMANDS: i32 = 0x7F;
    require(flags == 0 && command & !COMMANDS == 0 && command.count_ones() <= 1, EINVAL)?;
    Ok(if command == libc::MEMBARRIER_CMD_QUERY { COMMANDS } else { 0 })
}
