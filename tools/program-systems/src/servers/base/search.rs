//! Searches for regular expressions in the output of programs.
//!
//! `regex-lite` tries a pattern at each byte, which took up to a tenth of a run of a server that logs much. Most
//! patterns begin with a literal, so the search starts where that first occurs, and most lines need no search.

use regex_lite::{Captures, Regex};

/// The same as [`Regex::captures`].
pub(crate) fn captures<'t>(regex: &Regex, text: &'t str) -> Option<Captures<'t>> {
    let start = text.find(literal_prefix(regex.as_str()))?;
    regex.captures_at(text, start)
}

/// Returns a text with which every match of a pattern begins. It may be empty.
fn literal_prefix(pattern: &str) -> &str {
    // Another alternative may begin differently. It would take a parser to tell whether the `|` is inside a group.
    if pattern.contains('|') {
        return "";
    }
    let is_special = |character: char| r"\.+*?()[]{}^$".contains(character);
    let (literal, rest) = pattern.split_at(pattern.find(is_special).unwrap_or(pattern.len()));
    if !rest.starts_with(['*', '?', '{']) {
        return literal;
    }
    // The quantifier may make the last character optional.
    let last_offset = literal.char_indices().last().map_or(0, |(at, _)| at);
    &literal[..last_offset]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_match_is_that_of_a_plain_search() {
        let patterns =
            ["ab", "ab*c", "ab?c", "ab{0,2}c", "ab+", "aä?c", "a|c", "^b", r"b\b", "(?i)AB", "a(?i)B", "b$", ""];
        for pattern in patterns.map(|pattern| Regex::new(pattern).unwrap()) {
            for text in ["", "ac", "xab ab", "cabbc", "b", "aäc ac", "AB aB"] {
                let range = |found: Option<Captures<'_>>| found.map(|found| found.get(0).unwrap().range());
                assert_eq!(range(captures(&pattern, text)), range(pattern.captures(text)), "{pattern} in {text}");
            }
        }
        assert_eq!(literal_prefix(r"leader at term (?<term>\d+)"), "leader at term ");
    }
}
