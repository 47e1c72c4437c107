//! An invalid setting of a link or a disk.

use std::fmt;

/// An invalid setting.
pub struct Problem {
    /// The key of the setting.
    pub key: &'static str,
    /// The value found.
    pub title: String,
    /// The expected values; empty if the title implies them.
    pub expected: &'static str,
}

impl Problem {
    /// The first of these settings that is not a probability.
    pub(crate) fn of_probabilities(settings: &[(&'static str, f64)]) -> Option<Problem> {
        let (key, value) = settings.iter().find(|(_, value)| !(0.0..=1.0).contains(value))?;
        Some(Problem { key, title: format!("{key} is {value}"), expected: "expected a probability from 0 to 1" })
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.title, if self.expected.is_empty() { "" } else { ", " }, self.expected)
    }
}
