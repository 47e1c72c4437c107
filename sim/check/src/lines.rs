//! Untyped histories, in which each operation and result is stored both as JSON for checkers and as text for people.
//!
//! Any operation can be recorded in this form. A history file contains one JSON object for each [`Line`]; see
//! [`to_json`] and [`from_json`]. The [`jepsen`](crate::jepsen) module converts such a history to and from Jepsen's
//! format.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ParseError;

/// The [`Line::model`] of an operation that does not fit any of the general models.
pub const NO_MODEL: &str = "none";

/// The version of the JSON lines. The first line has it in the field `format`, and a file without that has version 1.
pub const FORMAT: u64 = 1;

/// One operation, for tools that do not know its type.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Line {
    /// The process that invoked the operation.
    pub process: u32,
    /// The name of the node that the process ran on.
    pub node: String,
    /// The kind of operation.
    pub kind: String,
    /// The [name](crate::jepsen::Model::names) of the model that the operation is checked against, or [`NO_MODEL`].
    pub model: Option<String>,
    /// The [name](crate::transactions::Level::name) of the isolation level that a transaction requested.
    pub level: Option<String>,
    /// The object that the operation acts on, if it specifies one. This is Jepsen's `:key`.
    pub key: Option<Value>,
    /// The `:value` of the invocation, in the form that the [model](crate::jepsen::Model::reads) expects.
    pub argument: Value,
    /// The operation, as `Debug` shows it.
    pub input: String,
    /// How the operation completed, or `None` if it never did.
    pub outcome: Option<Ended>,
    /// The `:value` of a successful completion, or null for any other outcome. As in Jepsen, an operation that has no
    /// result to report repeats its argument.
    pub result: Value,
    /// The result of a successful operation, as `Debug` shows it.
    pub output: Option<String>,
    /// The time of the invocation, in nanoseconds.
    pub invoked_ns: u64,
    /// The time of the completion, in nanoseconds.
    pub ended_ns: Option<u64>,
    /// In an open-loop workload, the time at which the request arrived, in nanoseconds. It then waited for a client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub arrived_ns: Option<u64>,
    /// Whether the failure is an answer that a healthy system may give, such as the abort of a transaction.
    #[serde(default, rename = "refused", skip_serializing_if = "std::ops::Not::not")]
    pub is_refused: bool,
}

/// How an operation completed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[allow(clippy::exhaustive_enums, reason = "an operation has no fourth outcome")]
pub enum Ended {
    /// The operation succeeded and returned a result.
    Ok,
    /// The operation failed and had no effect.
    Failed,
    /// The outcome of the operation is unknown.
    Unknown,
}

impl Ended {
    /// Returns the name that is used in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Ended::Ok => "ok",
            Ended::Failed => "failed",
            Ended::Unknown => "unknown",
        }
    }
}

/// Formats the history as JSON lines.
pub fn to_json(lines: &[Line]) -> String {
    let mut objects = lines.iter().map(|line| serde_json::json!(line));
    // A line of its own would break the readers that take each line for an operation.
    let first = objects.next().map(|mut first| {
        first["format"] = FORMAT.into();
        first
    });
    first.into_iter().chain(objects).map(|object| object.to_string() + "\n").collect()
}

/// Checks the field `format` of the line with this number, which is an operation or the recording of a run.
///
/// # Errors
///
/// Fails if the format is not one that this version can read.
pub fn check_format(object: &Value, line: usize) -> Result<(), ParseError> {
    let Some(format) = object.get("format").filter(|format| **format != FORMAT) else { return Ok(()) };
    let help = "open it with the version of Seedbed that wrote it, or a later one";
    let message = format!("expected an exported history in format {FORMAT}, found format {format}; {help}");
    Err(ParseError { line, column: 1, message })
}

/// Parses a history in the format that [`to_json`] writes.
///
/// # Errors
///
/// Fails if the format is unknown, or at the first non-empty line that is not a valid [`Line`], or whose outcome is
/// inconsistent with its times.
pub fn from_json(text: &str) -> Result<Vec<Line>, ParseError> {
    let numbered = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
    if let Some((index, first)) = numbered.clone().next() {
        check_format(&serde_json::from_str(first).unwrap_or_default(), index + 1)?;
    }
    let read = |(index, line): (usize, &str)| {
        let at = |column, message| ParseError { line: index + 1, column, message };
        let line: Line = serde_json::from_str(line).map_err(|error| {
            let message = error.to_string();
            at(error.column().max(1), message.split(" at line ").next().unwrap_or_default().to_owned())
        })?;
        match (line.outcome, line.ended_ns) {
            (None, None) => Ok(line),
            (Some(_), Some(ended)) if ended >= line.invoked_ns => Ok(line),
            _ => Err(at(
                1,
                "expected both or neither of `outcome` and `ended_ns`, and `ended_ns` not before `invoked_ns`"
                    .to_owned(),
            )),
        }
    };
    numbered.map(read).collect()
}
