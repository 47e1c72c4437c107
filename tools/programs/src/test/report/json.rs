//! `dst test --json`: one object for each new failure and for each test, and a last one with the verdict.

use seedbed::Report;
use seedbed_tools::seam::{CommandLine, Summary, failure_object};
use serde_json::{Value, json};

use super::{Counts, Results, Style};
use crate::test::sweep::result::{TestResult, TestStatus};
use crate::test::sweep::suite::Suite;

/// The output of `--json`. Its failures and its summary have the fields of those of `dst sweep --json`.
pub(crate) struct JsonStyle;

impl Style for JsonStyle {
    fn list(&self, suite: &Suite) -> String {
        self.header(suite)
    }

    fn header(&self, suite: &Suite) -> String {
        let tests = Vec::from_iter(suite.tests.iter().map(|test| &test.name));
        json_line(&json!({ "type": "suite", "target": suite.name, "tests": tests }))
    }

    fn found(&self, test: &str, report: &Report, replay: &CommandLine) -> String {
        let mut object = report.failure.as_ref().map(failure_object).unwrap_or_default();
        object["type"] = json!("failure");
        object["test"] = json!(test);
        object["seed"] = json!(report.seed);
        object["replay"] = json!(replay);
        json_line(&object)
    }

    fn line(&self, test: &TestResult) -> String {
        let mut object = json!({
            "type": "test",
            "name": test.name,
            "runs": test.runs,
            "faults": test.faults,
            "operations": test.operations,
            "sometimes": test.sometimes,
            "virtual_ns": test.virtual_ns,
            "wall_seconds": test.took.as_secs_f64(),
            "failures": test.bugs,
            "warnings": test.warnings,
            "fault_points": test.fault_points,
            "notes": test.caveats,
            "excuses": test.excuses,
            "output": test.output,
        });
        if !test.problems.is_empty() {
            object["reason"] = json!(test.problems.join("\n"));
        }
        let verdict = match &test.status {
            TestStatus::Passed => "pass",
            TestStatus::Ignored => "ignored",
            TestStatus::Skipped(why) => {
                object["reason"] = json!(why);
                "skipped"
            }
            TestStatus::Unknown => "unknown",
            TestStatus::Failed => "fail",
        };
        object["verdict"] = json!(verdict);
        json_line(&object)
    }

    fn summary(&self, _: &Results) -> String {
        String::new()
    }

    fn conclusion(&self, counts: &Counts, summary: &Summary, _width: usize) -> String {
        let mut object = json!(summary.line());
        object["tests"] = json!(counts);
        json_line(&object)
    }
}

fn json_line(object: &Value) -> String {
    format!("{object}\n")
}
