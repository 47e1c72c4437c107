//! The kinds of test executable, and how the verdict of each is read from its output and its exit code.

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
    /// Returns whether a test with this output and this exit code passed.
    pub fn passes(self, lines: impl IntoIterator<Item = String>, exit_code: i32) -> bool {
        let mut judge = self.judge();
        lines.into_iter().for_each(|line| judge.read(&line));
        judge.verdict(exit_code) == Verdict::Passed
    }

    pub(super) fn judge(self) -> Box<dyn Judge> {
        match self {
            Runner::Cargo => Box::new(Libtest::default()),
            Runner::Go => Box::new(GoTesting::default()),
            Runner::Command => Box::new(ExitCode),
        }
    }
}

#[derive(Debug, PartialEq)]
pub(super) enum Verdict {
    Passed,
    /// Nothing was tested, for this reason.
    Skipped(&'static str),
    /// The executable does not have the test.
    Missing,
    /// The last part of the signature, and what has happened, as a predicate.
    Failed(&'static str, String),
}

impl Verdict {
    fn failed() -> Verdict {
        Verdict::Failed(super::FAILED, "failed".to_owned())
    }

    fn exited(code: i32) -> Verdict {
        Verdict::Failed(
            "failed",
            format!("exited with code {code}{}", if code == 0 { " before it finished" } else { "" }),
        )
    }
}

/// Reads the output of one run.
pub(super) trait Judge {
    fn read(&mut self, line: &str);
    fn verdict(&self, exit_code: i32) -> Verdict;
}

struct ExitCode;

impl Judge for ExitCode {
    fn read(&mut self, _: &str) {}

    fn verdict(&self, exit_code: i32) -> Verdict {
        if exit_code == 0 { Verdict::Passed } else { Verdict::exited(exit_code) }
    }
}

#[derive(Default)]
struct Libtest {
    /// The number of tests that it has announced.
    tests: Option<usize>,
    has_passed: bool,
}

impl Judge for Libtest {
    fn read(&mut self, line: &str) {
        let announced = || line.rsplit_once("running ")?.1.trim_end_matches('s').strip_suffix(" test")?.parse().ok();
        self.tests = self.tests.or_else(announced);
        self.has_passed |= line.contains("test result: ok.");
    }

    fn verdict(&self, exit_code: i32) -> Verdict {
        match exit_code {
            0 if self.tests.unwrap_or(0) == 0 => Verdict::Missing,
            0 if self.has_passed => Verdict::Passed,
            101 => Verdict::failed(),
            code => Verdict::exited(code),
        }
    }
}

#[derive(Default)]
struct GoTesting {
    has_begun: bool,
    /// Whether any test has passed; subtests do not count.
    has_passed: bool,
    /// Whether the last summary was `PASS`; `None` if a test has begun since. Child processes may print summaries too.
    summary: Option<bool>,
    /// Whether the warning that `-test.run` matches nothing has followed the last result.
    matches_nothing: bool,
    has_timed_out: bool,
    has_panicked: bool,
}

impl Judge for GoTesting {
    fn read(&mut self, line: &str) {
        // These markers follow whatever a test has printed without a line break.
        if line.contains("=== RUN   ") {
            (self.has_begun, self.summary) = (true, None);
        }
        if line.split_once("--- PASS: ").is_some_and(|(_, name)| !name.contains('/')) {
            (self.has_passed, self.matches_nothing) = (true, false);
        }
        if let "PASS" | "FAIL" = line {
            self.summary = Some(line == "PASS");
        }
        self.matches_nothing |= line == "testing: warning: no tests to run";
        self.has_timed_out |= line.starts_with("panic: test timed out after ");
        self.has_panicked |= line.starts_with("panic: ") || line.starts_with("fatal error: ");
    }

    fn verdict(&self, exit_code: i32) -> Verdict {
        match (exit_code, self.summary) {
            (2, _) if self.has_timed_out => Verdict::Failed(super::TIMED_OUT, "timed out".to_owned()),
            (2, _) if self.has_panicked => Verdict::Failed("panic", "panicked".to_owned()),
            // A `TestMain` may lose the result of its tests, and exit with 0.
            (_, Some(false)) => Verdict::failed(),
            (0, _) if !self.has_begun && self.matches_nothing => Verdict::Missing,
            (0, _) if !self.has_begun => Verdict::Skipped("TestMain ran no test"),
            (0, Some(true)) if self.matches_nothing => Verdict::Skipped("no subtest matches"),
            (0, Some(true)) if self.has_passed => Verdict::Passed,
            (0, Some(true)) => Verdict::Skipped("the test skipped itself"),
            (code, _) => Verdict::exited(code),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(runner: Runner, output: &str, exit_code: i32) -> Verdict {
        let mut judge = runner.judge();
        output.split('|').for_each(|line| judge.read(line));
        judge.verdict(exit_code)
    }

    #[test]
    fn a_go_test_passes_only_if_it_has_run_to_its_end() {
        let go = |output, exit_code| verdict(Runner::Go, output, exit_code);
        let is_skipped = |output| matches!(go(output, 0), Verdict::Skipped(_));
        assert_eq!(go("=== RUN   TestA|no break--- PASS: TestA (0.00s)|PASS", 0), Verdict::Passed);
        assert_eq!(go("=== RUN   TestA|--- PASS: TestA (0.00s)|PASS", 3), Verdict::exited(3));
        assert_eq!(go("=== RUN   TestA|--- FAIL: TestA (0.00s)|FAIL", 0), Verdict::failed());
        assert_eq!(go("=== RUN   TestA", 0), Verdict::exited(0));
        assert_eq!(go("testing: warning: no tests to run|PASS", 0), Verdict::Missing);
        assert!(is_skipped("=== RUN   TestA|--- SKIP: TestA (0.00s)|    --- PASS: TestA/b (0.00s)|PASS"));
        assert!(is_skipped("=== RUN   TestA|--- PASS: TestA (0.00s)|testing: warning: no tests to run|PASS"));
        assert!(is_skipped("no database"));
    }

    #[test]
    fn the_child_of_a_go_test_does_not_decide_its_verdict() {
        for child in ["FAIL", "testing: warning: no tests to run|PASS", "panic: on purpose"] {
            let output = format!("=== RUN   TestA|{child}|--- PASS: TestA (0.00s)|PASS");
            assert_eq!(verdict(Runner::Go, &output, 0), Verdict::Passed, "{child}");
        }
    }
}
