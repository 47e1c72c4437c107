//! Tells the different failures of one run apart, and finds the output that belongs to each.
//!
//! Two failures are the same bug if they have the same *place*: the source line of a message or a panic, or else the
//! name of a test. So the rows of a table that all fail in one assertion are one bug. No verdict depends on this file.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use check::sort;
use regex_lite::Regex;
use toolchains::test::output::{OutputPart, OutputParts};
use toolchains::test::runner::{GoState, Runner, go_event};

use super::excerpt::Excerpt;

/// The most bugs that are reported for one run.
const MAX_BUGS: usize = 10;

/// If a failure belongs to no test in particular, this many of those that printed last are shown.
const MAX_SECTIONS: usize = 5;

/// The beginning of a message of Go's `testing` package, which `t.Log` and `t.Error` print alike.
static GO_MESSAGE: LazyLock<Regex> = LazyLock::new(|| pattern(r"^ +(\S+\.go:\d+): "));
/// The source line of a frame in the stack of a goroutine.
static GO_FRAME: LazyLock<Regex> = LazyLock::new(|| pattern(r"^\t\S*/([^/ ]+\.go:\d+)"));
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
    Some(pattern.captures(line)?.iter().skip(1).flatten().next()?.as_str().to_owned())
}

/// One of the failures of a run.
#[derive(Debug, PartialEq)]
pub(super) struct Bug {
    pub place: Option<String>,
    /// The test of a command that has failed, if the command names it.
    pub test: Option<String>,
    pub output: String,
}

/// The output of one test or subtest of Go. Any other output is in a section with an empty name.
#[derive(Default)]
struct Section {
    excerpt: Excerpt,
    /// The number of its latest line among those of the run.
    latest: usize,
    has_failed: bool,
    /// The place of the message with which it was first marked as failed.
    place: Option<String>,
}

/// The output of one run.
#[derive(Default)]
pub(super) struct Transcript {
    runner: Runner,
    parts: OutputParts,
    lines: usize,
    /// The sections of the tests that have not passed.
    sections: BTreeMap<String, Section>,
    current: String,
    /// The latest message of Go: its section and its place.
    message: Option<(String, String)>,
    /// The first panic, since it usually causes the others.
    panic: Option<String>,
    /// The innermost frame of the last traceback of Python.
    exception: Option<String>,
    failed_tests: Vec<String>,
}

impl Transcript {
    pub(super) fn new(runner: Runner) -> Transcript {
        Transcript { runner, ..Transcript::default() }
    }

    pub(super) fn push(&mut self, line: &str) {
        let part = self.parts.of(line);
        self.lines += 1;
        match self.runner {
            Runner::Go => self.follow_go(line, part),
            Runner::Cargo | Runner::Command => self.find_places(line),
        }
        if part != OutputPart::Framing {
            let section = self.sections.entry(self.current.clone()).or_default();
            section.excerpt.push(line, part);
            section.latest = self.lines;
        }
    }

    /// Notes that the latest message of a Go test was that of a failure.
    pub(super) fn mark_failure(&mut self) {
        if let Some((name, place)) = self.message.take()
            && let Some(section) = self.sections.get_mut(&name)
        {
            section.place.get_or_insert(place);
        }
    }

    fn follow_go(&mut self, line: &str, part: OutputPart) {
        let resumed = ["=== CONT ", "=== NAME "].iter().find_map(|start| line.strip_prefix(start));
        match (resumed, go_event(line)) {
            (Some(name), _) | (_, Some((name, GoState::Running))) => self.current = name.trim().to_owned(),
            (_, Some((name, GoState::Failed))) => {
                self.current = name.to_owned();
                self.sections.entry(name.to_owned()).or_default().has_failed = true;
            }
            (_, Some((name, _))) => {
                self.sections.remove(name);
                // What follows, such as the output of `TestMain`, must not be dropped with a test.
                self.current = name.rsplit_once('/').map_or("", |(parent, _)| parent).to_owned();
            }
            _ if part == OutputPart::Stacks => {
                let is_of_runtime = ["/runtime/", "/testing/"].iter().any(|directory| line.contains(directory));
                if self.panic.is_none() && !is_of_runtime {
                    self.panic = capture(&GO_FRAME, line);
                }
            }
            // Stacks before this line were only logged.
            _ if line.starts_with("panic: ") || line.starts_with("fatal error: ") => self.panic = None,
            _ => {
                if let Some(place) = line.contains(".go:").then(|| capture(&GO_MESSAGE, line)).flatten() {
                    self.message = Some((self.current.clone(), place));
                }
            }
        }
    }

