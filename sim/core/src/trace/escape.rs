//! Makes text from code under test harmless to terminals, the logs of CI, and XML.
//!
//! A harmful character is replaced by `\uXXXX`. Within a JSON string this escape denotes the same character, so JSON
//! keeps its meaning. A word of a command is [quoted](for_shell) so that it has no such character.
//!
//! The simulator does not use this module. It is here because they are compiled without optimisation, and it scans every
//! byte of a trace.

use std::fmt::Write;

/// What happens to the escape sequences that set colours.
#[derive(Clone, Copy, PartialEq)]
#[allow(clippy::exhaustive_enums, reason = "it is internal")]
pub enum Colors {
    /// They stay.
    Keep,
    /// They are removed.
    Remove,
}

/// Like [`for_terminal`], but also removes colours, turns CRLF into LF, and replaces each tab by a space.
pub fn for_file(text: &str) -> String {
    for_terminal(&text.replace("\r\n", "\n").replace('\t', " "), Colors::Remove)
}

/// Escapes control characters and the workflow commands of GitHub Actions. Tabs and line ends are kept.
pub fn for_terminal(text: &str, colors: Colors) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut rest = text;
    // Whether the current line has had only whitespace so far.
    let mut is_line_start = true;
    // The number of `#` just before the current character. Colours do not count, as they may be stripped later.
    let mut hashes = 0;
    while let Some(c) = rest.chars().next() {
        if let Some(length) = color_len(rest) {
            if colors == Colors::Keep {
                escaped += &rest[..length];
            }
            rest = &rest[length..];
            continue;
        }
        rest = &rest[c.len_utf8()..];
        let is_harmful = match c {
            '\n' | '\t' => false,
            '\r' => !rest.starts_with('\n'),
            // GitHub obeys `::error::` at the start of a line, and `##[error]` anywhere.
            ':' => is_line_start && rest.starts_with(':') && !rest.starts_with("::"),
            '[' => hashes >= 2,
            // XML 1.0, section 2.2, does not allow these characters.
            '\u{fffe}' | '\u{ffff}' => true,
            _ => c.is_control(),
        };
        is_line_start = c == '\n' || (is_line_start && c.is_whitespace());
        hashes = if c == '#' { hashes + 1 } else { 0 };
        if is_harmful {
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Quotes a word for the shell, if necessary. The result has nothing that [`for_terminal`] or [`for_file`] would change,
/// so a command can be copied from wherever it is shown.
///
/// A control character is written as `$'\t'` or `$'\033'`, which Bash, Zsh and POSIX.1-2024 know.
pub fn for_shell(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./=:@%+,".contains(c);
    // Zsh expands a leading `=`.
    if !word.is_empty() && !word.starts_with('=') && word.chars().all(is_plain) {
        return word.to_owned();
    }
    let mut quoted = String::from("'");
    for c in word.chars() {
        match c {
            '\'' => quoted += r"'\''",
            '\t' => quoted += r"'$'\t''",
            '\n' => quoted += r"'$'\n''",
            _ if c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}') => {
                quoted += "'$'";
                c.encode_utf8(&mut [0; 4]).bytes().for_each(|byte| _ = write!(quoted, "\\{byte:03o}"));
                quoted += "''";
            }
            // Empty quotes split `##[` for GitHub, `[[ATTACHMENT|` for Jenkins and GitLab, and a fence for Markdown.
            '[' if quoted.ends_with("##") || quoted.ends_with('[') => quoted += "''[",
            '`' if quoted.ends_with('`') => quoted += "''`",
            _ => quoted.push(c),
        }
    }
    quoted + "'"
}

/// The length of the SGR sequence (ECMA-48, section 8.3.117) at the start of `text`, if there is one.
fn color_len(text: &str) -> Option<usize> {
    let rest = text.strip_prefix("\x1b[")?.trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
    rest.strip_prefix('m').map(|rest| text.len() - rest.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_harmful_changes() {
        for harmless in ["a::b\tc\r\n", "\x1b[1;31mred\x1b[0m", "  ::: file.toml:3", "# [a] é😀"] {
            assert_eq!(for_terminal(harmless, Colors::Keep), harmless);
        }
        for (text, escaped) in [
            ("\x1b]0;title\0", r"\u001b]0;title\u0000"),
            ("\x1b[2J\u{9b}\u{fffe}", r"\u001b[2J\u009b\ufffe"),
            ("a\r::error::b", r"a\u000d::error::b"),
            ("a\n  \x1b[1m::error::b", "a\n  \x1b[1m\\u003a:error::b"),
            ("a ##[error]b", r"a ##\u005berror]b"),
            ("##\x1b[1m[a]", "##\x1b[1m\\u005ba]"),
        ] {
            assert_eq!(for_terminal(text, Colors::Keep), escaped);
        }
        assert_eq!(for_file("\x1b[31ma\x1b[0m\tb\r\n"), "a b\n");
    }

    #[test]
    fn a_word_for_the_shell_needs_no_other_escape() {
        for (word, quoted) in [
            ("scenarios/a_b-1.toml", "scenarios/a_b-1.toml"),
            ("my file's.toml", r"'my file'\''s.toml'"),
            ("", "''"),
            ("a\tb\x1b\u{85}", r"'a'$'\t''b'$'\033'''$'\302\205'''"),
            ("##[1]", "'##''[1]'"),
        ] {
            assert_eq!(for_shell(word), quoted);
            assert_eq!(for_file(quoted), quoted);
        }
    }

    #[test]
    fn json_keeps_its_meaning() {
        let text = "::error ##[error] \\\x7f\u{85}\u{ffff}\x1b[1m";
        let json = for_terminal(&serde_json::to_string(text).unwrap(), Colors::Keep);
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
    }
}
