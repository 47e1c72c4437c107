//! The table `[system.events]`: patterns that turn the lines that programs print into events with fields.
//!
//! For example, this table turns the line `elected in term 7` into the event `program.leader` with the field `term =
//! 7`:
//!
//! ```toml
//! [system.events.leader]
//! line = 'elected in term (?<term>\d+)'
//! ```

use std::collections::BTreeMap;

use regex_lite::Regex;
use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;
use toml::{Table, Value};

use crate::servers::base::search;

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

/// An event that occurs whenever a program prints a matching line. If both `line` and `json` are set, both must match.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Event {
    /// A regular expression that is searched for in each line. Its named groups become fields of the event.
    line: Option<Pattern>,
    /// Matches a line that is a JSON object with these values. Dots in a key refer to nested objects.
    json: Option<BTreeMap<String, Json>>,
    /// Further fields of the event. Each entry maps the name of a field to a key of the JSON object.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    fields: BTreeMap<String, String>,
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
    /// The names of the groups in `line`.
    fn groups(&self) -> impl Iterator<Item = &str> {
        self.line.iter().flat_map(|pattern| pattern.0.capture_names().flatten())
    }

    /// The names of all fields of the event, whether they come from `line` or from `fields`.
    pub(crate) fn field_names(&self) -> Vec<String> {
        self.groups().map(str::to_owned).chain(self.fields.keys().cloned()).collect()
    }

    /// Checks that the keys describe a line, and that each field has one source.
    pub(crate) fn validate(&self) -> Result<(), Diagnostic> {
        if self.json.is_none() && !self.fields.is_empty() {
            return Err(Diagnostic::error("`fields` needs `json`").help("`json = {}` matches any JSON object"));
        }
        if self.json.is_none() && self.line.is_none() {
            let help = "set `line` to a regular expression, or `json` to a table of values";
            return Err(Diagnostic::error("expected `line` or `json`, found neither").help(help));
        }
        if let Some(name) = self.groups().find(|name| self.fields.contains_key(*name)) {
            let title = format!("both `line` and `fields` define the field `{name}`");
            return Err(Diagnostic::error(title).help("rename one of them"));
        }
        Ok(())
    }

    /// Returns the fields of the event, or `None` if the line does not match.
    fn match_line(&self, line: &str) -> Option<Table> {
        let mut fields = Table::new();
        if let Some(Pattern(regex)) = &self.line {
            let captures = search::captures(regex, line)?;
            for name in self.groups() {
                if let Some(group) = captures.name(name) {
                    fields.insert(name.to_owned(), integer_or_string(group.as_str()));
                }
            }
        }

        if let Some(wanted) = &self.json {
            let object: Json = serde_json::from_str(line).ok()?;
            let is_match = object.is_object() && wanted.iter().all(|(key, value)| has_value(&object, key, value));
            if !is_match {
                return None;
            }
            for (name, key) in &self.fields {
                if let Some(value) = look_up(&object, key)
                    && !value.is_null()
                {
                    fields.insert(name.clone(), json_to_toml(value));
                }
            }
        }
        Some(fields)
    }
}

fn integer_or_string(text: &str) -> Value {
    match text.parse() {
        Ok(number) => Value::Integer(number),
        Err(_) => text.into(),
    }
}

/// Converts the value of a field. TOML has no integers above 2^63, which hashes and ids often are, so such numbers
/// become strings.
fn json_to_toml(value: &Json) -> Value {
    Value::try_from(value).unwrap_or_else(|_| value.to_string().into())
}

/// Whether a JSON object has a value at a key. TOML turns an unquoted dotted key into nested tables, so a table stands
/// for the keys within it, and the object may have further ones.
fn has_value(object: &Json, key: &str, wanted: &Json) -> bool {
    match wanted {
        Json::Object(table) if !table.is_empty() => {
            table.iter().all(|(inner, value)| has_value(object, &format!("{key}.{inner}"), value))
        }
        _ => look_up(object, key) == Some(wanted),
    }
}

/// Returns the value of a key in a JSON object. If there is no such key, its dots select fields of nested objects.
fn look_up<'a>(object: &'a Json, key: &str) -> Option<&'a Json> {
    object.get(key).or_else(|| key.split('.').try_fold(object, |inner, field| inner.get(field)))
}

/// Reports each event that a line printed by the running node matches.
pub(crate) fn observe(events: &BTreeMap<String, Event>, line: &str) {
    for (key, event) in events {
        if let Some(fields) = event.match_line(line) {
            seedbed::event::observe_named(&event_name(key), fields);
        }
    }
}
