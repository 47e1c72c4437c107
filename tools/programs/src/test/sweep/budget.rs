//! Decides how many seeds a test gets, in total and in each round.
//!
//! Unless the user gives `--seeds` or `--for`, the limit is counted in [*work*](seedbed_tools::seam::work), a measure of
//! CPU time that is the same on every host. A test therefore gets the same seeds on a fast host and on a slow one.
//!
//! The tests of a suite take turns in *rounds*: each gets 3 seeds, then up to 10, 30 and 100, so that a failure that is
//! easy to find appears early.
//!
//! The *start* of a run is the part before its first choice of a thread schedule, such as the loading of an
//! interpreter. A long start is executed only once for [`SEEDS_PER_START`] seeds, which *share* it.

use std::ops::RangeInclusive;
use std::time::Instant;

use program_systems::test::runner::Runner;
use seedbed_tools::seam::{STARTUP_WORK, SeedSet, is_presumed_deadlock};

use super::driver::TestDriver;
use super::runs::Runs;
use super::suite::{Case, SEEDS_PER_START, Sharing};

/// The default number of seeds.
const SEEDS: u64 = 100;

/// Without `--seeds`, the tests of a suite share this much work. A test gets no further seed once it has used its
/// share. A unit of work takes about 4 µs of CPU time, so this is about 20 s.
const SUITE_WORK: u64 = 5_000_000;

/// The bounds on the share of one test, which correspond to 0.8 s and 10 s.
const WORK_PER_TEST: RangeInclusive<u64> = 200_000..=2_500_000;

/// The number of runs that must all fail before a feature that is not simulated is accepted as their cause. A real bug
/// that fails four seeds in five is then misjudged once in a hundred times.
const RUNS_FOR_UNSUPPORTED: usize = 20;

/// The number that suffices instead once a test has used up its work.
const RUNS_FOR_UNSUPPORTED_OVER_BUDGET: usize = 5;

/// The number of seeds for a test with one thread and no random values. It is more than one, because even such a test
/// sees the number of processors and the time.
const SEEDS_WITHOUT_CHOICE: usize = 3;

/// The number of different starts that the default seeds have if they share them.
const STARTS: usize = SEEDS as usize / SEEDS_PER_START as usize;

/// The number of seeds that a test has had after each of the first rounds. Each later round has [`SEEDS`] more.
const SEEDS_AFTER_ROUND: [u64; 4] = [SEEDS_WITHOUT_CHOICE as u64, 10, 30, SEEDS];

/// If this many seeds seem to be deadlocked and none has passed, the test is probably just long.
const RUNS_FOR_PRESUMPTION: usize = 6;

