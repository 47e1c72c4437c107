//! Selects the lines of a test's output that the report of a failure shows.

use std::collections::VecDeque;
use std::fmt;

use seedbed::existing_tests::output::OutputPart;

/// An excerpt keeps this many of the first lines, of the last lines before the stack traces, and of the first lines of
/// the stack traces.
const FIRST_LINES: usize = 40;
const LAST_LINES: usize = 160;
const STACK_LINES: usize = 200;

/// The beginning and the end of some output, and the beginning of the stacks that follow it.
#[derive(Default)]
pub(super) struct Excerpt {
    first: Vec<String>,
    /// The number of lines that were dropped between `first` and `last`.
    omitted: usize,
    last: VecDeque<String>,
    /// The number of lines since the stacks began.
    stack_lines: usize,
}

impl Excerpt {
    pub(super) fn push(&mut self, line: &str, part: OutputPart) {
        match part {
            OutputPart::Framing => return,
            OutputPart::Stacks if self.stack_lines >= STACK_LINES => return,
            OutputPart::Stacks => self.stack_lines += 1,
            OutputPart::Own => self.stack_lines = 0,
        }
        if self.first.len() < FIRST_LINES {
            self.first.push(line.to_owned());
            return;
        }

        // Stack traces get additional room, so that they do not displace the message that precedes them.
        self.last.push_back(line.to_owned());
        let surplus = self.last.len().saturating_sub(LAST_LINES + self.stack_lines);
        self.last.drain(..surplus);
        self.omitted += surplus;
    }
}

impl fmt::Display for Excerpt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines = self.first.clone();
        if self.omitted > 0 {
            lines.push(format!("[{} lines omitted]", self.omitted));
        }
        lines.extend(self.last.iter().cloned());
        f.write_str(lines.join("\n").trim_matches('\n'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedbed::existing_tests::output::OutputParts;

    #[test]
    fn neither_a_long_log_nor_many_stacks_displace_a_message() {
        let mut excerpt = Excerpt::default();
        let mut parts = OutputParts::default();
        let panic = ["panic: why", "goroutine 7 [running]:"];
        let lines = [&["first"][..], &["log"; 1000], &panic, &["frame"; 1000]].concat();
        for line in lines {
            excerpt.push(line, parts.of(line));
        }

        // 1002 lines precede the stacks, of which the first 40 and the last 160 are kept.
        let shown = excerpt.to_string();
        assert!(shown.starts_with("first\nlog") && shown.contains("log\n[802 lines omitted]\nlog"));
        assert!(shown.contains("log\npanic: why\ngoroutine 7 [running]:\nframe"));
        assert_eq!(shown.lines().count(), FIRST_LINES + 1 + LAST_LINES + STACK_LINES);
    }
}
