//! The statistical test that decides whether a bug that no longer appears is fixed.
//!
//! Suppose that a scenario showed the bug with k of n seeds, and then with none of m seeds of later commits. If its
//! rate is unchanged, all k fall among the first n with a probability of at most (n / (n + m))^k, whatever that rate
//! is. This is the conditional test of two rates: Przyborowski and Wilenski, "Homogeneity of results in testing samples
//! from Poisson series", Biometrika 31, 1940. Scenarios are independent, so their probabilities multiply.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::base::seeds::SeedSet;

/// The confidence at which a bug is called fixed, in percent.
pub(crate) const CONFIDENCE: u32 = 95;

/// The runs of one scenario in one sweep, as far as they concern one bug.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub seeds: SeedSet,
    /// The runs that showed the bug.
    pub failed: u64,
    /// The runs that could not show it, because they failed otherwise.
    pub blind: u64,
}

/// Distinct seeds of one scenario.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Seeds {
    /// The number of seeds that showed the bug.
    pub failed: u64,
    /// The number of seeds that could have shown it.
    pub tried: u64,
}

/// Counts each seed of some samples once.
///
/// A record does not say which seeds failed. So where samples overlap, both numbers are lower bounds.
#[derive(Clone, Default)]
pub(super) struct Distinct {
    /// The unions of the samples whose ranges overlap, by their first seed.
    unions: BTreeMap<u64, Union>,
    pub sum: Seeds,
}

/// In the worst case, the failing seeds of overlapping samples coincide and their blind seeds do not. Even then, the
/// union has tried at least as many seeds as any single sample.
#[derive(Clone)]
struct Union {
    sample: Sample,
    most_tried: u64,
}

impl Sample {
    fn tried(&self) -> u64 {
        self.seeds.len().saturating_sub(self.blind)
    }
}

impl Union {
    fn tried(&self) -> u64 {
        self.sample.tried().max(self.most_tried)
    }
}

impl Distinct {
    pub(super) fn add(&mut self, sample: &Sample) {
        let mut union = Union { sample: sample.clone(), most_tried: sample.tried() };
        let Range { start, end } = sample.seeds.bounds();
        while let Some((&first, last)) = self.unions.range(..end).next_back()
            && last.sample.seeds.bounds().end > start
            && let Some(other) = self.unions.remove(&first)
        {
            self.sum.failed -= other.sample.failed;
            self.sum.tried -= other.tried();
            union.sample.seeds = SeedSet::of(union.sample.seeds.ranges().chain(other.sample.seeds.ranges()));
            union.sample.failed = union.sample.failed.max(other.sample.failed);
            union.sample.blind += other.sample.blind;
            union.most_tried = union.most_tried.max(other.most_tried);
        }
        self.sum.failed += union.sample.failed;
        self.sum.tried += union.tried();
        self.unions.insert(union.sample.seeds.bounds().start, union);
    }
}

/// The [distinct](Distinct) seeds of some samples.
pub(super) fn distinct<'a>(samples: impl Iterator<Item = &'a Sample>) -> Seeds {
    let mut all = Distinct::default();
    samples.for_each(|sample| all.add(sample));
    all.sum
}

/// One scenario that showed the bug.
#[derive(Clone, Copy, Debug)]
pub(super) struct Comparison {
    /// The seeds up to the last commit that showed the bug.
    pub before: Seeds,
    /// The seeds of later commits.
    pub after: u64,
    /// Whether the scenario has only one run.
    pub is_frozen: bool,
}

/// The probability that the later seeds all miss a bug whose rate is unchanged.
pub(super) fn p_value(comparisons: &[Comparison]) -> f64 {
    // A frozen scenario has only one run, so a single later run without the bug is conclusive for it.
    if comparisons.iter().all(|comparison| comparison.is_frozen) {
        return if comparisons.iter().all(|comparison| comparison.after > 0) { 0.0 } else { 1.0 };
    }
    let p = |Comparison { before, after, .. }: &Comparison| {
        (before.tried as f64 / (before.tried as f64 + *after as f64)).powf(before.failed as f64)
    };
    comparisons.iter().map(p).product()
}

pub(super) fn is_fixed(comparisons: &[Comparison]) -> bool {
    p_value(comparisons) <= f64::from(100 - CONFIDENCE) / 100.0
}

