//! Turns a failing run into a scenario, and removes everything that the failure does not need.
//!
//! | module | contents |
//! |---|---|
//! | `case` | the scenario under reduction |
//! | `candidate` | a proposed simplification of a case |
//! | `values` | edits of the TOML values in a scenario |
//! | `search` | the order of the passes |
//! | `passes` | the ways to simplify a case |
//! | `triggers` | event triggers in place of times, and the necessity of each fault |
//! | `observations` | the events of a run that can trigger a fault |
//! | `planted` | the planted bugs that the failure needs |
//! | `size` | the measures by which the result is compared with the original |
//! | `judge` | runs candidates and checks whether they reproduce the failure |
//!
//! Candidates are evaluated in their order, so the result is the same with any number of jobs.

mod candidate;
pub(crate) mod case;
pub(crate) mod judge;
mod observations;
pub(crate) mod passes;
mod planted;
pub(crate) mod search;
pub(crate) mod size;
pub(crate) mod triggers;
pub(crate) mod values;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::Result;
use seedbed::{Failure, Report};

use crate::analysis::failing::FailingRun;
use crate::catalog::registry::Entry;
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::task::Task;
use crate::exec::worker::{self, Run};
use case::Case;
use judge::Judge;
use observations::Observations;
use planted::Needed;
use search::Shrunk;

/// The default of `--max-runs`.
const DEFAULT_RUNS: u64 = 400;

/// The default for a run with many faults, whose search begins by removing whole kinds of them with other seeds.
const DEFAULT_RUNS_WITH_MANY_FAULTS: u64 = 600;

/// If such a run is native, it gets as many candidates as have this many events together, should that be more. They
/// take at most about 40 CPU seconds.
const EVENT_BUDGET_WITH_MANY_FAULTS: u64 = 40_000_000;

/// What it costs to build and to start a candidate, in events.
const STARTUP_EVENTS: u64 = 5_000;

/// The default for a short run with preemptions at sites. Shrinking a race takes several attempts, and so more runs.
const DEFAULT_RACE_RUNS: u64 = 2000;

/// The maximum number of events and hits of breakpoints in such a short run, which then takes about 0.1 s.
const MAX_RACE_WORK: u64 = 25_000;

/// Shrinks a run, and returns it as it was before and after. The search runs at most `limit` candidates, or a default
/// number, and ends after `time`.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn smallest(
    failing: FailingRun,
    subject: &RunSubject<'_>,
    batch: &Batch,
    limit: Option<u64>,
    time: Option<Duration>,
) -> Result<(Original, Shrunk)> {
    let deadline = time.and_then(|time| Instant::now().checked_add(time));
    let limit = limit.unwrap_or_else(|| default_runs(&failing, subject));
    // An attempt has only one fault, and any change of its setup would give its number to another point.
    let limit = if failing.report.programs.has_points() { 0 } else { limit };

    // The search starts from the run with only the planted bugs that its failure needs.
    let Needed { task, innocent } = planted::needed(subject, &failing, batch)?;
    let original = Original::of(failing, subject.task(), subject.loaded.entry, batch)?;
    let mut reduced = None;
    if task.planted != original.case.planted && !batch.stop.is_interrupted() {
        let failing = FailingRun::of(&task, original.report.seed, batch)?;
        reduced = Some(Original::of(failing, task, subject.loaded.entry, batch)?);
    }
    let start = reduced.as_ref().unwrap_or(&original);

    let observer = &batch.observer;
    let judge = |batch| Judge {
        entry: subject.loaded.entry,
        identity: &original.failure.identity,
        bound: None,
        batch,
        progress: observer.search(limit),
        left: limit,
        deadline,
        may_be_vacuous: start.report.vacuous.is_some(),
        rejected: BTreeSet::new(),
    };

    // Candidates are short runs, so isolating them would nearly double the time. That is avoided if it changes neither
    // the original run nor the result.
    let unisolated = batch.without_isolation();
    let task = subject.task();
    let shrunk = if task.is_native() && repeats_in_one_process(&task, &original.report, &unisolated)? {
        let shrunk = search::smallest(&original, start, judge(&unisolated))?;
        let isolated = judge(batch).reproduce(&shrunk.case)?;
        let is_same = isolated.is_some_and(|report| report.world == shrunk.report.world);
        if is_same || batch.stop.is_interrupted() { shrunk } else { search::smallest(&original, start, judge(batch))? }
    } else {
        search::smallest(&original, start, judge(batch))?
    };
    Ok((original, Shrunk { innocent, ..shrunk }))
}

/// Whether a worker that makes a run twice gets this report's execution both times.
///
/// # Errors
///
/// If no worker can be started.
pub(super) fn repeats_in_one_process(task: &Task<'_>, report: &Report, batch: &Batch) -> Result<bool> {
    let run = Run { scenario: 0, seed: report.seed };
    batch.with_runner(std::slice::from_ref(task), |runner| {
        let mut is_same = || worker::report(runner, run).is_ok_and(|again| again.world == report.world);
        Ok(is_same() && is_same())
    })
}

/// The number of candidates that are allowed without `--max-runs`.
fn default_runs(failing: &FailingRun, subject: &RunSubject<'_>) -> u64 {
    let Report { events, programs, .. } = &failing.report;
    let is_short_race = !programs.preemptions.is_empty() && events + programs.breakpoint_hits <= MAX_RACE_WORK;
    if is_short_race {
        DEFAULT_RACE_RUNS
    } else if failing.frozen.faults.len() <= passes::FEW_FAULTS {
        DEFAULT_RUNS
    } else if subject.task().is_native() {
        DEFAULT_RUNS_WITH_MANY_FAULTS.max(EVENT_BUDGET_WITH_MANY_FAULTS / (events + STARTUP_EVENTS))
    } else {
        DEFAULT_RUNS_WITH_MANY_FAULTS
    }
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
    fn of(failing: FailingRun, task: Task<'_>, entry: &Entry<'_>, batch: &Batch) -> Result<Original> {
        let FailingRun { report, failure, frozen } = failing;
        let run = Run { scenario: 0, seed: report.seed };
        let ops = &entry.description.ops;
        let observations = batch.with_runner(&[task], |runner| Observations::record(run, runner, ops))?;
        let case = Case::of_frozen(frozen, report.seed, &observations, &failure.kind, entry);
        Ok(Original { failure, report, case })
    }
}
