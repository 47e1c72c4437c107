//! How many points of a test suite a sweep has tried, and which tests have met no fault.

use std::collections::BTreeSet;

use seedbed::Report;
use seedbed::attempt::SuiteRequest;
use serde::{Deserialize, Serialize};

/// The points of some runs of one scenario. If their setups lead to different lists, the longest counts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct TriedPoints {
    total: usize,
    tried: BTreeSet<usize>,
    /// The marked tests.
    tests: BTreeSet<String>,
    /// The [names](name) of the requests with points, and of those at which one was tried.
    with_points: BTreeSet<String>,
    disturbed: BTreeSet<String>,
}

/// The same in a summary.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct PointCoverage {
    pub total: usize,
    pub tried: usize,
    /// The tests none of whose points were tried. If the runner marks no tests, these are requests.
    pub undisturbed: Vec<String>,
    /// The tests that cause no call between services.
    pub without_points: Vec<String>,
}

fn name(request: &SuiteRequest) -> String {
    request.test.as_ref().unwrap_or(&request.name).clone()
}

impl TriedPoints {
    pub(super) fn add_run(&mut self, report: &Report) {
        let Some(points) = &report.programs.points else { return };
        self.total = self.total.max(points.request_of.len());
        self.tests.extend(points.tests.iter().cloned());
        self.with_points.extend(points.requests.iter().map(name));
        if !report.faults.is_empty() {
            self.tried.insert(points.tried);
            self.disturbed.insert(name(points.disturbed_request()));
        }
    }

    pub(super) fn add(&mut self, other: &TriedPoints) {
        self.total = self.total.max(other.total);
        self.tried.extend(&other.tried);
        self.tests.extend(other.tests.iter().cloned());
        self.with_points.extend(other.with_points.iter().cloned());
        self.disturbed.extend(other.disturbed.iter().cloned());
    }

    pub(super) fn coverage(&self) -> Option<PointCoverage> {
        (self.total > 0).then(|| PointCoverage {
            total: self.total,
            tried: self.tried.len(),
            undisturbed: self.with_points.difference(&self.disturbed).cloned().collect(),
            without_points: self.tests.difference(&self.with_points).cloned().collect(),
        })
    }
}
