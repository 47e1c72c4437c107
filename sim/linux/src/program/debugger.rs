//! For a [`Sink`](seedbed_core::trace::Sink) that stops at a record: the thread of a program that has caused the
//! record.

use std::path::PathBuf;

use seedbed_core::world::Passthrough;

#[cfg(all(target_os = "linux", target_env = "gnu"))]
use crate::monitor::backtraces;
use crate::process::Thread;

/// A thread of a program, in the middle of a system call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunningThread {
    /// A line that names the thread, and a line for each of the program's frames, innermost first.
    pub backtrace: String,
    /// The executable and its libraries, each with the address at which it is loaded.
    pub objects: Vec<(PathBuf, usize)>,
}

/// The thread whose call the simulator is answering, if there is one. It has no effect on the run.
pub fn running_thread() -> Option<RunningThread> {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if let Some(thread) = Thread::running() {
        let _passthrough = Passthrough::begin();
        let objects = thread.process.memory().space()?.objects();
        let frames = backtraces::show(&backtraces::frames(&thread));
        return Some(RunningThread {
            backtrace: format!("{} of {}{frames}", thread.title(), thread.process.name()),
            objects,
        });
    }
    None
}

/// Raises `SIGTRAP` on the stack of the [`running_thread`], so that a debugger stops there.
/// It has no effect on the run.
pub fn stop_debugger() {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if let Some(thread) = Thread::running()
        && let Some(space) = thread.process.memory().space()
    {
        thread.context().stop_debugger(&space);
    }
}
