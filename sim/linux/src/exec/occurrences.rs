//! Announces the system calls and the functions of a thread to the triggers that wait for them.

use std::future::pending;

use seedbed_core::api::task;
use seedbed_core::observation::occurrence::{Occurrence, SeenCall};
use seedbed_core::world;

use super::preempt;
use super::slices::Slices;
use crate::abi::Sysno;
use crate::process::Thread;
use crate::syscalls::paths_in;

/// Describes the call that a thread is about to make, if a trigger waits for it. The paths are resolved before the
/// call, because it may close or rename the files that its arguments refer to.
#[cold]
pub(super) fn watched_call(thread: &Thread, call: Sysno, args: [usize; 6]) -> Option<SeenCall> {
    let name = call.name();
    let (is_watched, needs_paths) = world::with(|world| {
        (world.listeners.watch.syscalls.iter().any(|call| call == name), world.listeners.watch.paths)
    });
    // The calls of the dynamic linker depend on the host.
    if !is_watched || thread.is_in_linker() {
        return None;
    }
    let paths = if needs_paths { paths_in(thread, call, args) } else { Vec::new() };
    Some(SeenCall { name, paths })
}

/// Announces an occurrence, and lets a fault that it triggers take effect before the thread goes on. After a crash of
/// the node, it never returns.
pub(super) async fn announce(thread: &Thread, occurrence: Occurrence<'_>, slices: &mut Slices) {
    let (node, faults_before) = world::with(|world| (world.kernel.here(), world.faults.injected));
    world::announce_occurrence(node, occurrence);
    let (is_alive, faults) = world::with(|world| (world.kernel.current.alive, world.faults.injected));
    if !is_alive {
        pending::<()>().await;
    }
    // The occurrence has triggered a fault. A pause takes effect only between two polls of a task, so the thread
    // yields.
    if faults != faults_before {
        preempt::await_end(thread).await;
        task::yield_now().await;
        slices.resume();
    }
}
