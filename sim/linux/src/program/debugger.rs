//! Helpers for a [`Sink`](seedbed_core::trace::Sink) that stops at a record, and wants to inspect the program thread
//! that caused it.

use seedbed_core::programs::RunningThread;
use seedbed_core::world::Passthrough;

use crate::monitor::backtraces;
use crate::process::Thread;

/// Returns the thread whose system call the simulator is currently handling, if any. The call does not affect the run.
pub fn running_thread() -> Option<RunningThread> {
    let thread = Thread::running()?;
    let _passthrough = Passthrough::begin();
    let objects = thread.process.memory().space()?.objects();
    let frames = backtraces::show(&backtraces::frames(&thread));
    Some(RunningThread { backtrace: format!("{} of {}{frames}", thread.title(), thread.process.name()), objects })
}

/// Raises `SIGTRAP` on the stack of the [`running_thread`], so that a debugger stops there. The call does not affect
/// the run.
pub fn stop_debugger() {
    if let Some(thread) = Thread::running()
        && let Some(space) = thread.process.memory().space()
    {
        thread.context().stop_debugger(&space);
    }
}
