//! Go's regular expressions, as `go doc regexp/syntax` describes them.
//!
//! Rust's syntax is nearly the same, so only the differences are rewritten:
//!
//! - `\Q` and `\E` quote text, and `\p{^Name}` negates a class.
//! - `\d`, `\s`, `\w` and `\b` know only ASCII.
//! - `\<`, `\>`, and a brace that begins no repetition are literals. So are `[`, `&&`, `--` and `~~` in a class.

use regex_lite::Regex;
use regex_syntax::{ParserBuilder, escape};

/// Compiles an expression.
///
/// # Errors
///
/// If it is invalid.
pub(super) fn compile(pattern: &str) -> Result<Regex, String> {
    let invalid = |why: String| format!("expected a regular expression, found `{pattern}`: {why}");
    let mut translation = Translation { rest: pattern, rust: String::new() };
    translation.expression();

    // The whole message of an error would quote the translation.
    let parsed = ParserBuilder::new().octal(true).build().parse(&translation.rust).map_err(|error| match error {
        regex_syntax::Error::Parse(error) => invalid(error.kind().to_string()),
        regex_syntax::Error::Translate(error) => invalid(error.kind().to_string()),
        error => invalid(error.to_string()),
    })?;
    // When it is printed, Unicode classes and case folding have become plain ranges, which regex-lite knows.
    Regex::new(&parsed.to_string()).map_err(|error| invalid(error.to_string()))
}

/// A translation under way. What is invalid is copied, so that the parser finds the error.
struct Translation<'a> {
    /// What is left of Go's expression.
    rest: &'a str,
    rust: String,
}

impl<'a> Translation<'a> {
    fn take_char(&mut self) -> Option<char> {
        let c = self.rest.chars().next()?;
        self.rest = &self.rest[c.len_utf8()..];
        Some(c)
    }

    fn skip(&mut self, start: &str) -> bool {
        let Some(rest) = self.rest.strip_prefix(start) else { return false };
        self.rest = rest;
        true
    }

    /// Takes the text before `end`, or else all that is left, and skips `end`.
    fn take_until(&mut self, end: &str) -> &'a str {
        let (taken, rest) = self.rest.split_once(end).unwrap_or((self.rest, ""));
        self.rest = rest;
        taken
    }

    fn copy_through(&mut self, end: &str) {
        let length = self.rest.find(end).map_or(self.rest.len(), |at| at + end.len());
        self.rust += &self.rest[..length];
        self.rest = &self.rest[length..];
    }

    fn literal(&mut self, c: char) {
        self.rust += &escape(c.encode_utf8(&mut [0; 4]));
    }

    fn expression(&mut self) {
        while let Some(c) = self.take_char() {
            match c {
                '\\' if self.skip("Q") => {
                    let quoted = self.take_until(r"\E");
                    self.rust += &escape(quoted);
                }
                '\\' => self.escaped(),
                '[' => self.class(),
                '{' if !begins_with_counts(self.rest) => self.literal(c),
                _ => self.rust.push(c),
            }
        }
    }

    /// Translates what follows a backslash.
    fn escaped(&mut self) {
        let Some(c) = self.take_char() else { return self.rust.push('\\') };
        match c {
            'd' => self.rust += "[0-9]",
            'D' => self.rust += "[^0-9]",
            's' => self.rust += r"[\t\n\f\r ]",
            'S' => self.rust += r"[^\t\n\f\r ]",
            'w' => self.rust += "[0-9A-Za-z_]",
            'W' => self.rust += "[^0-9A-Za-z_]",
            'b' | 'B' => self.rust += &format!(r"(?-u:\{c})"),
            'p' | 'P' if self.skip("{^") => {
                self.rust += if c == 'p' { r"\P{" } else { r"\p{" };
                self.copy_through("}");
            }
            'p' | 'P' | 'x' if self.rest.starts_with('{') => {
                self.rust.extend(['\\', c]);
                self.copy_through("}");
            }
            'p' | 'P' => {
                let name = self.take_char();
                self.rust.extend(['\\', c].into_iter().chain(name));
            }
            _ if c.is_ascii_punctuation() => self.literal(c),
            _ => self.rust.extend(['\\', c]),
        }
    }

    /// Translates a class after its opening bracket.
    fn class(&mut self) {
        let is_negated = self.skip("^");
        self.rust += if is_negated { "[^" } else { "[" };
        // A closing bracket is a literal if it comes first.
        let mut is_first = true;
        while !self.rest.is_empty() {
            if !is_first && self.skip("]") {
                return self.rust.push(']');
            }
            is_first = false;

            if self.rest.starts_with("[:") && self.rest.contains(":]") {
                self.copy_through(":]");
                continue;
            }
            let is_class = self.rest.strip_prefix('\\').is_some_and(|it| it.starts_with(|c| "dDsSwWpP".contains(c)));
            self.member();
            if !is_class && !self.rest.starts_with("-]") && self.skip("-") {
                self.rust.push('-');
                self.member();
            }
        }
    }

    /// Translates one character or escape sequence in a class.
    fn member(&mut self) {
        match self.take_char() {
            Some('\\') => self.escaped(),
            Some(c) => self.literal(c),
            None => {}
        }
    }
}

