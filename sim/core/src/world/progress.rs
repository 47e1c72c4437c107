//! The signs of life by which a watchdog on another thread tells a slow run from one that hangs.
//!
//! They belong to the process, so they describe a run only in a process that makes one at a time.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};

use super::context;

static HAS_STEPPED: AtomicBool = AtomicBool::new(false);
static IN_SIMULATOR: AtomicU32 = AtomicU32::new(0);
static IN_CHECK: AtomicU32 = AtomicU32::new(0);

/// Whose code the thread of a run is executing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// The simulator's or the driver's, between two tasks.
    Simulator,
    /// Native code under test: a task or a destructor.
    UnderTest,
    /// The instructions of a program, or the loader's between two of them.
    Program,
    /// The simulator's on behalf of a program, for the system call with this name or for another trap.
    Trap(Option<&'static str>),
}

/// Notes whose code runs from now on, and returns the previous value.
#[inline(always)]
pub fn switch_to(work: Work) -> Work {
    context(|context| context.work.replace(work))
}

/// Whose code is running.
pub fn work() -> Work {
    context(|context| context.work.get())
}

/// Notes that a piece of work has ended. Returns whether the watchdog has looked since the last step, in which case the
/// caller owes it a [sample](super::World::sample).
#[inline(always)]
#[must_use]
pub fn step() -> bool {
    // Without a watchdog the flag stays set, so runs on parallel threads do not contend for its cache line.
    let is_first = !HAS_STEPPED.load(Relaxed);
    if is_first {
        HAS_STEPPED.store(true, Relaxed);
    }
    is_first
}

/// Whether there has been a step since the last call.
pub(crate) fn take() -> bool {
    HAS_STEPPED.swap(false, Relaxed)
}

/// Whether the simulator is busy with work of its own.
pub(crate) fn is_in_simulator() -> bool {
    IN_SIMULATOR.load(Relaxed) > 0
}

/// Whether a check is reading the history.
pub(crate) fn is_in_check() -> bool {
    IN_CHECK.load(Relaxed) > 0
}

/// Marks work that may take seconds without a step, and for which the code under test is not to blame.
pub struct Busy(&'static AtomicU32);

impl Busy {
    /// Work of the simulator, such as reading debug information.
    pub fn in_simulator() -> Busy {
        Busy::begin(&IN_SIMULATOR)
    }

    /// The work of a check.
    pub fn in_check() -> Busy {
        Busy::begin(&IN_CHECK)
    }

    fn begin(count: &'static AtomicU32) -> Busy {
        count.fetch_add(1, Relaxed);
        Busy(count)
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}
