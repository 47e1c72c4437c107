//! The sample of runs that a sweep without `--verify` repeats in a second process, to notice nondeterminism.
//!
//! The scenario and the seed determine whether a run is in the sample. So the same runs are repeated with any number of
//! jobs or shards, and after a resumption. A repetition is not counted as a run, but its time is charged to its
//! scenario.
//!
//! A native run is also repeated if a summary may name it or rely on its failure, so that no seed is reported whose
//! replay would be another run.

use twox_hash::XxHash3_64;

use super::confirmed::Confirmed;
use super::lane::Lane;
use super::plan::Plan;
use super::schedule::Job;
use super::verify::SecondSide;
use super::{Done, Pipeline};
use crate::exec::worker::{Isolation, Run, RunResult, death};

/// One in this many consecutive seeds is repeated, which costs 2 % of the time. The number is prime because a shard has
/// every N-th seed, and would get the whole sample of a scenario if N were a multiple of the period.
const PERIOD: u64 = 53;

/// The runs of a sweep that are repeated. The default sample is empty.
#[derive(Default)]
pub struct Sample {
    period: u64,
    /// For each scenario, the remainder of its sampled seeds modulo the period.
    remainders: Vec<u64>,
    /// The run that is repeated however short the sweep is.
    certain: Option<Run>,
    /// The failures that were repeated. A search that confirms its own result repeats none.
    confirmed: Option<Confirmed>,
}

impl Sample {
    /// Chooses the sample for a sweep whose shards together follow the plan `whole`. `scenarios` has an identifying
    /// string for each scenario. Its hash selects the sampled seeds, so that a sweep of many scenarios with few seeds
    /// each also repeats its share of the runs.
    pub(crate) fn new<'a>(scenarios: impl Iterator<Item = &'a str>, whole: &Plan) -> Sample {
        let remainders = scenarios.map(|identity| XxHash3_64::oneshot(identity.as_bytes()) % PERIOD).collect();
        // Prefer the last seed, which also exposes state that earlier runs have left behind. With a time budget that
        // seed may never be reached, so the first one is used.
        let nth = if whole.budget().is_some() { 0 } else { whole.runs_of(0).saturating_sub(1) };
        Sample { period: PERIOD, remainders, certain: whole.run(0, nth), ..Sample::of_failures() }
    }

    /// The usual share of the seeds of one scenario, including this seed.
    pub fn with_seed(seed: u64) -> Sample {
        Sample { period: PERIOD, remainders: vec![seed % PERIOD], ..Sample::of_failures() }
    }

    /// All seeds of one scenario.
    pub fn all() -> Sample {
        Sample { period: 1, remainders: vec![0], ..Sample::of_failures() }
    }

    /// No run that passes.
    pub(crate) fn of_failures() -> Sample {
        Sample { confirmed: Some(Confirmed::default()), ..Sample::default() }
    }

    /// Whether a run is repeated. If `is_late`, the time budget has been used up, and only the `certain` run is
    /// repeated.
    fn contains(&self, run: Run, is_late: bool) -> bool {
        if Some(run) == self.certain {
            return true;
        }
        !is_late && self.remainders.get(run.scenario).is_some_and(|remainder| run.seed % self.period == *remainder)
    }
}

/// A lane whose sampled runs are repeated by a second runner.
pub(crate) struct SamplingLane<'a> {
    lane: Lane<'a>,
    second: SecondSide<'a>,
    sample: &'a Sample,
    plan: &'a Plan,
    /// The sampled job in flight. The lane takes no job after it, because locating a difference may need its runner.
    sampled: Option<Job>,
}

impl<'a> SamplingLane<'a> {
    /// `plan` has the time budget of this host.
    pub(crate) fn new(lane: Lane<'a>, second: SecondSide<'a>, sample: &'a Sample, plan: &'a Plan) -> Self {
        SamplingLane { lane, second, sample, plan, sampled: None }
    }

    /// Whether a run is repeated.
    fn is_compared(&self, done: &Done<RunResult>, is_sampled: bool) -> bool {
        let RunResult::Ended(report) = &done.result else { return false };
        // A run that has hung or reached a limit has no digest, and may take the whole of `--timeout`.
        if death::is_cut_short(report) {
            return false;
        }
        match self.second.runners.isolation(done.job.run) {
            Isolation::On | Isolation::OnDemand => {
                self.sample.confirmed.as_ref().is_some_and(|confirmed| confirmed.claim(done.job, report)) || is_sampled
            }
            Isolation::Impossible => is_sampled && !death::is_death(report),
        }
    }

    /// Repeats a run and compares the results. `None` if the sweep was stopped.
    fn repeat(&mut self, done: Done<RunResult>) -> Option<Done<RunResult>> {
        let (again, took) = self.second.runner.run(done.job.run)?;
        let result = match again {
            // The user has not asked for the repetition, so a limit that only it reaches does not change the verdict.
            RunResult::Ended(report) if death::is_cut_short(&report) => done.result,
            again => self.second.compare(self.lane.idle_runner(), done.job.run, done.result, again)?,
        };
        if let (RunResult::Differs { .. }, Some(confirmed)) = (&result, &self.sample.confirmed) {
            confirmed.withdraw(done.job);
        }
        Some(Done { job: done.job, result, took: done.took + took })
    }
}

impl Pipeline<RunResult> for SamplingLane<'_> {
    fn is_idle(&self) -> bool {
        self.lane.is_idle()
    }

    fn has_capacity(&self) -> bool {
        self.sampled.is_none() && self.lane.has_capacity()
    }

    fn begin(&mut self, job: Job) {
        // The time budget is checked when the run has ended.
        let is_late = false;
        self.sampled = self.sample.contains(job.run, is_late).then_some(job);
        self.lane.begin(job);
    }

    fn finish(&mut self) -> Option<Done<RunResult>> {
        let done = self.lane.finish()?;
        let is_sampled = self.sampled.take_if(|job| *job == done.job).is_some();
        let is_sampled = is_sampled && self.sample.contains(done.job.run, self.plan.is_late());
        if self.is_compared(&done, is_sampled) { self.repeat(done) } else { Some(done) }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::exec::pool::shard::Shard;

    fn sampled(scenarios: usize, seeds: u64, budget: Option<Duration>, is_late: bool) -> Vec<Run> {
        let plan = Plan::new(vec![(0, seeds); scenarios], Shard::WHOLE, budget, Duration::ZERO);
        let names: Vec<String> = (0..scenarios).map(|index| index.to_string()).collect();
        let sample = Sample::new(names.iter().map(String::as_str), &plan);
        let runs = (0..scenarios).flat_map(|scenario| (0..seeds).map(move |seed| Run { scenario, seed }));
        runs.filter(|run| sample.contains(*run, is_late)).collect()
    }

    #[test]
    fn about_one_run_in_fifty_is_repeated_with_many_seeds_or_many_scenarios() {
        for (scenarios, seeds) in [(1, 5000), (50, 100), (5000, 1)] {
            let count = sampled(scenarios, seeds, None, false).len();
            assert!((70..=130).contains(&count), "{count} with {scenarios} scenarios");
        }
    }

    #[test]
    fn the_shortest_sweep_repeats_a_run() {
        assert_eq!(sampled(1, 1, None, false), [Run { scenario: 0, seed: 0 }]);
    }

    #[test]
    fn after_the_time_budget_only_the_first_run_is_repeated() {
        assert_eq!(sampled(3, 1000, Some(Duration::ZERO), true), [Run { scenario: 0, seed: 0 }]);
    }
}
