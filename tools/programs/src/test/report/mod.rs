//! The results of `dst test`: in the style of `cargo test` or `go test`, or as JSON. Its files are those of a sweep.

mod go;
mod json;
mod libtest;
mod nested;

use std::time::Duration;

use anyhow::{Result, bail};
use seedbed::Report;
use seedbed::existing_tests::is_test_leak;
use seedbed::fault_points::SEEDS_PER_BASELINE;
use seedbed_tools::seam::{
    BadScenarios, Bundles, CommandLine, Failure, RunSubject, Summary, count, scenarios, screen, text,
};
use serde::Serialize;

use crate::test::sweep::driver::TestDriver;
use crate::test::sweep::result::{TestResult, TestStatus};
use crate::test::sweep::suite::Suite;
pub(crate) use go::GoStyle;
pub(crate) use json::JsonStyle;
pub(crate) use libtest::LibtestStyle;
pub(crate) use nested::NestedStyle;

/// An output format, which imitates the tool that `dst test` replaces. Each method returns text that is empty or ends
/// with a line break.
pub(crate) trait Style {
    /// The names of a suite's tests, for a command that only lists them.
    fn list(&self, suite: &Suite) -> String;
    /// What precedes the tests of a suite.
    fn header(&self, suite: &Suite) -> String;
    /// What is printed as soon as a test has its status.
    fn line(&self, test: &TestResult) -> String;
    /// What follows the tests of a suite.
    fn summary(&self, results: &Results) -> String;

    /// What is printed for the first run of a test that has a failure, beside a line on standard error.
    fn found(&self, _test: &str, _report: &Report, _replay: &CommandLine) -> String {
        String::new()
    }

    /// What follows all suites.
    fn conclusion(&self, _counts: &Counts, summary: &Summary, width: usize) -> String {
        screen::after_tests(summary, width)
    }
}

/// The tests of one target that the filters have selected.
pub(crate) struct Results {
    pub target: String,
    pub tests: Vec<TestResult>,
    pub filtered_out: usize,
}

/// The number of tests with each status.
#[derive(Default, Serialize)]
pub(crate) struct Counts {
    pub passed: usize,
    pub failed: usize,
    pub ignored: usize,
    pub skipped: usize,
    pub unknown: usize,
}

impl Counts {
    /// Counts these tests.
    pub(crate) fn of<'a>(tests: impl IntoIterator<Item = &'a TestResult>) -> Counts {
        let mut counts = Counts::default();
        for test in tests {
            match test.status {
                TestStatus::Passed => counts.passed += 1,
                TestStatus::Failed => counts.failed += 1,
                TestStatus::Ignored => counts.ignored += 1,
                TestStatus::Skipped(_) => counts.skipped += 1,
                TestStatus::Unknown => counts.unknown += 1,
            }
        }
        counts
    }
}

/// Relates a number of seeds to all seeds of a test, as in `3 of 20 seeds`.
fn share(test: &TestResult, seeds: u64) -> String {
    match test.fault_points {
        Some(points) if points.tried > 0 => format!("{seeds} of {}", count(points.tried, "fault point")),
        _ => format!("{seeds} of {}", count(test.runs, "seed")),
    }
}

/// Describes a failure: its explanation, notes on what it depends on, and the command that replays it.
fn describe(test: &TestResult, failure: &Failure) -> String {
    let replay = &failure.replay;
    let seed = if test.fault_points.is_some() { failure.seed / SEEDS_PER_BASELINE } else { failure.seed };
    // The name of the node on which every test runs would tell the user nothing.
    let explanation = failure.explanation.trim_start_matches("test-0: ");
    let mut text = format!("seed {seed}: {explanation}\n\n{}", failure.note_lines());

    let verb = if is_test_leak(&failure.kind) { "leaked" } else { "failed" };
    text += &format!("{} {verb}; ", share(test, failure.count));
    if !failure.repeats {
        return text + "this run is not reproducible in a fresh process\n";
    }
    text += &format!("to repeat this one:\n  {replay}\n");
    text += &format!("to test a fix:\n  {}\n", replay.with_subcommand("retest"));
    if let Some(bundle) = &failure.bundle {
        text += &format!("its bundle is {bundle}\n");
    }
    text
}

/// Describes why a test has failed. Its bugs are numbered if there are several.
fn describe_failure(test: &TestResult) -> String {
    let bugs = test.bugs.len();
    let mut descriptions = Vec::new();
    for (index, bug) in test.bugs.iter().enumerate() {
        let number = if bugs > 1 { format!("bug {} of {bugs}, ", index + 1) } else { String::new() };
        descriptions.push(number + &describe(test, bug));
    }
    if !test.problems.is_empty() {
        descriptions.push(describe_problems(test) + "\n");
    }
    descriptions.join("\n")
}

