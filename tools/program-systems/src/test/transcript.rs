//! Tells the different failures of one run apart, and finds the output that belongs to each.
//!
//! Two failures are the same bug if they have the same *place*: the source line of a message or a panic, or else the
//! name of a test. So the rows of a table that all fail in one assertion are one bug. No verdict depends on this file.
//!
//! Parallel tests of Go interleave their output, and announce each switch with a line such as `=== NAME  T/a`. Their
//! lines are therefore sorted into one *section* for each test. The output of other runners forms a single section.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::test::runner::{GoState, Runner, go_event, resumed_go_test};
use check::sort;
use regex_lite::Regex;
use seedbed::existing_tests::output::{OutputPart, OutputParts};

use super::excerpt::Excerpt;

/// The name of the section for output that belongs to no Go test. It counts as the ancestor of all tests.
const ROOT_SECTION: &str = "";

/// The most bugs that are reported for one run.
const MAX_BUGS: usize = 10;

/// If a failure belongs to no particular test, its report shows this many of the sections that have printed last.
const MAX_SECTIONS: usize = 5;

/// The beginning of a message of Go's `testing` package, which `t.Log` and `t.Error` print alike.
static GO_MESSAGE: LazyLock<Regex> = LazyLock::new(|| pattern(r"^ +(\S+\.go:\d+): "));
/// The source line of a frame in the stack of a goroutine. Go indents it with a tab, which arrives here as a space.
static GO_FRAME: LazyLock<Regex> = LazyLock::new(|| pattern(r"^ \S*/([^/ ]+\.go:\d+)"));
static RUST_PANIC: LazyLock<Regex> = LazyLock::new(|| pattern(r" panicked at (\S+:\d+):\d+:$"));
static PYTHON_FRAME: LazyLock<Regex> = LazyLock::new(|| pattern(r#"^  File "(?:.*/)?(.+", line \d+)"#));
/// The lines with which pytest and unittest name a test that has failed, without the parameters of that test.
static FAILED_TEST: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^(?:FAILED (\S+::[^ \[]+)|(?:FAIL|ERROR): \w+ \((\S+)\))"));

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the pattern is valid")
}

/// The text of the one group that has matched.
fn capture(pattern: &Regex, line: &str) -> Option<String> {
    let captures = pattern.captures(line)?;
    // The first capture is the whole match.
    let group = captures.iter().skip(1).flatten().next()?;
    Some(group.as_str().to_owned())
}

/// One of the failures of a run.
#[derive(Debug, PartialEq)]
pub(super) struct Bug {
    pub place: Option<String>,
    /// The test of a command that has failed, if the command names it.
    pub test: Option<String>,
    pub output: String,
}

/// The output of one test or subtest of Go. Any other output is in the [`ROOT_SECTION`].
#[derive(Default)]
struct Section {
    excerpt: Excerpt,
    /// The number of its latest line among those of the run.
    latest: usize,
    has_failed: bool,
    /// The place of the message with which it was first marked as failed.
    place: Option<String>,
}

/// A message of Go's `testing` package, which may turn out to be that of a failure.
struct GoMessage {
    section: String,
    place: String,
}

/// The output of one run.
#[derive(Default)]
pub(super) struct Transcript {
    runner: Runner,
    parts: OutputParts,
    /// The number of lines so far.
    lines: usize,
    /// The sections of the tests that have not passed.
    sections: BTreeMap<String, Section>,
    /// The name of the section to which the next line belongs.
    current: String,
    /// The latest message of a Go test.
    message: Option<GoMessage>,
    /// The place of the first panic, which usually causes any others.
    panic: Option<String>,
    /// The innermost frame of the last traceback of Python.
    exception: Option<String>,
    /// The tests that a command, such as pytest, has named as failed.
    failed_tests: Vec<String>,
}

impl Transcript {
    pub(super) fn new(runner: Runner) -> Transcript {
        Transcript { runner, current: ROOT_SECTION.to_owned(), ..Transcript::default() }
    }

    pub(super) fn push(&mut self, line: &str) {
        let part = self.parts.of(line);
        self.lines += 1;
        match self.runner {
            Runner::Go => self.read_go_line(line, part),
            Runner::Cargo | Runner::Command => self.read_other_line(line),
        }
        if part != OutputPart::Framing {
            let section = self.sections.entry(self.current.clone()).or_default();
            section.excerpt.push(line, part);
            section.latest = self.lines;
        }
    }

    /// Notes that the latest message of a Go test was that of a failure.
    ///
    /// The output does not distinguish `t.Error` from `t.Log`. But the simulator sees when a test is marked as failed,
    /// which follows the output of its message, and this method must be called at that moment.
    pub(super) fn mark_failure(&mut self) {
        let message = self.message.take();
        if let Some(GoMessage { section, place }) = message
            && let Some(section) = self.sections.get_mut(&section)
        {
            section.place.get_or_insert(place);
        }
    }

    /// Tracks which Go test is printing, and the places of messages and panics.
    fn read_go_line(&mut self, line: &str, part: OutputPart) {
        if let Some(name) = resumed_go_test(line) {
            self.set_go_state(name, GoState::Running);
        } else if let Some((name, state)) = go_event(line) {
            self.set_go_state(name, state);
        } else if part == OutputPart::Stacks {
            // The place of a panic is its innermost frame outside of the packages `runtime` and `testing`.
            let is_in_runtime = line.contains("/runtime/") || line.contains("/testing/");
            if self.panic.is_none() && !is_in_runtime {
                self.panic = capture(&GO_FRAME, line);
            }
        } else if line.starts_with("panic: ") || line.starts_with("fatal error: ") {
            // Any stacks before this line were only logged, and are not those of the panic.
            self.panic = None;
        } else if line.contains(".go:")
            && let Some(place) = capture(&GO_MESSAGE, line)
        {
            self.message = Some(GoMessage { section: self.current.clone(), place });
        }
    }

    fn set_go_state(&mut self, test: &str, state: GoState) {
        match state {
            GoState::Running => self.current = test.trim().to_owned(),
            GoState::Failed => {
                self.current = test.to_owned();
                self.sections.entry(test.to_owned()).or_default().has_failed = true;
            }
            GoState::Passed | GoState::Skipped | GoState::NotBegun => {
                self.sections.remove(test);
                // Later output, such as that of `TestMain`, belongs to the parent and must not be dropped.
                self.current = test.rsplit_once('/').map_or(ROOT_SECTION, |(parent, _)| parent).to_owned();
            }
        }
    }

    /// Looks for a panic of Rust, a traceback of Python, or the name of a failed test. A cheap comparison precedes each
    /// regular expression, because a test may print a great many lines.
    fn read_other_line(&mut self, line: &str) {
        if self.panic.is_none() && line.contains(" panicked at ") {
            self.panic = capture(&RUST_PANIC, line);
        } else if line.starts_with("  File ") {
            // `File "/a/c.py", line 8` becomes `c.py:8`. Python prints the innermost frame last.
            self.exception = capture(&PYTHON_FRAME, line).map(|place| place.replace("\", line ", ":"));
        } else if line.starts_with(['F', 'E']) && self.runner == Runner::Command && self.failed_tests.len() < MAX_BUGS {
            let Some(test) = capture(&FAILED_TEST, line) else { return };
            if !self.failed_tests.contains(&test) {
                self.failed_tests.push(test);
            }
        }
    }

    /// The bugs of a run whose tests have ended, and have reported that they failed. There is at least one.
    pub(super) fn bugs(&self) -> Vec<Bug> {
        let mut bugs = Vec::new();
        for test in &self.failed_tests {
            bugs.push(Bug { place: Some(test.clone()), test: Some(test.clone()), ..self.as_one_bug() });
        }

        for (name, section) in self.sections.iter().filter(|(_, section)| section.has_failed) {
            // A Go test fails whenever a subtest does. That is no further bug, unless it has an error of its own.
            let is_cause = section.place.is_some() || !self.has_failed_subtest(name);
            let place = section.place.as_ref().unwrap_or(name);
            let is_new = bugs.iter().all(|bug| bug.place.as_ref() != Some(place));
            if is_cause && is_new && bugs.len() < MAX_BUGS {
                bugs.push(Bug { place: Some(place.clone()), test: None, output: self.output_with_ancestors(name) });
            }
        }

        if bugs.is_empty() {
            let mut bug = self.as_one_bug();
            // A Go test that has ended regularly has not panicked, so any stack in its output was only logged.
            if self.runner == Runner::Go {
                bug.place = None;
            }
            bugs.push(bug);
        }
        bugs
    }

    fn has_failed_subtest(&self, test: &str) -> bool {
        self.sections.iter().any(|(name, section)| section.has_failed && is_ancestor(test, name))
    }

    fn output_with_ancestors(&self, test: &str) -> String {
        let shown = self.sections.iter().filter(|(name, _)| *name == test || is_ancestor(name, test));
        join(shown.map(|(_, section)| section))
    }

    /// The run as one bug, as after a panic.
    pub(super) fn as_one_bug(&self) -> Bug {
        let mut sections = Vec::from_iter(self.sections.values());
        sort::by_key(&mut sections, |section| section.latest);
        let first_shown = sections.len().saturating_sub(MAX_SECTIONS);
        let output = join(sections.into_iter().skip(first_shown));
        Bug { place: self.panic.clone().or_else(|| self.exception.clone()), test: None, output }
    }
}

/// Whether `test` contains `subtest`, as `T` contains `T/a/b`. The root section contains all tests.
fn is_ancestor(test: &str, subtest: &str) -> bool {
    test == ROOT_SECTION || subtest.strip_prefix(test).is_some_and(|rest| rest.starts_with('/'))
}

fn join<'a>(sections: impl Iterator<Item = &'a Section>) -> String {
    let texts = sections.map(|section| section.excerpt.to_string());
    Vec::from_iter(texts.filter(|text| !text.is_empty())).join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lines are separated by `|`, and `!` marks a test as failed.
    fn read(runner: Runner, output: &str) -> Transcript {
        let mut transcript = Transcript::new(runner);
        for line in output.split('|') {
            if line == "!" { transcript.mark_failure() } else { transcript.push(line) }
        }
        transcript
    }

    fn places(runner: Runner, output: &str) -> Vec<String> {
        read(runner, output).bugs().into_iter().map(|bug| bug.place.unwrap_or_default()).collect()
    }

    #[test]
    fn a_subtest_has_the_place_of_its_error_and_only_its_own_output() {
        let lines = [
            "=== RUN   T|    t.go:1: setup",
            "=== RUN   T/a|    t.go:2: log",
            "=== RUN   T/b|    t.go:3: fine",
            // `T/a` resumes and fails in line 4. `T/c` fails there too, which is the same bug.
            "=== NAME  T/a|    t.go:4: wrong|!|    t.go:5: cleanup",
            "=== RUN   T/c|    t.go:4: wrong too|!",
            // `T/d` fails without a message, so its name is its place. `T` fails only through its subtests.
            "=== RUN   T/d",
            "--- FAIL: T (0.00s)",
            "    --- FAIL: T/a (0.00s)",
            "    --- PASS: T/b (0.00s)",
            "    --- FAIL: T/c (0.00s)",
            "    --- FAIL: T/d (0.00s)",
            "FAIL",
        ];
        let output = &lines.join("|");
        assert_eq!(places(Runner::Go, output), ["t.go:4", "T/d"]);

        // The first bug has the output of `T` and `T/a`, but not that of `T/b`.
        let shown = read(Runner::Go, output).bugs().remove(0).output;
        assert!(shown.contains("setup") && shown.contains("cleanup") && !shown.contains("fine"), "{shown}");
    }

    #[test]
    fn a_panic_or_an_exception_has_the_place_of_its_cause() {
        // The frame in the runtime is skipped.
        let go = "panic: no|goroutine 7 [running]:|panic()| /go/src/runtime/panic.go:8 +0x2|f()| /a/f.go:9 +0x1";
        assert_eq!(read(Runner::Go, go).as_one_bug().place.unwrap(), "f.go:9");
        let with_labels = go.replace("[running]", "[running] {job: sync, peer: \"a b\"}");
        assert_eq!(read(Runner::Go, &with_labels).as_one_bug().place.unwrap(), "f.go:9");

        // The first of two panics counts.
        let rust = "thread 'a' (7) panicked at src/a.rs:3:9:|no|thread 'b' (6) panicked at src/a.rs:8:1:";
        assert_eq!(places(Runner::Cargo, rust), ["src/a.rs:3"]);

        // The last frame of a traceback counts.
        let python = "  File \"/a/b.py\", line 3, in <module>|  File \"/a/c.py\", line 8, in f|KeyError";
        assert_eq!(places(Runner::Command, python), ["c.py:8"]);
    }

    #[test]
    fn each_test_that_a_command_names_is_a_bug() {
        let output = "FAILED a.py::f[1] - no|FAILED a.py::f[2] - no|ERROR: test_g (m.C.test_g)|FAILED (errors=1)";
        assert_eq!(places(Runner::Command, output), ["a.py::f", "m.C.test_g"]);
    }
}
