//! Repeats and freezes a failing run, from which shrinking and the searches of `explain` start.

use anyhow::{Context, Result};
use seedbed::scenario::ScenarioFile;
use seedbed::{Failure, Report};

use crate::base::exit::BadInput;
use crate::base::text;
use crate::exec::batch::Batch;
use crate::exec::worker::Run;
use crate::exec::worker::task::Task;

/// A failing run: the starting point of `shrink`, `explain --diff nearest` and `explain --likelihood`.
pub(crate) struct FailingRun {
    /// Its report.
    pub report: Report,
    /// The first violation.
    pub failure: Failure,
    /// The run as a frozen scenario.
    pub frozen: ScenarioFile,
}

impl FailingRun {
    /// Makes the run.
    ///
    /// # Errors
    ///
    /// If the run passes, is vacuous or does not finish.
    pub(crate) fn of(task: &Task<'_>, seed: u64, batch: &Batch) -> Result<FailingRun> {
        let report = batch.with_runner(std::slice::from_ref(task), |runner| {
            runner.freeze(Run { scenario: 0, seed }).map_err(|why| unfinished_error(&why, &task.replay_line(seed)))
        });
        let mut report = *report?;
        let failure = failure(task, seed, &report)?;
        let frozen = report.frozen.take().context("the report lacks the frozen run")?;
        let frozen = ScenarioFile::read("frozen.toml", &frozen).context("the frozen run is invalid")?;
        Ok(FailingRun { report, failure, frozen })
    }
}

/// The error for a run that ended its process.
pub(crate) fn unfinished_error(why: &str, replay: &str) -> anyhow::Error {
    BadInput::error(
        format!("the run did not finish: {why}"),
        format!("its trace shows how far it got: {replay} --trace"),
    )
}

/// The failure of a run.
///
/// # Errors
///
/// If the run passes, is vacuous or has no verdict.
pub(crate) fn failure(task: &Task<'_>, seed: u64, report: &Report) -> Result<Failure> {
    let path = text::quoted(task.scenario.path());
    let flags = text::planted_flags(&task.planted);
    let Some(failure) = report.failure.as_ref().or(report.declared.as_ref()) else {
        let title = format!("the run of seed {seed} passes, so there is no failure to analyse");
        return Err(BadInput::error(title, format!("look for a seed that fails: cargo dst sweep {path}{flags}")));
    };
    // A missed minimum is inconclusive too, but the run has a trace that leads to it.
    if failure.kind.is_inconclusive() && failure.kind.counter().is_none() {
        let title = format!("the run of seed {seed} ends with `{}`, which is not a bug", failure.signature);
        return Err(BadInput::error(title, format!("see why: cargo dst replay {path} {seed}{flags}")));
    }
    Ok(failure.clone())
}
