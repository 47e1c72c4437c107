//! The seeds of an application.
//!
//! Its swarm has two kinds of seed. With `points = 3`, for example, the seeds 0, 1 and 2 each try one *point*, which is
//! a single fault at a single call. Seed 3 draws random faults, seed 4 tries the next point, and so on. After the last
//! point, a new *round* tries the first one again, with other draws. The report of seed 0 lists all points.

use anyhow::Result;
use seedbed::scenario::Replay;
use seedbed_tools::seam::{Batch, FirstTier, RandomSeeds, RunSubject, SeedChoice, Seeds, report_of};

use super::Applications;

impl SeedChoice for Applications {
    fn first_tier(&self, subject: &RunSubject<'_>, batch: &Batch) -> Result<Option<FirstTier>> {
        let per_period = points_per_period(subject);
        if per_period == 0 {
            return Ok(None);
        }
        batch.observer.say(&format!("listing the fault points of {}\n", subject.loaded.scenario.path()));
        Ok(Some(match report_of(subject, 0, batch)?.and_then(|report| report.programs.points) {
            Some(points) => first_tier(points.first_tier() as u64, per_period),
            // The suite has no points or does not pass, and one run says so.
            None => FirstTier { runs: 1, last_seed: 0 },
        }))
    }

    /// The seeds that try the points of the bug's request, if it has one, and otherwise those that draw random faults.
    /// The saved seed is of no use for that, because an edit renumbers the points.
    fn seeds_for_bug(&self, subject: &RunSubject<'_>, bug: &Replay, batch: &Batch) -> Result<Option<Box<dyn Seeds>>> {
        let per_period = points_per_period(subject);
        let Some(request) = &bug.request else {
            return Ok((per_period > 0).then(|| Box::new(RandomSeeds::independent(subject, per_period + 1)) as _));
        };

        let points = report_of(subject, 0, batch)?.and_then(|report| report.programs.points).unwrap_or_default();
        let of_request = (0..).zip(&points.request_of).filter(|(_, index)| points.requests[**index].name == *request);
        let chosen = of_request.map(|(point, _)| point).filter(|_| per_period > 0).collect();
        let total = points.request_of.len() as u64;
        let stride = subject.loaded.scenario.draft().seeds_per_setup().div_ceil(total.max(1));
        Ok(Some(Box::new(PointSeeds { per_period, total, chosen, stride })))
    }
}

/// The value of `points` in the swarm of an application, and 0 for any other scenario.
fn points_per_period(subject: &RunSubject<'_>) -> u64 {
    let task = subject.task();
    let tries_point = |seed: u64| task.plan(seed).is_ok_and(|plan| plan.run.point.is_some());
    // With `points = N`, the seeds below N try points, so N is the first seed that tries none.
    (0..=u64::from(u8::MAX)).find(|&seed| !tries_point(seed)).unwrap_or(0)
}

/// Each period has `per_period` seeds that try points, and then one that mixes faults. The tier ends with such a seed,
/// so that even the smallest suite has one.
fn first_tier(points: u64, per_period: u64) -> FirstTier {
    let periods = points.div_ceil(per_period);
    FirstTier { runs: points + periods, last_seed: periods * (per_period + 1) - 1 }
}

/// The seeds that try the `chosen` ones of a suite's `total` points, in one round of each `stride`. The attempts of one
/// setup are the same up to their faults, so a point is never tried twice with one setup.
struct PointSeeds {
    per_period: u64,
    total: u64,
    chosen: Vec<u64>,
    stride: u64,
}

impl Seeds for PointSeeds {
    fn nth(&self, first: u64, n: u64) -> Option<u64> {
        let round = n.checked_div(self.points())? * self.stride + first / self.total;
        let number = round * self.total + self.chosen[(n % self.points()) as usize];
        // One ordinary seed ends each period. With `points = 3`, number 7 has the seed 7 + 2.
        Some(number + number / self.per_period)
    }

    fn points(&self) -> u64 {
        self.chosen.len() as u64
    }

    fn keep_point_of(&mut self, seed: u64) {
        let number = seed - seed / (self.per_period + 1);
        if let Some(point) = number.checked_rem(self.total).filter(|point| self.chosen.contains(point)) {
            self.chosen = vec![point];
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seeds_of_the_first_tier_have_each_point_once_and_end_with_a_mix_of_faults() {
        let is_mix = |seed: &u64| seed % 4 == 3;
        for points in 1..20 {
            let FirstTier { runs, last_seed } = first_tier(points, 3);
            assert_eq!((0..runs - 1).filter(|seed| !is_mix(seed)).count() as u64, points);
            assert_eq!((runs - 1..).find(is_mix), Some(last_seed));
        }
    }

    #[test]
    fn the_rounds_of_points_agree_with_an_enumeration_of_the_seeds() {
        let attempts = (0..200).filter(|seed| seed % 4 != 3).zip((0..7).cycle());
        let expected = Vec::from_iter(attempts.filter(|(_, point)| [2, 5].contains(point)).map(|(seed, _)| seed));
        let mut seeds = PointSeeds { per_period: 3, total: 7, chosen: vec![2, 5], stride: 1 };
        assert_eq!(Vec::from_iter((0..expected.len() as u64).filter_map(|n| seeds.nth(0, n))), expected);

        seeds.keep_point_of(expected[5]);
        assert_eq!([0, 1].map(|n| seeds.nth(0, n).unwrap()), [expected[1], expected[3]]);

        let sparse = PointSeeds { per_period: 3, total: 7, chosen: vec![2, 5], stride: 3 };
        assert_eq!([1, 2].map(|n| sparse.nth(0, n).unwrap()), [expected[1], expected[6]]);
    }
}