/// The number of further seeds without the bug after which it would count as fixed. Each scenario whose entry in
/// `gets_seeds` is true gets that many, and there must be at least one such scenario.
pub(super) fn missing_seeds(comparisons: &[Comparison], gets_seeds: &[bool]) -> u64 {
    let is_enough = |more: u64| {
        let with = |(comparison, gets): (&Comparison, &bool)| Comparison {
            after: comparison.after + more * u64::from(*gets),
            ..*comparison
        };
        is_fixed(&comparisons.iter().zip(gets_seeds).map(with).collect::<Vec<_>>())
    };
    let mut least = 0;
    let mut enough = u64::MAX / 2;
    while least < enough {
        let middle = least.midpoint(enough);
        if is_enough(middle) { enough = middle } else { least = middle + 1 }
    }
    enough
}

#[cfg(test)]
mod tests {
    use super::*;

    fn comparison(failed: u64, tried: u64, after: u64) -> Comparison {
        Comparison { before: Seeds { failed, tried }, after, is_frozen: false }
    }

    #[test]
    fn one_sighting_needs_nineteen_times_its_seeds() {
        assert!(!is_fixed(&[comparison(1, 100, 1899)]) && is_fixed(&[comparison(1, 100, 1900)]));
        assert_eq!([0, 400, 1900].map(|after| missing_seeds(&[comparison(1, 100, after)], &[true])), [1900, 1500, 0]);
        // Many sightings approach the rule of three: 3 / rate.
        assert_eq!(missing_seeds(&[comparison(1000, 100_000, 0)], &[true]), 301);
    }

    #[test]
    fn scenarios_multiply() {
        let comparisons = [comparison(2, 100, 100), comparison(1, 10, 30)];
        assert_eq!(p_value(&comparisons), 0.25 * 0.25);
        assert_eq!([[true, true], [false, true]].map(|gets| missing_seeds(&comparisons, &gets)), [7, 10]);
    }

    #[test]
    fn a_frozen_run_decides_only_alone() {
        let frozen = |after| Comparison { is_frozen: true, ..comparison(1, 1, after) };
        assert!(is_fixed(&[frozen(1)]) && !is_fixed(&[frozen(1), frozen(0)]));
        assert!(!is_fixed(&[frozen(1), comparison(1, 100, 100)]));
    }

    #[test]
    fn the_gaps_in_a_list_of_seeds_do_not_count() {
        let samples = ["0,500,999", "0..10", "999,2000"].map(|seeds| Sample {
            seeds: seeds.parse().unwrap(),
            failed: 0,
            blind: 0,
        });
        assert_eq!(distinct(samples.iter()).tried, 13);
    }

    #[test]
    fn a_seed_counts_once() {
        let of = |samples: &[(Range<u64>, u64, u64)]| {
            let samples =
                samples.iter().cloned().map(|(seeds, failed, blind)| Sample { seeds: seeds.into(), failed, blind });
            let Seeds { failed, tried } = distinct(samples.collect::<Vec<_>>().iter());
            (failed, tried)
        };
        assert_eq!(of(&[(0..200, 3, 0), (0..200, 3, 0), (0..200, 2, 0)]), (3, 200));
        assert_eq!(of(&[(0..200, 3, 0), (200..300, 2, 10)]), (5, 290));
        assert_eq!(of(&[(0..200, 1, 0), (10..20, 0, 0), (100..300, 1, 5)]), (1, 295));
        assert_eq!(of(&[(0..200, 0, 150), (0..200, 0, 150)]), (0, 50));
    }

    /// Sums over all outcomes of the first n seeds.
    #[test]
    fn an_unchanged_bug_is_called_fixed_in_at_most_one_case_of_twenty() {
        let mut worst: f64 = 0.0;
        for (n, m) in [(1, 19), (10, 5), (100, 100), (100, 1900), (1000, 50)] {
            for rate in (1..400).map(|step| 0.97_f64.powi(step) / 3.0) {
                let mut of_k = (1.0 - rate).powi(n);
                let mut wrong = 0.0;
                for k in 1..=n {
                    of_k *= f64::from(n - k + 1) / f64::from(k) * rate / (1.0 - rate);
                    if is_fixed(&[comparison(k as u64, n as u64, m as u64)]) {
                        wrong += of_k * (1.0 - rate).powi(m);
                    }
                }
                worst = worst.max(wrong);
            }
        }
        assert!((0.01..=0.05).contains(&worst), "{worst}");
    }
}
