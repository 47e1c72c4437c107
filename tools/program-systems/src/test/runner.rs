//! The kinds of test executable, and how the verdict of each is read from its output and its exit code.

use seedbed::existing_tests::{FAILED, PANICKED, TIMED_OUT};
use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A kind of test executable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Runner {
    /// A `cargo test` target that uses libtest.
    #[default]
    Cargo,
    /// A `go test` package, which is run with `-test.v`.
    Go,
    /// Any command. It passes if it exits with code 0.
    Command,
}

impl Runner {
    /// Returns a reader for the output of one execution of these tests.
    pub fn judge(self, tests: &[String]) -> Box<dyn Judge> {
        match self {
            Runner::Cargo => Box::new(Libtest::default()),
            Runner::Go => Box::new(GoTesting::new(tests)),
            Runner::Command => Box::new(ExitCode),
        }
    }
}

/// The exit code of libtest if a test has failed.
const LIBTEST_FAILURE: i32 = 101;
/// The exit code of Go's runtime after a panic.
const GO_PANIC: i32 = 2;

/// How a test executable has ended.
#[derive(Clone, Copy)]
pub struct Ending {
    /// The exit code.
    pub code: i32,
    /// The thread that has called `exit`.
    pub thread: ExitingThread,
}

/// The thread that has ended a process.
#[derive(Clone, Copy)]
pub enum ExitingThread {
    /// The main thread.
    Main,
    /// Any other thread.
    Other,
    /// The thread is not known, as after an `exec` or in a signal handler.
    Unknown,
}

/// The result of one execution.
#[derive(Debug, PartialEq)]
pub enum Verdict {
    /// All selected tests have passed.
    Passed,
    /// Nothing was tested, for this reason.
    Skipped(&'static str),
    /// The executable does not have the test.
    Missing,
    /// A test has failed.
    Failed {
        /// The last part of the signature, such as `timeout`.
        kind: &'static str,
        /// Words that can follow "the test", such as "timed out".
        description: String,
    },
}

impl Verdict {
    fn failed() -> Verdict {
        Verdict::Failed { kind: FAILED, description: "failed".to_owned() }
    }

    fn exited(code: i32) -> Verdict {
        let when = if code == 0 { " before it finished" } else { "" };
        Verdict::Failed { kind: FAILED, description: format!("exited with code {code}{when}") }
    }
}

/// Reads the output of one run.
///
/// The framework shares its output with the test, with threads that outlive it, and with child processes that run the
/// same framework. So a line of the framework may follow other text without a line break, and others may print lines
/// that look like it.
pub trait Judge {
    /// Takes the next line of the output.
    fn read(&mut self, line: &str);

    /// Returns the verdict, once the executable has ended.
    fn verdict(&self, ending: Ending) -> Verdict;
}

/// The judge for any command.
struct ExitCode;

impl Judge for ExitCode {
    fn read(&mut self, _: &str) {}

    fn verdict(&self, Ending { code, .. }: Ending) -> Verdict {
        if code == 0 { Verdict::Passed } else { Verdict::exited(code) }
    }
}

/// The judge for Rust's test framework.
#[derive(Default)]
struct Libtest {
    /// The number of tests that it has announced.
    tests: Option<usize>,
    has_summary: bool,
}

/// The number in a line such as `running 1 test` or `running 3 tests`.
fn announced_tests(line: &str) -> Option<usize> {
    let (_, announcement) = line.rsplit_once("running ")?;
    announcement.trim_end_matches('s').strip_suffix(" test")?.parse().ok()
}

impl Judge for Libtest {
    fn read(&mut self, line: &str) {
        if self.tests.is_none() {
            self.tests = announced_tests(line);
        }
        // libtest writes `test result: `, `ok` and the counts separately, so other output may come in between.
        self.has_summary |= line.contains(" passed; 0 failed; ");
    }

