//! Runs the [fault points](seedbed::fault_points) of a cluster test.
//!
//! Each seed that the user asks for is one *baseline* with its points, and takes one round. Its runs have seeds of
//! their own, which replay lines show: point 7 of seed 3 has 300,007.

use std::fmt;
use std::ops::Range;
use std::time::Instant;

use anyhow::Result;
use seedbed::fault_points::SEEDS_PER_BASELINE;
use seedbed::system::Excuse;
use seedbed_tools::seam::count;
use serde::Serialize;

use super::driver::{Test, TestDriver};
use super::result::{TestResult, TestStatus};
use super::runs::Runs;
use super::suite::{Case, Sharing};

/// The most points of one baseline that `cargo test` tries.
const SAMPLE: usize = 200;

/// The number of baselines whose runs have seeds that TOML can hold. Larger seeds wrap around.
const BASELINES: u64 = i64::MAX as u64 / SEEDS_PER_BASELINE;

/// A swarm is pointed out unless it disturbs more than one run in this many.
const RUNS_PER_DISTURBANCE: u64 = 5;

/// The fault points of a test, summed over its seeds.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct PointCounts {
    pub tried: u64,
    total: u64,
    seeds: u64,
}

impl fmt::Display for PointCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.tried, count(self.total, "fault point"))?;
        if self.seeds > 1 { write!(f, " in {}", count(self.seeds, "seed")) } else { Ok(()) }
    }
}

impl Case<'_> {
    /// The seed of the first run that belongs to a seed of the user.
    pub(super) fn first_run_of(&self, seed: u64) -> u64 {
        if self.sharing == Sharing::UntilFaultPoint { seed % BASELINES * SEEDS_PER_BASELINE } else { seed }
    }
}

impl<'a> TestDriver<'a> {
    /// Runs the baselines up to that of a round, each with its points.
    pub(super) fn run_fault_points(
        &self,
        test: &Test<'a>,
        case: Case<'_>,
        round: usize,
        runs: &mut Runs<'_>,
    ) -> Result<()> {
        let limit = if case.suite.is_plain_build { SAMPLE } else { SEEDS_PER_BASELINE as usize - 1 };
        while runs.baselines.len() <= round - self.first_round() && self.wants_baseline(case, runs) {
            let index = runs.baselines.len();
            let baseline = case.first_run_of(self.seeds().nth(index as u64).expect("the baseline is wanted"));
            runs.baselines.push(0);
            self.run_points(test, case, baseline..baseline + 1, runs, |_| Ok(true))?;

            // If the test fails without a fault, its points would only repeat that failure.
            let points = if runs.failed.is_empty() { runs.baselines[index].min(limit) as u64 } else { 0 };
            self.run_points(test, case, baseline + 1..baseline + 1 + points, runs, |runs| {
                self.announce(test, case, runs)?;
                Ok(!runs.has_timed_out() && self.has_time_for_points(runs))
            })?;
        }
        self.announce(test, case, runs)
    }

    /// As [`TestDriver::run_while`], and goes on after the hangs that a repetition refutes.
    fn run_points(
        &self,
        test: &Test<'a>,
        case: Case<'_>,
        mut seeds: Range<u64>,
        runs: &mut Runs<'_>,
        condition: impl Fn(&Runs<'_>) -> Result<bool>,
    ) -> Result<()> {
        loop {
            let before = runs.seeds;
            self.run_while(test, case, &seeds.clone().into(), runs, &condition)?;
            seeds.start += (runs.seeds - before) as u64;
            if !self.refute_deadlocks(case, runs)? {
                return Ok(());
            }
        }
    }

    /// Whether the test should get another seed. The budget of work never cuts the points of a seed short.
    pub(super) fn wants_baseline(&self, case: Case<'_>, runs: &Runs<'_>) -> bool {
        let has_next = (runs.baselines.len() as u64) < self.seeds().len();
        let has_own_limit = self.request.seeds.is_some() || self.deadline.is_some();
        let is_affordable = self.has_time_for_points(runs) && (has_own_limit || self.is_within_budget(case, runs));
        let is_settled = !runs.failed.is_empty() || runs.is_futile() || runs.baselines.first() == Some(&0);
        has_next && is_affordable && !is_settled
    }

    /// Each test tries one point even after the deadline.
    fn has_time_for_points(&self, runs: &Runs<'_>) -> bool {
        runs.tried_points == 0 || self.deadline.is_none_or(|deadline| Instant::now() < deadline)
    }
}

/// The note on the runs that have ended before their history showed whether the system recovers.
fn unconfirmed_recoveries(runs: u64) -> String {
    format!(
        "{} tried too little after the last fault to show that all operations succeed again; heal the faults, and keep \
         the clients working for the recovery timeout (30s by default)",
        count(runs, "run")
    )
}

impl TestResult {
    /// Adds how many faults the runs of a cluster test have met, with a note if a pass covers little.
    pub(super) fn add_fault_counts(&mut self, case: Case<'_>, runs: &Runs<'_>) {
        if case.sharing == Sharing::UntilFaultPoint {
            let total = runs.baselines.iter().sum::<usize>() as u64;
            self.fault_points =
                Some(PointCounts { tried: runs.tried_points, total, seeds: runs.baselines.len() as u64 });
        }
        if !matches!(self.status, TestStatus::Passed) {
            return;
        }
        if case.suite.is_plain_build && runs.baselines.iter().any(|points| *points > SAMPLE) {
            self.caveats.push("these are a fixed sample; `dst test` tries all fault points".to_owned());
        }
        for (text, runs) in runs.excused_panics.values() {
            self.caveats.push(format!("tolerated in {}: {text}", count(*runs, "run")));
        }
        if let Some(&unconfirmed) = self.excuses.get(&Excuse::UnconfirmedRecovery) {
            self.caveats.push(unconfirmed_recoveries(unconfirmed));
        }
        if runs.with_swarm > 0 && runs.disturbed * RUNS_PER_DISTURBANCE <= runs.with_swarm {
            self.caveats.push(format!(
                "the swarm disturbed only {} of {}; for a short test, use `Cluster::fault_points` in its place",
                runs.disturbed,
                count(runs.with_swarm, "run")
            ));
        }
    }
}
