//! Results in the style of `cargo test`.

use owo_colors::OwoColorize;
use seedbed_tools::seam::count;

use super::{
    Counts, Results, Style, describe_caveats, describe_failure, describe_probes, describe_problems, describe_warnings,
    output, share,
};
use crate::test::sweep::result::{TestResult, TestStatus};
use crate::test::sweep::suite::{LeftOut, Suite};

pub(crate) struct LibtestStyle;

impl Style for LibtestStyle {
    fn list(&self, suite: &Suite) -> String {
        let tests = suite.tests.iter().filter(|test| test.left_out != Some(LeftOut::NoHarness));
        let lines: Vec<String> = tests.map(|test| format!("{}: test\n", test.name)).collect();
        format!("{}\n{} in {}\n", lines.concat(), count(lines.len() as u64, "test"), suite.name)
    }

    fn header(&self, suite: &Suite) -> String {
        let tests = count(suite.tests.len() as u64, "test");
        format!("{:>12} {}\n\nrunning {tests}\n", "Running".green().bold(), suite.name)
    }

    fn line(&self, test: &TestResult) -> String {
        let status = match &test.status {
            TestStatus::Passed if !test.warnings.is_empty() => format!("ok, with {}", "warnings".yellow()),
            TestStatus::Passed => match test.fault_points {
                Some(points) => format!("{}, {points}", "ok".green()),
                None if test.is_cut => format!("{}, with {}", "ok".green(), count(test.runs, "seed")),
                None => "ok".green().to_string(),
            },
            TestStatus::Ignored => "ignored".yellow().to_string(),
            TestStatus::Skipped(why) => format!("{}, {why}", "skipped".yellow()),
            TestStatus::Unknown => format!("{}, {}", "UNKNOWN".yellow(), describe_problems(test)),
            TestStatus::Failed if test.failed == 0 => "FAILED".red().to_string(),
            TestStatus::Failed => format!("{}, {}", "FAILED".red(), share(test, test.failed)),
        };
        format!("{}test {} ... {status}\n{}{}", output(test), test.name, describe_probes(test), describe_caveats(test))
    }

    fn summary(&self, results: &Results) -> String {
        let Counts { passed, failed, ignored, skipped, unknown } = Counts::of(&results.tests);
        let status = match (failed, unknown) {
            (0, 0) if passed == 0 && results.tests.iter().any(|test| test.runs > 0) => "skipped".yellow().to_string(),
            (0, 0) => "ok".green().to_string(),
            (0, _) => "UNKNOWN".yellow().to_string(),
            _ => "FAILED".red().to_string(),
        };
        let unknown = if unknown > 0 { format!("{unknown} unknown; ") } else { String::new() };
        let warned = results.warnings().map_or(String::new(), |warnings| format!("{warnings}; "));
        format!(
            "{}{}\ntest result: {status}. {passed} passed; {failed} failed; {unknown}{warned}{ignored} ignored; \
             {skipped} skipped; {} filtered out; finished in {:.2}s ({})\n\n",
            warnings(results),
            failures(results),
            results.filtered_out,
            results.took().as_secs_f64(),
            results.effort()
        )
    }
}

/// The description of each warning.
fn warnings(results: &Results) -> String {
    let warned = results.tests.iter().filter(|test| !test.warnings.is_empty());
    let all = String::from_iter(warned.map(|test| format!("\n---- {} ----\n{}", test.name, describe_warnings(test))));
    if all.is_empty() { all } else { format!("\nwarnings:\n{all}") }
}

/// The description of each failure, and then the names of the failed tests.
fn failures(results: &Results) -> String {
    let mut descriptions = String::new();
    let mut names = String::new();
    for test in &results.tests {
        if matches!(test.status, TestStatus::Failed) {
            descriptions += &format!("\n---- {} stdout ----\n{}", test.name, describe_failure(test));
            names += &format!("    {}\n", test.name);
        }
    }
    if names.is_empty() { names } else { format!("\nfailures:\n{descriptions}\nfailures:\n{names}") }
}
