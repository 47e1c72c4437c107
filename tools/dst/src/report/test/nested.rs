//! The output for one cluster test, which `cargo test` shows within its own.

use super::{Results, Style, describe_bugs};
use crate::sweep::test::result::{TestResult, TestStatus};
use crate::sweep::test::suite::Suite;

const NEXT_STEPS: &str = "`shrink` in place of `replay` removes needless faults, and `explain` shows what happened\n";

/// Only the reason for which the test has not passed, or its output if that was asked for.
pub(crate) struct NestedStyle;

impl Style for NestedStyle {
    fn list(&self, _: &Suite) -> String {
        String::new()
    }

    fn header(&self, _: &Suite) -> String {
        String::new()
    }

    fn line(&self, test: &TestResult) -> String {
        match &test.status {
            TestStatus::Failed { bugs, .. } => describe_bugs(test, bugs) + NEXT_STEPS,
            TestStatus::Unknown(why) => format!("the test has no verdict: {why}\n"),
            TestStatus::Passed | TestStatus::Ignored | TestStatus::NoHarness => test.output.clone(),
        }
    }

    fn summary(&self, _: &Results) -> String {
        String::new()
    }
}
