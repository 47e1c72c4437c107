//! `dst test --json`: one object for each new failure and for each test, and a last one with the verdict.

use seedbed::Report;
use serde_json::{Value, json};

use super::{Counts, NO_HARNESS, Results, Style};
use crate::report::run::failure_object;
use crate::sweep::test::blame::TestBug;
use crate::sweep::test::result::{TestResult, TestStatus};
use crate::sweep::test::suite::Suite;
use crate::sweep::verdict::SweepVerdict;

/// The output of `--json`. Its failures and its verdict have the fields of those of `dst sweep --json`.
pub(crate) struct JsonStyle;

impl Style for JsonStyle {
    fn list(&self, suite: &Suite) -> String {
        self.header(suite)
    }

    fn header(&self, suite: &Suite) -> String {
        let tests = Vec::from_iter(suite.tests.iter().map(|test| &test.name));
        json_line(&json!({ "type": "suite", "target": suite.name, "tests": tests }))
    }

    fn found(&self, test: &str, report: &Report) -> String {
        let mut object = report.failure.as_ref().map(failure_object).unwrap_or_default();
        object["type"] = json!("failure");
        object["test"] = json!(test);
        object["seed"] = json!(report.seed);
        json_line(&object)
    }

    fn line(&self, test: &TestResult) -> String {
        let mut object = json!({
            "type": "test",
            "name": test.name,
            "runs": test.runs,
            "virtual_ns": test.virtual_ns,
            "wall_seconds": test.took.as_secs_f64(),
            "failures": [],
            "warnings": Vec::from_iter(test.warnings.iter().map(bug_object)),
            "excuses": test.excuses,
            "output": test.output,
        });
        let verdict = match &test.status {
            TestStatus::Passed => "pass",
            TestStatus::Ignored => "ignored",
            TestStatus::NoHarness => {
                object["reason"] = json!(NO_HARNESS);
                "skipped"
            }
            TestStatus::Unknown(why) => {
                object["reason"] = json!(why);
                "unknown"
            }
            TestStatus::Failed { bugs, .. } => {
                object["failures"] = bugs.iter().map(bug_object).collect();
                "fail"
            }
        };
        object["verdict"] = json!(verdict);
        json_line(&object)
    }

    fn summary(&self, _: &Results) -> String {
        String::new()
    }

    fn conclusion(&self, counts: &Counts, verdict: SweepVerdict) -> String {
        json_line(&json!({ "type": "summary", "tests": counts, "verdict": verdict, "exit_code": verdict.exit() as u8 }))
    }
}

fn json_line(object: &Value) -> String {
    format!("{object}\n")
}

fn bug_object(failed: &TestBug) -> Value {
    let mut object = failure_object(&failed.failure);
    object["count"] = json!(failed.count);
    object["scenario"] = json!(failed.scenario.display().to_string());
    object["seed"] = json!(failed.report.seed);
    object["replay"] = json!(failed.replay);
    object["bundle"] = json!(failed.bundle);
    object
}
