//! A setup that ends at a *mark* in the middle of a workload, which is how seeds share the start of a cluster test.
//!
//! Up to the mark, all seeds of `seeds_per_setup` draw from the first of them, so a [snapshot](super::snapshots) can
//! wait there. By then the run is deep inside its phases, which borrow its plan. A continuation therefore adopts only
//! its seed at the mark, and its other inputs after the last phase. The key of the snapshot ensures that the plans are
//! equal.

use seedbed_core::base::seed::Seed;

use super::attempt::fail_as_vacuous;
use super::snapshots::{self, Assignment};
use crate::run::control::Control;
use crate::run::prepare::{Prepared, Run};
use crate::scenario::ScenarioError;

/// Where a run is in relation to its mark.
#[derive(Default)]
pub(in crate::run) enum Mark {
    /// The run shares nothing up to a mark.
    #[default]
    None,
    Ahead,
    /// A continuation has the assignment that it got there.
    Passed(Option<Assignment>),
}

impl Mark {
    pub(in crate::run) fn of(run: &Run<'_>) -> Mark {
        if run.shares_up_to_mark() { Mark::Ahead } else { Mark::None }
    }
}

impl Prepared<'_> {
    /// Leaves a snapshot, and returns the seed of the run as which this process continues. Returns `None` if the run
    /// has no mark ahead.
    pub(in crate::run) fn pass_mark(&self) -> Option<u64> {
        if !matches!(*self.mark.borrow(), Mark::Ahead) {
            return None;
        }
        let assignment = snapshots::at_end_of_setup();
        let seed = assignment.as_ref().map_or(self.run.seed, |assignment| assignment.seed);
        self.injector.set_seed(Seed(seed));
        self.mark.replace(Mark::Passed(assignment));
        Some(seed)
    }

    /// Called after the last phase.
    pub(in crate::run) fn finish_mark(&mut self) -> Result<(), ScenarioError> {
        match self.mark.take() {
            Mark::None | Mark::Passed(None) => {}
            Mark::Passed(Some(assignment)) => self.adopt_inputs(&assignment)?,
            // All seeds of this setup have the same run, which must not count as many.
            Mark::Ahead => fail_as_vacuous(
                "the test ended before the call of `fault_points` or `end_setup` that its scenario expects; \
                 make that call with every seed",
            ),
        }
        Ok(())
    }
}

impl Control<'_> {
    /// Ends the part of the run that seeds share. It has no effect if they share none, or if that has ended already.
    pub fn end_setup(&self) {
        if self.prepared.pass_mark().is_some() {
            self.prepared.injector.leave_marked_setup();
        }
    }
}
