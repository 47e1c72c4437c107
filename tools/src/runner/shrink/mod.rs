//! Turns a failing run into a scenario, and removes everything that the failure does not need.
//!
//! | module | contents |
//! |---|---|
//! | `case` | the scenario under reduction, as TOML tables |
//! | `search` | the order of the passes |
//! | `passes` | the ways to simplify a case |
//! | `triggers` | event triggers in place of times, and the necessity of each fault |
//! | `observations` | the events of a run that can trigger a fault |
//! | `judge` | runs candidates and checks whether they reproduce the failure |
//!
//! Candidates are judged in their order, so the result is the same with any number of jobs.

pub(crate) mod case;
pub(crate) mod judge;
mod observations;
pub(crate) mod passes;
pub(crate) mod search;
pub(crate) mod triggers;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::Result;
use sim::{Failure, Report};

use crate::runner::batch::Batch;
use crate::runner::failing::FailingRun;
use crate::runner::target::Target;
use crate::runner::worker::Run;
use case::Case;
use judge::Judge;
use observations::Observations;
use search::Shrunk;

/// The default of `--shrink-runs`.
pub(crate) const DEFAULT_RUNS: u64 = 400;

/// Shrinks a run, with at most `limit` candidates and within `time`.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn smallest(
    failing: FailingRun,
    target: &Target<'_>,
    batch: &Batch,
    limit: u64,
    time: Option<Duration>,
) -> Result<(Original, Shrunk)> {
    let original = Original::of(failing, target, batch)?;
    let judge = Judge {
        entry: target.loaded.entry,
        planted: &target.planted,
        signature: &original.failure.signature,
        batch,
        progress: batch.observer.search(limit),
        left: limit,
        deadline: time.and_then(|time| Instant::now().checked_add(time)),
        may_be_vacuous: judge::is_vacuous(&original.report),
        rejected: BTreeSet::new(),
    };
    let shrunk = search::smallest(&original, judge)?;
    Ok((original, shrunk))
}

/// The run before shrinking.
pub(crate) struct Original {
    /// Its first violation.
    pub failure: Failure,
    /// Its report.
    pub report: Report,
    /// The run as a case.
    pub case: Case,
}

impl Original {
    /// Makes a case of the run.
    fn of(failing: FailingRun, target: &Target<'_>, batch: &Batch) -> Result<Original> {
        let FailingRun { report, failure, frozen } = failing;
        let (run, ops) = (Run { scenario: 0, seed: report.seed }, &target.loaded.entry.description.ops);
        let observations = batch.with_runner(&[target.task()], |runner| Observations::of(run, runner, ops))?;
        let case = Case::of_frozen(&frozen, report.seed, &observations, &failure.signature, target.loaded.entry)?;
        Ok(Original { failure, report, case })
    }
}
