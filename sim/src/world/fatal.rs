//! Failures that end the process of a run. No report can follow, so each failure is one line on stderr.

#![allow(unsafe_code)]

use std::fmt::Display;

use super::caller::{caller, caller_of};
use super::{Passing, World, with_if_released};
use crate::base::NodeId;

/// The start of the line with which a run says on stderr why its process ends. The line goes on with the rest of the
/// signature, `]` and an explanation.
pub const FATAL_PREFIX: &str = "fatal[process:";

/// The remedy for reading a clock of the machine.
pub(crate) const CLOCK_HELP: &str =
    "this clock shows the machine's time: use `sim::time::Instant::now` or `sim::time::SystemTime::now`";

impl World {
    /// The running node and task, as the subject of a sentence.
    pub fn describe_running(&self) -> String {
        let current = self.kernel.current;
        if current.node == NodeId::HOST {
            return "the host program".to_owned();
        }
        let name = self.name_of(current.node);
        match self.kernel.spawned_at(current.task) {
            Some(place) => format!("{name}, in the task spawned at {place},"),
            None => format!("{name}, in a destructor,"),
        }
    }
}

/// As [`World::describe_running`], at any moment.
pub(crate) fn running() -> String {
    with_if_released(|world| world.describe_running()).unwrap_or_else(|| "the run".to_owned())
}

/// Writes the reason for the end of the process to stderr, past all locks and buffers.
pub(crate) fn report(signature: &str, text: &str) {
    // Earlier output may have stopped in the middle of a line.
    let line = format!(" \n{FATAL_PREFIX}{signature}] {}\n", text.replace('\n', " "));
    let mut rest = line.as_bytes();
    while !rest.is_empty() {
        // SAFETY: pointer and length are those of a slice.
        match unsafe { libc::write(libc::STDERR_FILENO, rest.as_ptr().cast(), rest.len()) } {
            written @ 1.. => rest = &rest[written as usize..],
            _ => return,
        }
    }
}

/// Reports, and ends the process with code 1 without running any handler.
pub(crate) fn exit(signature: &str, text: &str) -> ! {
    let _passing = Passing::begin();
    report(signature, text);
    // SAFETY: the function has no preconditions.
    unsafe { libc::_exit(1) }
}

/// Ends the process from a signal handler. The line is the running task, `predicate`, and the interrupted source line.
pub(crate) fn exit_interrupted(signature: &str, predicate: &str) -> ! {
    let _passing = Passing::begin();
    exit(signature, &format!("{} {predicate} {}", running(), caller()))
}

/// The run has read a clock that madsim answers with an abort.
#[cold]
pub(super) fn aborts_for_a_clock(text: &str) {
    let _passing = Passing::begin();
    let caller = caller_of(&["/time/system_time.rs"]);
    let text = format!("{} called clock_gettime {caller}: {text}: {CLOCK_HELP}", running());
    report(&caller.signature("clock_gettime"), &text);
}

/// A destructor panicked while another panic was unwinding: the process aborts after this.
#[cold]
pub(super) fn aborts_for_panics(first: &dyn Display, second: &dyn Display) {
    let _passing = Passing::begin();
    let text = format!("{} panicked at {first}; then a destructor panicked while that was unwinding", running());
    report("abort", &format!("{text}, at {second}"));
}
