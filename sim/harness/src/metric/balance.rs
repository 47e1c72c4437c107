//! Load balance: how the work of one run was distributed over the servers.
//!
//! Each second of virtual time is measured separately, so a hot spot that moves stays visible. A node counts in a
//! second if it was a live member throughout. The value of a run is the mean over its seconds, weighted by their work,
//! so that a single request in an idle second does not look like a hot spot.

use std::ops::Range;

use seedbed_core::base::PerSecond;
use seedbed_core::base::collections::Set;

use super::{Balance, Histogram, SCALE};

/// The default unit of work.
pub(super) const MESSAGES: &str = "messages";

/// A node that is expected to share the work.
pub(super) struct Worker {
    pub work: PerSecond,
    /// When it was down or no member, in virtual nanoseconds.
    pub absences: Vec<Range<u64>>,
}

impl Worker {
    /// Its work in one second, if it counts in that second.
    fn load(&self, second: u64) -> Option<f64> {
        let start = second * PerSecond::INTERVAL_NS;
        if self.absences.iter().any(|absence| absence.start < start + PerSecond::INTERVAL_NS && start < absence.end) {
            return None;
        }
        let counts = self.work.counts();
        Some(counts.binary_search_by_key(&second, |(at, _)| *at).map_or(0.0, |index| counts[index].1 as f64))
    }
}

/// The balance of one run, or `None` if it had no work.
pub(super) fn of(work: &str, workers: &[Worker]) -> Option<Balance> {
    let seconds: Set<u64> = workers.iter().flat_map(|worker| worker.work.counts()).map(|(second, _)| *second).collect();
    let mut all_work = 0.0;
    let mut max_over_mean = 0.0;
    let mut variation = 0.0;
    for second in seconds {
        let loads = Vec::from_iter(workers.iter().filter_map(|worker| worker.load(second)));
        let total: f64 = loads.iter().sum();
        if total == 0.0 {
            continue;
        }
        let mean = total / loads.len() as f64;
        let variance = loads.iter().map(|load| (load - mean) * (load - mean)).sum::<f64>() / loads.len() as f64;
        all_work += total;
        max_over_mean += total * loads.iter().copied().fold(0.0, f64::max) / mean;
        variation += total * variance.sqrt() / mean;
    }

    let one = |weighted_sum: f64| {
        let mut histogram = Histogram::default();
        // Division and square root are exact to the last bit on every host, so the result is too.
        histogram.record((weighted_sum / all_work * SCALE).round() as u64);
        histogram
    };
    (all_work > 0.0).then(|| Balance {
        work: work.to_owned(),
        max_over_mean: one(max_over_mean),
        variation: one(variation),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = PerSecond::INTERVAL_NS;

    /// A node with this work in consecutive seconds.
    fn worker(loads: &[u64]) -> Worker {
        let mut work = PerSecond::default();
        for (second, load) in (0..).zip(loads) {
            (0..*load).for_each(|_| work.count(second * SECOND));
        }
        Worker { work, absences: Vec::new() }
    }

    /// Max/mean and variation, in millionths.
    fn ratios(workers: &[Worker]) -> Option<(u64, u64)> {
        of("x", workers).map(|balance| (balance.max_over_mean.max().unwrap(), balance.variation.max().unwrap()))
    }

    #[test]
    fn one_node_that_does_all_is_as_many_times_the_mean_as_there_are_nodes() {
        assert_eq!(ratios(&[90, 0, 0, 0].map(|load| worker(&[load]))), Some((4_000_000, 1_732_051)));
        assert_eq!(ratios(&[7, 7, 7].map(|load| worker(&[load]))), Some((1_000_000, 0)));
        // Mean 20, deviations 10 and -10.
        assert_eq!(ratios(&[worker(&[30]), worker(&[10])]), Some((1_500_000, 500_000)));
    }

    #[test]
    fn a_hot_spot_that_moves_stays_visible() {
        assert_eq!(ratios(&[worker(&[50, 0]), worker(&[0, 50])]), Some((2_000_000, 1_000_000)));
    }

    #[test]
    fn a_second_counts_in_proportion_to_its_work() {
        // 98 units are even, and 2 are not.
        assert_eq!(ratios(&[worker(&[49, 0, 2]), worker(&[49, 0, 0])]), Some((1_020_000, 20_000)));
    }

    #[test]
    fn a_node_does_not_count_in_a_second_in_which_it_was_absent() {
        let mut crashed = worker(&[10, 4, 0, 10]);
        crashed.absences.push(SECOND * 3 / 2..3 * SECOND);
        assert_eq!(ratios(&[worker(&[10; 4]), worker(&[10; 4]), crashed]), Some((1_000_000, 0)));
    }

    #[test]
    fn without_work_there_is_no_balance() {
        assert_eq!(ratios(&[worker(&[0]), worker(&[0])]), None);
        assert_eq!(ratios(&[]), None);
    }
}
