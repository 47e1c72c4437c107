//! The conditions of a known failure on the fields of the failure itself.

use std::collections::BTreeMap;

use regex_lite::Regex;
use schemars::JsonSchema;
use seedbed_core::base::Failure;
use serde::{Deserialize, Serialize};

/// A field of a failure, which has any number of values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FailureField {
    /// The names of the nodes.
    Nodes,
    /// The keys of the data.
    Keys,
    /// The lines in which dumps differ.
    Lines,
    /// Those of these lines whose object is gone.
    Lost,
    /// Those whose object is new.
    Added,
    /// The old and the new lines of the objects that have changed.
    Changed,
    /// The whole explanation, as one value.
    Explanation,
}

/// A regular expression that is searched for in each value of a field.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
pub struct FieldPattern(#[schemars(with = "String")] Regex);

impl TryFrom<String> for FieldPattern {
    type Error = String;

    fn try_from(text: String) -> Result<FieldPattern, String> {
        let regex = Regex::new(&text).map_err(|why| format!("expected a regular expression, found `{text}`: {why}"))?;
        Ok(FieldPattern(regex))
    }
}

impl From<FieldPattern> for String {
    fn from(pattern: FieldPattern) -> String {
        pattern.0.as_str().to_owned()
    }
}

impl PartialEq for FieldPattern {
    fn eq(&self, other: &FieldPattern) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

/// Says why a failure does not match the fields of an entry, in words that complete "the known bug needs ...".
pub(super) fn mismatch(patterns: &BTreeMap<FailureField, FieldPattern>, failure: &Failure) -> Option<String> {
    let of_field = patterns.iter().find_map(|(field, pattern)| pattern.mismatch(*field, failure));
    of_field.or_else(|| wrong_direction(patterns, failure))
}

/// An entry that names some directions of a difference allows no other, so that a known change hides no loss.
fn wrong_direction(patterns: &BTreeMap<FailureField, FieldPattern>, failure: &Failure) -> Option<String> {
    use FailureField::{Added, Changed, Lost};
    if ![Lost, Added, Changed].iter().any(|direction| patterns.contains_key(direction)) {
        return None;
    }
    let mentions = &failure.mentions;
    if mentions.lines.is_empty() {
        return Some("dumps that differ, but this failure has none".to_owned());
    }
    mentions.lines.iter().find_map(|line| {
        let (direction, name) = match line {
            _ if mentions.lost_lines.contains(line) => (Lost, "lost"),
            _ if mentions.added_lines.contains(line) => (Added, "added"),
            _ => (Changed, "changed"),
        };
        let needed = match patterns.get(&direction) {
            Some(FieldPattern(regex)) if regex.is_match(line) => return None,
            Some(FieldPattern(regex)) => format!("{name} lines that match `{regex}`"),
            None => format!("no {name} line"),
        };
        Some(format!("{needed}, but this failure has `{line:.100}`"))
    })
}

impl FieldPattern {
    /// All values of the field must match, so that a known difference hides no other beside it.
    fn mismatch(&self, field: FailureField, failure: &Failure) -> Option<String> {
        let FieldPattern(regex) = self;
        let (name, values) = match field {
            FailureField::Nodes => ("nodes", &failure.mentions.nodes),
            FailureField::Keys => ("keys", &failure.mentions.keys),
            FailureField::Lines => ("lines", &failure.mentions.lines),
            FailureField::Lost | FailureField::Added | FailureField::Changed => return None,
            FailureField::Explanation if regex.is_match(&failure.explanation) => return None,
            FailureField::Explanation => return Some(format!("an explanation that matches `{regex}`")),
        };
        if values.is_empty() {
            return Some(format!("{name} that match `{regex}`, but this failure has none"));
        }
        let other = values.iter().find(|value| !regex.is_match(value))?;
        Some(format!("{name} that match `{regex}`, but this failure has `{other:.100}`"))
    }
}
