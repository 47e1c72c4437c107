//! Measures how well scenarios detect bugs: the planted bugs of a system (`dst bugs`), and mutations of the world
//! (`dst mutate`).

pub(crate) mod bugs;
pub(crate) mod mutate;

use std::ops::{ControlFlow, Range};

use anyhow::{Result, bail};
use comfy_table::{Table, presets};
use sim::Report;

use crate::batch::Batch;
use crate::console::Console;
use crate::exit::BadInput;
use crate::progress::Progress;
use crate::scenarios::Loaded;
use crate::text;
use crate::worker::task::Task;
use crate::worker::{self, Run};

/// Runs the seeds of a task in order, until `visit` returns a value.
fn search<T>(
    batch: &Batch<'_>,
    task: &Task<'_>,
    seeds: Range<u64>,
    mut visit: impl FnMut(&Report) -> Option<T>,
) -> Result<Option<T>> {
    let runs: Vec<Run> = seeds.map(|seed| Run { scenario: 0, seed }).collect();
    let tasks = std::slice::from_ref(task);
    let mut progress = Progress::new(batch.console, runs.len() as u64);
    progress.now(format!("{}{}", task.scenario.path(), text::planted_flags(&task.planted)));
    let (mut found, mut invalid) = (None, None);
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

/// A search needs a scenario with many seeds.
fn reject_frozen(loaded: &Loaded<'_>) -> Result<()> {
    let Some(frozen) = &loaded.frozen else { return Ok(()) };
    let title = format!("expected a scenario with many seeds, found the frozen run `{}`", loaded.scenario.path());
    Err(BadInput::error(title, format!("use its original, `{}`", frozen.scenario)))
}

/// Whether a planted bug or a mutation struck in a run.
fn struck(report: &Report) -> bool {
    report.dose.contains_key("planted")
}

fn print_table<const N: usize>(
    console: &Console,
    titles: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> Result<()> {
    let mut table = Table::new();
    table.load_style(presets::NOTHING).set_header(titles).add_rows(rows);
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    console.print(&text::table(table, console.columns().unwrap_or(usize::MAX)))
}
