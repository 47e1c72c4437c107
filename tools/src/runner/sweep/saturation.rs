//! Saturation: whether the last seeds of a scenario still reached new situations. See [`sim::Report::coverage`].

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// The number of last seeds that saturation is judged by.
pub(crate) const WINDOW: u64 = 100;

/// The situations that a scenario's runs reached. The value depends neither on the order of the runs nor on their
/// shards.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Coverage {
    /// Each situation with the first seed that reached it, sorted.
    first_seeds: Vec<(u16, u64)>,
    last_seed: u64,
}

/// The coverage of a scenario in two numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Saturation {
    /// The number of situations reached.
    pub situations: usize,
    /// The number of seeds among the last hundred that reached a new situation.
    pub new_seeds: usize,
}

impl Coverage {
    /// Adds the situations of a run.
    pub(crate) fn add_run(&mut self, seed: u64, situations: &[u16]) {
        self.last_seed = self.last_seed.max(seed);
        situations.iter().for_each(|&situation| self.add(situation, seed));
    }

    /// Adds another shard.
    pub(crate) fn merge(&mut self, other: &Coverage) {
        self.last_seed = self.last_seed.max(other.last_seed);
        other.first_seeds.iter().for_each(|&(situation, seed)| self.add(situation, seed));
    }

    fn add(&mut self, situation: u16, seed: u64) {
        match self.first_seeds.binary_search_by_key(&situation, |(known, _)| *known) {
            Ok(at) => self.first_seeds[at].1 = self.first_seeds[at].1.min(seed),
            Err(at) => self.first_seeds.insert(at, (situation, seed)),
        }
    }

    /// `None` unless there were runs before the last hundred.
    pub(crate) fn saturation(&self, runs: u64) -> Option<Saturation> {
        let seeds = self.first_seeds.iter().map(|(_, seed)| *seed);
        let recent: BTreeSet<u64> = seeds.filter(|seed| self.last_seed.saturating_sub(*seed) < WINDOW).collect();
        (runs > WINDOW).then_some(Saturation { situations: self.first_seeds.len(), new_seeds: recent.len() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every tenth seed up to 150 reaches a new situation.
    fn of(seeds: impl Iterator<Item = u64>) -> Coverage {
        let mut coverage = Coverage::default();
        seeds.for_each(|seed| coverage.add_run(seed, &[seed.min(150) as u16 / 10]));
        coverage
    }

    #[test]
    fn only_the_last_hundred_seeds_count() {
        let new_seeds = |runs| of(0..runs).saturation(runs).map(|saturation| saturation.new_seeds);
        assert_eq!([100, 101, 250, 251].map(new_seeds), [None, Some(10), Some(1), Some(0)]);
    }

    #[test]
    fn shards_add_up_to_the_whole() {
        let mut odd = of((1..200).step_by(2));
        odd.merge(&of((0..200).step_by(2)));
        assert_eq!(odd, of(0..200));
    }
}
