//! Coverage: the situations that the runs of each scenario reached. See [`seedbed::Report::coverage`].
//!
//! The number of new situations that the next run is expected to reach is the number of situations that exactly one run
//! has reached so far, divided by the number of runs. This is the estimator of Good and Turing; see Böhme, "STADS:
//! Software Testing as Species Discovery", TOSEM 27(2), 2018. It depends neither on the order of the runs nor on their
//! shards.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The number of further seeds that saturation is estimated for.
pub(crate) const WINDOW: u64 = 100;

/// The number of scenarios in one [`Bits`].
const WIDTH: usize = u32::BITS as usize;

/// The scenarios that have reached each situation, by [`key`].
///
/// Scenarios are divided by their index into groups of [`WIDTH`], and each entry has one bit for each scenario of a
/// group. Neighbouring scenarios usually have the same system and thus the same situations, which keeps the map small.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Columns", into = "Columns")]
pub(crate) struct Coverage(BTreeMap<u64, Bits>);

/// The key of a situation in the group of a scenario. The group is in the high bits, so that its keys form one range.
fn key(scenario: usize, situation: u16) -> u64 {
    ((scenario / WIDTH) as u64) << u16::BITS | u64::from(situation)
}

/// The serialized form of [`Coverage`], with one list for each field. Compressed, it takes two thirds of the space that
/// the map would.
#[derive(Default, Serialize, Deserialize)]
struct Columns {
    /// The difference between each key and the previous one.
    key_differences: Vec<u64>,
    reached: Vec<u32>,
    once: Vec<u32>,
}

impl From<Coverage> for Columns {
    fn from(coverage: Coverage) -> Columns {
        let mut columns = Columns::default();
        let mut previous = 0;
        for (key, Bits { reached, once }) in coverage.0 {
            columns.key_differences.push(key - previous);
            columns.reached.push(reached);
            columns.once.push(once);
            previous = key;
        }
        columns
    }
}

impl From<Columns> for Coverage {
    fn from(Columns { key_differences, reached, once }: Columns) -> Coverage {
        let mut key = 0_u64;
        let entries = key_differences.into_iter().zip(reached).zip(once).map(|((difference, reached), once)| {
            key = key.wrapping_add(difference);
            (key, Bits { reached, once })
        });
        Coverage(entries.collect())
    }
}

/// The state of one situation in a group of scenarios. Each field has one bit for each scenario.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Bits {
    /// The scenarios in which some run has reached the situation.
    reached: u32,
    /// The scenarios in which exactly one run has reached it.
    once: u32,
}

impl Bits {
    fn add(&mut self, other: Bits) {
        // In the sum, a situation was reached once if one part has reached it once and the other part never.
        self.once = (self.once & !other.reached) | (other.once & !self.reached);
        self.reached |= other.reached;
    }
}

/// The coverage of a scenario in two numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Saturation {
    /// The number of situations reached.
    pub situations: usize,
    /// How many of the next hundred seeds are expected to reach a new situation, at most.
    pub new_seeds: u64,
}

impl Coverage {
    /// Adds the situations of a run.
    pub(super) fn add_run(&mut self, scenario: usize, situations: &[u16]) {
        let bit = 1 << (scenario % WIDTH);
        for &situation in situations {
            self.0.entry(key(scenario, situation)).or_default().add(Bits { reached: bit, once: bit });
        }
    }

    /// Adds other runs.
    pub(super) fn add(&mut self, other: Coverage) {
        for (key, bits) in other.0 {
            self.0.entry(key).or_default().add(bits);
        }
    }

    /// The situations that any scenario in the group of `scenario` has reached.
    fn of_group(&self, scenario: usize) -> impl Iterator<Item = (u16, &Bits)> {
        self.0.range(key(scenario, 0)..=key(scenario, u16::MAX)).map(|(key, bits)| (*key as u16, bits))
    }

    /// For each of the given scenarios, counts the situations that none of the others has reached. Scenarios without
    /// such a situation are omitted.
    pub(super) fn own(&self, scenarios: impl Iterator<Item = usize>) -> BTreeMap<usize, usize> {
        // For each group, the bits of the given scenarios.
        let mut masks: BTreeMap<usize, u32> = BTreeMap::new();
        for scenario in scenarios {
            *masks.entry(scenario / WIDTH).or_default() |= 1 << (scenario % WIDTH);
        }

        // For each situation, the only scenario that has reached it, or `None` if several have.
        let mut owners: BTreeMap<u16, Option<usize>> = BTreeMap::new();
        for (group, mask) in masks {
            for (situation, bits) in self.of_group(group * WIDTH) {
                let reached = bits.reached & mask;
                if reached != 0 {
                    let only = reached.is_power_of_two().then(|| group * WIDTH + reached.trailing_zeros() as usize);
                    owners.entry(situation).and_modify(|owner| *owner = None).or_insert(only);
                }
            }
        }

        let mut own = BTreeMap::new();
        for scenario in owners.into_values().flatten() {
            *own.entry(scenario).or_default() += 1;
        }
        own
    }

    /// Summarises the coverage of a scenario that has had `runs` runs.
    pub(super) fn saturation(&self, scenario: usize, runs: u64) -> Saturation {
        let bit = 1 << (scenario % WIDTH);
        let (mut situations, mut once) = (0, 0);
        for (_, bits) in self.of_group(scenario) {
            situations += usize::from(bits.reached & bit != 0);
            once += u64::from(bits.once & bit != 0);
        }
        // The estimate for one run, scaled to the window and rounded to the nearest integer.
        let new_situations = (once * WINDOW + runs / 2) / runs.max(1);
        Saturation { situations, new_seeds: new_situations.min(WINDOW) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCENARIO: usize = 40;

    /// All seeds reach one situation. Each tenth seed below 200 reaches its own, and shares one with the next seed.
    fn of(seeds: impl Iterator<Item = u16>) -> Coverage {
        let mut coverage = Coverage::default();
        for seed in seeds {
            let own = (seed < 200 && seed % 10 == 0).then_some(1000 + seed);
            let shared = (seed < 200 && seed % 10 < 2).then_some(2000 + seed / 10);
            coverage.add_run(SCENARIO, &[Some(0), own, shared].into_iter().flatten().collect::<Vec<_>>());
        }
        coverage
    }

    #[test]
    fn situations_of_only_one_run_predict_new_ones() {
        let saturation = |runs| of(0..runs).saturation(SCENARIO, runs.into());
        assert_eq!(saturation(200), Saturation { situations: 41, new_seeds: 10 });
        assert_eq!([2000, 5000].map(|runs| saturation(runs).new_seeds), [1, 0]);
        assert_eq!([8, 41].map(|other| of(0..200).saturation(other, 0).situations), [0, 0]);
    }

    #[test]
    fn a_situation_is_owned_by_the_only_scenario_that_reached_it() {
        let mut coverage = Coverage::default();
        for (scenario, situations) in [(30, [1, 2, 3]), (31, [1, 4, 4]), (32, [4, 5, 5]), (33, [2, 3, 5])] {
            coverage.add_run(scenario, &situations);
        }
        assert_eq!(coverage.own(30..33), [(30, 2), (32, 1)].into());
    }

    #[test]
    fn shards_add_up_to_the_whole() {
        let mut odd = of((1..200).step_by(2));
        odd.add(of((0..200).step_by(2)));
        assert_eq!(Coverage::from(Columns::from(odd)), of(0..200));
    }
}
