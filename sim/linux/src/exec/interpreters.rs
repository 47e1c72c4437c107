//! Switches between the threads of an interpreter such as CPython, at the boundary of two bytecodes.
//!
//! These threads take turns holding a global lock. A thread that waits for the lock asks the holder to yield only after
//! a timeout. In the simulator, computation takes no virtual time, so that timeout would never expire by itself.
//!
//! A *dispatch* is a jump with which the interpreter goes on to the next bytecode. The loader sets breakpoints on
//! dispatches, which makes them [sites](Site) at which a thread can be preempted. Virtual time passes during such a
//! preemption, and so the timeout can expire. A breakpoint is removed after a limited number of hits, and must then be
//! *armed* again.
//!
//! CPython's timeout is 5 ms. The total time of a node's preemptions is limited by an *allowance*, which has room for
//! only a few of that length. So the simulator ends the wait early, which has the same effect as a smaller
//! `sys.setswitchinterval` (`take_gil` in CPython 3.11).

use std::time::Duration;

use loader::AddressSpace;
use seedbed_core::api::{task, time};
use seedbed_core::kernel::{Site, SiteKind};
use seedbed_core::trace::digest::hash_bytes;
use seedbed_core::world;

use super::slices::Slices;
use crate::process::Thread;
use crate::process::memory::VirtualMemory;

/// How quickly the chance falls that a system call arms the breakpoints again. It is 1 for a thread's first four calls,
/// 1/2 for the next four, then 1/3, and so on. With N other threads, each call counts N times.
const CALLS_PER_STAGE: u64 = 4;

/// Handles the hit of the dispatch with this name.
pub(super) fn hit_dispatch(thread: &Thread, memory: &VirtualMemory, slices: &mut Slices, name: &str) {
    let process = &thread.process;
    // The preemptions that a node can afford must not be wasted while all other threads wait anyway.
    if process.blocked_threads() + 1 == process.thread_count() {
        return;
    }

    // The addresses of CPython's global state, which includes its lock. Other interpreters have `None`.
    let python_state = memory.space().and_then(|space| space.python_runtime(thread.context().instruction()));
    let kind = if python_state.is_some() { SiteKind::Bytecode } else { SiteKind::Own };
    let preemption = slices.hit(thread, Site { name, kind });
    let Some(preemption_ns) = preemption else { return };
    let Some(python_state) = python_state else { return };

    // The waits for the lock expire halfway through the preemption. They cannot expire at once, because a thread that
    // has just been woken needs a moment to begin its wait.
    let futexes = process.futexes.clone();
    let process_id = process.id;
    task::spawn(async move {
        time::sleep(Duration::from_nanos(preemption_ns / 2)).await;
        futexes.expire(process_id, &python_state);
    });
}

/// Arms the breakpoints of the dispatches, because the process is about to get another thread.
pub(super) fn prepare_for_thread(thread: &Thread, memory: &VirtualMemory) {
    if thread.process.thread_count() == 1 {
        world::with(|world| world.preemptions.renew_bytecode_allowance(world.kernel.here()));
    }
    arm(memory);
}

/// Arms the breakpoints again after some system calls, since their hits may have been used up long before a race.
///
/// `calls` counts the calls that the thread has made while its process had other threads. The chance falls as that
/// number grows, which bounds the cost.
pub(super) fn after_call(thread: &Thread, memory: &VirtualMemory, calls: &mut u64) {
    let others = thread.process.thread_count().saturating_sub(1) as u64;
    if others == 0 || !memory.space().is_some_and(|space| space.has_dispatches()) {
        return;
    }
    *calls += 1;

    // A shrunk run names each preemption by a count, such as the 17th hit of a dispatch. These counts depend on when
    // the breakpoints are armed, so that must not change when the run continues with new random draws. Hence the
    // decision uses a hash of the work that the thread has done, which still differs between seeds.
    let pseudorandom = hash_bytes(&thread.cpu.steps.get().to_le_bytes());
    let one_in = (*calls * others).div_ceil(CALLS_PER_STAGE);
    if pseudorandom.is_multiple_of(one_in) {
        arm(memory);
    }
}

fn arm(memory: &VirtualMemory) {
    // If the host denies the mprotect(2) that this needs, `change` has already ended the run with an error.
    _ = memory.change("mprotect", AddressSpace::arm_dispatches);
}
