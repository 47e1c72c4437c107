//! The part of a test's output that its failure shows.

use std::collections::VecDeque;
use std::fmt;

/// The most lines before the first stack dump, of which the last are kept, and from there on, of which the first are.
const MAX_LINES: usize = 200;
const MAX_DUMP_LINES: usize = 200;

/// Whether libtest or Go's package `testing` prints this line around the output of a test, and it tells nothing new.
pub fn is_framing(line: &str) -> bool {
    const WHOLE: [&str; 5] = ["running 1 test", ".", "failures:", "PASS", "FAIL"];
    const BEGINNINGS: [&str; 7] = [
        "test result: ",
        "note: run with `RUST_BACKTRACE=1`",
        "=== RUN ",
        "=== PAUSE ",
        "=== CONT ",
        "=== NAME ",
        "--- PASS: ",
    ];
    WHOLE.contains(&line)
        || BEGINNINGS.iter().any(|beginning| line.trim_start().starts_with(beginning))
        || line.starts_with("test ") && line.ends_with(" ... ok")
}

/// Whether this line begins the stack of a goroutine.
pub fn begins_stack_dump(line: &str) -> bool {
    line.starts_with("goroutine ") && line.ends_with("]:")
}

/// The end of a test's own output, and the beginning of the stacks that follow it.
#[derive(Default)]
pub(super) struct Excerpt {
    lines: VecDeque<String>,
    /// The number of lines since the first stack began.
    dumped: usize,
}

impl Excerpt {
    pub(super) fn push(&mut self, line: &str) {
        self.dumped += usize::from(self.dumped > 0 || begins_stack_dump(line));
        // A test that goes on has only logged its stacks.
        if line.starts_with("=== RUN ") {
            self.dumped = 0;
        }
        if is_framing(line) || self.dumped > MAX_DUMP_LINES {
            return;
        }
        self.lines.push_back(line.to_owned());
        while self.lines.len() > MAX_LINES + self.dumped {
            self.lines.pop_front();
        }
    }
}

impl fmt::Display for Excerpt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Vec::from_iter(self.lines.iter().map(String::as_str)).join("\n").trim_matches('\n'))
    }
}
