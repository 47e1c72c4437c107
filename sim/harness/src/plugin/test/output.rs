//! Separates a test's own output from that of its framework, and from stack traces.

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
        // If Go's `testing` package goes on after the stacks, the test has only logged them.
        let ends_stacks = line.starts_with("=== ") || line.starts_with("--- ");
        self.is_in_stacks = begins_stack(line) || (self.is_in_stacks && !ends_stacks);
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

/// Prefixes a line of a cluster test with its virtual time and its source, as in `[1.002003s a] listening`.
pub fn labelled(at_ns: u64, source: &str, line: &str) -> String {
    let micros = at_ns / 1_000;
    format!("[{}.{:06}s {source}] {line}", micros / 1_000_000, micros % 1_000_000)
}

/// Whether a line is the heading of a goroutine's stack, such as `goroutine 7 [running]:`. Since Go 1.27, the
/// goroutine's profiler labels follow its state, as in `goroutine 7 [running] {job: sync}:`.
fn begins_stack(line: &str) -> bool {
    let has_labels = || line.ends_with("}:") && line.contains("] {");
    line.starts_with("goroutine ") && (line.ends_with("]:") || has_labels())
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