impl TestDriver<'_> {
    /// The seeds that a test may get.
    pub(super) fn seeds(&self) -> SeedSet {
        let usual = self.usual_seeds();
        if self.request.seeds.is_none() && self.deadline.is_some() { usual.continued() } else { usual }
    }

    /// The seeds that a test may get if there is no deadline.
    pub(super) fn usual_seeds(&self) -> SeedSet {
        let first = self.request.first_seed();
        self.request.seeds.clone().unwrap_or_else(|| (first..first + SEEDS).into())
    }

    /// The seeds that have not been run yet.
    pub(super) fn remaining_seeds(&self, runs: &Runs<'_>) -> SeedSet {
        self.seeds().slice(runs.seeds as u64..u64::MAX)
    }

    /// The work that one case may do without `--seeds`.
    fn budget(&self) -> u64 {
        (SUITE_WORK / self.cases.max(1) as u64).clamp(*WORK_PER_TEST.start(), *WORK_PER_TEST.end())
    }

    /// Whether the runs so far have done less work than the budget allows.
    pub(super) fn is_within_budget(&self, case: Case<'_>, runs: &Runs<'_>) -> bool {
        // Each run is charged for its start. If ten seeds share a start, nine of these charges are refunded.
        let charged_for_starts = if case.sharing == Sharing::UntilSchedule { runs.work_of_starts } else { 0 };
        let refund = charged_for_starts - charged_for_starts / SEEDS_PER_START;
        runs.work < self.budget() + refund
    }

    /// Whether the test should get another of its remaining seeds, in this round or a later one.
    pub(super) fn wants_more(&self, case: Case<'_>, runs: &Runs<'_>) -> bool {
        let is_affordable = self.is_within_budget(case, runs);

        // Runs that time out or seem deadlocked are expensive, so they limit the seeds even with `--seeds` or `--for`.
        if runs.has_timed_out() {
            // The test has failed. What remains to be seen is whether any seed passes.
            return runs.passed == 0 && runs.seeds < RUNS_FOR_UNSUPPORTED && is_affordable;
        }
        if runs.passed == 0 && runs.failed.iter().any(is_presumed_deadlock) {
            return runs.seeds < RUNS_FOR_PRESUMPTION;
        }

        // The user's limits come next. Each test gets one seed even after the deadline.
        if runs.seeds > 0 && self.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            return false;
        }
        if self.request.seeds.is_some() {
            return true;
        }

        // Without `--seeds`, the search ends when further seeds are unlikely to show anything new.
        if !has_choices(case, runs) {
            return runs.seeds < SEEDS_WITHOUT_CHOICE;
        }
        if self.deadline.is_some() {
            // The report of each failing seed is kept, so more failures would only use up memory.
            return runs.kept_reports() < SEEDS as usize;
        }
        if has_only_a_long_start(case, runs) {
            return runs.seeds < STARTS && is_affordable;
        }
        is_affordable
    }

    /// Whether all runs so far have failed after asking for a feature that is not simulated, but are too few to blame
    /// that feature. Another seed is then run, even beyond `--seeds`.
    pub(super) fn needs_more_evidence(&self, runs: &Runs<'_>) -> bool {
        let needed = if runs.work < self.budget() { RUNS_FOR_UNSUPPORTED } else { RUNS_FOR_UNSUPPORTED_OVER_BUDGET };
        runs.may_be_unsupported() && runs.seeds < needed
    }

    /// The seeds that may be run while [`TestDriver::needs_more_evidence`] holds.
    pub(super) fn seeds_for_evidence(&self, runs: &Runs<'_>) -> SeedSet {
        self.seeds().continued().slice(runs.seeds as u64..(runs.seeds + RUNS_FOR_UNSUPPORTED) as u64)
    }

    /// The round with which a test begins. If there is no other test to take turns with, it skips the short rounds.
    pub(super) fn first_round(&self) -> usize {
        if self.cases == 1 { SEEDS_AFTER_ROUND.len() - 1 } else { 0 }
    }

    /// The seeds that have not been run yet, up to the end of a round.
    pub(super) fn seeds_of_round(&self, round: usize, runs: &Runs<'_>) -> SeedSet {
        let total = match SEEDS_AFTER_ROUND.get(round) {
            Some(&total) => total,
            None => {
                let later_rounds = (round + 1 - SEEDS_AFTER_ROUND.len()) as u64;
                SEEDS + later_rounds * SEEDS
            }
        };
        self.seeds().slice(runs.seeds as u64..total)
    }

    /// Whether a test may do more work in a round. With a deadline the tests share the time, so a test with long runs
    /// gets fewer of them than the others.
    pub(super) fn has_work_left_in_round(&self, round: usize, runs: &Runs<'_>) -> bool {
        let shares_time = self.deadline.is_some() && self.cases != 1;
        !shares_time || runs.work < WORK_PER_TEST.start() * (round as u64 + 1)
    }
}

/// Whether different seeds could make a test behave differently. That is assumed for an arbitrary command, whose
/// runtime may have drawn random values, and after a failure, which may have preceded the first choice of the test.
pub(super) fn has_choices(case: Case<'_>, runs: &Runs<'_>) -> bool {
    let has_ended_normally = runs.passed + runs.untested == runs.seeds;
    runs.variety.has_schedules || runs.variety.has_drawn || !has_ended_normally || case.suite.runner == Runner::Command
}

/// Whether the whole run of a command is a long start, as for a Python script with one thread. Such a command gets only
/// one seed for each of the [`STARTS`], since seeds that shared a start would have the same run.
fn has_only_a_long_start(case: Case<'_>, runs: &Runs<'_>) -> bool {
    // A start is long if its own work exceeds `STARTUP_WORK`. Each run is also charged that amount as a flat
    // rate, hence the factor 2.
    let is_long = runs.work > 2 * STARTUP_WORK * runs.seeds as u64;
    case.suite.runner == Runner::Command && !runs.variety.has_schedules && is_long
}