    fn verdict(&self, Ending { code, thread }: Ending) -> Verdict {
        // Each test has a thread of its own, so an exit of the main thread is that of libtest. Unlike the summary, it
        // can be neither forged nor redirected.
        let has_finished = match thread {
            ExitingThread::Main => true,
            ExitingThread::Other => false,
            ExitingThread::Unknown => self.has_summary,
        };
        match code {
            0 if self.tests.unwrap_or(0) == 0 => Verdict::Missing,
            0 if has_finished => Verdict::Passed,
            LIBTEST_FAILURE => Verdict::failed(),
            code => Verdict::exited(code),
        }
    }
}

/// The last thing that Go's `testing` package has printed about a test.
#[derive(Clone, Copy, PartialEq)]
pub enum GoState {
    /// Nothing yet.
    NotBegun,
    /// `=== RUN`
    Running,
    /// `--- PASS`
    Passed,
    /// `--- SKIP`
    Skipped,
    /// `--- FAIL`
    Failed,
}

/// The judge for Go's `testing` package. It follows the lines that name the selected tests. The final `PASS` or `FAIL`
/// says nothing that the exit code does not, and is too easily confused with other output.
struct GoTesting {
    tests: BTreeMap<String, GoState>,
    /// Whether the warning that `-test.run` matches nothing has followed the last result.
    matches_nothing: bool,
    has_timed_out: bool,
    has_panicked: bool,
}

impl GoTesting {
    fn new(tests: &[String]) -> GoTesting {
        let tests = tests.iter().map(|name| (name.clone(), GoState::NotBegun)).collect();
        GoTesting { tests, matches_nothing: false, has_timed_out: false, has_panicked: false }
    }
}

/// The test that a line such as `--- PASS: TestA (0.00s)` or `=== RUN   TestA` is about, and its new state.
pub fn go_event(line: &str) -> Option<(&str, GoState)> {
    // The line is read from its end, since other output may precede it. If that output ends in an unfinished escape
    // sequence, the text up to and including the next letter is lost. So `PASS`, `SKIP`, `FAIL` and `RUN` are matched
    // without their first letters.
    if let Some((before, name)) = split_result(line) {
        let results = [("ASS", GoState::Passed), ("KIP", GoState::Skipped), ("AIL", GoState::Failed)];
        return results.into_iter().find(|(word, _)| before.ends_with(word)).map(|(_, state)| (name, state));
    }
    line.rsplit_once("UN   ").map(|(_, name)| (name, GoState::Running))
}

/// The parallel test that prints next, according to a line such as `=== CONT  TestA/b`.
pub fn resumed_go_test(line: &str) -> Option<&str> {
    ["=== CONT ", "=== NAME "].iter().find_map(|start| line.strip_prefix(start)).map(str::trim)
}

/// Splits `--- PASS: TestA (0.00s)` into `--- PASS` and `TestA`.
fn split_result(line: &str) -> Option<(&str, &str)> {
    let (result, _seconds) = line.strip_suffix("s)")?.rsplit_once(" (")?;
    result.rsplit_once(": ")
}

impl Judge for GoTesting {
    fn read(&mut self, line: &str) {
        // The real result of a test follows all that it and its children have printed, so the last one counts.
        if let Some((name, new)) = go_event(line)
            && let Some(state) = self.tests.get_mut(name)
        {
            *state = new;
            self.matches_nothing = false;
        }
        self.matches_nothing |= line.ends_with("testing: warning: no tests to run");
        self.has_timed_out |= line.contains("panic: test timed out after ");
        self.has_panicked |= line.contains("panic: ") || line.contains("fatal error: ");
    }

