//! Repeats the failures that a single run cannot tell from something harmless.
//!
//! - A *presumed deadlock* is a test that has stayed blocked for long while other threads or nodes ran. It is repeated
//!   with a higher limit, which is called its *patience*, since the test may only be waiting for a long job.
//! - A *stall* suspends one thread for a long time. A failure after a stall is repeated without it. If the seed then
//!   passes, the failure is normally only a warning.

use std::ops::ControlFlow;
use std::slice;

use anyhow::Result;
use seedbed::existing_tests::is_test_hang;
use seedbed::system::Excuse;
use seedbed::{FailureKind, Outcome, Report};
use seedbed_tools::seam::{PATIENCE, Run, death, is_presumed_deadlock};

use super::driver::TestDriver;
use super::runs::{Runs, failure_of, has_bug, has_failed};
use super::suite::{Case, LONGEST_PREEMPTION};

/// The limit on the work of a blocked test when a presumed deadlock is repeated.
const RAISED_PATIENCE: u64 = 8 * PATIENCE;

impl TestDriver<'_> {
    /// Repeats the presumed deadlocks with more patience. A repetition that is not stuck refutes the deadlock, and
    /// replaces its run. The first repetition that is stuck again confirms all remaining deadlocks.
    ///
    /// Returns true if there were presumed deadlocks, and all of them were refuted.
    pub(super) fn refute_deadlocks(&self, case: Case<'_>, runs: &mut Runs<'_>) -> Result<bool> {
        // Normally the repetition has no limit. But a real deadlock then takes the whole of `--timeout` if another
        // thread keeps running, such as a ticker. If most passing runs need little work, a raised limit is ample, and
        // avoids that wait.
        let usually_passes_quickly = 2 * runs.passed_quickly > runs.passed;
        let patience = if usually_passes_quickly { Some(RAISED_PATIENCE) } else { None };
        let patient = Case { patience, ..case };
        let is_stuck = |kind: &FailureKind| kind.is_deadlock() || kind.is_liveness() || kind.is_limit();

        let mut has_refuted = false;
        while let Some(index) = runs.failed.iter().position(is_presumed_deadlock)
            && !runs.is_deadlock_confirmed
        {
            let presumed = &runs.failed[index];
            let again = self.run_once(patient.with_stall_of(presumed), presumed.seed)?;
            if is_presumed_deadlock(&again) || again.failure.as_ref().is_some_and(|failure| is_stuck(&failure.kind)) {
                runs.is_deadlock_confirmed = true;
                runs.has_outlasted_timeout = failure_of(&again).kind.is_limit();
                return Ok(false);
            }

            // A certain hang may follow the long job that was taken for one, so it replaces its run too.
            runs.is_deadlock_confirmed = again.failure.as_ref().is_some_and(|failure| is_test_hang(&failure.kind));

            has_refuted = true;
            runs.excuse(Excuse::LongWait, 1);
            runs.replace_failed(index, again);
            // The repetition may have failed in another way, after a stall.
            self.repeat_without_stalls(patient, runs)?;
        }
        Ok(has_refuted && !runs.is_deadlock_confirmed)
    }

    /// Repeats each seed that has failed after a stall, to learn whether the failure remains without that.
    pub(super) fn repeat_without_stalls(&self, case: Case<'_>, runs: &mut Runs<'_>) -> Result<()> {
        let stalled = std::mem::take(&mut runs.awaiting_repetition);
        let repeated = self.repeat(case.without_stall(), &stalled)?;
        for (stalled, repeated) in stalled.into_iter().zip(repeated) {
            // A presumed deadlock does not show that the stall is needless, because it may yet be refuted.
            if has_failed(&repeated) && !is_presumed_deadlock(&repeated) {
                runs.settle(repeated);
            } else if case.settings.is_strict || self.fails_with_preemption(case, &stalled)? {
                runs.passed += 1;
                runs.failed.push(stalled);
            } else {
                runs.need_stall.push(stalled);
                runs.settle(repeated);
            }
        }
        Ok(())
    }

    /// Whether a run has the same failure with an ordinary preemption in place of its stall.
    fn fails_with_preemption(&self, case: Case<'_>, stalled: &Report) -> Result<bool> {
        let preempted = self.run_once(Case { stall: Some(LONGEST_PREEMPTION), ..case }, stalled.seed)?;
        Ok(has_bug(&preempted, &failure_of(stalled).identity))
    }

    /// Runs the seeds of some reports with another case, up to the first that hangs or reaches a limit. Each further
    /// seed would probably take the whole of `--timeout` too.
    fn repeat(&self, case: Case<'_>, reports: &[Report]) -> Result<Vec<Report>> {
        let mut repeated = Vec::new();
        if reports.is_empty() {
            return Ok(repeated);
        }
        let runs = Vec::from_iter(reports.iter().map(|report| Run { scenario: 0, seed: report.seed }));
        self.batch.run(slice::from_ref(&self.task(case)?), &runs, |_, report| {
            let report = *report.expect("the scenario is valid");
            let has_no_verdict = report.outcome == Outcome::Unknown && !report.is_only_vacuous();
            let is_futile = death::is_death(&report) || has_no_verdict;
            repeated.push(report);
            if is_futile { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(repeated)
    }
}
