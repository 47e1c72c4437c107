//! The order of runs: the scenarios in turn, or with limited time the scenario with the least time so far.
//!
//! In turn, the n-th run depends only on its number. With limited time the results depend on the machine anyhow. Each
//! scenario then gets the same share of time, not of runs, so that a scenario with long runs does not starve the
//! others.

use std::time::Duration;

use super::plan::Plan;
use crate::runner::worker::Run;

/// A run with its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Job {
    /// The sweep's runs are numbered from 0.
    pub index: u64,
    /// The scenario and the seed.
    pub run: Run,
}

/// Hands out the runs of a plan.
pub(crate) struct Schedule<'a> {
    plan: &'a Plan,
    begun: u64,
    /// The number of the plan's runs that were begun or skipped.
    turn: u64,
    shares: Vec<Share>,
}

/// The runs and the time that a scenario has received.
#[derive(Clone, Default)]
struct Share {
    begun: u64,
    ended: u64,
    used: Duration,
    is_abandoned: bool,
}

impl Share {
    /// The time used, plus an estimate for the runs in flight.
    fn charged(&self) -> Duration {
        let in_flight = u32::try_from(self.begun - self.ended).unwrap_or(u32::MAX);
        match u32::try_from(self.ended).unwrap_or(u32::MAX) {
            // There is no estimate until the first run ends.
            0 if in_flight > 0 => Duration::MAX,
            0 => Duration::ZERO,
            ended => self.used.saturating_add(self.used / ended * in_flight),
        }
    }
}

impl<'a> Schedule<'a> {
    /// Nothing has begun yet.
    pub(crate) fn new(plan: &'a Plan) -> Schedule<'a> {
        Schedule { plan, begun: 0, turn: 0, shares: vec![Share::default(); plan.scenarios()] }
    }

    /// The next run, if there is one to begin now. Every scenario has its first seed, however late it is.
    pub(crate) fn next(&mut self) -> Option<Job> {
        let run = if self.plan.budget().is_some() { self.least_served()? } else { self.round_robin()? };
        self.shares[run.scenario].begun += 1;
        self.begun += 1;
        Some(Job { index: self.begun - 1, run })
    }

    fn round_robin(&mut self) -> Option<Run> {
        // One round without a run means that all scenarios are abandoned.
        for _ in 0..self.shares.len() {
            let run = (self.turn < self.plan.total()).then(|| self.plan.run(self.turn))?;
            self.turn += 1;
            if !self.shares[run.scenario].is_abandoned {
                return Some(run);
            }
        }
        None
    }

    /// Begins no further run of a scenario.
    pub(crate) fn abandon(&mut self, scenario: usize) {
        self.shares[scenario].is_abandoned = true;
    }

    /// The next seed of the scenario with the least time used. The first scenario wins a tie.
    fn least_served(&self) -> Option<Run> {
        let open = self
            .shares
            .iter()
            .enumerate()
            .filter(|(index, share)| !share.is_abandoned && share.begun < self.plan.seeds_of(*index));
        let (scenario, share) = open.min_by_key(|(_, share)| (share.charged(), share.begun))?;
        let late = share.begun > 0 && self.plan.is_late();
        (!late).then(|| Run { scenario, seed: self.plan.seed(scenario, share.begun) })
    }

    /// A run has ended, and took this long.
    pub(crate) fn ended(&mut self, job: Job, took: Duration) {
        let share = &mut self.shares[job.run.scenario];
        share.ended += 1;
        share.used += took;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ops::Range;

    fn plan(seeds: Range<u64>, budget: Option<Duration>) -> Plan {
        Plan::of(3, seeds, budget)
    }

    fn all(schedule: &mut Schedule<'_>) -> Vec<(usize, u64)> {
        std::iter::from_fn(|| schedule.next()).map(|job| (job.run.scenario, job.run.seed)).collect()
    }

    #[test]
    fn seeds_are_taken_in_turn() {
        let plan = plan(10..12, None);
        assert_eq!(all(&mut Schedule::new(&plan)), [(0, 10), (1, 10), (2, 10), (0, 11), (1, 11), (2, 11)]);
    }

    #[test]
    fn every_scenario_runs_once_when_time_is_up_at_once() {
        let plan = plan(0..u64::MAX, Some(Duration::ZERO));
        assert_eq!(all(&mut Schedule::new(&plan)), [(0, 0), (1, 0), (2, 0)]);
    }

    #[test]
    fn an_abandoned_scenario_gets_no_further_run() {
        for budget in [None, Some(HOUR)] {
            let plan = plan(0..2, budget);
            let mut schedule = Schedule::new(&plan);
            schedule.abandon(1);
            assert_eq!(all(&mut schedule), [(0, 0), (2, 0), (0, 1), (2, 1)]);
        }
    }

    const HOUR: Duration = Duration::from_secs(3600);

    /// Runs of the scenarios take 1, 10 and 100 milliseconds; `jobs` at the same time, always the shortest ends first.
    fn used(jobs: usize, runs: u64) -> Vec<u64> {
        let plan = plan(0..u64::MAX, Some(HOUR));
        let mut schedule = Schedule::new(&plan);
        let took = |job: &Job| 10_u64.pow(job.run.scenario as u32);
        let (mut used, mut now) = (vec![0; 3], 0);
        let mut running: Vec<(u64, Job)> = Vec::new();
        for _ in 0..runs {
            while running.len() < jobs {
                let job = schedule.next().unwrap();
                running.push((now + took(&job), job));
            }
            running.sort_by_key(|(end, job)| (*end, job.index));
            let (end, job) = running.remove(0);
            now = end;
            used[job.run.scenario] += took(&job);
            schedule.ended(job, Duration::from_millis(took(&job)));
        }
        used
    }

    #[test]
    fn limited_time_is_shared_fairly() {
        for jobs in [1, 2, 7] {
            let used = used(jobs, 20_000);
            let (least, most) = (used.iter().min().unwrap(), used.iter().max().unwrap());
            assert!(most - least <= 100 * (jobs as u64 + 1), "{used:?} with {jobs} jobs");
        }
    }

    #[test]
    fn with_seeds_and_time_the_fair_sweep_ends_with_the_seeds() {
        let plan = plan(5..7, Some(HOUR));
        let mut runs = all(&mut Schedule::new(&plan));
        runs.sort_unstable();
        assert_eq!(runs, [(0, 5), (0, 6), (1, 5), (1, 6), (2, 5), (2, 6)]);
    }
}
