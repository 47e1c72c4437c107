//! Lines of output that are events.

use std::collections::BTreeMap;

use regex_lite::Regex;
use schemars::JsonSchema;
use seedbed::scenario::Diagnostic;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value as Json;
use toml::{Table, Value};

use crate::programs::base::search;

/// The event of a role's `ready`.
pub(crate) const READY: &str = "ready";

/// The name in triggers and expectations.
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
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Event {
    /// A regular expression that is searched for in each line. Its named groups become fields of the event.
    pub line: Option<Pattern>,
    /// Matches a line that is a JSON object with these values. Dots in a key refer to nested objects.
    pub json: Option<BTreeMap<String, Json>>,
    /// Additional fields of the event. Each entry maps a field name to a key of the JSON object.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    fields: BTreeMap<String, String>,
    /// Whether a run may pass even if this event never occurs.
    pub optional: bool,
}

impl Event {
    fn groups(&self) -> impl Iterator<Item = &str> {
        self.line.iter().flat_map(|pattern| pattern.0.capture_names().flatten())
    }

    pub(crate) fn field_names(&self) -> Vec<String> {
        self.groups().map(str::to_owned).chain(self.fields.keys().cloned()).collect()
    }

    /// The fields of the event, if the line is one.
    fn read(&self, line: &str) -> Option<Table> {
        let mut fields = Table::new();
        if let Some(pattern) = &self.line {
            let captures = search::captures(&pattern.0, line)?;
            let value = |text: &str| text.parse().map_or_else(|_| text.into(), Value::Integer);
            fields
                .extend(self.groups().filter_map(|name| Some((name.to_owned(), value(captures.name(name)?.as_str())))));
        }
        if self.json.is_some() || !self.fields.is_empty() {
            let object = serde_json::from_str(line).ok().filter(Json::is_object)?;
            let at = |key: &str| object.get(key).or_else(|| key.split('.').try_fold(&object, |at, key| at.get(key)));
            if self.json.iter().flatten().any(|(key, wanted)| at(key) != Some(wanted)) {
                return None;
            }
            let field = |(name, key): (&String, &String)| {
                // TOML has no integers above 2^63, which hashes and ids often are.
                let value = at(key).filter(|value| !value.is_null())?;
                Some((name.clone(), Value::try_from(value).unwrap_or_else(|_| value.to_string().into())))
            };
            fields.extend(self.fields.iter().filter_map(field));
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
