//! Files of histories: Jepsen's EDN or JSON lines, as the extension says.
//!
//! Jepsen's format has no place for much of what the checks of programs read: the causes of failures, subscriptions,
//! dumps around restarts, the order of simultaneous events. So the history of programs ends with a line that has their
//! whole [`Recording`]. In EDN it is an event of the nemesis, which checkers skip. That line also names the failures
//! that the scenario accepted, so any run with such a failure has it.

use std::path::Path;

use anyhow::Result;
use check::ParseError;
use check::jepsen;
use check::lines::{self, Line};
use check::recording::Recording;
use seedbed::Report;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use crate::base::exit::BadInput;
use crate::base::files;

/// What surrounds the [`LastLine`], in each format.
const EDN_START: &str = "{:type :info, :process :nemesis, :f :recording, :value ";
const JSON_START: &str = "{\"recording\":";
const END: &str = "}";

/// What a run adds to its operations.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Appendix {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub of_clients: Option<Box<Recording>>,
    /// The signatures of the run's failures that its scenario lists in `known` or `fails`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_failures: Vec<String>,
}

impl Appendix {
    pub(crate) fn new(report: &Report, of_clients: Option<Recording>) -> Appendix {
        let accepted = report.known.iter().chain(&report.declared);
        let accepted_failures = accepted.map(|failure| failure.signature.clone()).collect();
        Appendix { of_clients: of_clients.map(Box::new), accepted_failures }
    }
}

/// The contents of the last line.
#[derive(Serialize, Deserialize)]
struct LastLine {
    /// [`lines::FORMAT`], which a file in EDN has only here.
    #[serde(default)]
    format: u64,
    /// The [`checksum`] of the operations, which reveals that they were edited and no longer agree with the appendix.
    checksum: String,
    #[serde(flatten)]
    appendix: Appendix,
}

/// What a file has after its operations.
pub(crate) enum Appended {
    /// The appendix of these operations. It is empty if the file has none.
    Valid(Appendix),
    /// The appendix of other operations than the file has now.
    Outdated,
}

/// Hashes the lines of the operations without their line breaks, so that the style of line break does not matter.
fn checksum(operations: &str) -> String {
    format!("{:016x}", XxHash3_64::oneshot(operations.lines().collect::<String>().as_bytes()))
}

/// Splits the text of a history into its operations and its last line.
///
/// # Errors
///
/// If that line begins like a recording, but is malformed.
pub(crate) fn split(text: &str) -> Result<(&str, Appended), ParseError> {
    let (operations, last) = text.trim_end().rsplit_once('\n').unwrap_or(("", text.trim_end()));
    let malformed = |why: String| {
        ParseError::new(
            operations.lines().count() + 1,
            1,
            format!("expected the recording that `dst export` wrote: {why}"),
        )
    };

    let last = last.strip_suffix(END).unwrap_or(last);
    let json = if let Some(edn) = last.strip_prefix(EDN_START) {
        let value: jepsen::Value = edn.parse().map_err(|error: ParseError| malformed(error.message))?;
        value.to_json()
    } else if let Some(json) = last.strip_prefix(JSON_START) {
        serde_json::from_str(json).map_err(|error| malformed(error.to_string()))?
    } else {
        return Ok((text, Appended::Valid(Appendix::default())));
    };
    lines::check_format(&json, operations.lines().count() + 1)?;
    let last: LastLine = serde_json::from_value(json).map_err(|error| malformed(error.to_string()))?;

    // With a recording, the operations are not parsed.
    let first = operations.lines().next().unwrap_or_default();
    lines::check_format(&serde_json::from_str(first).unwrap_or_default(), 1)?;

    if last.checksum != checksum(operations) {
        return Ok((operations, Appended::Outdated));
    }
    Ok((operations, Appended::Valid(last.appendix)))
}

/// Whether a file is a history, by its name.
pub(crate) fn is_history(file: &Path) -> bool {
    is_edn(file) || files::has_extension(file, "jsonl")
}

fn is_edn(file: &Path) -> bool {
    files::has_extension(file, "edn")
}

/// Serializes a history in the format of `file`.
pub(crate) fn serialize(lines: &[Line], appendix: Appendix, file: &Path) -> String {
    let operations = if is_edn(file) { jepsen::write(lines) } else { lines::to_json(lines) };
    if appendix.of_clients.is_none() && appendix.accepted_failures.is_empty() {
        return operations;
    }
    let last = LastLine { format: lines::FORMAT, checksum: checksum(&operations), appendix };
    if is_edn(file) {
        format!("{operations}{EDN_START}{}{END}\n", jepsen::to_edn(&serde_json::json!(last)))
    } else {
        let json = serde_json::to_string(&last).expect("a recording has no map with other keys than strings");
        format!("{operations}{JSON_START}{json}{END}\n")
    }
}

/// Reads a history.
///
/// # Errors
///
/// If the file is unreadable or malformed. The error has the line and the column.
pub(crate) fn read(file: &Path) -> Result<(Vec<Line>, Appendix)> {
    let name = file.display();
    let help = "specify a history that `dst export --history` wrote";
    let text =
        files::read_text(file).map_err(|error| BadInput::error(format!("cannot read `{name}`: {error}"), help))?;

    let malformed = |error| BadInput::error(format!("{name}:{error}"), help);
    let (text, appended) = split(&text).map_err(malformed)?;
    let lines = if is_edn(file) {
        jepsen::History::parse(text).and_then(|history| history.lines())
    } else {
        lines::from_json(text)
    };
    let lines = lines.map_err(malformed)?;
    let appendix = if let Appended::Valid(appendix) = appended { appendix } else { Appendix::default() };
    Ok((lines, appendix))
}
