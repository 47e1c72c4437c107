//! What a violation is about, as data. Reports use it to select the relevant parts of a run.

use std::fmt::{self, Display};

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

/// The name of the subjects that are keys of the data.
const KEY: &str = "key";

/// What a violation or a failure is about.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Mentions {
    /// The names of the nodes. If it has happened on one node, that is the first.
    pub nodes: Vec<String>,
    /// The keys, chunks, shards, log indexes or transactions, in the order in which the check named them.
    pub subjects: Vec<Subject>,
    /// The [texts](Json::text) of those subjects that have the name `key`.
    pub keys: Vec<String>,
    /// The value that the check expected.
    pub expected: Option<Json>,
    /// The value that the check found.
    pub actual: Option<Json>,
    /// All lines in which dumps of the data differ.
    pub lines: Vec<String>,
    /// Those of the lines whose object is only in the earlier dump, or in that of most replicas. The object of a line
    /// is its first word, or its name if it has the form `"name": value`.
    pub lost_lines: Vec<String>,
    /// Those of the lines whose object is only in the other dump. The objects of all further lines have changed.
    pub added_lines: Vec<String>,
    /// The times at which the operations that witness it have completed, in nanoseconds.
    pub times_ns: Vec<u64>,
    /// The message of the assertion or the test that has failed.
    pub assertion: Option<String>,
}

impl Mentions {
    /// Adds a node, unless it is listed.
    pub fn add_node(&mut self, name: &str) {
        if self.nodes.iter().all(|known| known != name) {
            self.nodes.push(name.to_owned());
        }
    }

    /// Adds a named value. See [`Violation::with`](crate::Violation::with) for the meaning of the name.
    pub fn add(&mut self, name: &str, value: Value) {
        match (name, value) {
            ("expected", value) => self.expected = Some(Json(value)),
            ("actual", value) => self.actual = Some(Json(value)),
            (_, Value::Null) => {}
            (_, value) => self.add_subject(Subject::new(name, value)),
        }
    }

    /// Adds a subject with the name `key`.
    pub fn add_key(&mut self, key: &str) {
        self.add(KEY, key.into());
    }

    fn add_subject(&mut self, subject: Subject) {
        // The texts are compared, because a history has its keys as strings even if they are numbers.
        let text = subject.value.text();
        if self.subjects.iter().any(|known| known.name == subject.name && known.value.text() == text) {
            return;
        }
        if subject.name == KEY {
            self.keys.push(text);
        }
        self.subjects.push(subject);
    }

    /// Describes the expected and the actual value, if there is either. Fields in which two structs agree are left out.
    ///
    /// ```
    /// let mut mentions = seedbed_check::Mentions::default();
    /// mentions.add("expected", serde_json::json!({ "term": 2, "index": 7 }));
    /// mentions.add("actual", serde_json::json!({ "term": 3, "index": 7 }));
    /// assert_eq!(mentions.comparison().unwrap(), r#"expected {"term":2}, found {"term":3}"#);
    /// ```
    pub fn comparison(&self) -> Option<String> {
        match (&self.expected, &self.actual) {
            (Some(expected), Some(actual)) => {
                Some(format!("expected {}, found {}", expected.unlike(actual), actual.unlike(expected)))
            }
            (Some(expected), None) => Some(format!("expected {expected}")),
            (None, Some(actual)) => Some(format!("found {actual}")),
            (None, None) => None,
        }
    }

    /// Calls `change` with the text of each string and number that may come from the code under test.
    pub fn rewrite_strings(&mut self, change: &dyn Fn(&mut String)) {
        let names = self.subjects.iter_mut().map(|subject| &mut subject.name);
        names.chain(&mut self.assertion).chain(&mut self.keys).chain(&mut self.lines).for_each(change);

        let subjects = self.subjects.iter_mut().map(|subject| &mut subject.value);
        for Json(value) in subjects.chain(&mut self.expected).chain(&mut self.actual) {
            rewrite_strings(value, change);
        }
    }
}

fn rewrite_strings(value: &mut Value, change: &dyn Fn(&mut String)) {
    match value {
        Value::String(text) => change(text),
        Value::Array(items) => items.iter_mut().for_each(|item| rewrite_strings(item, change)),
        Value::Object(fields) => {
            for (mut name, mut field) in std::mem::take(fields) {
                change(&mut name);
                rewrite_strings(&mut field, change);
                fields.insert(name, field);
            }
        }
        Value::Number(number) => {
            let digits = number.to_string();
            let mut changed = digits.clone();
            change(&mut changed);
            if changed != digits {
                *value = Value::String(changed);
            }
        }
        Value::Null | Value::Bool(_) => {}
    }
}

/// A thing that a violation is about, such as `shard 3`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Subject {
    /// The name of the fields in which events and messages hold the value.
    pub name: String,
    /// The value.
    pub value: Json,
}

impl Subject {
    /// A subject such as the `shard` with the value 3.
    pub fn new(name: &str, value: Value) -> Subject {
        Subject { name: name.to_owned(), value: Json(value) }
    }
}

/// A JSON value that can also be stored in formats that are not self-describing, such as bincode.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_structs, reason = "it only wraps a value")]
pub struct Json(pub Value);

impl Json {
    /// Returns a string without its quotes, and any other value as JSON.
    pub fn text(&self) -> String {
        self.0.as_str().map_or_else(|| self.to_string(), str::to_owned)
    }

    /// This value without the fields that are the same in another struct of its type.
    fn unlike(&self, other: &Json) -> Value {
        let mut value = self.0.clone();
        if let (Value::Object(fields), Value::Object(others)) = (&mut value, &other.0)
            && self != other
            && fields.keys().eq(others.keys())
        {
            fields.retain(|name, field| others[name] != *field);
        }
        value
    }
}

impl Display for Json {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for Json {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() { self.0.serialize(serializer) } else { serializer.collect_str(self) }
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Json, D::Error> {
        if deserializer.is_human_readable() {
            return Value::deserialize(deserializer).map(Json);
        }
        // The parser limits the depth of a value. A deeper one stays text, so that its failure is not lost.
        let text = String::deserialize(deserializer)?;
        Ok(Json(text.parse().unwrap_or(Value::String(text))))
    }
}
