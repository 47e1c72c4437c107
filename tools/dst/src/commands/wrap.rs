//! Wraps text to the width of a terminal.
//!
//! Lines break only at spaces, and never inside a command or a code span, so paths and commands can be copied. General
//! wrapping libraries know neither commands nor the columns of a row.

use std::ops::Range;

use anstream::adapter::strip_str;

use crate::base::lines::Lines;

/// Wraps each line that is wider than `width`. Colour codes have no width.
pub(crate) fn wrap(lines: &Lines, width: usize) -> String {
    let mut wrapped = Vec::new();
    let mut start = 0;
    for line in lines.as_str().split('\n') {
        let fits = columns(line) <= width || is_excerpt(line);
        wrapped.push(if fits { line.to_owned() } else { wrap_line(&words(lines, start..start + line.len()), width) });
        start += line.len() + 1;
    }
    wrapped.join("\n")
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
fn wrap_line(words: &[(usize, &str)], width: usize) -> String {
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
fn words(lines: &Lines, line: Range<usize>) -> Vec<(usize, &str)> {
    let text = &lines.as_str()[line.clone()];
    let is_prose = |at: usize| !lines.is_in_command(line.start + at);
    let mut backticks = text.match_indices('`').filter(|(at, _)| is_prose(*at)).count();
    let mut is_code = false;
    let mut words = Vec::new();
    let mut gap = 0;
    let mut start = 0;
    for (at, c) in text.char_indices().filter(|(at, _)| is_prose(*at)).chain([(text.len(), ' ')]) {
        if c == '`' {
            backticks -= 1;
            // The last backtick of a line opens no span.
            is_code = !is_code && backticks > 0;
        } else if c == ' ' && !is_code {
            if start < at {
                words.push((std::mem::take(&mut gap), &text[start..at]));
            }
            gap += 1;
            start = at + 1;
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::command_line::CommandLine;

    #[test]
    fn only_prose_is_wrapped() {
        let command = CommandLine::new("replay", "a `long`  name; of a scenario.toml").word(17);
        let lines =
            Lines::from("see `dst list` or dst list, and ") + "\x1b[36m" + &command + "\x1b[0m" + " as well ` too";
        let expected = format!("see\n`dst list`\nor dst\nlist, and\n{command}\nas well `\ntoo");
        assert_eq!(strip_str(&wrap(&lines, 10)).to_string().replace("\n  ", "\n"), expected);
    }
}
