//! Latency distributions of links and disks.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Time;
use super::problem::Problem;
use super::seed::{Draw, Probability};

/// The latency distribution of datagrams on a link, or of operations on a disk.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum Latency {
    /// A constant latency, with which datagrams keep their order.
    Constant(Time),
    /// A uniform distribution between two bounds.
    Uniform(Time, Time),
    /// A minimum latency plus an exponentially distributed delay.
    Exponential {
        /// The minimum latency.
        min: Time,
        /// The mean of the delay that is added to the minimum.
        mean: Time,
    },
    /// A log-normal distribution, which has a long tail like the latency of a real network.
    LogNormal {
        /// The median.
        median: Time,
        /// The 99th percentile.
        p99: Time,
    },
    /// A latency that is usually fast and occasionally slow.
    Bimodal {
        /// The usual latency.
        fast: Time,
        /// The latency of the slow mode.
        slow: Time,
        /// The probability of the slow mode, from 0 to 1.
        slow_chance: f64,
    },
}

impl Latency {
    /// The same distribution, with [approximate](Time::approximate) times.
    pub(crate) fn approximate(self) -> Latency {
        match self {
            Latency::Constant(time) => Latency::Constant(time.approximate()),
            Latency::Uniform(min, max) => Latency::Uniform(min.approximate(), max.approximate()),
            Latency::Exponential { min, mean } => {
                Latency::Exponential { min: min.approximate(), mean: mean.approximate() }
            }
            Latency::LogNormal { median, p99 } => {
                Latency::LogNormal { median: median.approximate(), p99: p99.approximate() }
            }
            Latency::Bimodal { fast, slow, slow_chance } => {
                Latency::Bimodal { fast: fast.approximate(), slow: slow.approximate(), slow_chance }
            }
        }
    }

    /// Samples the distribution, in nanoseconds.
    #[inline]
    pub(crate) fn sample(&self, draw: Draw) -> u64 {
        self.sample_with(self.sigma(), draw)
    }

    /// The shape of a log-normal distribution; zero for the others.
    #[inline]
    pub(crate) fn sigma(&self) -> f64 {
        let Latency::LogNormal { median, p99 } = *self else { return 0.0 };
        // 2.326 is the 99th percentile of the standard normal.
        libm::log((p99.nanos().max(1) as f64) / (median.nanos().max(1) as f64)) / 2.326
    }

    /// As [`Latency::sample`], for a caller that samples often and caches [`Latency::sigma`].
    #[inline]
    pub(crate) fn sample_with(&self, sigma: f64, draw: Draw) -> u64 {
        match *self {
            Latency::Constant(time) => time.nanos(),
            Latency::Uniform(low, high) => draw.between(low.nanos(), high.nanos()),
            Latency::Exponential { min, mean } => {
                // 1 - unit() is in (0, 1]: the logarithm is finite.
                let extra = -libm::log(1.0 - draw.unit()) * mean.nanos() as f64;
                min.nanos().saturating_add(extra as u64)
            }
            Latency::LogNormal { median, .. } => (median.nanos() as f64 * libm::exp(sigma * normal(draw))) as u64,
            Latency::Bimodal { fast, slow, slow_chance } => {
                if draw.chance(Probability::new(slow_chance)) {
                    slow.nanos()
                } else {
                    fast.nanos()
                }
            }
        }
    }

    /// Why the parameters are invalid, if they are.
    pub(crate) fn problem(&self, key: &'static str) -> Option<Problem> {
        let problem = |title, expected| Some(Problem { key, title, expected });
        match *self {
            Latency::Uniform(low, high) if low > high => problem(format!("uniform: {low} is above {high}"), ""),
            Latency::LogNormal { median, p99 } if median > p99 => {
                problem(format!("log_normal: the median {median} is above the p99 {p99}"), "")
            }
            Latency::Bimodal { slow_chance, .. } if !(0.0..=1.0).contains(&slow_chance) => {
                problem(format!("bimodal: slow_chance is {slow_chance}"), "expected 0 to 1")
            }
            _ => None,
        }
    }
}

/// A standard normal from one draw (Box–Muller).
fn normal(draw: Draw) -> f64 {
    let radius = libm::sqrt(-2.0 * libm::log(1.0 - draw.unit()));
    radius * libm::cos(std::f64::consts::TAU * draw.again().unit())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::seed::{Purpose, Seed};
    use super::*;

    fn ms(n: u64) -> Time {
        Time::new(Duration::from_millis(n))
    }

    fn samples(latency: Latency) -> Vec<u64> {
        let key = Seed(1).key(Purpose::Link, "a->b");
        let mut samples: Vec<u64> = (0..10_000).map(|i| latency.sample(key.draw(i, 0))).collect();
        samples.sort_unstable();
        samples
    }

    #[test]
    fn each_distribution_has_the_shape_it_is_named_for() {
        assert!(samples(Latency::Constant(ms(3))).iter().all(|&ns| ns == 3_000_000));

        let uniform = samples(Latency::Uniform(ms(1), ms(3)));
        assert!(uniform[0] >= 1_000_000 && uniform[9_999] <= 3_000_000);
        assert!((1_950_000..2_050_000).contains(&uniform[5_000]));

        let exponential = samples(Latency::Exponential { min: ms(1), mean: ms(2) });
        let mean = exponential.iter().sum::<u64>() / 10_000;
        assert!(exponential[0] >= 1_000_000 && (2_900_000..3_100_000).contains(&mean), "{mean}");

        let log_normal = samples(Latency::LogNormal { median: ms(1), p99: ms(10) });
        assert!((950_000..1_050_000).contains(&log_normal[5_000]), "{}", log_normal[5_000]);
        assert!((8_500_000..11_500_000).contains(&log_normal[9_900]), "{}", log_normal[9_900]);

        let bimodal = samples(Latency::Bimodal { fast: ms(1), slow: ms(50), slow_chance: 0.1 });
        let slow = bimodal.iter().filter(|&&ns| ns == 50_000_000).count();
        assert!((900..1_100).contains(&slow), "{slow}");
    }
}
