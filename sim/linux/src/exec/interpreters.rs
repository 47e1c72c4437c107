//! Switches the threads of an interpreter between two bytecodes.
//!
//! Such threads take turns with a global lock, and one that waits asks the holder to yield only after a timeout.
//! Computation takes no virtual time, so that would never happen by itself. The jumps that dispatch the bytecodes are
//! therefore sites, and a preemption there lets the timeout expire.
//!
//! CPython's timeout is 5 ms, and a node can afford only a few preemptions of that length. So its wait is ended early,
//! which has the same effect as a smaller `sys.setswitchinterval` (`take_gil` in CPython 3.11).

use std::time::Duration;

use loader::AddressSpace;
use seedbed_core::api::{task, time};
use seedbed_core::kernel::{Site, SiteKind};
use seedbed_core::trace::digest::hash_bytes;
use seedbed_core::world;

use super::slices::Slices;
use crate::process::Thread;
use crate::process::memory::VirtualMemory;

/// Handles the hit of the dispatch with this name.
pub(super) fn hit_dispatch(thread: &Thread, memory: &VirtualMemory, slices: &mut Slices, name: &str) {
    let process = &thread.process;
    // The preemptions that a node can afford must not be wasted while all other threads wait anyway.
    if process.blocked_threads() + 1 == process.thread_count() {
        return;
    }
    let runtime = memory.space().and_then(|space| space.python_runtime(thread.context().instruction()));
    let kind = if runtime.is_some() { SiteKind::Bytecode } else { SiteKind::Own };
    if let (Some(lasts), Some(runtime)) = (slices.hit(thread, Site { name, kind }), runtime) {
        let futexes = process.futexes.clone();
        let id = process.id;
        task::spawn(async move {
            // A thread that has just been woken needs a moment to begin its wait.
            time::sleep(Duration::from_nanos(lasts / 2)).await;
            futexes.expire(id, &runtime);
        });
    }
}

/// Sets the breakpoints at the jumps that dispatch bytecodes, because the process is about to get another thread.
pub(super) fn prepare_for_thread(thread: &Thread, memory: &VirtualMemory) {
    if thread.process.thread_count() == 1 {
        world::with(|world| world.preemptions.renew_bytecode_allowance(world.kernel.here()));
    }
    arm(memory);
}

/// Sets those breakpoints again after some system calls, since their hits may have been used up long before a race.
/// The chance falls with the number of `calls` that the thread has made beside others, which bounds the cost. With
/// one other thread, it is 1 for the first four calls, 1/2 for the next four, and so on.
pub(super) fn after_call(thread: &Thread, memory: &VirtualMemory, calls: &mut u64) {
    let others = thread.process.thread_count().saturating_sub(1) as u64;
    if others > 0 && memory.space().is_some_and(|space| space.has_dispatches()) {
        *calls += 1;
        // The steps differ between seeds. A draw would also change with a reseeding, and renumber the listed hits.
        if hash_bytes(&thread.cpu.steps.get().to_le_bytes()).is_multiple_of((*calls * others).div_ceil(4)) {
            arm(memory);
        }
    }
}

fn arm(memory: &VirtualMemory) {
    // If the host denies this, the run has ended.
    _ = memory.change("mprotect", AddressSpace::arm_dispatches);
}
