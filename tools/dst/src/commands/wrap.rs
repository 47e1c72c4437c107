//! Wraps text to the width of a terminal.
//!
//! Lines break only at spaces, and never inside a command, so paths and commands can be copied. General wrapping
//! libraries know neither commands nor the columns of a row.

use anstream::adapter::strip_str;

use crate::base::text::ALIAS;

/// Wraps each line that is wider than `width`. Colour codes have no width.
pub(crate) fn wrap(text: &str, width: usize) -> String {
    let fit =
        |line: &str| if columns(line) <= width || is_excerpt(line) { line.to_owned() } else { wrap_line(line, width) };
    text.split('\n').map(fit).collect::<Vec<_>>().join("\n")
}

fn columns(text: &str) -> usize {
    strip_str(text).map(|part| part.chars().count()).sum()
}

/// Whether the line quotes a file, as in `12 | loss = 2`. A break would separate it from its caret.
fn is_excerpt(line: &str) -> bool {
    strip_str(line).to_string().split_once(" | ").is_some_and(|(number, _)| number.trim().parse::<usize>().is_ok())
}

/// Wraps one line, which may be a row of a table.
///
/// The continuation lines of a row align with its last column. If that column begins in the right half of the terminal,
/// it moves to the next line as a whole. The continuation lines of a shell comment begin with `#` again.
fn wrap_line(line: &str, width: usize) -> String {
    let words = words(line);
    let Some(&(indent, first)) = words.first() else { return String::new() };
    // A gap of two or more spaces separates columns. This is the index of the first word of the last column.
    let last_column = words.iter().rposition(|(gap, _)| *gap > 1).unwrap_or(0);
    let mut margin = if first == "#" {
        " ".repeat(indent) + "# "
    } else if last_column > 0 {
        " ".repeat(indent + 4)
    } else {
        " ".repeat(indent)
    };

    let mut text = " ".repeat(indent) + first;
    let mut column = indent + columns(first);
    for (index, &(gap, word)) in words.iter().enumerate().skip(1) {
        let mut breaks = column + gap + columns(word) > width;
        if index == last_column && column + gap <= width / 2 {
            margin = " ".repeat(column + gap);
        } else if index == last_column {
            // A caret must stay under its excerpt.
            breaks = !strip_str(word).to_string().starts_with('^');
        }
        if breaks {
            // A word that does not fit even after the margin gets the smallest one.
            let margin = if margin.len() + columns(word) > width && first != "#" { "  " } else { &margin };
            text += &format!("\n{margin}{word}");
            column = margin.len() + columns(word);
        } else {
            text += &format!("{:gap$}{word}", "");
            column += gap + columns(word);
        }
    }
    text
}

/// The unbreakable parts of a line, each with the number of spaces before it.
fn words(line: &str) -> Vec<(usize, &str)> {
    let mut words = Vec::new();
    let mut rest = line.trim_end();
    while !rest.is_empty() {
        let text = rest.trim_start_matches(' ');
        let word_end = |from: usize| text[from..].find(' ').map_or(text.len(), |space| from + space);
        // A command that begins within this word extends the word to its own end.
        let command = text.find(ALIAS).or(text.starts_with("dst ").then_some(0));
        let end = match command.filter(|start| *start < word_end(0)) {
            Some(start) => word_end(start + command_len(&text[start..])),
            None => word_end(0),
        };
        words.push((rest.len() - text.len(), &text[..end]));
        rest = &text[end..];
    }
    words
}

/// The length of the command at the start of `text`. A command ends with its line, its code span, its clause or its
/// column, but not inside a quoted argument.
fn command_len(text: &str) -> usize {
    let mut is_quoted = false;
    for (at, c) in text.char_indices() {
        if c == '\'' && !text[..at].ends_with('\\') {
            is_quoted = !is_quoted;
        }
        if !is_quoted && (matches!(c, '`' | ';') || text[at..].starts_with("  ")) {
            return at;
        }
    }
    text.len()
}
