//! The table `[system.events]`: patterns that turn the lines that programs print into events with fields.

use std::collections::BTreeMap;

use regex_lite::Regex;
use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Deserializer, Serialize};
use toml::{Table, Value};

use crate::programs::base::search;

/// The built-in event that occurs when a server prints its `ready.line`.
pub(crate) const READY: &str = "ready";

/// The name by which triggers and expectations refer to the event with this key in `[system.events]`.
pub(crate) fn event_name(key: &str) -> String {
    format!("program.{key}")
}

/// A regular expression that is searched for in each line of standard output and standard error.
#[derive(Clone, Serialize, JsonSchema)]
#[serde(into = "String")]
pub(crate) struct Pattern(#[schemars(with = "String")] pub Regex);

impl<'de> Deserialize<'de> for Pattern {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Pattern, D::Error> {
        Regex::new(&String::deserialize(deserializer)?)
            .map(Pattern)
            .map_err(|error| Diagnostic::error("expected a regular expression").label(error.to_string()).into_serde())
    }
}

impl From<Pattern> for String {
    fn from(pattern: Pattern) -> String {
        pattern.0.as_str().to_owned()
    }
}

/// An event that occurs whenever a program prints a matching line.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Event {
    /// A regular expression that is searched for in each line. Its named groups become fields of the event.
    line: Pattern,
    /// Whether a run may pass even if this event never occurs.
    #[serde(default)]
    pub optional: bool,
    /// What the event means to the metrics. `"work"` is one unit of work for load balance. Consistency latency is the
    /// time from `"write"` until all nodes of a role have printed `"visible"` with the same field `key`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub metrics: Vec<Meaning>,
}

/// What an event means to the metrics.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Meaning {
    /// One unit of work for load balance. Without such an event, each packet that reaches a node counts.
    Work,
    /// A write begins. If a client prints the event, the time is measured from the invocation of its operation.
    Write,
    /// The node has the write.
    Visible,
}

impl Event {
    fn groups(&self) -> impl Iterator<Item = &str> {
        self.line.0.capture_names().flatten()
    }

    pub(crate) fn field_names(&self) -> Vec<String> {
        self.groups().map(str::to_owned).collect()
    }

    /// Returns the fields of the event, or `None` if the line does not match.
    fn read(&self, line: &str) -> Option<Table> {
        let captures = search::captures(&self.line.0, line)?;
        let mut fields = Table::new();
        for name in self.groups() {
            let Some(group) = captures.name(name) else { continue };
            let value = match group.as_str().parse() {
                Ok(number) => Value::Integer(number),
                Err(_) => group.as_str().into(),
            };
            fields.insert(name.to_owned(), value);
        }
        Some(fields)
    }
}

/// Reports each event that a line printed by the running node matches.
pub(crate) fn observe(events: &BTreeMap<String, Event>, line: &str) {
    for (key, event) in events {
        if let Some(fields) = event.read(line) {
            seedbed::event::observe_named(&event_name(key), fields);
        }
    }
}
