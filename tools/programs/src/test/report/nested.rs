//! The output for one cluster test, which `cargo test` shows within its own.

use super::{Results, Style, describe_caveats, describe_failure, describe_probes, describe_problems, output};
use crate::test::sweep::result::{TestResult, TestStatus};
use crate::test::sweep::suite::Suite;
use seedbed_tools::seam::count;

const NEXT_STEPS: &str = "`shrink` in place of `replay` removes needless faults, and `explain` shows what happened\n";
const NEXT_STEP_AFTER_POINT: &str = "`explain` in place of `replay` shows what happened\n";

/// Only what a pass covers or why the test has not passed, after its output if that was asked for.
pub(crate) struct NestedStyle;

impl Style for NestedStyle {
    fn list(&self, _: &Suite) -> String {
        String::new()
    }

    fn header(&self, _: &Suite) -> String {
        String::new()
    }

    fn line(&self, test: &TestResult) -> String {
        let verdict = match &test.status {
            TestStatus::Failed if test.bugs.is_empty() => describe_failure(test),
            TestStatus::Failed if test.fault_points.is_some() => describe_failure(test) + NEXT_STEP_AFTER_POINT,
            TestStatus::Failed => describe_failure(test) + NEXT_STEPS,
            TestStatus::Unknown => format!("the test has no verdict: {}\n", describe_problems(test)),
            TestStatus::Passed => describe_pass(test) + &describe_probes(test) + &describe_caveats(test),
            TestStatus::Ignored | TestStatus::Skipped(_) => String::new(),
        };
        output(test) + &verdict
    }

    fn summary(&self, _: &Results) -> String {
        String::new()
    }
}

/// One line that says how much a test has tried.
fn describe_pass(test: &TestResult) -> String {
    let runs = test.fault_points.map_or_else(|| count(test.runs, "seed"), |points| points.to_string());
    format!(
        "passed {runs}, with {} and {}\n",
        count(test.faults, "fault"),
        count(test.operations, "recorded operation")
    )
}
