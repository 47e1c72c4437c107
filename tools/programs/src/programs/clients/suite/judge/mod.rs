//! Injects the fault of an attempt, and checks three rules.
//!
//! 1. The disturbed request has an allowed [effect](super::effects).
//! 2. If it gets its usual status, no test fails.
//! 3. The application works again afterwards.
//!
//! The file `effect` checks the first rule, and `results` the other two. The first violation ends the run.

mod effect;
mod results;

use std::rc::Rc;

use seedbed::attempt::{Attempt, RunOver};

use super::baseline::{Baseline, UsualRequest};
use super::experiment::{Experiment, on_client};
use super::points::Point;
use super::status::Status;
use crate::programs::config::params::Params;

/// An attempt whose suite has just begun the request that is to be disturbed.
pub(super) struct Judge<'a> {
    pub params: &'a Rc<Params>,
    pub baseline: &'a Baseline,
    /// That request as it was in the baseline.
    pub usual: &'a UsualRequest,
    pub point: &'a Point,
    pub experiment: Experiment<'a>,
}

impl Judge<'_> {
    fn request_name(&self) -> &str {
        &self.usual.identity.name
    }

    /// Whether the request has the same status as in the baseline. An error or an unknown status is never usual.
    fn is_usual(&self, status: &Status) -> bool {
        matches!(status, Status::Answer(_)) && *status == self.usual.status
    }

    /// The request, its status and the fault, as the beginning of a sentence.
    fn describe(&self, status: &Status) -> String {
        let usual = if self.is_usual(status) { " as usual" } else { "" };
        format!("`{}` gets {status}{usual} when {}", self.request_name(), self.point.describe())
    }

    /// Calls `report` on the client, and ends the attempt.
    fn report(&self, run: &Attempt<'_, '_>, report: impl FnOnce() + 'static) -> Result<(), RunOver> {
        on_client(run, self.params, async move { report() })?;
        // The failure may be a known one, but nothing can be judged after it either.
        Err(RunOver)
    }
}
