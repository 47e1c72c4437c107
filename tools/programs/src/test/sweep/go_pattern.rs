//! The patterns of Go's `-run` and `-skip`. Each test runs in a process of its own, so `dst` matches the names of
//! tests, and leaves those of subtests to the executable.

use std::fmt;
use std::str::FromStr;

use regex_lite::Regex;

use super::go_regexp;

/// Alternatives that are separated by `|`, each with a regular expression for each level of subtests.
#[derive(Clone, Debug)]
pub(crate) struct Pattern {
    text: String,
    alternatives: Vec<Alternative>,
}

#[derive(Clone, Debug)]
struct Alternative {
    /// The expression for the name of the top-level test.
    test: Regex,
    /// The rest of the alternative, from its first `/` on.
    subtests: String,
}

impl Pattern {
    fn matching(&self, test: &str) -> impl Iterator<Item = &Alternative> {
        self.alternatives.iter().filter(move |alternative| alternative.test.is_match(test))
    }

    /// Whether it matches this test, or may match subtests of it.
    pub(crate) fn matches_a_part_of(&self, test: &str) -> bool {
        self.matching(test).next().is_some()
    }

    /// Whether it matches this test with all subtests.
    pub(crate) fn matches_all_of(&self, test: &str) -> bool {
        self.matching(test).any(|alternative| alternative.subtests.is_empty())
    }

    pub(crate) fn has_subtests(&self) -> bool {
        self.alternatives.iter().any(|alternative| !alternative.subtests.is_empty())
    }

    /// A pattern that matches the same subtests of this test, and no other test.
    pub(crate) fn narrowed_to(&self, test: &str) -> String {
        if self.matches_all_of(test) {
            return format!("^{test}$");
        }
        self.matching(test).map(|it| format!("^{test}${}", it.subtests)).collect::<Vec<_>>().join("|")
    }
}

impl FromStr for Pattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Pattern, String> {
        let alternative = |text: &str| {
            let levels = split(text, '/');
            // The names of tests have `_` for each space, and so the package `testing` rewrites patterns alike.
            let compile = |level: &str| go_regexp::compile(&level.replace(char::is_whitespace, "_"));
            // The executable would exit at an invalid pattern for subtests, which would look like a failure.
            for subtest in &levels[1..] {
                compile(subtest)?;
            }
            Ok(Alternative { test: compile(levels[0])?, subtests: text[levels[0].len()..].to_owned() })
        };
        let alternatives = split(text, '|').into_iter().map(alternative).collect::<Result<_, String>>()?;
        Ok(Pattern { text: text.to_owned(), alternatives })
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Splits a regular expression at each separator that is not escaped, and in no group or class.
fn split(text: &str, separator: char) -> Vec<&str> {
    // The numbers of open character classes and groups.
    let mut classes = 0_usize;
    let mut groups = 0;
    let mut is_escaped = false;
    let separates = |c: char| {
        match c {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '[' => classes += 1,
            ']' => classes = classes.saturating_sub(1),
            '(' if classes == 0 => groups += 1,
            ')' if classes == 0 => groups -= 1,
            _ => return c == separator && classes == 0 && groups == 0,
        }
        false
    };
    text.split(separates).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_is_narrowed_to_one_test_and_keeps_its_subtests() {
        let narrowed = |pattern: &str| pattern.parse::<Pattern>().unwrap().narrowed_to("TestVote");
        assert_eq!(narrowed("Vote|Log/a"), "^TestVote$");
        assert_eq!(narrowed("(Log|Vote)/a/(b|c)|Test/[/|]|Log/d"), "^TestVote$/a/(b|c)|^TestVote$/[/|]");
        assert_eq!(narrowed("/a"), "^TestVote$/a");
        assert_eq!(narrowed(r"Vote\|x"), "");
        assert_eq!(narrowed(r"^\QTestVote\E$/\Qa.b"), r"^TestVote$/\Qa.b");
        assert!("Vote(".parse::<Pattern>().is_err());
        assert!("Vote/*".parse::<Pattern>().is_err());
        assert!("Test vote".parse::<Pattern>().unwrap().matches_all_of("Test_vote"));
    }
}