    fn verdict(&self, Ending { code, .. }: Ending) -> Verdict {
        let any = |wanted| self.tests.values().any(|state| *state == wanted);
        let has_begun = self.tests.values().any(|state| *state != GoState::NotBegun);

        // `testing` reports a timeout by a panic, so the timeout is tested first.
        if code == GO_PANIC && self.has_timed_out {
            return Verdict::Failed { kind: TIMED_OUT, description: "timed out".to_owned() };
        }
        if code == GO_PANIC && self.has_panicked {
            return Verdict::Failed { kind: PANICKED, description: "panicked".to_owned() };
        }
        // A `TestMain` may lose the result of its tests, and exit with 0.
        if any(GoState::Failed) {
            return Verdict::failed();
        }
        if code != 0 || any(GoState::Running) {
            return Verdict::exited(code);
        }

        // Nothing has failed, but that is a pass only if something was tested.
        if !has_begun && self.matches_nothing {
            Verdict::Missing
        } else if !has_begun {
            Verdict::Skipped("TestMain ran no test")
        } else if self.matches_nothing {
            Verdict::Skipped("no subtest matches")
        } else if any(GoState::Passed) {
            Verdict::Passed
        } else {
            Verdict::Skipped("the test skipped itself")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges an execution of the test `TestA`. In `output`, `|` separates the lines.
    fn verdict(runner: Runner, output: &str, code: i32) -> Verdict {
        let mut judge = runner.judge(&["TestA".to_owned()]);
        output.split('|').for_each(|line| judge.read(line));
        judge.verdict(Ending { code, thread: ExitingThread::Unknown })
    }

    #[test]
    fn a_go_test_passes_only_if_it_has_run_to_its_end() {
        let go = |output, exit_code| verdict(Runner::Go, output, exit_code);

        // The test prints `x` and a forged result, both without a line break. Only the end of each line counts.
        assert_eq!(go("x=== RUN   TestA|--- FAIL: no break--- PASS: TestA (0.00s)|xPASS", 0), Verdict::Passed);
        // The process fails after the test has passed.
        assert_eq!(go("=== RUN   TestA|--- PASS: TestA (0.00s)|PASS", 3), Verdict::exited(3));
        // A forged pass precedes the real failure.
        assert_eq!(go("=== RUN   TestA|--- PASS: no break--- FAIL: TestA (0.00s)|PASS", 0), Verdict::failed());
        // The result is that of another test, so `TestA` has not finished.
        assert_eq!(go("=== RUN   TestA|--- PASS: TestAB (0.00s)|PASS", 0), Verdict::exited(0));
        assert_eq!(go("testing: warning: no tests to run|PASS", 0), Verdict::Missing);
    }

    #[test]
    fn a_go_test_that_has_tested_nothing_is_skipped() {
        let is_skipped = |output| matches!(verdict(Runner::Go, output, 0), Verdict::Skipped(_));

        // The test skips itself after a subtest has passed.
        assert!(is_skipped("=== RUN   TestA|--- SKIP: TestA (0.00s)|    --- PASS: TestA/b (0.00s)|PASS"));
        // The filter matches none of its subtests.
        assert!(is_skipped("=== RUN   TestA|--- PASS: TestA (0.00s)|testing: warning: no tests to run|PASS"));
        // `TestMain` exits before any test.
        assert!(is_skipped("no database"));
    }

    #[test]
    fn the_child_of_a_go_test_does_not_decide_its_verdict() {
        for child in ["--- FAIL: TestA (0.00s)|FAIL", "testing: warning: no tests to run|PASS", "panic: on purpose"] {
            let output = format!("=== RUN   TestA|{child}|--- PASS: TestA (0.00s)|PASS");
            assert_eq!(verdict(Runner::Go, &output, 0), Verdict::Passed, "{child}");
        }
    }

    #[test]
    fn without_the_exiting_thread_the_summary_shows_that_libtest_has_finished() {
        let libtest = |output| verdict(Runner::Cargo, output, 0);
        // Each `x` is output of another thread in the middle of the summary.
        assert_eq!(libtest("running 1 test|test result: xokx. 1 passed; 0 failed; 0 ignored"), Verdict::Passed);
        assert_eq!(libtest("running 1 test"), Verdict::exited(0));
    }
}
