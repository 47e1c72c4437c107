//! The signs of life by which a watchdog on another thread tells a slow run from one that hangs.
//!
//! They belong to the process, so they describe a run only in a process that makes one at a time.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};

static HAS_STEPPED: AtomicBool = AtomicBool::new(false);
static IN_SIMULATOR: AtomicU32 = AtomicU32::new(0);
static IN_CHECK: AtomicU32 = AtomicU32::new(0);

/// Notes that the code under test has returned to the simulator.
#[inline(always)]
pub fn step() {
    // Without a watchdog the flag stays set, so runs on parallel threads do not contend for its cache line.
    if !HAS_STEPPED.load(Relaxed) {
        HAS_STEPPED.store(true, Relaxed);
    }
}

/// Whether there has been a step since the last call, or the simulator is busy with work of its own.
pub(crate) fn take() -> bool {
    HAS_STEPPED.swap(false, Relaxed) || IN_SIMULATOR.load(Relaxed) > 0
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
