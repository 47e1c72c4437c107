//! Helpers for reports in Markdown and HTML: escapes, code spans and code blocks that no text can break out of, and a
//! page whose size is limited.

use seedbed::trace::escape;

use crate::base::command_line::CommandLine;
use crate::base::text;

/// The most bytes of a text that a span shows.
const SPAN_BYTES: usize = 500;

/// The maximum length of a run of backticks. GitHub's parser recognises no code span whose delimiter has more than 80,
/// and ends any code block at 255.
const MAX_BACKTICKS: usize = 16;

/// The maximum size of the items of one section. The longest description of a bug fits, even if all its characters are
/// escaped.
const SECTION_BYTES: usize = 40 << 10;

/// No item is added beyond this size. Headings may follow.
const PAGE_BYTES: usize = 96 << 10;

/// A page of Markdown. GitHub drops the summary of a step if it exceeds 1 MiB. A page has less than 100 KiB, so that a
/// step can append ten.
pub(crate) struct Page(pub String);

impl Page {
    /// Adds a section with as many items as fit, or nothing if there are no items.
    pub(crate) fn section(&mut self, title: &str, head: &str, items: impl Iterator<Item = String>) {
        let mut items = items.peekable();
        if items.peek().is_none() {
            return;
        }
        self.0 += &format!("\n## {title}\n{head}");
        let end = PAGE_BYTES.min(self.0.len() + SECTION_BYTES);
        while let Some(item) = items.next_if(|item| self.0.len() + item.len() <= end) {
            self.0 += &item;
        }
        if let left @ 1.. = items.count() {
            self.0 += &format!("\nThere is no room for {left} more. Use `--json` for the full list.\n");
        }
    }

    /// Adds a section with a table, as [`Page::section`] does.
    pub(crate) fn table<const N: usize>(
        &mut self,
        title: &str,
        head: [&str; N],
        rows: impl Iterator<Item = [String; N]>,
    ) {
        let line = |cells: [String; N]| format!("| {} |\n", cells.map(|text| cell(&text)).join(" | "));
        self.section(title, &format!("\n{}|{}\n", line(head.map(str::to_owned)), "---|".repeat(N)), rows.map(line));
    }
}

/// Escapes the content of a table's cell.
pub(crate) fn cell(text: &str) -> String {
    text.replace('|', r"\|")
}

/// Formats a text as a code span on one line. A long text is truncated.
pub(crate) fn code(text: &str) -> String {
    span(&text::clipped(SPAN_BYTES, text).replace('\n', " "))
}

/// Formats a whole command as a code span.
pub(crate) fn command(command: &CommandLine) -> String {
    span(&command.to_string())
}

fn span(text: &str) -> String {
    let (text, fence) = fenced(text, 1);
    let space = if text.is_empty() || text.starts_with('`') || text.ends_with('`') { " " } else { "" };
    format!("{fence}{space}{text}{space}{fence}")
}

/// Formats a text as a fenced code block.
pub(crate) fn block(language: &str, text: &str) -> String {
    let (text, fence) = fenced(text, 3);
    format!("{fence}{language}\n{}\n{fence}\n", text.trim_end())
}

/// Returns the escaped text, and a fence of at least `least` backticks that is longer than any run of backticks in it.
fn fenced(text: &str, least: usize) -> (String, String) {
    let row = "`".repeat(MAX_BACKTICKS);
    // Break up longer runs by escaping every 16th backtick.
    let text = escape::for_file(text).replace(&row, &format!(r"{}\u0060", &row[1..]));
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    (text, "`".repeat(least.max(longest + 1)))
}

/// Escapes text for HTML, including attributes.
pub(crate) fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped += "&amp;",
            '<' => escaped += "&lt;",
            '>' => escaped += "&gt;",
            '"' => escaped += "&quot;",
            '\'' => escaped += "&#39;",
            // Control characters are not allowed in XML.
            c if c.is_control() && c != '\n' => escaped.push('\u{fffd}'),
            c => escaped.push(c),
        }
    }
    escaped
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

    #[test]
    fn no_text_becomes_html() {
        assert_eq!(escaped("a&b<c>\"d'\u{1}"), "a&amp;b&lt;c&gt;&quot;d&#39;\u{fffd}");
    }

    #[test]
    fn a_table_without_rows_is_not_there() {
        let mut page = Page(String::new());
        page.table("Empty", ["a"], std::iter::empty());
        page.table("T", ["a", "b"], [["x|y".to_owned(), "1".to_owned()]].into_iter());
        assert_eq!(page.0, "\n## T\n\n| a | b |\n|---|---|\n| x\\|y | 1 |\n");
    }

    #[test]
    fn a_page_is_bounded_and_counts_what_it_leaves_out() {
        let mut page = Page(String::new());
        for _ in 0..20 {
            page.section("S", "", std::iter::repeat_n("x".repeat(1 << 10), 5000));
        }
        assert!(page.0.len() < 100 << 10);
        assert!(page.0.contains("no room for 4960 more") && page.0.contains("no room for 5000 more"));
    }
}
