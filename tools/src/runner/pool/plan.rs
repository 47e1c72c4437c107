//! The extent of a sweep: the number of seeds, or the time.

use std::ops::Range;
use std::time::{Duration, Instant};

use super::shard::Shard;
use crate::runner::worker::Run;

/// The default duration of a sweep.
const DEFAULT_TIME: Duration = Duration::from_secs(60);

/// How many runs a sweep makes, and how long it goes on.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// Of each scenario, the seed of its only run, if it is frozen.
    only: Vec<Option<u64>>,
    seeds: Range<u64>,
    has_seeds: bool,
    shard: Option<Shard>,
    budget: Option<Duration>,
    began: Instant,
}

impl Plan {
    /// The plan that was asked for, beginning now. `only` has the seed of each scenario that is one run alone.
    pub(crate) fn new(
        seeds: Option<Range<u64>>,
        lasts: Option<Duration>,
        shard: Option<Shard>,
        only: Vec<Option<u64>>,
    ) -> Plan {
        let default = seeds.is_none().then_some(DEFAULT_TIME);
        Plan {
            only,
            has_seeds: seeds.is_some(),
            seeds: seeds.unwrap_or(0..u64::MAX),
            shard,
            budget: lasts.or(default),
            began: Instant::now(),
        }
    }

    /// A plan for `seeds` of each scenario, with an optional time budget.
    pub(crate) fn of(scenarios: usize, seeds: Range<u64>, budget: Option<Duration>) -> Plan {
        Plan { only: vec![None; scenarios], seeds, has_seeds: true, shard: None, budget, began: Instant::now() }
    }

    /// How many runs there are, if time does not end them first.
    pub(crate) fn total(&self) -> u64 {
        let all = (0..self.scenarios()).fold(0, |all: u64, scenario| all.saturating_add(self.seeds_of(scenario)));
        self.shard.map_or(all, |shard| shard.part_of(all))
    }

    /// The n-th run, if they are taken in turn: the frozen ones, then seed by seed, each with every other scenario.
    pub(crate) fn run(&self, nth: u64) -> Run {
        let number = self.shard.map_or(nth, |shard| shard.number(nth));
        let all = || self.only.iter().enumerate();
        let mut frozen = all().filter_map(|(scenario, seed)| Some(Run { scenario, seed: (*seed)? }));
        let frozen_runs = frozen.clone().count() as u64;
        if number < frozen_runs {
            return frozen.nth(number as usize).expect("there are so many");
        }
        let (number, scenarios) = (number - frozen_runs, self.scenarios() as u64 - frozen_runs);
        let mut others = all().filter(|(_, only)| only.is_none());
        let (scenario, _) = others.nth((number % scenarios) as usize).expect("the remainder is less than their number");
        Run { scenario, seed: self.seed(scenario, number / scenarios) }
    }

    /// How many scenarios there are.
    pub(crate) fn scenarios(&self) -> usize {
        self.only.len()
    }

    /// How many seeds a scenario may have.
    pub(crate) fn seeds_of(&self, scenario: usize) -> u64 {
        self.only[scenario].map_or(self.seeds.end - self.seeds.start, |_| 1)
    }

    /// The n-th seed of a scenario.
    pub(crate) fn seed(&self, scenario: usize, n: u64) -> u64 {
        self.only[scenario].unwrap_or_else(|| self.seeds.start + n)
    }

    /// The number of seeds of a scenario up to and including this run.
    pub(crate) fn seeds_until(&self, Run { scenario, seed }: Run) -> u64 {
        self.only[scenario].map_or_else(|| seed - self.seeds.start + 1, |_| 1)
    }

    /// Whether no further run is to begin.
    pub(crate) fn is_late(&self) -> bool {
        self.budget.is_some_and(|budget| self.began.elapsed() >= budget)
    }

    /// The time budget, if any.
    pub(crate) fn budget(&self) -> Option<Duration> {
        self.budget
    }

    /// The seeds that were asked for, if any were.
    pub(crate) fn seeds(&self) -> Option<&Range<u64>> {
        self.has_seeds.then_some(&self.seeds)
    }

    /// Which part of a sweep this is, if it is not the whole.
    pub(crate) fn shard(&self) -> Option<Shard> {
        self.shard
    }

    /// The time since the sweep began.
    pub(crate) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frozen_scenario_has_one_run_and_the_others_all_seeds() {
        let plan = Plan { only: vec![None, Some(77), None], ..Plan::of(3, 5..7, None) };
        let runs: Vec<_> = (0..plan.total()).map(|nth| plan.run(nth)).map(|run| (run.scenario, run.seed)).collect();
        assert_eq!(runs, [(1, 77), (0, 5), (2, 5), (0, 6), (2, 6)]);
        assert_eq!(plan.seeds_until(Run { scenario: 1, seed: 77 }), 1);
        assert_eq!(plan.seeds_until(Run { scenario: 2, seed: 6 }), 2);
        let alone = Plan { only: vec![Some(3)], ..Plan::of(1, 0..u64::MAX, None) };
        assert_eq!((alone.total(), alone.run(0).seed), (1, 3));
    }
}
