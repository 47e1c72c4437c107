//! Helpers for the commands that measure how well a scenario detects planted bugs and mutations of the environment.

use std::ops::{ControlFlow, Range};

use anyhow::{Result, bail};
use seedbed::Report;

use crate::base::exit::BadInput;
use crate::base::text;
use crate::catalog::scenarios::Loaded;
use crate::exec::batch::Batch;
use crate::exec::worker::task::Task;
use crate::exec::worker::{self, Run};

/// The maximum number of seeds in one search for a mutation.
pub(crate) const MAX_SEEDS: u64 = 1_000_000;

/// Runs the seeds of a task in order, until `visit` returns a value.
pub(crate) fn search<T>(
    batch: &Batch,
    task: &Task<'_>,
    seeds: Range<u64>,
    mut visit: impl FnMut(&Report) -> Option<T>,
) -> Result<Option<T>> {
    let runs: Vec<Run> = seeds.map(|seed| Run { scenario: 0, seed }).collect();
    let tasks = std::slice::from_ref(task);
    let mut progress = batch.observer.search(runs.len() as u64);
    progress.now(format!("{}{}", task.scenario.path(), text::planted_flags(&task.planted)));
    let mut found = None;
    let mut invalid = None;
    batch.run(tasks, &runs, |index, report| {
        progress.made(1);
        match report {
            Some(report) => found = visit(&report),
            None => invalid = Some(runs[index]),
        }
        if found.is_some() || invalid.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    if let Some(run) = invalid {
        // A batch keeps no diagnostics, so the run is repeated for its error.
        batch.with_runner(tasks, |runner| worker::report(runner, run))?;
    }
    if batch.stop.is_interrupted() {
        bail!("interrupted");
    }
    Ok(found)
}

/// Returns an error for a frozen run, because a search needs a scenario with many seeds.
pub(crate) fn reject_frozen(loaded: &Loaded<'_>) -> Result<()> {
    let Some(frozen) = &loaded.frozen else { return Ok(()) };
    let title = format!("expected a scenario with many seeds, found the frozen run `{}`", loaded.scenario.path());
    Err(BadInput::error(title, format!("use the original scenario, `{}`", frozen.scenario)))
}

/// Whether a run reached a planted bug or a mutation.
pub(crate) fn is_reached(report: &Report) -> bool {
    report.counters.contains_key("planted")
}
