//! Counts the points of a test suite that a sweep has tried, and finds the tests that have met no fault.
//!
//! A *point* is one fault at one of the calls between services that a request of the suite causes. A run tries at most
//! one point, and its request is then *disturbed*.

use std::collections::BTreeSet;

use seedbed::attempt::SuiteRequest;
use seedbed::{Outcome, Report};
use serde::{Deserialize, Serialize};

/// The points of some runs of one scenario. Each run reports the list of all points. If the lists differ, the longest
/// determines the total.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TriedPoints {
    /// The number of points of the suite.
    total: usize,
    /// How many of them, at the end of the list, are in the second tier.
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
    unsendable_pairs: BTreeSet<String>,
}

/// [`TriedPoints`] as the summary reports them.
#[derive(Clone, Debug, Serialize)]
pub struct PointCoverage {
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
