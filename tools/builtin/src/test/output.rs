//! Separates a test's own output from that of its framework and from stack traces, and selects the lines that the
//! report of a failure shows.

use std::collections::VecDeque;
use std::fmt;

/// The limits of an excerpt, which keeps the last lines before the stack traces and the first lines of the stack
/// traces.
const MAX_LINES: usize = 200;
const MAX_STACK_LINES: usize = 200;

/// The part of a test executable's output to which a line belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputPart {
    /// The test's own output, or its failure message.
    Own,
    /// The lines that libtest or Go's `testing` package prints around that output, and other uninformative lines.
    Framing,
    /// The stack traces of goroutines.
    Stacks,
}

/// Classifies the lines of output of one run.
#[derive(Default)]
pub struct OutputParts {
    is_in_stacks: bool,
    /// Whether the last line began or continued libtest's list of the failed tests.
    is_in_list: bool,
}

impl OutputParts {
    /// Returns the part to which the next line belongs.
    pub fn of(&mut self, line: &str) -> OutputPart {
        let begins_stack = line.starts_with("goroutine ") && line.ends_with("]:");
        // If Go's `testing` package goes on after the stacks, the test has only logged them.
        let ends_stacks = line.starts_with("=== ") || line.starts_with("--- ");
        self.is_in_stacks = begins_stack || (self.is_in_stacks && !ends_stacks);
        self.is_in_list = line == "failures:" || (self.is_in_list && line.starts_with("    "));

        if self.is_in_list || is_of_libtest(line) || is_of_go(line) {
            OutputPart::Framing
        } else if self.is_in_stacks {
            OutputPart::Stacks
        } else {
            OutputPart::Own
        }
    }
}

fn is_of_libtest(line: &str) -> bool {
    // The beginning and the end of each such line.
    const AROUND: [(&str, &str); 7] = [
        ("running ", " test"),
        ("running ", " tests"),
        ("test ", " ... ok"),
        ("", " --- FAILED"),
        ("---- ", " stdout ----"),
        ("test result: ", ""),
        ("note: run with `RUST_BACKTRACE=1`", ""),
    ];
    line == "." || AROUND.iter().any(|(start, end)| line.starts_with(start) && line.ends_with(end))
}

fn is_of_go(line: &str) -> bool {
    const STARTS: [&str; 5] = ["=== RUN ", "=== PAUSE ", "=== CONT ", "=== NAME ", "--- PASS: "];
    line == "PASS" || line == "FAIL" || STARTS.iter().any(|start| line.trim_start().starts_with(start))
}

/// The end of a test's own output, and the beginning of the stacks that follow it.
#[derive(Default)]
pub(super) struct Excerpt {
    parts: OutputParts,
    lines: VecDeque<String>,
    /// The number of lines since the stacks began.
    stack_lines: usize,
}

impl Excerpt {
    pub(super) fn push(&mut self, line: &str) {
        self.stack_lines = match self.parts.of(line) {
            OutputPart::Own => 0,
            OutputPart::Stacks if self.stack_lines < MAX_STACK_LINES => self.stack_lines + 1,
            OutputPart::Stacks | OutputPart::Framing => return,
        };
        self.lines.push_back(line.to_owned());
        let surplus = self.lines.len().saturating_sub(MAX_LINES + self.stack_lines);
        self.lines.drain(..surplus);
    }
}

impl fmt::Display for Excerpt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Vec::from_iter(self.lines.iter().map(String::as_str)).join("\n").trim_matches('\n'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_long_log_nor_many_stacks_displace_the_message_of_a_panic() {
        let mut excerpt = Excerpt::default();
        let lines = [&["log"; 1000][..], &["panic: why", "goroutine 7 [running]:"], &["frame"; 1000]].concat();
        lines.into_iter().for_each(|line| excerpt.push(line));
        assert!(excerpt.to_string().contains("log\npanic: why\ngoroutine 7 [running]:\nframe"));
        assert_eq!(excerpt.lines.len(), MAX_LINES + MAX_STACK_LINES);
    }
}
