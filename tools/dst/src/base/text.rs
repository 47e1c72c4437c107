//! Small pieces of text that several commands print.

pub use check::text::{count, grouped, large_count};
pub use seedbed::trace::escape::for_shell as quoted;

/// The maximum width of a block of text. Files always use it, and a terminal does unless it is narrower.
pub(crate) const WIDTH: usize = 110;

/// The maximum number of bytes of an explanation that a report shows. JSON output and bundles contain all of it.
pub(crate) const EXCERPT_BYTES: usize = 4 << 10;

/// Formats a duration in nanoseconds with three significant digits: `1.23ms`, `45.6s`.
pub fn short(ns: u64) -> String {
    seedbed::Time::from_nanos(ns).rounded()
}

/// `title` and a list of words after it, wrapped to `width`, with the words aligned in column `indent`.
pub(crate) fn list(
    width: usize,
    title: &str,
    indent: usize,
    words: impl IntoIterator<Item = String>,
    separator: &str,
) -> String {
    let mut text = format!("  {title:<width$}", width = indent.saturating_sub(2));
    let mut column = indent;
    for (i, word) in words.into_iter().enumerate() {
        let length = word.chars().count();
        if i > 0 && column + separator.len() + length > width {
            text += &format!("{}\n{:indent$}", separator.trim_end(), "");
            column = indent;
        } else if i > 0 {
            text += separator;
            column += separator.chars().count();
        }
        text += &word;
        column += length;
    }
    text.trim_end().to_owned() + "\n"
}

/// The first line of a text, cut to `width - 1` characters. It ends with `…` if the text has more lines, or more than
/// `width` characters.
pub(crate) fn one_line(width: usize, text: &str) -> String {
    let line = text.lines().next().unwrap_or_default();
    let cut = line.chars().count() > width || text.lines().nth(1).is_some();
    let line: String = line.chars().take(width - 1).collect();
    if cut { line.trim_end_matches([':', ' ']).to_owned() + "…" } else { line }
}

/// The first `bytes` bytes at most, and `…` if there are more.
pub(crate) fn clipped(bytes: usize, text: &str) -> String {
    if text.len() <= bytes { text.to_owned() } else { format!("{}…", &text[..text.floor_char_boundary(bytes)]) }
}

/// Shortens a signature to one line. It may contain text of any length from the code under test.
pub fn signature(signature: &str) -> String {
    clipped(300, signature).replace(['\n', '\r'], " ")
}

/// A text as comment lines of TOML, in which control characters are not allowed.
pub(crate) fn toml_comment(text: &str) -> String {
    let escaped = |c: char| if c.is_control() { c.escape_debug().to_string() } else { c.to_string() };
    text.lines().map(|line| format!("# {}\n", line.chars().map(escaped).collect::<String>())).collect()
}

/// Indents every line by two columns.
pub(crate) fn indented(text: &str) -> String {
    text.lines().map(|line| format!("  {line}").trim_end().to_owned() + "\n").collect()
}

/// Ascending numbers as ranges: `1-3,7`.
pub(crate) fn ranges(numbers: &[u64]) -> String {
    let range = |run: &[u64]| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    };
    numbers.chunk_by(|a, b| a + 1 == *b).map(range).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consecutive_numbers_are_a_range() {
        assert_eq!(ranges(&[1, 2, 3, 7, 9, 10]), "1-3,7,9-10");
    }

    #[test]
    fn durations_have_three_digits() {
        let shown =
            [0, 7, 999, 1_000, 1_234, 99_949, 99_951, 999_499, 999_500, 1_500_000_000, 4_321_000_000_000].map(short);
        let expected =
            ["0ns", "7ns", "999ns", "1.00us", "1.23us", "99.9us", "100us", "999us", "1.00ms", "1.50s", "4321s"];
        assert_eq!(shown, expected);
    }

    #[test]
    fn one_line_shows_that_there_is_more() {
        assert_eq!(one_line(WIDTH, "all of it"), "all of it");
        assert_eq!(one_line(WIDTH, "the first:\nthe second"), "the first…");
        assert_eq!(one_line(WIDTH, &"x".repeat(WIDTH)).chars().count(), WIDTH - 1);
        assert_eq!(one_line(WIDTH, &"x".repeat(WIDTH + 1)).chars().count(), WIDTH);
    }

    #[test]
    fn long_lists_are_wrapped_and_aligned() {
        let words = (0..40).map(|i| format!("word-{i}"));
        let text = list(WIDTH, "words", 10, words, ", ");
        assert!(text.lines().all(|line| line.chars().count() <= WIDTH));
        assert!(text.lines().skip(1).all(|line| line.starts_with("          word")), "{text}");
    }
}
