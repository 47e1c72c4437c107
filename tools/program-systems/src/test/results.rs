//! Reads from the output of a test which of its parts have run, and adds that to the [evidence](Evidence) of the run.
//!
//! Go names each subtest with its result. The runners behind a command usually name only the tests that fail, so their
//! totals stand for the names: those of pytest, of Python's unittest, and of Node.js.

use std::sync::LazyLock;

use crate::test::runner::{GoState, Runner, go_event, resumed_go_test};
use regex_lite::Regex;
use seedbed::system::{Evidence, TestCounts, Witness};

/// `=== 1 failed, 2 passed in 0.01s ===`
static PYTEST: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^[= ]*((?:\d+ [a-z ]+, )*\d+ [a-z ]+) in \d+\.\d+s").expect("the pattern is valid"));

/// The most failed tests that a saved run names. All rows of a large table may fail for one reason.
const MAX_WITNESSES: usize = 10;

/// The results in the output so far.
#[derive(Default)]
pub(super) struct Results {
    has_failed_go_test: bool,
    /// The sum over all summaries, if the command has printed any.
    counts: Option<TestCounts>,
}

impl Results {
    pub(super) fn read(&mut self, runner: Runner, line: &str, evidence: &mut Evidence) {
        match runner {
            Runner::Go => self.read_go_line(line, evidence),
            Runner::Command => self.read_summary(line),
            // libtest runs exactly the tests that the scenario names, even if they have `#[ignore]`.
            Runner::Cargo => {}
        }
    }

    /// The totals of the test runner behind a command, if it has printed them.
    pub(super) fn counts(&self) -> Option<TestCounts> {
        self.counts
    }

    fn read_go_line(&mut self, line: &str, evidence: &mut Evidence) {
        let resumed = resumed_go_test(line).map(|name| (name, GoState::Running));
        let Some((name, state)) = resumed.or_else(|| go_event(line)) else { return };
        if name.is_empty() {
            return;
        }
        let test = Witness::Test(name.to_owned());

        // A deadlock or a data race ends the run before any result is printed. So until a test has failed, a failure is
        // attributed to the one that is running.
        if !self.has_failed_go_test {
            evidence.of_failure.clear();
        }
        match state {
            GoState::Running if !self.has_failed_go_test => _ = evidence.of_failure.insert(test),
            GoState::Running | GoState::NotBegun => {}
            GoState::Passed => _ = evidence.given.insert(test),
            GoState::Skipped => _ = evidence.skipped.insert(test),
            GoState::Failed => {
                self.has_failed_go_test = true;
                if evidence.of_failure.len() < MAX_WITNESSES {
                    evidence.of_failure.insert(test);
                }
            }
        }
    }

    fn read_summary(&mut self, line: &str) {
        if let Some(rest) = line.strip_prefix("Ran ") {
            // unittest prints `Ran 3 tests in 0.001s`, which includes the skipped tests.
            let (number, _) = rest.split_once(" test").unwrap_or_default();
            self.add(number, "passed");
        } else if let Some(list) = line.strip_prefix("OK (").or(line.strip_prefix("FAILED (")) {
            // Its next line is `FAILED (failures=1, skipped=1)`.
            for (word, number) in list.trim_end_matches(')').split(", ").filter_map(|item| item.split_once('=')) {
                if let ("skipped" | "expected failures", Ok(number), Some(counts)) =
                    (word, number.parse(), &mut self.counts)
                {
                    counts.run = counts.run.saturating_sub(number);
                    counts.skipped = counts.skipped.saturating_add(number);
                }
            }
        } else if let Some(rest) = line.strip_prefix("# ").or(line.strip_prefix("ℹ ")) {
            // Node.js prints a line such as `# pass 2` for each result.
            let (word, number) = rest.split_once(' ').unwrap_or_default();
            self.add(number, word);
        } else if line.contains(" in ")
            && let Some(summary) = PYTEST.captures(line)
        {
            for (number, word) in summary[1].split(", ").filter_map(|item| item.split_once(' ')) {
                self.add(number, word);
            }
        }
    }

    /// Counts the tests with one result. Other words, such as `warnings`, are ignored.
    fn add(&mut self, number: &str, result: &str) {
        let Ok(number) = number.parse() else { return };
        let count = match result {
            "passed" | "failed" | "xpassed" | "pass" | "fail" => &mut self.counts.get_or_insert_default().run,
            "skipped" | "xfailed" | "deselected" | "todo" => &mut self.counts.get_or_insert_default().skipped,
            _ => return,
        };
        *count = count.saturating_add(number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The lines are separated by `|`.
    fn read(runner: Runner, output: &str) -> (Results, Evidence) {
        let mut results = Results::default();
        let mut evidence = Evidence::default();
        output.split('|').for_each(|line| results.read(runner, line, &mut evidence));
        (results, evidence)
    }

    #[test]
    fn the_summaries_of_a_command_are_added_up() {
        for (output, expected) in [
            ("s|=== 1 skipped in 0.01s ===", Some([0, 1])),
            ("1 failed, 2 passed, 1 xfailed, 3 warnings in 61.00s (0:01:01)", Some([3, 1])),
            ("2 passed in 0.01s|1 skipped in 0.01s", Some([2, 1])),
            ("Ran 4 tests in 0.001s||FAILED (failures=1, skipped=1, expected failures=1)", Some([2, 2])),
            ("Ran 0 tests in 0.000s||OK", Some([0, 0])),
            ("# tests 3|# pass 1|# fail 1|# skipped 1|# todo 0", Some([2, 1])),
            ("3 files in 0.20s|Ran all tests|# pass the salt", None),
        ] {
            let counts = read(Runner::Command, output).0.counts();
            assert_eq!(counts.map(|counts| [counts.run, counts.skipped]), expected, "{output}");
        }
    }

    #[test]
    fn a_failure_belongs_to_the_failed_go_tests_or_else_to_the_running_one() {
        let tests = |names: &[&str]| names.iter().map(|name| Witness::Test(name.to_string())).collect();
        let begun = "=== RUN   T|=== RUN   T/a|=== RUN   T/b|=== RUN   T/c";
        assert_eq!(read(Runner::Go, &format!("{begun}|=== CONT  T/b")).1.of_failure, tests(&["T/b"]));

        let ended = "--- FAIL: T (0.00s)|  --- FAIL: T/a (0.00s)|  --- PASS: T/b (0.00s)|  --- SKIP: T/c (0.00s)";
        let (_, evidence) = read(Runner::Go, &format!("{begun}|{ended}"));
        assert_eq!(evidence.of_failure, tests(&["T", "T/a"]));
        assert_eq!(evidence.given, tests(&["T/b"]));
        assert_eq!(evidence.skipped, tests(&["T/c"]));
    }
}