/// Whether the text after a brace begins with `N}`, `N,}` or `N,M}`.
fn begins_with_counts(text: &str) -> bool {
    let Some((counts, _)) = text.split_once('}') else { return false };
    let (min, max) = counts.split_once(',').unwrap_or((counts, ""));
    !min.is_empty() && min.bytes().chain(max.bytes()).all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expression_matches_what_it_does_in_go() {
        // Each row has an expression, a name that it matches, and one that it does not.
        for (pattern, matching, other) in [
            (r"^\QTest.A\E$", "Test.A", "TestXA"),
            (r"\Qa+(", "a+(", "aa"),
            (r"^\Qab\E+$", "abb", "abab"),
            (r"^Test\p{Lu}", "TestÜber", "Testüber"),
            (r"^\pL\PL$", "é1", "éa"),
            (r"^\p{^Greek}\P{^Greek}$", "aλ", "λa"),
            (r"^[^\p{Han}\d]+$", "Test", "Test界"),
            (r"(?i)über", "TestÜBER", "TestUBER"),
            (r"^\w+$", "Test_1", "Testé"),
            (r"^\D\S\W$", "٣aé", "3aé"),
            (r"t\b", "Testé", "Tests"),
            (r"^\101\x42\x{43}$", "ABC", "abc"),
            (r"\<a\>\_", "<a>_", "a_"),
            (r"^a{2}b{1,}c{0,1}$", "aabb", "ab"),
            (r"^a{,2}{x}{$", "a{,2}{x}{", "aa"),
            (r"^[[a]]$", "[]", "a"),
            (r"^[]a]$", "]", "b"),
            (r"^[a&&b~~]$", "&", "c"),
            (r"^[+--a-c-e-]+$", ",-be", "d"),
            (r"^[\d-z]+$", "1-z", "a"),
            (r"^[[:upper:][:digit:]]+$", "A1", "a"),
            (r"\A(?P<first>a)(?:b|c)?\z", "ac", "abc"),
        ] {
            let regex = compile(pattern).unwrap();
            assert!(regex.is_match(matching), "{pattern} on {matching}");
            assert!(!regex.is_match(other), "{pattern} on {other}");
        }
    }

    #[test]
    fn an_invalid_expression_is_an_error() {
        for pattern in ["(", "[a", "[a-", "[z-a]", "*", r"a\", r"\E", r"\p", r"\p{Lu", r"\p{None}", "(?=a)", "a{2,1}"] {
            assert!(compile(pattern).is_err(), "{pattern}");
        }
    }
}
