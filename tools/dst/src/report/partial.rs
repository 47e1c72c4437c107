//! Saves what can be saved of a run that crashes or hangs its process: the trace up to that point, and the history if
//! the process ends during a check.

use std::fs::File;
use std::io::{self, BufWriter, LineWriter, Write};
use std::path::Path;

use anstream::adapter::strip_str;
use anyhow::Result;
use seedbed::RunOptions;
use seedbed::history::Line;
use seedbed::trace::{Record, Recorder};

use crate::exec::recording::{self, is_shown};
use crate::exec::worker::task::{self, Task};
use crate::report::run;

/// The files that such a run may leave.
pub(crate) const FILES: [&str; 2] = [TRACE, HISTORY];
const TRACE: &str = "trace.txt";
const HISTORY: &str = "history.jsonl";

/// Makes a run that is not expected to return, and streams its trace to a directory.
///
/// # Errors
///
/// If a file cannot be made, or the scenario is wrong.
pub(crate) fn write(task: &Task<'_>, seed: u64, directory: &Path) -> Result<()> {
    let names = recording::nodes(task.system, &task.plan(seed)?)?;
    let width = names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
    // Each line is flushed at once. Write errors are ignored, because the process will not survive to report them.
    let mut trace = LineWriter::new(File::create(directory.join(TRACE))?);
    let recorder = Recorder::new(Box::new(move |record: Record| {
        if is_shown(record.kind) {
            let _ = write!(trace, "{}", strip_str(&run::trace_line(&record, width)));
        }
    }));
    let path = directory.join(HISTORY);
    let sink = move |lines: Vec<Line>| {
        let _ = write_history(&path, &lines);
    };
    let options = RunOptions::default().recorder(recorder).on_history(sink);
    task::run(task, seed, options);
    Ok(())
}

/// Writes a history as JSON lines.
pub(super) fn write_history(path: &Path, lines: &[Line]) -> io::Result<()> {
    let mut file = BufWriter::new(File::create(path)?);
    for line in lines {
        serde_json::to_writer(&mut file, line)?;
        writeln!(file)?;
    }
    file.flush()
}
