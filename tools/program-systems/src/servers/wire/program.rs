//! The lines of JSON that a client program reads and prints. "Client programs" in the book describes the protocol.
//!
//! ```text
//! request: {"f":"read","host":"server-0","key":"k000","seed":17}
//! reply:   {"type":"ok","value":"v0000001"}
//! ```

use std::collections::BTreeMap;

use check::recording::Numbers;
use seedbed::OpError;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::{Problem, Unmatched, quoted, readable};

/// The request that ends a session of a concurrent program.
pub(crate) const CLOSE: &str = "close";

/// A request to a client program.
#[derive(Default, Serialize)]
pub(crate) struct Call<'a> {
    /// The name of an operation, or the `call` of a step.
    pub f: &'a str,
    /// The number of the session, if the program serves several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub session: Option<u64>,
    /// The server to which the program is to send it.
    #[serde(skip_serializing_if = "str::is_empty")]
    pub host: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<&'a str>,
    #[serde(skip_serializing_if = "Value::is_null")]
    pub value: Value,
    /// The value that a compare-and-set expects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old: Option<String>,
    /// The version or revision at which a subscription is to begin.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
    /// The seed for the program's own choices.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seed: Option<u32>,
    /// Whether the faults have been healed.
    #[serde(rename = "final", skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
    /// The variables that `per_run` adds to the program's environment.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
}

/// A line that a client program prints.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with the field `type`")]
pub(crate) struct Message {
    #[serde(rename = "type")]
    kind: Kind,
    session: Option<u64>,
    /// `None` if the field is missing, as opposed to `null`.
    #[serde(default, deserialize_with = "present")]
    pub value: Option<Value>,
    version: Option<u64>,
    revision: Option<u64>,
    error: Option<String>,
    /// The key of a change, or the only key that a subscription covers.
    pub key: Option<String>,
    /// The server that has confirmed a subscription, if that is not the one of the request.
    pub host: Option<String>,
    /// Whether a subscription begins at the `from` of its request.
    pub resumed: Option<bool>,
    /// Whether a subscription may deliver a change more than once.
    #[serde(default)]
    pub duplicates: bool,
}

/// The type of a [`Message`].
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Ok,
    Fail,
    Unknown,
    Error,
    Change,
}

impl Message {
    /// Parses a line of a session, which must be `ok` or `change` as `expected`, or else report a problem.
    pub(super) fn parse(line: &str, session: Option<u64>, expected: Kind) -> Result<Message, Problem> {
        let message: Message = serde_json::from_str(line).map_err(|error| bad_line(&error.to_string(), line))?;
        if message.session != session {
            return Err(bad_line("expected the `session` of the request", line));
        }
        let error = || message.error.clone().unwrap_or_default();
        match message.kind {
            Kind::Fail => Err(Problem::Reported(OpError::Failed, error())),
            Kind::Unknown => Err(Problem::Reported(OpError::Unknown, error())),
            Kind::Error => {
                let why = format!("the client program has met the unexpected error {}", quoted(&error()));
                Err(Problem::Unmatched(Unmatched::new(why, &readable(&error()))))
            }
            kind if kind == expected => Ok(message),
            Kind::Ok => Err(bad_line("expected a `change`, since the watch is confirmed", line)),
            Kind::Change => Err(bad_line("expected `ok`, `fail` or `unknown` before any `change`", line)),
        }
    }

    /// The value, where it is optional.
    pub(crate) fn value_or_null(&self) -> &Value {
        self.value.as_ref().unwrap_or(&Value::Null)
    }

    pub(crate) fn numbers(&self) -> Numbers {
        Numbers { version: self.version, revision: self.revision }
    }
}

/// Deserializes a field that is present as `Some`, even if it is `null`.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

/// The problem of a line that violates the protocol.
pub(super) fn bad_line(why: &str, line: &str) -> Problem {
    Problem::Wrong(format!("the client program printed {}: {why}; print all else to standard error", quoted(line)))
}
