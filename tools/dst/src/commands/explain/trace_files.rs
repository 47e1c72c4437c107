//! Reads the traces that `dst replay --trace` has printed, with or without `--json`, for `dst explain --diff`.

use std::path::Path;

use anyhow::Result;
use serde_json::Value;

use crate::base::command_line::DST;
use crate::base::exit::BadInput;
use crate::base::files;
use crate::exec::divergence::Trace;

enum TraceFile {
    Json(Trace),
    Text(Trace),
}

/// Reads two traces. Returns `None` if neither file is a trace.
///
/// # Errors
///
/// If only one is a trace, if they have different forms, or if one is damaged.
pub(super) fn read_both(first: &Path, second: &Path) -> Result<Option<[Trace; 2]>> {
    match (read(first)?, read(second)?) {
        (None, None) => Ok(None),
        (Some(TraceFile::Json(first)), Some(TraceFile::Json(second)))
        | (Some(TraceFile::Text(first)), Some(TraceFile::Text(second))) => Ok(Some([first, second])),
        (Some(_), Some(_)) => {
            Err(BadInput::error("one trace is JSON, and the other is text", "print both with --json"))
        }
        _ => Err(BadInput::error(
            "a trace can only be compared with another trace",
            "specify either two traces or two runs",
        )),
    }
}

fn read(path: &Path) -> Result<Option<TraceFile>> {
    // Whatever else it is, the attempt to run it says what is wrong.
    let Ok(text) = files::read_text(path) else { return Ok(None) };
    let trace = if text.starts_with('{') { read_json(&text).map(Some) } else { read_text(&text) };
    trace.map_err(|problem| {
        let help = format!("`{DST} replay --trace --json` prints a complete trace");
        BadInput::error(format!("the trace `{}` {problem}", path.display()), help)
    })
}

fn read_json(text: &str) -> Result<TraceFile, String> {
    let mut records = Vec::new();
    for (line, number) in text.lines().zip(1..) {
        let damaged = |error: serde_json::Error| format!("is damaged in line {number}: {error}");
        let object: Value = serde_json::from_str(line).map_err(damaged)?;
        // The report of the run follows its records.
        if object["type"] == "record" {
            records.push(serde_json::from_value(object).map_err(damaged)?);
        }
    }
    if records.is_empty() { Err("has no event".to_owned()) } else { Ok(TraceFile::Json(Trace::of_printed(records))) }
}

/// The events are the first paragraph in a bundle's trace, and the second in the output of a replay.
fn read_text(text: &str) -> Result<Option<TraceFile>, String> {
    let Some(events) = text.split_inclusive("\n\n").take(2).find(|paragraph| begins_with_time(paragraph)) else {
        return Ok(None);
    };
    if !events.ends_with('\n') {
        return Err(format!("is truncated at event {}", events.lines().count()));
    }
    let events = events.trim_end_matches('\n');
    match events.lines().position(|line| !begins_with_time(line)) {
        Some(index) => Err(format!("has a line that is not an event after event {index}")),
        None => Ok(Some(TraceFile::Text(Trace::read(events)))),
    }
}

/// Whether the first word of a text is a time such as `0.001000000s`.
fn begins_with_time(text: &str) -> bool {
    let first_word = text.split_whitespace().next().unwrap_or_default();
    first_word.strip_suffix('s').is_some_and(|seconds| seconds.parse::<f64>().is_ok())
}
