//! How much work a run of a test has done, and the deadlocks that are presumed because of it.

use seedbed::Report;
use seedbed::existing_tests::{PATIENCE_ENDED, is_test_hang};

/// The work for which a test may stay blocked while other threads run, before it is presumed to be deadlocked. Work is
/// counted in events and hits of breakpoints, and this much takes nearly a second of CPU time.
pub const PATIENCE: u64 = 200_000;

/// The [`work`] that is charged for starting a run. It is low enough that a trivial test gets all default seeds even
/// with the smallest budget.
pub const STARTUP_WORK: u64 = 1_000;

/// A measure of the CPU time of a run that is the same on every host. It omits pure computation, which the simulator
/// does not count.
pub fn work(report: &Report) -> u64 {
    STARTUP_WORK + report.events + report.programs.breakpoint_hits
}

/// Whether a run may have been reported as a deadlock, or as the hang of a cluster test, only because the test stayed
/// blocked for [`PATIENCE`] while other threads ran. Such a test may just be waiting for a long job.
pub fn is_presumed_deadlock(report: &Report) -> bool {
    report.failure.as_ref().is_some_and(|failure| {
        let is_presumed_hang = is_test_hang(&failure.kind) && report.counters.contains_key(PATIENCE_ENDED);
        is_presumed_hang || (failure.kind.is_deadlock() && work(report) >= PATIENCE)
    })
}
