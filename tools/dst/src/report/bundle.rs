//! Repeats a run, and writes its trace, history, report, HTML page and frozen scenario to a directory. These files make
//! up most of a bundle; `sweep::bundles` adds the others.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;

use anstream::adapter::strip_str;
use anyhow::Result;
use seedbed::Report;
use seedbed::scenario::Replay;
use seedbed::trace::Record;

use crate::base::output::Kind;
use crate::catalog::saved::{self, SavedRun};
use crate::exec::batch::Batch;
use crate::exec::recording::{self, Recording};
use crate::exec::worker::task::Task;
use crate::report::export::history;
use crate::report::{explain, run};

/// The saved run of a bundle.
pub(crate) const SCENARIO: &str = "scenario.toml";

/// The same run with all draws fixed.
pub(crate) const FROZEN: &str = "frozen.toml";

/// The page that shows the run.
pub(crate) const PAGE: &str = "run.html";

/// The smallest scenario with the same failure.
pub(crate) const MINIMAL: &str = "minimal.toml";

/// The linearizability violation as JSON. Only a run that has one gets this file.
pub(crate) const DETAILS: &str = "linearization.json";

/// Makes the run of `replay`, and writes its files to a directory. If the run hangs or aborts, the files cover it
/// up to that point.
///
/// # Errors
///
/// If a file cannot be written, the scenario is wrong, or the harness fails.
pub(crate) fn write(task: &Task<'_>, replay: &Replay, directory: &Path, batch: &Batch) -> Result<Report> {
    let mut run = record_with_trace(task, replay.seed, &directory.join("trace.txt"), batch)?;
    run.replay = task.named_replay_line(&run.report);
    let page = explain::page::html(&run, None)?;
    fs::write(directory.join(PAGE), Kind::Page.marked(page))?;

    let report = run.report;
    if let Some(lines) = &report.history {
        let file = directory.join("history.jsonl");
        fs::write(&file, history::serialize(lines, history::Appendix::new(&report, run.of_clients), &file))?;
    }

    let saved_run = SavedRun::new(&task.scenario, task.system, replay.clone(), &report);
    fs::write(directory.join(SCENARIO), saved::file::text(&saved_run))?;
    if let Some(frozen) = saved_run.frozen(&report) {
        fs::write(directory.join(FROZEN), saved::file::text(&frozen))?;
    }

    if let Some(details) = run::details(&report) {
        write_json(&directory.join(DETAILS), details)?;
    }
    write_json(&directory.join("report.json"), &run::object(&report, &task.planted))?;
    Ok(report)
}

/// Makes a run, and writes its trace to a file meanwhile. The recording itself may lack the early events of a long run.
fn record_with_trace(task: &Task<'_>, seed: u64, file: &Path, batch: &Batch) -> Result<Recording> {
    let plan = task.plan(seed)?;
    let node_names = recording::nodes(task.system, &plan)?;
    let name_width = node_names.iter().map(|name| name.chars().count()).max().unwrap_or(0);

    // The callback cannot return an error, so the first one is kept until the run has ended.
    let mut trace = BufWriter::new(File::create(file)?);
    let mut write_result = Ok(());
    let write_line = |record: &Record| {
        if write_result.is_ok() && record.kind.is_default() {
            write_result = write!(trace, "{}", strip_str(&run::trace_line(record, name_width)));
        }
    };

    let run = Recording::make(task, seed, batch, write_line)?;
    write_result?;
    trace.flush()?;
    Ok(run)
}

fn write_json(file: &Path, value: &impl serde::Serialize) -> Result<()> {
    let json = serde_json::to_string_pretty(value)?;
    fs::write(file, json + "\n")?;
    Ok(())
}
