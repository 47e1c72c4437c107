//! Files of histories: Jepsen's EDN or JSON lines, as the extension says.
//!
//! Jepsen's format has no place for much of what the checks of programs read: the causes of failures, subscriptions,
//! dumps around restarts, the order of simultaneous events. So the history of programs ends with a line that has their
//! whole [`Recording`]. In EDN it is an event of the nemesis, which checkers skip.

use std::path::Path;

use anyhow::Result;
use check::ParseError;
use check::jepsen;
use check::lines::{self, Line};
use check::recording::Recording;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use crate::base::exit::BadInput;
use crate::base::files;

/// What surrounds the [`Appendix`] in the last line, in each format.
const EDN_START: &str = "{:type :info, :process :nemesis, :f :recording, :value ";
const JSON_START: &str = "{\"recording\":";
const END: &str = "}";

/// The contents of the last line. `R` is a [`Recording`], which is borrowed for writing and owned after reading.
#[derive(Serialize, Deserialize)]
struct Appendix<R> {
    /// The [`checksum`] of the operations, which reveals that they were edited and no longer agree with the recording.
    checksum: String,
    of_clients: R,
}

/// What a file has after its operations.
pub(crate) enum Appended {
    Nothing,
    Recording(Box<Recording>),
    /// A recording of other operations than the file has now.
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
    let (operations, last) = text.trim_end().rsplit_once('\n').unwrap_or_default();
    let malformed = |why: String| ParseError {
        line: operations.lines().count() + 1,
        column: 1,
        message: format!("expected the recording that `dst export` wrote: {why}"),
    };

    let last = last.strip_suffix(END).unwrap_or(last);
    let appendix = if let Some(edn) = last.strip_prefix(EDN_START) {
        let value: jepsen::Value = edn.parse().map_err(|error: ParseError| malformed(error.message))?;
        serde_json::from_value(value.to_json())
    } else if let Some(json) = last.strip_prefix(JSON_START) {
        serde_json::from_str(json)
    } else {
        return Ok((text, Appended::Nothing));
    };
    let appendix: Appendix<Box<Recording>> = appendix.map_err(|error| malformed(error.to_string()))?;

    if appendix.checksum != checksum(operations) {
        return Ok((operations, Appended::Outdated));
    }
    Ok((operations, Appended::Recording(appendix.of_clients)))
}

/// Whether a file is a history, by its name.
pub(crate) fn is_history(file: &Path) -> bool {
    is_edn(file) || file.extension().is_some_and(|extension| extension == "jsonl")
}

fn is_edn(file: &Path) -> bool {
    file.extension().is_some_and(|extension| extension == "edn")
}

/// Serializes a history in the format of `file`.
pub(crate) fn serialize(lines: &[Line], recording: Option<&Recording>, file: &Path) -> String {
    let operations = if is_edn(file) { jepsen::write(lines) } else { lines::to_json(lines) };
    let Some(of_clients) = recording else { return operations };
    let appendix = Appendix { checksum: checksum(&operations), of_clients };
    if is_edn(file) {
        format!("{operations}{EDN_START}{}{END}\n", jepsen::to_edn(&serde_json::json!(appendix)))
    } else {
        let json = serde_json::to_string(&appendix).expect("a recording has no map with other keys than strings");
        format!("{operations}{JSON_START}{json}{END}\n")
    }
}

/// Reads a history.
///
/// # Errors
///
/// If the file is unreadable or malformed. The error has the line and the column.
pub(crate) fn read(file: &Path) -> Result<(Vec<Line>, Option<Recording>)> {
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
    let recording = if let Appended::Recording(recording) = appended { Some(*recording) } else { None };
    Ok((lines, recording))
}
