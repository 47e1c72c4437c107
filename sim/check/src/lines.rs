//! Histories without types: each operation and each result is JSON for checkers, and text for people.
//!
//! A program can record any operation this way. A file of such a history has one JSON object for each [`Line`]
//! ([`to_json`], [`from_json`]). [`jepsen`](crate::jepsen) converts it to and from Jepsen's format.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::ParseError;

/// The [`Line::model`] of an operation that fits no general model.
pub const NO_MODEL: &str = "none";

/// One operation, for tools that do not know its type.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// The process that invoked it.
    pub process: u32,
    /// The name of the node that the process ran on.
    pub node: String,
    /// The kind of operation.
    pub kind: String,
    /// The [name](crate::jepsen::Model::names) of the model that the operation is checked against, or [`NO_MODEL`].
    pub model: Option<String>,
    /// The [name](crate::transactions::Level::name) of the isolation level that a transaction asked for.
    pub level: Option<String>,
    /// The object that the operation acts on, if it names one: Jepsen's `:key`.
    pub key: Option<Value>,
    /// The `:value` of the invocation, in the form that the [model](crate::jepsen::Model::reads) reads.
    pub argument: Value,
    /// The operation, as `Debug` shows it.
    pub input: String,
    /// How it ended; none if it never did.
    pub outcome: Option<Ended>,
    /// The `:value` of a successful completion, and otherwise null. As in Jepsen, an operation that has nothing to
    /// report repeats its argument.
    pub result: Value,
    /// The result of a successful operation, as `Debug` shows it.
    pub output: Option<String>,
    /// The time of the invocation, in nanoseconds.
    pub invoked_ns: u64,
    /// The time of the completion, in nanoseconds.
    pub ended_ns: Option<u64>,
}

/// How an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ended {
    /// With a result.
    Ok,
    /// Without effect.
    Failed,
    /// With an unknown outcome.
    Unknown,
}

impl Ended {
    /// The name, as in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Ended::Ok => "ok",
            Ended::Failed => "failed",
            Ended::Unknown => "unknown",
        }
    }
}

/// The history as JSON lines.
pub fn to_json(lines: &[Line]) -> String {
    lines.iter().map(|line| serde_json::json!(line).to_string() + "\n").collect()
}

/// Reads what [`to_json`] wrote.
///
/// # Errors
///
/// At the first line that is not empty and is no [`Line`], or whose outcome does not fit its times.
pub fn from_json(text: &str) -> Result<Vec<Line>, ParseError> {
    let numbered = text.lines().enumerate().filter(|(_, line)| !line.trim().is_empty());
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
                "expected both or none of `outcome` and `ended_ns`, and no end before `invoked_ns`".to_owned(),
            )),
        }
    };
    numbered.map(read).collect()
}
