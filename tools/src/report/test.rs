//! The results of `dst test`: in the form of libtest's output, and as a JUnit report.

use std::time::Duration;

use anyhow::Result;
use owo_colors::OwoColorize;
use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus};

use crate::base::text::{self, count};
use crate::report::sweep::junit;
use crate::sweep::test::trial::{Failed, TestStatus, Tried, failure_of, lacks};

/// The tests of one target that the filters have selected.
pub(crate) struct Results {
    pub target: String,
    pub tests: Vec<Tried>,
    pub filtered_out: usize,
}

/// The number of tests with each status.
#[derive(Default)]
pub(crate) struct Counts {
    pub passed: usize,
    pub failed: usize,
    pub ignored: usize,
    pub skipped: usize,
    pub unknown: usize,
}

impl Counts {
    /// Counts these tests.
    pub(crate) fn of<'a>(tests: impl IntoIterator<Item = &'a Tried>) -> Counts {
        let mut counts = Counts::default();
        for test in tests {
            match test.status {
                TestStatus::Passed => counts.passed += 1,
                TestStatus::Failed(_) => counts.failed += 1,
                TestStatus::Ignored => counts.ignored += 1,
                TestStatus::Skipped(_) => counts.skipped += 1,
                TestStatus::Unknown(_) => counts.unknown += 1,
            }
        }
        counts
    }
}

/// The line of a test, after its output.
pub(crate) fn line(test: &Tried) -> String {
    let status = match &test.status {
        TestStatus::Passed if test.is_cut => format!("{}, with {}", "ok".green(), count(test.runs as u64, "seed")),
        TestStatus::Passed => "ok".green().to_string(),
        TestStatus::Ignored => "ignored".yellow().to_string(),
        TestStatus::Skipped(what) => format!("{}, needs {what}", "skipped".yellow()),
        TestStatus::Unknown(why) => format!("{}, {why}", "UNKNOWN".yellow()),
        TestStatus::Failed(failed) => format!("{}, {}", "FAILED".red(), share(test, failed)),
    };
    format!("{}{}test {} ... {status}\n", test.output, if test.output.is_empty() { "" } else { "\n" }, test.name)
}

fn share(test: &Tried, failed: &Failed) -> String {
    format!("{} of {}", failed.count, count(test.runs as u64, "seed"))
}

fn describe(test: &Tried, failed: &Failed) -> String {
    let Failed { report, replay, .. } = failed;
    let mut notes = String::new();
    if failed.needs_link {
        notes +=
            "note: it fails only where TCP on loopback is delayed and split, which --plain-loopback switches off\n";
    }
    let lacked = lacks(report);
    if !lacked.is_empty() {
        notes += &format!("note: it has asked for what is not simulated: {}\n", lacked.join(", "));
    }
    if !failed.variables.is_empty() {
        let names = failed.variables.join(", ");
        notes += &format!("note: the values of --env are not saved, so a replay needs {names} in its environment\n");
    }
    let explanation = failure_of(report).explanation.trim_start_matches("test-0: ");
    format!(
        "seed {}: {explanation}\n\n{notes}{} failed; to repeat this one:\n  {replay}\n",
        report.seed,
        share(test, failed)
    )
}

impl Results {
    fn failures(&self) -> impl Iterator<Item = (&Tried, &Failed)> {
        self.tests.iter().filter_map(|test| match &test.status {
            TestStatus::Failed(failed) => Some((test, &**failed)),
            _ => None,
        })
    }

    fn took(&self) -> Duration {
        self.tests.iter().map(|test| test.took).sum()
    }

    /// The failures, and the line `test result`.
    pub(crate) fn summary(&self) -> String {
        let Counts { passed, failed, ignored, skipped, unknown } = Counts::of(&self.tests);
        let mut text = String::new();
        if failed > 0 {
            text += "\nfailures:\n";
            text.extend(
                self.failures().map(|(test, it)| format!("\n---- {} stdout ----\n{}", test.name, describe(test, it))),
            );
            text += "\nfailures:\n";
            text.extend(self.failures().map(|(test, _)| format!("    {}\n", test.name)));
        }
        let status = match (failed, unknown) {
            (0, 0) => "ok".green().to_string(),
            (0, _) => "UNKNOWN".yellow().to_string(),
            _ => "FAILED".red().to_string(),
        };
        let unknown = if unknown > 0 { format!("{unknown} unknown; ") } else { String::new() };
        let runs = count(self.tests.iter().map(|test| test.runs as u64).sum(), "run");
        let simulated = text::short(self.tests.iter().fold(0, |sum, test| test.virtual_ns.saturating_add(sum)));
        format!(
            "{text}\ntest result: {status}. {passed} passed; {failed} failed; {unknown}{ignored} ignored; {skipped} \
             skipped; {} filtered out; finished in {:.2}s ({runs}, {simulated} of virtual time)\n\n",
            self.filtered_out,
            self.took().as_secs_f64()
        )
    }
}

/// A target is a test suite. `error` is why the command has ended early, or has tested nothing.
///
/// # Errors
///
/// If the report cannot be serialized.
pub(crate) fn junit(all: &[Results], error: Option<&anyhow::Error>) -> Result<String> {
    let skipped = |why: &str| TestCaseStatus::skipped().set_message(junit::clean(why)).clone();
    let case = |test: &Tried| {
        let status = match &test.status {
            TestStatus::Passed => TestCaseStatus::success(),
            TestStatus::Ignored => skipped("ignored"),
            TestStatus::Skipped(what) => skipped(&format!("needs {what}")),
            TestStatus::Unknown(why) => junit::failed(NonSuccessKind::Error, "unknown", why, ""),
            TestStatus::Failed(it) => {
                let signature = &failure_of(&it.report).signature;
                junit::failed(NonSuccessKind::Failure, signature, &share(test, it), &describe(test, it))
            }
        };
        TestCase::new(junit::clean(&test.name), status).set_time(test.took).clone()
    };
    let cases = all.iter().flat_map(|results| results.tests.iter().map(|test| (&*results.target, case(test))));
    let error = error.map(|error| junit::failed(NonSuccessKind::Error, "incomplete", &format!("{error:#}"), ""));
    let cases = cases.chain(error.map(|status| ("dst", TestCase::new("test", status))));
    junit::xml("dst test", cases.collect(), all.iter().map(Results::took).sum())
}
