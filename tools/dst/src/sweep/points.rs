//! Counts the points of a test suite that a sweep is to try and has tried, and finds the tests that have met no fault.
//!
//! A *point* is one fault at one of the calls between services that a request of the suite causes. A run tries at most
//! one point, and its request is then *disturbed*.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use anyhow::Result;
use seedbed::attempt::SuiteRequest;
use seedbed::{Outcome, Report};
use serde::{Deserialize, Serialize};

use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::Run;

/// The points of some runs of one scenario. Each run reports the list of all points. If the lists differ, the longest
/// determines the total.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct TriedPoints {
    /// The number of points of the suite.
    total: usize,
    /// How many of them, at the end of the list, are in the second tier.
    #[serde(default)]
    second_tier: usize,
    /// The indices of the points at which a fault was injected and judged.
    tried: BTreeSet<usize>,
    /// The names of all tests, if the test runner marks them.
    tests: BTreeSet<String>,
    /// The [names](display_name) of the requests that have points.
    with_points: BTreeSet<String>,
    /// The names of the requests at which a fault was injected.
    disturbed: BTreeSet<String>,
    /// The pairs of requests that cannot be sent again.
    #[serde(default)]
    unsendable_pairs: BTreeSet<String>,
}

/// [`TriedPoints`] as the summary reports them.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct PointCoverage {
    pub total: usize,
    pub tried: usize,
    /// The part of these numbers that belongs to the second tier.
    pub second_tier: usize,
    pub tried_in_second_tier: usize,
    /// The tests none of whose points were tried. If the runner marks no tests, these are requests.
    pub undisturbed: Vec<String>,
    /// The tests that cause no call between services.
    pub without_points: Vec<String>,
    /// The pairs of requests that were not tried for races, since they cannot be sent again.
    pub unsendable_pairs: Vec<String>,
}

/// The name under which a request is reported: that of its test, or else its own.
fn display_name(request: &SuiteRequest) -> String {
    request.test.as_ref().unwrap_or(&request.name).clone()
}

impl TriedPoints {
    pub(super) fn add_run(&mut self, report: &Report) {
        if let Some(of_cluster_test) = &report.programs.fault_points {
            self.total = self.total.max(of_cluster_test.total);
            self.tried.extend(of_cluster_test.tried);
        }
        let Some(points) = &report.programs.points else { return };
        // `request_of` has one entry for each point.
        self.add_list(points.request_of.len(), points.second_tier);
        self.tests.extend(points.tests.iter().cloned());
        self.with_points.extend(points.requests.iter().map(display_name));
        self.unsendable_pairs.extend(points.unsendable_pairs.iter().cloned());
        // A run is skipped if it finds that its pair of requests cannot race.
        if (!report.faults.is_empty() || report.outcome == Outcome::Skipped) && !points.is_unjudged {
            self.tried.insert(points.tried);
            self.disturbed.insert(display_name(points.disturbed_request()));
        }
    }

    fn add_list(&mut self, total: usize, second_tier: usize) {
        (self.total, self.second_tier) = (self.total, self.second_tier).max((total, second_tier));
    }

    /// Adds the runs of another shard.
    pub(super) fn add(&mut self, other: &TriedPoints) {
        self.add_list(other.total, other.second_tier);
        self.tried.extend(&other.tried);
        self.tests.extend(other.tests.iter().cloned());
        self.with_points.extend(other.with_points.iter().cloned());
        self.disturbed.extend(other.disturbed.iter().cloned());
        self.unsendable_pairs.extend(other.unsendable_pairs.iter().cloned());
    }

    /// Returns `None` if no run had any points.
    pub(super) fn coverage(&self) -> Option<PointCoverage> {
        (self.total > 0).then(|| PointCoverage {
            total: self.total,
            tried: self.tried.len(),
            second_tier: self.second_tier,
            tried_in_second_tier: self.tried.range(self.total - self.second_tier..).count(),
            undisturbed: self.with_points.difference(&self.disturbed).cloned().collect(),
            without_points: self.tests.difference(&self.with_points).cloned().collect(),
            unsendable_pairs: self.unsendable_pairs.iter().cloned().collect(),
        })
    }
}

/// The seeds with which a sweep tries the first tier of a suite's points, and their share of the runs with mixed
/// faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FirstTier {
    /// The number of runs. All but the last have consecutive seeds from 0.
    pub runs: u64,
    /// The next seed that mixes faults, so that even the smallest suite has one.
    pub last_seed: u64,
}

impl FirstTier {
    /// Lists the points of a scenario in one run. Returns `None` for a scenario that tries no points.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(super) fn of(subject: &RunSubject<'_>, batch: &Batch) -> Result<Option<FirstTier>> {
        let per_period = points_per_period(subject);
        if per_period == 0 {
            return Ok(None);
        }
        batch.observer.say(&format!("listing the fault points of {}\n", subject.loaded.scenario.path()));
        Ok(Some(match first_report(subject, batch)?.and_then(|report| report.programs.points) {
            Some(points) => FirstTier::new(points.first_tier() as u64, per_period),
            // The suite has no points or does not pass, and one run says so.
            None => FirstTier { runs: 1, last_seed: 0 },
        }))
    }

    /// Each period has `per_period` seeds that try points, and then one that mixes faults.
    fn new(points: u64, per_period: u64) -> FirstTier {
        let periods = points.div_ceil(per_period);
        FirstTier { runs: points + periods, last_seed: periods * (per_period + 1) - 1 }
    }
}

/// The report of seed 0, which lists all points.
pub(super) fn first_report(subject: &RunSubject<'_>, batch: &Batch) -> Result<Option<Box<Report>>> {
    report_of(subject, 0, batch)
}

/// The report of one seed, unless its run was interrupted.
pub(super) fn report_of(subject: &RunSubject<'_>, seed: u64, batch: &Batch) -> Result<Option<Box<Report>>> {
    let mut first = None;
    batch.run(&[subject.task()], &[Run { scenario: 0, seed }], |_, report| {
        first = report;
        ControlFlow::Continue(())
    })?;
    Ok(first)
}

/// The value of `points` in the swarm of an application, and 0 for any other scenario.
pub(super) fn points_per_period(subject: &RunSubject<'_>) -> u64 {
    let task = subject.task();
    let tries_point = |seed: u64| task.plan(seed).is_ok_and(|plan| plan.run.point.is_some());
    // With `points = N`, the seeds below N try points, so N is the first seed that tries none.
    (0..=u64::from(u8::MAX)).find(|&seed| !tries_point(seed)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seeds_of_the_first_tier_have_each_point_once_and_end_with_a_mix_of_faults() {
        let is_mix = |seed: &u64| seed % 4 == 3;
        for points in 1..20 {
            let FirstTier { runs, last_seed } = FirstTier::new(points, 3);
            assert_eq!((0..runs - 1).filter(|seed| !is_mix(seed)).count() as u64, points);
            assert_eq!((runs - 1..).find(is_mix), Some(last_seed));
        }
    }
}