    /// The cheap tests come first, because a test may print a great many lines.
    fn find_places(&mut self, line: &str) {
        if self.panic.is_none() && line.contains(" panicked at ") {
            self.panic = capture(&RUST_PANIC, line);
        } else if line.starts_with("  File ") {
            self.exception = capture(&PYTHON_FRAME, line).map(|place| place.replace("\", line ", ":"));
        } else if line.starts_with(['F', 'E']) && self.runner == Runner::Command && self.failed_tests.len() < MAX_BUGS {
            let test = capture(&FAILED_TEST, line).filter(|test| !self.failed_tests.contains(test));
            self.failed_tests.extend(test);
        }
    }

    /// The bugs of a run whose tests have ended, and have reported that they failed. There is at least one.
    pub(super) fn bugs(&self) -> Vec<Bug> {
        let of_command = |test: &String| Bug { place: Some(test.clone()), test: Some(test.clone()), ..self.whole() };
        let mut bugs = Vec::from_iter(self.failed_tests.iter().map(of_command));

        let failed = || self.sections.iter().filter(|(_, section)| section.has_failed);
        for (name, section) in failed() {
            // A test fails with each of its subtests.
            let is_cause = section.place.is_some() || !failed().any(|(other, _)| is_ancestor(name, other));
            let place = section.place.clone().unwrap_or_else(|| name.clone());
            if is_cause && bugs.len() < MAX_BUGS && bugs.iter().all(|bug| bug.place.as_ref() != Some(&place)) {
                let shown = self.sections.iter().filter(|(other, _)| *other == name || is_ancestor(other, name));
                bugs.push(Bug { place: Some(place), test: None, output: join(shown.map(|(_, section)| section)) });
            }
        }
        if bugs.is_empty() {
            let is_go = self.runner == Runner::Go;
            bugs.push(if is_go { Bug { place: None, ..self.whole() } } else { self.whole() });
        }
        bugs
    }

    /// The run as one bug, as after a panic.
    pub(super) fn whole(&self) -> Bug {
        let mut sections = Vec::from_iter(self.sections.values());
        sort::by_key(&mut sections, |section| section.latest);
        let output = join(sections[sections.len().saturating_sub(MAX_SECTIONS)..].iter().copied());
        Bug { place: self.panic.clone().or_else(|| self.exception.clone()), test: None, output }
    }
}

fn is_ancestor(test: &str, subtest: &str) -> bool {
    test.is_empty() || subtest.strip_prefix(test).is_some_and(|rest| rest.starts_with('/'))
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
        let output = "=== RUN   T|    t.go:1: setup|=== RUN   T/a|    t.go:2: log|=== RUN   T/b|    t.go:3: fine|\
                      === NAME  T/a|    t.go:4: wrong|!|    t.go:5: cleanup|=== RUN   T/c|    t.go:4: wrong too|!|\
                      === RUN   T/d|--- FAIL: T (0.00s)|    --- FAIL: T/a (0.00s)|    --- PASS: T/b (0.00s)|\
                      \x20   --- FAIL: T/c (0.00s)|    --- FAIL: T/d (0.00s)|FAIL";
        assert_eq!(places(Runner::Go, output), ["t.go:4", "T/d"]);
        let shown = read(Runner::Go, output).bugs().remove(0).output;
        assert!(shown.contains("setup") && shown.contains("cleanup") && !shown.contains("fine"), "{shown}");
    }

    #[test]
    fn a_panic_or_an_exception_has_the_place_of_its_cause() {
        let go = "panic: no|goroutine 7 [running]:|panic()|\t/go/src/runtime/panic.go:8 +0x2|f()|\t/a/f.go:9 +0x1";
        assert_eq!(read(Runner::Go, go).whole().place.unwrap(), "f.go:9");
        let rust = "thread 'a' (7) panicked at src/a.rs:3:9:|no|thread 'b' (6) panicked at src/a.rs:8:1:";
        assert_eq!(places(Runner::Cargo, rust), ["src/a.rs:3"]);
        let python = "  File \"/a/b.py\", line 3, in <module>|  File \"/a/c.py\", line 8, in f|KeyError";
        assert_eq!(places(Runner::Command, python), ["c.py:8"]);
    }

    #[test]
    fn each_test_that_a_command_names_is_a_bug() {
        let output = "FAILED a.py::f[1] - no|FAILED a.py::f[2] - no|ERROR: test_g (m.C.test_g)|FAILED (errors=1)";
        assert_eq!(places(Runner::Command, output), ["a.py::f", "m.C.test_g"]);
    }
}
