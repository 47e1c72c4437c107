//! Code spans and code blocks of Markdown, which no text can end.

use crate::base::{escape, text};

/// The most bytes of a text that a span shows.
const SPAN_BYTES: usize = 500;

/// The most backticks in a row. GitHub's parser knows no span with more than 80, and ends any block at 255.
const MAX_BACKTICKS: usize = 16;

/// Text that is shown as it is, on one line. Long text is cut.
pub(crate) fn code(text: &str) -> String {
    let (text, fence) = fenced(&text::clipped(SPAN_BYTES, text).replace('\n', " "), 1);
    let space = if text.is_empty() || text.starts_with('`') || text.ends_with('`') { " " } else { "" };
    format!("{fence}{space}{text}{space}{fence}")
}

/// Text that is shown as it is, on lines of its own.
pub(crate) fn block(language: &str, text: &str) -> String {
    let (text, fence) = fenced(text, 3);
    format!("{fence}{language}\n{}\n{fence}\n", text.trim_end())
}

/// The escaped text, and a fence of more backticks than it has anywhere in a row.
fn fenced(text: &str, least: usize) -> (String, String) {
    let row = "`".repeat(MAX_BACKTICKS);
    let text = escape::for_file(text).replace(&row, &format!(r"{}\u0060", &row[1..]));
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    (text, "`".repeat(least.max(longest + 1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_in_a_text_ends_its_code() {
        assert_eq!(code("a"), "`a`");
        assert_eq!(code("a`b"), "``a`b``");
        assert_eq!(code("`a`"), "`` `a` ``");
        assert_eq!(code("a\n\n# b\r"), r"`a  # b\u000d`");
        assert_eq!(block("text", "```"), "````text\n```\n````\n");
        assert!(!block("text", &"`".repeat(300)).contains(&"`".repeat(MAX_BACKTICKS + 1)));
    }
}