/// The problems of a test, of which all lines but the first are indented.
fn describe_problems(test: &TestResult) -> String {
    test.problems.join("\n").replace('\n', "\n    ")
}

/// A line for each `sometimes!` that has held. The caveats or the problems of the test name the others.
fn describe_probes(test: &TestResult) -> String {
    let held = test.sometimes.iter().filter(|(_, runs)| **runs > 0);
    held.map(|(name, runs)| format!("reached in {runs} of {}: {name}\n", count(test.runs, "run"))).collect()
}

/// A line for each caveat of a test that has passed.
fn describe_caveats(test: &TestResult) -> String {
    test.caveats.iter().map(|caveat| format!("note: {caveat}\n")).collect()
}

/// The descriptions of the warnings of a test, with an empty line between two.
fn describe_warnings(test: &TestResult) -> String {
    Vec::from_iter(test.warnings.iter().map(|warning| describe(test, warning))).join("\n")
}

/// Returns notes on the limits of a pass: the kinds of nondeterminism that the seeds have not varied. A general
/// note is one that nearly every test would get.
pub(crate) fn reach(all: &[Results], has_general_notes: bool) -> String {
    let tests = all.iter().flat_map(|results| &results.tests);
    let passed = Vec::from_iter(tests.filter(|test| matches!(test.status, TestStatus::Passed)));
    let mut notes = String::new();

    let without_choices = passed.iter().filter(|test| !test.has_choices).count();
    if without_choices > 0 {
        let tests = count(without_choices as u64, "test");
        notes += &format!("note: the seeds had nothing to vary in {tests}, such as a thread, a timer or a hash key\n");
    }

    let with_fixed_order = passed.iter().filter(|test| test.variety.has_fixed_task_order).count();
    if with_fixed_order > 0 {
        let tests = count(with_fixed_order as u64, "test");
        notes +=
            &format!("note: {tests} ran on a single-threaded tokio runtime, whose ready tasks have a fixed order\n");
        notes += "      to vary it, use #[tokio::test(flavor = \"multi_thread\", worker_threads = 2)]\n";
    }

    if has_general_notes && passed.iter().any(|test| test.variety.has_schedules) {
        let is_generated = passed.iter().any(|test| test.variety.has_schedules && test.variety.has_generated_code);
        let generated = if is_generated { ", or preemptions within the code of a just-in-time compiler" } else { "" };
        notes += &format!("note: a pass does not cover weak memory orderings{generated}\n");
    }
    notes
}

/// Writes a bundle for each bug and each warning of a test.
///
/// # Errors
///
/// If a bundle cannot be written, or its run does not repeat.
pub(crate) fn write_bundles(bundles: &Bundles, test: &mut TestResult, driver: &TestDriver<'_>) -> Result<()> {
    for failure in test.bugs.iter_mut().chain(&mut test.warnings).filter(|failure| failure.repeats) {
        let loaded = scenarios::load_one(failure.scenario.as_ref(), driver.registry).map_err(BadScenarios::from)?;
        let subject = RunSubject { loaded, planted: Vec::new() };

        // After an interruption the bundle is still written, but not shrunk. Only a second signal stops this batch.
        let batch = driver.batch.renewed();
        let may_shrink = !driver.batch.stop.is_interrupted();
        let problem = bundles.write_one(failure, &subject, &batch, may_shrink)?;
        if let Some(error) = problem {
            bail!(error);
        }
    }
    Ok(())
}

impl Results {
    /// The number of warnings, to follow the counts of the tests; nothing if there is none.
    fn warnings(&self) -> Option<String> {
        let warnings: usize = self.tests.iter().map(|test| test.warnings.len()).sum();
        (warnings > 0).then(|| count(warnings as u64, "warning"))
    }

    /// The real time that the tests have taken.
    pub(crate) fn took(&self) -> Duration {
        self.tests.iter().map(|test| test.took).sum()
    }

    /// How much was simulated.
    fn effort(&self) -> String {
        let runs = count(self.tests.iter().map(|test| test.runs).sum(), "run");
        let simulated = text::short(self.tests.iter().fold(0, |sum, test| test.virtual_ns.saturating_add(sum)));

        format!("{runs}, {simulated} of virtual time")
    }
}

/// What a test has printed, if that was asked for.
fn output(test: &TestResult) -> String {
    if test.output.is_empty() { String::new() } else { format!("{}\n", test.output) }
}
