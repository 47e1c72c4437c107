//! The difference between two dumps, whose lines have no order.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};

use crate::Violation;

/// The number of lines of each dump that are shown.
const LINES_SHOWN: usize = 5;

/// The number of characters of each line that are shown.
const CHARS_SHOWN: usize = 1000;

/// The distinct lines that one of two dumps has more often than the other, in ascending order.
#[derive(Default)]
pub(super) struct Difference<'d> {
    removed: Vec<&'d str>,
    added: Vec<&'d str>,
}

impl<'d> Difference<'d> {
    pub(super) fn between(old: &'d [String], new: &'d [String]) -> Difference<'d> {
        let mut changes: BTreeMap<&str, isize> = BTreeMap::new();
        for line in old {
            *changes.entry(line).or_default() -= 1;
        }
        for line in new {
            *changes.entry(line).or_default() += 1;
        }
        let mut difference = Difference::default();
        for (line, change) in changes {
            match change {
                ..0 => difference.removed.push(line),
                0 => {}
                1.. => difference.added.push(line),
            }
        }
        difference
    }

    pub(super) fn is_empty(&self) -> bool {
        self.removed.is_empty() && self.added.is_empty()
    }

    pub(super) fn lines(&self) -> impl Iterator<Item = &'d str> {
        self.removed.iter().chain(&self.added).copied()
    }

    /// Adds all lines to the fields of a violation, whose explanation has only the first ones.
    pub(super) fn mention_in(&self, violation: &mut Violation) {
        violation.mentions.lines.extend(self.lines().map(str::to_owned));
        violation.mentions.lost_lines.extend(without_counterpart(&self.removed, &self.added));
        violation.mentions.added_lines.extend(without_counterpart(&self.added, &self.removed));
    }
}

/// The lines whose object is in none of the other lines.
fn without_counterpart(lines: &[&str], others: &[&str]) -> Vec<String> {
    let objects = BTreeSet::from_iter(others.iter().map(|line| object(line)));
    lines.iter().filter(|line| !objects.contains(object(line))).map(|line| (*line).to_owned()).collect()
}

/// What a line is about: the name in `"name": value`, or else its first word.
fn object(line: &str) -> &str {
    let quoted = line.strip_prefix('"').and_then(|rest| rest.split_once("\":"));
    quoted.or_else(|| line.split_once([' ', '\t'])).map_or(line, |(name, _)| name)
}

/// The first lines of each side, each after a line break and a sign.
impl Display for Difference<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (sign, lines) in [('-', &self.removed), ('+', &self.added)] {
            for line in lines.iter().take(LINES_SHOWN) {
                write!(f, "\n  {sign} {:.CHARS_SHOWN$}", line.replace(char::is_control, " "))?;
            }
            if lines.len() > LINES_SHOWN {
                write!(f, "\n  {sign} and {} more lines", lines.len() - LINES_SHOWN)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_lost_or_added_unless_its_object_has_changed() {
        let old = ["same 1", "changed 1", "lost 1", r#""key a": 1"#, r#""key b": 1"#].map(str::to_owned);
        let new = ["same 1", "changed 2", "added", r#""key a": 2"#].map(str::to_owned);
        let mut violation = Violation::new("");
        Difference::between(&old, &new).mention_in(&mut violation);
        assert_eq!(violation.mentions.lost_lines, [r#""key b": 1"#, "lost 1"]);
        assert_eq!(violation.mentions.added_lines, ["added"]);
    }
}
