//! The results of `dst test`: in the style of `cargo test` or `go test`, as JSON, and as a JUnit report.

mod go;
mod json;
mod libtest;
mod nested;

use std::time::Duration;

use anyhow::{Result, bail};
use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus};
use seedbed::Report;
use serde::Serialize;
use toolchains::test::is_test_leak;

use crate::base::exit::BadScenarios;
use crate::base::text::{self, count};
use crate::catalog::scenarios;
use crate::exec::subject::RunSubject;
use crate::report::sweep::bundles::Bundles;
use crate::report::sweep::junit;
use crate::sweep::failure::Failure;
use crate::sweep::test::blame::TestBug;
use crate::sweep::test::driver::TestDriver;
use crate::sweep::test::result::{TestResult, TestStatus, declined};
use crate::sweep::test::suite::Suite;
use crate::sweep::verdict::SweepVerdict;
pub(crate) use go::GoStyle;
pub(crate) use json::JsonStyle;
pub(crate) use libtest::LibtestStyle;
pub(crate) use nested::NestedStyle;

/// Why a test with [`TestStatus::NoHarness`] is skipped.
const NO_HARNESS: &str = "needs libtest, but has `harness = false`";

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
    fn found(&self, _test: &str, _report: &Report) -> String {
        String::new()
    }

    /// What follows all suites.
    fn conclusion(&self, _counts: &Counts, _verdict: SweepVerdict) -> String {
        String::new()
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
                TestStatus::Failed { .. } => counts.failed += 1,
                TestStatus::Ignored => counts.ignored += 1,
                TestStatus::NoHarness => counts.skipped += 1,
                TestStatus::Unknown(_) => counts.unknown += 1,
            }
        }
        counts
    }

    /// The verdict, in the order of precedence of a sweep.
    pub(crate) fn verdict(&self, is_interrupted: bool) -> SweepVerdict {
        if self.failed > 0 {
            SweepVerdict::Bug
        } else if is_interrupted {
            SweepVerdict::Incomplete
        } else if self.unknown > 0 {
            SweepVerdict::Unknown
        } else {
            SweepVerdict::Pass
        }
    }
}

/// Relates a number of seeds to all seeds of a test, as in `3 of 20 seeds`.
fn share(test: &TestResult, seeds: usize) -> String {
    format!("{seeds} of {}", count(test.runs as u64, "seed"))
}

/// Describes a failure: its explanation, notes on what it depends on, and the command that replays it.
fn describe(test: &TestResult, failed: &TestBug) -> String {
    let TestBug { report, failure, replay, .. } = failed;
    // The name of the node on which every test runs would tell the user nothing.
    let explanation = failure.explanation.trim_start_matches("test-0: ");
    let mut text = format!("seed {}: {explanation}\n\n", report.seed);
    text += &notes_on_failure(test, failed);

    let verb = if is_test_leak(&failure.kind) { "leaked" } else { "failed" };
    text += &format!("{} {verb}; to repeat this one:\n  {replay}\n", share(test, failed.count));
    text += &format!("to test a fix:\n  {}\n", text::with_subcommand(replay, "retest"));
    if let Some(bundle) = &failed.bundle {
        text += &format!("its bundle is {bundle}\n");
    }
    text
}

/// Returns a line for each condition that a failure depends on, and for each hint about its cause.
fn notes_on_failure(test: &TestResult, failed: &TestBug) -> String {
    let report = &failed.report;
    let mut notes = String::new();
    if let Some(stall) = failed.shortest_stall {
        let stalled = report.programs.preemptions.iter().find(|preemption| preemption.lasts == stall);
        let place = stalled.map_or(String::new(), |preemption| format!(" at {}", preemption.at));
        notes += &format!("note: it fails only if a thread stalls for {stall}{place}, as it may on a busy host\n");
    }
    if failed.needs_delayed_loopback {
        notes += "note: it fails only if TCP on loopback is delayed and split, which --plain-loopback disables\n";
    }
    match &failed.culprits[..] {
        [] => {}
        [test] => notes += &format!("note: {test} also fails without the other tests\n"),
        tests => {
            notes += &format!(
                "note: these tests interfere with each other; if any of them is omitted, no seed fails: {}\n",
                tests.join(", ")
            )
        }
    }
    if failed.passes_on_host {
        notes += "note: no seed passed, but one run on the host passed, so the simulator may be the cause\n";
    }
    let depends_on_seed = failed.count < test.runs;
    if depends_on_seed && report.programs.preemptions.len() > 1 && failed.shortest_stall.is_none() {
        notes += "note: `shrink` in place of `replay` finds the preemptions that the failure needs\n";
    }
    if !report.programs.declined.is_empty() {
        notes += &format!("note: it requested features that are not simulated: {}\n", declined(report));
    }
    for hint in &report.programs.hints {
        notes += &format!("note: {hint}\n");
    }
    if !failed.variables.is_empty() {
        let names = failed.variables.join(", ");
        notes += &format!("note: the values of --env are not saved, so a replay needs {names} in its environment\n");
    }
    notes
}

/// The descriptions of the bugs of a test, which are numbered if there are several.
fn describe_bugs(test: &TestResult, bugs: &[TestBug]) -> String {
    if let [only] = bugs {
        return describe(test, only);
    }
    let mut descriptions = Vec::new();
    for (index, bug) in bugs.iter().enumerate() {
        descriptions.push(format!("bug {} of {}, {}", index + 1, bugs.len(), describe(test, bug)));
    }
    descriptions.join("\n")
}

