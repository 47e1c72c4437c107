//! The conditions of a known failure on the fields of the failure itself.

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

impl FieldPattern {
    /// Says why a field does not match, in words that complete "the known bug needs ...". All values of the field must
    /// match, so that a known difference hides no other beside it.
    pub(super) fn mismatch(&self, field: FailureField, failure: &Failure) -> Option<String> {
        let FieldPattern(regex) = self;
        let (name, values) = match field {
            FailureField::Nodes => ("nodes", &failure.mentions.nodes),
            FailureField::Keys => ("keys", &failure.mentions.keys),
            FailureField::Lines => ("lines", &failure.mentions.lines),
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
