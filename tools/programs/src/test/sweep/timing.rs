//! Recognizes a test that fails only because computation takes no virtual time, such as one that times a loop.
//!
//! Its seeds are repeated with `real_cpu_time`, under which computation takes as long as on the host. These runs cannot
//! be replayed, so they never make a test pass: they only take the blame off it.

use anyhow::Result;
use seedbed::existing_tests::is_test_failure;
use seedbed::{Outcome, Report};
use seedbed_tools::seam::death;

use super::driver::TestDriver;
use super::runs::{Runs, failure_of, has_bug, has_timeout};
use super::suite::{Case, Sharing};

/// The number of seeds that must all pass with real CPU time, while most of them fail without it. If that time only
/// shuffled the schedule, a race would be misjudged less than once in a thousand times.
const SEEDS: u64 = 10;

impl TestDriver<'_> {
    /// Whether most seeds of a test fail in the same way, and pass if computation takes time.
    pub(super) fn times_a_computation(&self, case: Case<'_>, runs: &Runs<'_>) -> Result<bool> {
        let first = &runs.failed[0];
        let identity = &failure_of(first).identity;
        let are_alike = runs.failed.iter().all(|report| has_bug(report, identity) && may_need_time(report));
        if !are_alike || 2 * runs.failed.len() <= runs.seeds || case.sharing == Sharing::UntilFaultPoint {
            return Ok(false);
        }

        // An ordinary failure remains in the first of these runs, and costs no other.
        let case = case.without_stall();
        let mut without_bug = 0;
        for seed in (0..SEEDS).map(|nth| first.seed.wrapping_add(nth)) {
            if self.batch.stop.is_interrupted()
                || self.run_once(Case { has_real_cpu_time: true, ..case }, seed)?.outcome != Outcome::Pass
            {
                return Ok(false);
            }
            let is_known_to_fail = runs.failed.iter().any(|report| report.seed == seed);
            if !is_known_to_fail && !has_bug(&self.run_once(case, seed)?, identity) {
                without_bug += 1;
            }
            if 2 * without_bug >= SEEDS {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Whether the lack of time could explain the failure of a run. A deadlock or a data race is a bug at any speed, and a
/// timeout only comes sooner if computation takes time. A fault is a likelier cause of anything but an assertion.
fn may_need_time(report: &Report) -> bool {
    let kind = &failure_of(report).kind;
    let is_bug_at_any_speed = kind.is_deadlock() || kind.is_sanitizer_report() || death::is_death(report);
    (report.faults.is_empty() || is_test_failure(kind)) && !is_bug_at_any_speed && !has_timeout(report)
}
