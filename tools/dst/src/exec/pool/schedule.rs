//! Decides the order in which the runs of a plan begin.
//!
//! Without a time budget the scenarios take turns, so the n-th run is the same on every host. With a budget the results
//! depend on the host anyway, and the next run goes to the scenario that has used the least time. Each scenario thus
//! gets the same share of the time rather than of the runs, and one with long runs does not starve the others.

use std::collections::BTreeSet;
use std::time::Duration;

use super::plan::Plan;
use crate::exec::worker::Run;

/// A run with its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Job {
    /// The sweep's runs are numbered from 0.
    pub index: u64,
    /// The scenario and the seed.
    pub run: Run,
}

/// Hands out the runs of a plan.
pub(crate) struct Schedule<'a> {
    plan: &'a Plan,
    begun: u64,
    /// The queue of a sweep without a budget. For each scenario it has the position of the next seed, and the
    /// scenario's index.
    turns: BTreeSet<(u64, usize)>,
    shares: Vec<Share>,
}

/// The runs and the time that a scenario has received.
#[derive(Clone, Default)]
struct Share {
    begun: u64,
    ended: u64,
    used: Duration,
    /// The runs that it gets even after the time budget is used up.
    minimum: u64,
    is_abandoned: bool,
}

impl Share {
    /// The time used, plus an estimate for the runs in flight.
    fn charged(&self) -> Duration {
        let in_flight = u32::try_from(self.begun - self.ended).unwrap_or(u32::MAX);
        match u32::try_from(self.ended).unwrap_or(u32::MAX) {
            // There is no estimate until the first run ends, so all other scenarios go first.
            0 if in_flight > 0 => Duration::MAX,
            0 => Duration::ZERO,
            ended => self.used.saturating_add(self.used / ended * in_flight),
        }
    }
}

impl<'a> Schedule<'a> {
    /// A schedule for all runs of a plan.
    pub(crate) fn new(plan: &'a Plan) -> Schedule<'a> {
        Schedule::resumed(plan, std::iter::repeat_n((0, Duration::ZERO), plan.scenarios()))
    }

    /// A schedule for the rest of a plan. `made` has, for each scenario, the number of finished runs and their total
    /// time.
    pub(crate) fn resumed(plan: &'a Plan, made: impl Iterator<Item = (u64, Duration)>) -> Schedule<'a> {
        let share = |(runs, used)| Share { begun: runs, ended: runs, used, minimum: 1, is_abandoned: false };
        let shares: Vec<Share> = made.map(share).collect();
        let turn = |(scenario, share): (usize, &Share)| Some((plan.position(scenario, share.begun)?, scenario));
        Schedule { plan, begun: 0, turns: shares.iter().enumerate().filter_map(turn).collect(), shares }
    }

    /// The next run, if there is one to begin now. Every scenario gets its first run, even after the time budget is
    /// used up.
    pub(crate) fn next(&mut self) -> Option<Job> {
        let scenario = if self.plan.budget().is_some() { self.least_served()? } else { self.round_robin()? };
        let run = self.plan.run(scenario, self.shares[scenario].begun)?;
        self.shares[scenario].begun += 1;
        self.begun += 1;
        Some(Job { index: self.begun - 1, run })
    }

    /// The scenario whose next seed is the earliest. The first scenario wins a tie.
    fn round_robin(&mut self) -> Option<usize> {
        loop {
            let (_, scenario) = self.turns.pop_first()?;
            let share = &self.shares[scenario];
            if share.is_abandoned {
                continue;
            }
            if let Some(position) = self.plan.position(scenario, share.begun + 1) {
                self.turns.insert((position, scenario));
            }
            return Some(scenario);
        }
    }

    /// Gives a scenario at least this many runs, however long they take.
    pub(crate) fn guarantee(&mut self, scenario: usize, runs: u64) {
        let share = &mut self.shares[scenario];
        share.minimum = share.minimum.max(runs);
    }

    /// Begins no further run of a scenario.
    pub(crate) fn abandon(&mut self, scenario: usize) {
        self.shares[scenario].is_abandoned = true;
    }

    /// The scenario with the least time used. The first scenario wins a tie.
    fn least_served(&self) -> Option<usize> {
        let shares = self.shares.iter().enumerate();
        let open = shares.filter(|(index, share)| !share.is_abandoned && share.begun < self.plan.runs_of(*index));
        let in_time = open.filter(|(index, share)| share.begun < share.minimum || !self.plan.is_late_for(*index));
        in_time.min_by_key(|(_, share)| (share.charged(), share.begun)).map(|(scenario, _)| scenario)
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
    use crate::exec::pool::shard::Shard;
    use std::ops::Range;

    fn plan(seeds: Range<u64>, budget: Option<Duration>) -> Plan {
        Plan::new([(seeds.start, seeds.end - seeds.start); 3], Shard::WHOLE, budget, Duration::ZERO)
    }

    #[test]
    fn guaranteed_runs_begin_after_the_time_budget() {
        let plan = plan(0..100, Some(Duration::ZERO));
        let mut schedule = Schedule::new(&plan);
        schedule.guarantee(1, 3);
        assert_eq!(all(&mut schedule), [(0, 0), (1, 0), (2, 0), (1, 1), (1, 2)]);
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
    fn a_resumed_schedule_has_the_remaining_runs() {
        for budget in [None, Some(HOUR)] {
            let plan = plan(10..12, budget);
            let made = [2, 1, 0].map(|runs| (runs, Duration::from_secs(runs)));
            let mut runs = all(&mut Schedule::resumed(&plan, made.into_iter()));
            runs.sort_unstable();
            assert_eq!(runs, [(1, 11), (2, 10), (2, 11)]);
        }
    }

    #[test]
    fn every_scenario_runs_once_when_time_is_up_at_once() {
        let plan = plan(0..u64::MAX, Some(Duration::ZERO));
        assert_eq!(all(&mut Schedule::new(&plan)), [(0, 0), (1, 0), (2, 0)]);
    }

    #[test]
    fn a_scenario_that_is_exempt_from_the_budget_makes_all_its_runs() {
        let mut plan = plan(0..3, Some(Duration::ZERO));
        plan.fix_runs(1, 3, 7);
        assert_eq!(all(&mut Schedule::new(&plan)), [(0, 0), (1, 0), (2, 0), (1, 1), (1, 7)]);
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
        let mut used = vec![0; 3];
        let mut now = 0;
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
            let least = used.iter().min().unwrap();
            let most = used.iter().max().unwrap();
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