/// The descriptions of the warnings of a test, with an empty line between two.
fn describe_warnings(test: &TestResult) -> String {
    Vec::from_iter(test.warnings.iter().map(|warning| describe(test, warning))).join("\n")
}

/// Returns notes on the limits of a pass: the kinds of nondeterminism that the seeds have not varied.
pub(crate) fn reach(all: &[Results]) -> String {
    let tests = all.iter().flat_map(|results| &results.tests);
    let passed = Vec::from_iter(tests.filter(|test| matches!(test.status, TestStatus::Passed)));
    let mut notes = String::new();

    let without_choices = passed.iter().filter(|test| !test.has_choices).count();
    if without_choices > 0 {
        let tests = count(without_choices as u64, "test");
        notes += &format!("note: the seeds had nothing to vary in {tests}, such as a thread, a timer or a hash key\n");
    }

    let with_fixed_order = passed.iter().filter(|test| test.has_fixed_task_order).count();
    if with_fixed_order > 0 {
        let tests = count(with_fixed_order as u64, "test");
        notes +=
            &format!("note: {tests} ran on a single-threaded tokio runtime, whose ready tasks have a fixed order\n");
        notes += "      to vary it, use #[tokio::test(flavor = \"multi_thread\", worker_threads = 2)]\n";
    }

    if passed.iter().any(|test| test.has_schedules) {
        let is_generated = passed.iter().any(|test| test.has_schedules && test.has_generated_code);
        let generated = if is_generated { ", or preemptions within the code of a just-in-time compiler" } else { "" };
        notes += &format!("note: a pass does not cover weak memory orderings{generated}\n");
    }
    notes
}

/// Writes a bundle for each bug and each warning of a test of this target.
///
/// # Errors
///
/// If a bundle cannot be written, or its run does not repeat.
pub(crate) fn write_bundles(
    bundles: &Bundles,
    target: &str,
    test: &mut TestResult,
    driver: &TestDriver<'_>,
) -> Result<()> {
    let bugs = if let TestStatus::Failed { bugs, .. } = &mut test.status { &mut bugs[..] } else { &mut [] };
    for bug in bugs.iter_mut().chain(&mut test.warnings) {
        let system = format!("test, {} of {target}", test.name);
        let mut failure =
            Failure::of_run(system, &bug.report, &bug.failure, bug.replay.clone(), bug.saved.replay.clone());
        let loaded = scenarios::load_one(&bug.scenario, driver.registry).map_err(BadScenarios::from)?;
        let subject = RunSubject { loaded, planted: Vec::new() };

        // After an interruption the bundle is still written, but not shrunk. Only a second signal stops this batch.
        let batch = driver.batch.renewed();
        let may_shrink = !driver.batch.stop.is_interrupted();
        let problem = bundles.write_one(&mut failure, &subject, &batch, may_shrink)?;
        if let Some(error) = problem {
            bail!(error);
        }
        bug.bundle = failure.bundle;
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
        let runs = count(self.tests.iter().map(|test| test.runs as u64).sum(), "run");
        let simulated = text::short(self.tests.iter().fold(0, |sum, test| test.virtual_ns.saturating_add(sum)));

        format!("{runs}, {simulated} of virtual time")
    }
}

/// What a test has printed, if that was asked for.
fn output(test: &TestResult) -> String {
    if test.output.is_empty() { String::new() } else { format!("{}\n", test.output) }
}

/// The results as a JUnit report, with a test suite for each target. `error` is the reason if the command has ended
/// early, or has tested nothing.
///
/// # Errors
///
/// If the report cannot be serialized.
pub(crate) fn junit(all: &[Results], error: Option<&anyhow::Error>) -> Result<String> {
    let mut cases = Vec::new();
    for results in all {
        for test in &results.tests {
            cases.push((results.target.as_str(), junit_case(test)));
        }
    }
    if let Some(error) = error {
        let status = junit::non_success(NonSuccessKind::Error, "incomplete", &format!("{error:#}"), "");
        cases.push(("dst", TestCase::new("test", status)));
    }
    junit::xml("dst test", cases, all.iter().map(Results::took).sum())
}

fn junit_case(test: &TestResult) -> TestCase {
    let skipped = |why: &str| TestCaseStatus::skipped().set_message(junit::clean(why)).clone();
    let status = match &test.status {
        TestStatus::Passed => TestCaseStatus::success(),
        TestStatus::Ignored => skipped("ignored"),
        TestStatus::NoHarness => skipped(NO_HARNESS),
        TestStatus::Unknown(why) => junit::non_success(NonSuccessKind::Error, "unknown", why, ""),
        TestStatus::Failed { seeds, bugs } => {
            let signature = &bugs[0].failure.signature;
            let details = describe_bugs(test, bugs);
            junit::non_success(NonSuccessKind::Failure, signature, &share(test, *seeds), &details)
        }
    };
    let mut case = TestCase::new(junit::clean(&test.name), status);
    if !test.warnings.is_empty() {
        case.set_system_err(junit::clean(&describe_warnings(test)));
    }
    case.set_time(test.took);
    case
}
