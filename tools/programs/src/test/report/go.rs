//! Results in the style of `go test`.

use owo_colors::OwoColorize;
use seedbed_tools::seam::count;

use super::{Counts, Results, Style, describe_caveats, describe_failure, describe_problems, describe_warnings, output};
use crate::test::sweep::result::{TestResult, TestStatus};
use crate::test::sweep::suite::Suite;

pub(crate) struct GoStyle {
    /// Whether every test has a line, as with `-v`.
    pub is_verbose: bool,
}

impl Style for GoStyle {
    fn list(&self, suite: &Suite) -> String {
        let names: String = suite.tests.iter().map(|test| format!("{}\n", test.name)).collect();
        if names.is_empty() { names } else { format!("{names}ok  \t{}\n", suite.name) }
    }

    fn header(&self, _: &Suite) -> String {
        String::new()
    }

    fn line(&self, test: &TestResult) -> String {
        let is_quiet = !self.is_verbose && test.caveats.is_empty();
        let (status, details) = match &test.status {
            TestStatus::Passed if !test.warnings.is_empty() => ("WARN".yellow().to_string(), describe_caveats(test)),
            TestStatus::Passed | TestStatus::Ignored | TestStatus::Skipped(_) if is_quiet => return String::new(),
            TestStatus::Passed => ("PASS".green().to_string(), describe_caveats(test)),
            TestStatus::Ignored | TestStatus::Skipped(_) => ("SKIP".yellow().to_string(), String::new()),
            TestStatus::Unknown => ("UNKNOWN".yellow().to_string(), describe_problems(test)),
            TestStatus::Failed => ("FAIL".red().to_string(), describe_failure(test)),
        };
        let name = &test.name;
        let warnings = describe_warnings(test);
        let details = Vec::from_iter([details, warnings].into_iter().filter(|it| !it.is_empty())).join("\n");
        let begun = if self.is_verbose { format!("=== RUN   {name}\n{}", without_result(test)) } else { String::new() };
        let details: String = details.lines().map(|line| format!("    {line}").trim_end().to_owned() + "\n").collect();
        let seconds = test.took.as_secs_f64();
        let seeds = count(test.runs, "seed");
        format!("{begun}--- {status}: {name} ({seconds:.2}s, {seeds})\n{details}")
    }

    fn summary(&self, results: &Results) -> String {
        let Results { target, tests, filtered_out } = results;
        let Counts { passed, failed, ignored, skipped, unknown } = Counts::of(tests);
        if tests.is_empty() {
            return format!(
                "?   \t{target}\t[{}]\n",
                if *filtered_out == 0 { "no test files" } else { "no tests to run" }
            );
        }
        let status = match (failed + unknown, passed) {
            (0, 0) => "?   ".to_owned(),
            (0, _) => "ok  ".green().to_string(),
            _ => "FAIL".red().to_string(),
        };
        let counts = [(passed, "passed"), (failed, "failed"), (unknown, "unknown"), (ignored + skipped, "skipped")];
        let counts = counts.iter().filter(|(n, _)| *n > 0).map(|(n, what)| format!("{n} {what}"));
        let counts = Vec::from_iter(counts.chain(results.warnings()));
        let seconds = results.took().as_secs_f64();
        format!("{status}\t{target}\t{seconds:.3}s\t{} ({})\n", counts.join(", "), results.effort())
    }
}

/// The output of a test without Go's own `--- SKIP` line, whose duration is that of a single seed.
fn without_result(test: &TestResult) -> String {
    output(test).split_inclusive('\n').filter(|line| !line.starts_with("--- SKIP: ")).collect()
}
