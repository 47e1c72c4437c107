//! Repeats a run, and writes its trace, history, report, HTML page and frozen scenario to a directory. These files make
//! up most of a bundle; `sweep::bundles` adds the others.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use anstream::adapter::strip_str;
use anyhow::Result;
use seedbed::Report;
use seedbed::trace::Record;

use crate::base::output::Kind;
use crate::catalog::inputs;
use crate::exec::recording::{self, RecordOptions, Recording, is_shown};
use crate::exec::worker::task::Task;
use crate::report::{explain, partial, run};

/// The files that every run has.
pub(crate) const FILES: [&str; 5] = ["trace.txt", "history.jsonl", "frozen.toml", "report.json", PAGE];

/// The page that shows the run.
pub(crate) const PAGE: &str = "run.html";

/// The smallest scenario with the same failure.
pub(crate) const MINIMAL: &str = "minimal.toml";

/// The linearizability violation as JSON. Only a run that has one gets this file.
pub(crate) const DETAILS: &str = "linearization.json";

/// The file `trace.txt`, which is written during the run.
struct TraceFile {
    file: BufWriter<File>,
    /// The first write error. A listener cannot fail, so the error is reported after the run.
    error: Option<io::Error>,
}

/// Makes the run, and writes its files to a directory.
///
/// # Errors
///
/// If a file cannot be written, the scenario is wrong, or the harness fails.
pub(crate) fn write(task: &Task<'_>, seed: u64, directory: &Path) -> Result<Report> {
    let names = recording::nodes(task.system, &task.plan(seed)?)?;
    let width = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);

    let file = BufWriter::new(File::create(directory.join("trace.txt"))?);
    let trace = Arc::new(Mutex::new(TraceFile { file, error: None }));
    let sink = trace.clone();
    let listener = move |record: &Record| {
        let TraceFile { file, error } = &mut *sink.lock().unwrap_or_else(PoisonError::into_inner);
        if error.is_none() && is_shown(record.kind) {
            *error = write!(file, "{}", strip_str(&run::trace_line(record, width))).err();
        }
    };
    let last = Some(explain::page::MAX_EVENTS);
    let wanted = RecordOptions { frozen: true, last, listener: Some(Box::new(listener)), ..RecordOptions::default() };
    let run = Recording::make(task, seed, wanted)?;
    let mut trace = trace.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(error) = trace.error.take() {
        return Err(error.into());
    }
    trace.file.flush()?;

    partial::write_history(&directory.join("history.jsonl"), run.report.history.as_deref().unwrap_or_default())?;

    let frozen = run.report.frozen.as_deref().unwrap_or_default();
    fs::write(directory.join("frozen.toml"), inputs::append(frozen, task.system, &run.report))?;
    fs::write(directory.join(PAGE), Kind::Page.marked(explain::page::html(&run, None)?))?;
    if let Some(details) = run::details(&run.report) {
        fs::write(directory.join(DETAILS), serde_json::to_string_pretty(details)? + "\n")?;
    }
    let object = run::object(&run.report, &task.planted);
    fs::write(directory.join("report.json"), serde_json::to_string_pretty(&object)? + "\n")?;

    let mut report = run.report;
    report.history = None;
    report.frozen = None;
    Ok(report)
}
