//! The seeds that can show a saved bug.
//!
//! The swarm of an application has two kinds of seed. With `points = 3`, for example, the seeds 0, 1 and 2 each try one
//! *point*, which is a single fault at a single call. Seed 3 draws random faults, seed 4 tries the next point, and so
//! on. After the last point, a new *round* tries the first one again, with other draws.

use anyhow::Result;
use seedbed::fault_points::SEEDS_PER_BASELINE;
use seedbed::scenario::Replay;

use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::sweep::points::{first_report, points_per_period, report_of};

/// Some of the seeds of a scenario, without an end.
pub(crate) enum Seeds {
    /// Those that draw random faults: the last one of each `period`. No two of them share their setup, so that their
    /// runs are independent.
    Ordinary { period: u64, stride: u64 },
    /// Those that try the `chosen` ones of a suite's `total` points, in one round of each `stride`. The attempts of one
    /// setup are the same up to their faults, so a point is never tried twice with one setup.
    Points { per_period: u64, total: u64, chosen: Vec<u64>, stride: u64 },
    /// Those that try the fault points of a cluster test: `total` of each baseline, which is as many as the first has.
    FaultPoints { total: u64 },
}

impl Seeds {
    /// The seeds that try the points of the bug's request, if it has one, and otherwise the ordinary ones. The saved
    /// seed is of no use for that, because an edit renumbers the points.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(crate) fn for_bug(subject: &RunSubject<'_>, bug: &Replay, batch: &Batch) -> Result<Seeds> {
        let per_period = points_per_period(subject);
        let per_setup = subject.loaded.scenario.draft().seeds_per_setup();
        if per_setup == SEEDS_PER_BASELINE
            && let Some(listed) = first_report(subject, batch)?.and_then(|report| report.programs.fault_points)
        {
            return Ok(Seeds::FaultPoints { total: listed.total.max(1) as u64 });
        }
        let Some(request) = &bug.request else {
            // With `points = 3`, the wanted seeds are 3, 7, 11 and so on. If 10 seeds share a setup, the stride is 12,
            // which gives 3, 15 and 27.
            let period = per_period + 1;
            let stride = per_setup.next_multiple_of(period);
            return Ok(Seeds::Ordinary { period, stride });
        };

        let points = first_report(subject, batch)?.and_then(|report| report.programs.points).unwrap_or_default();
        let of_request = (0..).zip(&points.request_of).filter(|(_, index)| points.requests[**index].name == *request);
        let chosen = of_request.map(|(point, _)| point).filter(|_| per_period > 0).collect();
        let total = points.request_of.len() as u64;
        Ok(Seeds::Points { per_period, total, chosen, stride: per_setup.div_ceil(total.max(1)) })
    }

    /// Keeps only the point that a seed tries, if that is among the chosen ones.
    pub(crate) fn keep_point_of(&mut self, seed: u64) {
        if let Seeds::Points { per_period, total, chosen, .. } = self {
            let number = seed - seed / (*per_period + 1);
            if let Some(point) = number.checked_rem(*total).filter(|point| chosen.contains(point)) {
                *chosen = vec![point];
            }
        }
    }

    /// The number of points of the bug's request, which is 0 without one.
    pub(crate) fn points(&self) -> u64 {
        match self {
            Seeds::Ordinary { .. } | Seeds::FaultPoints { .. } => 0,
            Seeds::Points { chosen, .. } => chosen.len() as u64,
        }
    }

    /// The n-th seed from about `first` on, or `None` if there are no such seeds.
    pub(crate) fn nth(&self, first: u64, n: u64) -> Option<u64> {
        match self {
            Seeds::Ordinary { period, stride } => Some(first.next_multiple_of(*period) + period - 1 + n * stride),
            Seeds::FaultPoints { total } => {
                let baseline = first / SEEDS_PER_BASELINE + n / total;
                Some(baseline * SEEDS_PER_BASELINE + 1 + n % total)
            }
            Seeds::Points { per_period, total, chosen, stride } => {
                let round = n.checked_div(self.points())? * stride + first / total;
                let number = round * total + chosen[(n % self.points()) as usize];
                // One ordinary seed ends each period. With `points = 3`, number 7 has the seed 7 + 2.
                Some(number + number / per_period)
            }
        }
    }
}

/// The seed that is most like the saved one in today's code. That is the saved `seed` itself, unless an edit has given
/// its fault point another number.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn like_saved(subject: &RunSubject<'_>, bug: &Replay, seed: u64, batch: &Batch) -> Result<u64> {
    let Some(point) = bug.point.as_ref().filter(|_| !seed.is_multiple_of(SEEDS_PER_BASELINE)) else { return Ok(seed) };
    let baseline = seed - seed % SEEDS_PER_BASELINE;
    let listed = report_of(subject, baseline, batch)?.and_then(|report| report.programs.fault_points);
    let names = listed.map(|listed| listed.names).unwrap_or_default();
    Ok(match names.iter().position(|name| name == point) {
        Some(index) if index as u64 != (seed - baseline - 1) % names.len() as u64 => baseline + 1 + index as u64,
        _ => seed,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rounds_of_points_agree_with_an_enumeration_of_the_seeds() {
        let attempts = (0..200).filter(|seed| seed % 4 != 3).zip((0..7).cycle());
        let expected = Vec::from_iter(attempts.filter(|(_, point)| [2, 5].contains(point)).map(|(seed, _)| seed));
        let mut seeds = Seeds::Points { per_period: 3, total: 7, chosen: vec![2, 5], stride: 1 };
        assert_eq!(Vec::from_iter((0..expected.len() as u64).filter_map(|n| seeds.nth(0, n))), expected);

        seeds.keep_point_of(expected[5]);
        assert_eq!([0, 1].map(|n| seeds.nth(0, n).unwrap()), [expected[1], expected[3]]);

        let sparse = Seeds::Points { per_period: 3, total: 7, chosen: vec![2, 5], stride: 3 };
        assert_eq!([1, 2].map(|n| sparse.nth(0, n).unwrap()), [expected[1], expected[6]]);
    }
}
