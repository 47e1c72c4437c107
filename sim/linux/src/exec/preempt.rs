//! The fault `preempt`, which takes one thread off its processor for much longer than the scheduler would.

use std::future::poll_fn;
use std::task::{Poll, Waker};

use seedbed_core::world;

use crate::monitor::backtraces;
use crate::process::Thread;

/// If a `preempt` fault is pending on this node, suspends the thread until that fault is undone. `site` tells the trace
/// where the thread is, as in `before linkat`.
pub(super) async fn await_end(thread: &Thread, site: &str) {
    let node = world::with(|world| world.kernel.here());
    let Some(fault) = world::with(|world| world.preemptions.forced.pending(node)) else { return };
    world::with(|world| world.effects.preempted += 1);
    backtraces::record_preemption(thread, None, Some(site));
    let poll_end = |waker: &Waker| world::with(|world| world.preemptions.forced.poll_end(node, fault, waker));
    // Another thread may end the process meanwhile.
    poll_fn(|cx| if thread.task.has_exited() { Poll::Ready(()) } else { poll_end(cx.waker()) }).await;
}
