//! How many seeds must pass before a bug counts as fixed.
//!
//! A bug that failed 2 of 200 seeds may well have a rate far below 1%. So the number is derived from the lower
//! confidence bound of Clopper and Pearson ("The use of confidence or fiducial limits illustrated in the case of the
//! binomial", Biometrika 26, 1934). That bound also holds for a sweep that has stopped at its first failure.

use std::fmt::{self, Display};
use std::ops::AddAssign;

use seedbed::scenario::Replay;
use serde::Serialize;

use crate::base::text::count;

/// The probability that the true rate is below the lower bound.
const BOUND_ERROR_PROBABILITY: f64 = 0.05;
/// The probability that the seeds miss a bug whose rate is at that bound.
const MISS_PROBABILITY: f64 = 0.01;
/// The least number of passing seeds, however high the rate was. A harmless edit can make a race rarer, and a partial
/// fix can make any bug rarer.
pub(crate) const MIN_SEEDS: u64 = 20;
/// The number of times that the interval around the lower bound is halved, which narrows it by a factor of 10^12.
const BISECTION_STEPS: u32 = 40;

/// How often a failure has occurred.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Rate {
    pub failed: u64,
    pub runs: u64,
}

impl Rate {
    /// The rate that a saved run records. It has no runs if there is none.
    pub(crate) fn of_bug(bug: &Replay) -> Rate {
        let [failed, runs] = bug.rate.unwrap_or_default();
        Rate { failed, runs }
    }

    /// The share of the runs that have failed.
    pub(crate) fn share(self) -> Share {
        Share(self.failed as f64 / self.runs as f64)
    }

    /// Scales the counts down to independent observations, given that groups of `size` seeds have shared their setup
    /// and so may have failed together. With groups of 10, for example, 10 of 100 becomes 1 of 10.
    pub(crate) fn of_groups(self, size: u64) -> Rate {
        if self.failed == 0 {
            return self;
        }
        let failed = self.failed.div_ceil(size);
        Rate { failed, runs: self.runs.saturating_mul(failed).div_ceil(self.failed) }
    }

    /// The lowest rate under which the observed number of failures is still plausible, found by bisection.
    fn lower_bound(self) -> f64 {
        let mut low = 0.0;
        let mut high = self.failed as f64 / self.runs as f64;
        for _ in 0..BISECTION_STEPS {
            let middle = f64::midpoint(low, high);
            if self.probability_of_as_many(middle) < BOUND_ERROR_PROBABILITY {
                low = middle;
            } else {
                high = middle;
            }
        }
        low
    }

    /// The probability of at least the observed number of failures, if each run fails with the probability `rate`.
    fn probability_of_as_many(self, rate: f64) -> f64 {
        // Sum the binomial probabilities of 0, 1, 2, ... failures, beginning with (1 - rate)^runs. Each is derived from
        // the previous one, and kept as a logarithm to avoid underflow.
        let mut ln_probability = self.runs as f64 * (-rate).ln_1p();
        let mut probability_of_fewer = 0.0;
        for failed in 0..self.failed {
            probability_of_fewer += ln_probability.exp();
            let ratio_to_next = (self.runs - failed) as f64 / (failed + 1) as f64 * rate / (1.0 - rate);
            ln_probability += ratio_to_next.ln();
        }
        1.0 - probability_of_fewer
    }

    /// The number of passing seeds after which the bug counts as fixed, if any failure is known.
    pub(crate) fn seeds_to_refute(self) -> Option<u64> {
        Some(self.trials_to_refute()?.max(MIN_SEEDS))
    }

    /// The number of trials that would very probably show a bug with this rate.
    pub(crate) fn trials_to_refute(self) -> Option<u64> {
        if !(1..=self.runs).contains(&self.failed) {
            return None;
        }
        // Solve (1 - rate)^seeds = MISS_PROBABILITY for the number of seeds.
        let seeds = MISS_PROBABILITY.ln() / (-self.lower_bound()).ln_1p();
        Some(seeds.ceil() as u64)
    }
}

/// A share of the seeds, from 0 to 1. It is displayed in percent and rounded up, as in `68%` or `0.8%`.
#[derive(Clone, Copy, Serialize)]
pub(crate) struct Share(f64);

/// The upper confidence bound on the rate of a bug that none of this many seeds has shown.
pub(crate) fn upper_bound(passed: u64) -> Share {
    Share(1.0 - BOUND_ERROR_PROBABILITY.powf(1.0 / passed as f64))
}

impl Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let percent = 100.0 * self.0;
        let decimals = (-percent.log10().floor()).clamp(0.0, 9.0);
        let scale = 10_f64.powf(decimals);
        // The margin keeps an error of the floating point from rounding an exact value up.
        write!(f, "{:.*}%", decimals as usize, (percent * scale - 1e-9).ceil() / scale)
    }
}

impl AddAssign for Rate {
    fn add_assign(&mut self, other: Rate) {
        self.failed += other.failed;
        self.runs += other.runs;
    }
}

impl Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.failed, count(self.runs, "seed"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bound_agrees_with_an_enumeration_of_all_outcomes() {
        for failed in 1..=10 {
            let bound = Rate { failed: u64::from(failed), runs: 10 }.lower_bound();
            // Each of the ten bits of a number says whether one run has failed.
            let counts = (0..1024_u32).map(u32::count_ones).filter(|ones| *ones >= failed);
            let probability: f64 =
                counts.map(|ones| bound.powi(ones as i32) * (1.0 - bound).powi(10 - ones as i32)).sum();
            assert!((probability - BOUND_ERROR_PROBABILITY).abs() < 1e-6, "{failed}: {probability}");
        }
    }

    #[test]
    fn fewer_known_failures_need_more_seeds_at_the_same_rate() {
        let seeds = |failed, runs| Rate { failed, runs }.seeds_to_refute();
        // Both rates are 1%. The lower bound is 0.05% for a single failure, and 0.96% for 2,000 failures.
        assert_eq!(seeds(1, 100), Some(8979));
        assert!((460..500).contains(&seeds(2_000, 200_000).unwrap()));

        // A certain failure still needs the minimum, and without any failure there is nothing to refute.
        assert_eq!(seeds(50, 50), Some(MIN_SEEDS));
        assert_eq!(seeds(0, 50), None);
    }

    #[test]
    fn a_bound_follows_the_rule_of_three_and_is_rounded_up() {
        assert_eq!([1, 20, 400, 10_000].map(|seeds| upper_bound(seeds).to_string()), ["95%", "14%", "0.8%", "0.03%"]);
        assert_eq!(Rate { failed: 7, runs: 100 }.share().to_string(), "7%");
    }

    #[test]
    fn seeds_that_share_a_setup_count_as_one_observation() {
        assert_eq!(Rate { failed: 10, runs: 100 }.of_groups(10), Rate { failed: 1, runs: 10 });
    }
}
