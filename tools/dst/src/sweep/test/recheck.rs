//! Repeats the failures that a single run cannot tell from something harmless.
//!
//! - A hang may be a *spin loop* that waits for another thread, which the simulator cannot preempt. The seeds are
//!   repeated with a breakpoint in that loop.
//! - A *presumed deadlock* is a test that has stayed blocked for long while other threads ran. It is repeated with a
//!   higher limit, which is called its *patience*, since the test may only be waiting for a long job.
//! - A *stall* suspends one thread for a long time. A failure after a stall is repeated without it. If the seed then
//!   passes, the failure is normally only a warning.

use std::ops::ControlFlow;
use std::slice;

use anyhow::Result;
use seedbed::system::Excuse;
use seedbed::{FailureKind, Outcome, ProcessEnd, Report};

use super::driver::{Search, TestDriver};
use super::suite::Case;
use super::tally::{TestTally, failure_of, has_failed};
use crate::analysis::work::{PATIENCE, is_presumed_deadlock};
use crate::exec::worker::{Run, death};

/// The most loops of one test that are given breakpoints after a hang. Finding each takes `--timeout`.
const MAX_SPIN_LOOPS: usize = 4;

/// The limit on the work of a blocked test when a presumed deadlock is repeated.
const RAISED_PATIENCE: u64 = 8 * PATIENCE;

impl TestDriver<'_> {
    /// If a seed has hung in a spin loop, repeats all seeds up to the end of the round with a breakpoint in that loop.
    ///
    /// The new runs replace the tally of the search. They may hang in another loop, which is then treated likewise.
    pub(super) fn break_spin_loops(&self, search: &mut Search<'_>, round: usize) -> Result<()> {
        while let Some(site) = search.tally.failed.iter().find_map(spin_loop)
            && search.spin_loops.len() < MAX_SPIN_LOOPS
        {
            // A breakpoint changes the runs of all seeds, so it could hide a bug that another seed has found. In that
            // case the runs so far are kept, and only their hangs are dropped.
            let has_other_bug = self.has_bug_besides_spin_loops(search)?;
            if has_other_bug {
                search.tally.failed.retain(|report| spin_loop(report).is_none());
                search.tally.excuse(Excuse::SpinLoop, 1);
                break;
            }

            let mut spin_loops = search.spin_loops.clone();
            spin_loops.push(site);
            let mut tally = TestTally::default();
            self.run_round(Case { spin_loops: &spin_loops, ..search.case }, round, &mut tally)?;

            // If the loop does not end even with the breakpoint, the run reaches a limit and has no verdict. The
            // original hang tells the user more, so the old tally is kept.
            if tally.unknown.is_some() {
                break;
            }
            search.spin_loops = spin_loops;
            search.tally = tally;
        }
        Ok(())
    }

    /// Whether a seed has failed in another way. A seed that has needed its stall is repeated, and counts if an
    /// ordinary preemption makes it fail too.
    fn has_bug_besides_spin_loops(&self, search: &Search<'_>) -> Result<bool> {
        if search.tally.failed.iter().any(|report| spin_loop(report).is_none()) {
            return Ok(true);
        }
        let case = Case { spin_loops: &search.spin_loops, ..search.case };
        let failed = self.fail_with_preemption(case, &search.tally.need_stall, has_failed)?;
        Ok(failed.is_some())
    }

    /// Repeats the presumed deadlocks with more patience. A repetition that is not stuck refutes the deadlock, and
    /// replaces its run in the tally. The first repetition that is stuck again confirms all remaining deadlocks.
    ///
    /// Returns true if the tally had presumed deadlocks, and all of them were refuted.
    pub(super) fn refute_deadlocks(&self, case: Case<'_>, tally: &mut TestTally) -> Result<bool> {
        // Normally the repetition has no limit. But a real deadlock then takes the whole of `--timeout` if another
        // thread keeps running, such as a ticker. If most passing runs need little work, a raised limit is ample, and
        // avoids that wait.
        let usually_passes_quickly = 2 * tally.passed_quickly > tally.passed;
        let patience = if usually_passes_quickly { Some(RAISED_PATIENCE) } else { None };
        let patient = Case { patience, ..case };
        let is_stuck = |kind: &FailureKind| kind.is_deadlock() || kind.is_liveness() || kind.is_limit();

        let mut has_refuted = false;
        while let Some(index) = tally.failed.iter().position(is_presumed_deadlock)
            && !tally.is_deadlock_confirmed
        {
            let presumed = &tally.failed[index];
            let again = self.run_once(patient.with_stall_of(presumed), presumed.seed)?;
            if again.failure.as_ref().is_some_and(|failure| is_stuck(&failure.kind)) {
                tally.is_deadlock_confirmed = true;
                return Ok(false);
            }

            has_refuted = true;
            tally.failed.remove(index);
            tally.excuse(Excuse::LongWait, 1);
            tally.record(again);
            // The repetition may have failed in another way, after a stall.
            self.repeat_without_stalls(patient, tally)?;
        }
        Ok(has_refuted)
    }

    /// Repeats each seed that has failed after a stall, to learn whether the failure remains without that.
    pub(super) fn repeat_without_stalls(&self, case: Case<'_>, tally: &mut TestTally) -> Result<()> {
        let stalled = std::mem::take(&mut tally.awaiting_repetition);
        let runs = Vec::from_iter(stalled.iter().map(|report| Run { scenario: 0, seed: report.seed }));
        if runs.is_empty() {
            return Ok(());
        }

        let task = self.task(case.without_stall())?;
        self.batch.run(slice::from_ref(&task), &runs, |index, report| {
            let first = stalled[index].clone();
            let report = report.expect("the scenario is valid");
            // If this run has hung or reached a limit, each further seed would probably take the whole of `--timeout`
            // too.
            let has_no_verdict = report.outcome == Outcome::Unknown && !report.is_only_vacuous();
            let is_futile = death::is_death(&report) || has_no_verdict;
            tally.add_repetition(first, *report);
            if is_futile { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
    }
}

/// The location of the loop in which a failing run has hung, if a breakpoint there might end the hang.
fn spin_loop(report: &Report) -> Option<String> {
    match &failure_of(report).kind {
        FailureKind::Process(ProcessEnd::Hang { spin_loop, .. }) => spin_loop.clone(),
        _ => None,
    }
}
