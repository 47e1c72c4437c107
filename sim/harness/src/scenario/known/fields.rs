//! The conditions of a known failure on the fields of the failure itself.

use std::collections::BTreeMap;

use check::Mentions;
use regex_lite::Regex;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

/// Patterns for the fields of a failure. Each given field must have a value, and all of its values must match, so that
/// a known difference hides no other beside it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Fields {
    /// A regular expression for the names of the nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<Pattern>,
    /// A regular expression for the keys of the data.
    #[serde(skip_serializing_if = "Option::is_none")]
    keys: Option<Pattern>,
    /// A regular expression for the lines in which dumps differ, in any direction.
    #[serde(skip_serializing_if = "Option::is_none")]
    lines: Option<Pattern>,
    /// A regular expression for the lines whose object is gone. If any of `lost`, `added` and `changed` is given, each
    /// line must match the one for its direction.
    #[serde(skip_serializing_if = "Option::is_none")]
    lost: Option<Pattern>,
    /// A regular expression for the lines whose object is new.
    #[serde(skip_serializing_if = "Option::is_none")]
    added: Option<Pattern>,
    /// A regular expression for the old and the new lines of the objects that have changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    changed: Option<Pattern>,
    /// A pattern for the value that a check has found, or for the line that shows the cause of an exit. A string is a
    /// regular expression for the value, or for each element of a list. Anything else must equal the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(with = "Option<Json>")]
    actual: Option<ValuePattern>,
    /// Patterns like that of `actual` for named values, such as the details of an assertion.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(with = "BTreeMap<String, Json>")]
    subjects: BTreeMap<String, ValuePattern>,
}

impl Fields {
    pub(super) fn is_empty(&self) -> bool {
        *self == Fields::default()
    }

    /// Says why a failure does not match, in words that complete "the known bug needs ...".
    pub(super) fn mismatch(&self, mentions: &Mentions) -> Option<String> {
        let lists = [
            ("nodes", &self.nodes, &mentions.nodes),
            ("keys", &self.keys, &mentions.keys),
            ("lines", &self.lines, &mentions.lines),
        ];
        let of_list = lists.into_iter().find_map(|(name, pattern, values)| pattern.as_ref()?.mismatch(name, values));
        let of_actual = || {
            let actual = Vec::from_iter(mentions.actual.iter().map(|actual| &actual.0));
            self.actual.as_ref()?.mismatch("actual", actual)
        };
        of_list.or_else(of_actual).or_else(|| self.wrong_subject(mentions)).or_else(|| self.wrong_direction(mentions))
    }

    fn wrong_subject(&self, mentions: &Mentions) -> Option<String> {
        self.subjects.iter().find_map(|(name, pattern)| {
            let subjects = mentions.subjects.iter().filter(|subject| subject.name == *name);
            pattern.mismatch(name, subjects.map(|subject| &subject.value.0).collect())
        })
    }

    /// An entry that names some directions of a difference allows no other, so that a known change hides no loss.
    fn wrong_direction(&self, mentions: &Mentions) -> Option<String> {
        if self.lost.is_none() && self.added.is_none() && self.changed.is_none() {
            return None;
        }
        if mentions.lines.is_empty() {
            return Some("dumps that differ, but this failure has none".to_owned());
        }
        mentions.lines.iter().find_map(|line| {
            let (direction, pattern) = match line {
                _ if mentions.lost_lines.contains(line) => ("lost", &self.lost),
                _ if mentions.added_lines.contains(line) => ("added", &self.added),
                _ => ("changed", &self.changed),
            };
            let needed = match pattern {
                Some(Pattern(regex)) if regex.is_match(line) => return None,
                Some(Pattern(regex)) => format!("{direction} lines that match `{regex}`"),
                None => format!("no {direction} line"),
            };
            Some(format!("{needed}, but this failure has `{line:.100}`"))
        })
    }
}

/// A regular expression that is searched for in each value of a field.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(inline)]
struct Pattern(#[schemars(with = "String")] Regex);

impl Pattern {
    fn mismatch(&self, field: &str, values: &[String]) -> Option<String> {
        let Pattern(regex) = self;
        if values.is_empty() {
            return Some(format!("{field} that match `{regex}`, but this failure has none"));
        }
        let other = values.iter().find(|value| !regex.is_match(value))?;
        Some(format!("{field} that match `{regex}`, but this failure has `{other:.100}`"))
    }
}

impl TryFrom<String> for Pattern {
    type Error = String;

    fn try_from(text: String) -> Result<Pattern, String> {
        let regex = Regex::new(&text).map_err(|why| format!("expected a regular expression, found `{text}`: {why}"))?;
        Ok(Pattern(regex))
    }
}

impl From<Pattern> for String {
    fn from(pattern: Pattern) -> String {
        pattern.0.as_str().to_owned()
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Pattern) -> bool {
        self.0.as_str() == other.0.as_str()
    }
}

/// What the JSON values of a field must be.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "Json", into = "Json")]
enum ValuePattern {
    Matching(Pattern),
    Equal(Json),
}

impl ValuePattern {
    fn mismatch(&self, name: &str, values: Vec<&Json>) -> Option<String> {
        match self {
            ValuePattern::Matching(pattern) => {
                let texts = Vec::from_iter(values.into_iter().flat_map(texts));
                pattern.mismatch(&format!("values of `{name}`"), &texts)
            }
            ValuePattern::Equal(expected) if values.is_empty() => {
                Some(format!("`{name}` = {expected}, but this failure has none"))
            }
            ValuePattern::Equal(expected) => {
                let other = values.into_iter().find(|value| *value != expected)?.to_string();
                Some(format!("`{name}` = {expected}, but this failure has {other:.100}"))
            }
        }
    }
}

/// The text of a value, or that of each element of a list.
fn texts(value: &Json) -> Vec<String> {
    match value {
        Json::Array(elements) => elements.iter().flat_map(texts).collect(),
        Json::String(text) => vec![text.clone()],
        other => vec![other.to_string()],
    }
}

impl TryFrom<Json> for ValuePattern {
    type Error = String;

    fn try_from(value: Json) -> Result<ValuePattern, String> {
        match value {
            Json::String(text) => text.try_into().map(ValuePattern::Matching),
            other => Ok(ValuePattern::Equal(other)),
        }
    }
}

impl From<ValuePattern> for Json {
    fn from(pattern: ValuePattern) -> Json {
        match pattern {
            ValuePattern::Matching(pattern) => Json::String(pattern.into()),
            ValuePattern::Equal(value) => value,
        }
    }
}
