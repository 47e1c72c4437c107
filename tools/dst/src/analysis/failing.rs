//! Repeats and freezes a failing run, from which shrinking and the searches of `explain` start.

use anyhow::{Context, Result};
use seedbed::scenario::ScenarioFile;
use seedbed::{Failure, Report};

use crate::base::command_line::CommandLine;
use crate::base::exit::BadInput;
use crate::base::lines::Lines;
use crate::exec::batch::Batch;
use crate::exec::worker::capture::Capture;
use crate::exec::worker::task::Task;
use crate::exec::worker::{self, Run};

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
    /// Makes the run of a seed, and checks that it fails.
    ///
    /// # Errors
    ///
    /// If the run passes, is vacuous or does not finish.
    pub(crate) fn of(task: &Task<'_>, seed: u64, batch: &Batch) -> Result<FailingRun> {
        let report = FailingRun::freeze(task, seed, batch)?;
        FailingRun::of_report(task, report)
    }

    /// Makes the run, and returns its report with the frozen scenario.
    ///
    /// # Errors
    ///
    /// If the run cannot be made.
    pub(crate) fn freeze(task: &Task<'_>, seed: u64, batch: &Batch) -> Result<Report> {
        let capture = Capture { freeze: true, ..Capture::default() };
        let run = Run { scenario: 0, seed };
        let report =
            batch.with_runner(std::slice::from_ref(task), |runner| worker::traced(runner, run, &capture, drop))?;
        Ok(*report)
    }

    /// Extracts the failure and the frozen scenario from a report that [`FailingRun::freeze`] has returned.
    ///
    /// # Errors
    ///
    /// As [`FailingRun::of`].
    pub(crate) fn of_report(task: &Task<'_>, mut report: Report) -> Result<FailingRun> {
        let seed = report.seed;
        if let Some(death) = report.violations().chain(&report.known).find(|failure| failure.kind.ends_process()) {
            let why = death.explanation.lines().next().unwrap_or_default();
            let title = format!("the run did not finish: {}: {why}", death.signature);
            return Err(BadInput::error(
                title,
                Lines::from("its trace shows how far it got: ") + task.named_replay_line(&report).word("--trace"),
            ));
        }

        let failure = failure(task, seed, &report)?;
        let frozen = report.frozen.take().context("the report lacks the frozen run")?;
        let frozen = ScenarioFile::read("frozen.toml", &frozen).context("the frozen run is invalid")?;
        Ok(FailingRun { report, failure, frozen })
    }
}

/// The failure of a run.
///
/// # Errors
///
/// If the run passes, is vacuous or has no verdict.
pub(crate) fn failure(task: &Task<'_>, seed: u64, report: &Report) -> Result<Failure> {
    let Some(failure) = report.failure.as_ref().or(report.declared.as_ref()) else {
        let title = format!("the run of seed {seed} passes, so there is no failure to analyse");
        let sweep = CommandLine::new("sweep", task.scenario.path()).planted(&task.planted);
        return Err(BadInput::error(title, Lines::from("look for a seed that fails: ") + sweep));
    };
    // A counter below its expected minimum is inconclusive too, but such a run can still be analysed.
    if failure.kind.is_inconclusive() && failure.kind.counter().is_none() {
        let title = format!("the run of seed {seed} ends with `{}`, which is not a bug", failure.signature);
        return Err(BadInput::error(title, Lines::from("see why: ") + task.named_replay_line(report)));
    }
    Ok(failure.clone())
}
