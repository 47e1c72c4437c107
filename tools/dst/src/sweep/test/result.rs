//! The result of one test, as the reports of `dst test` show it.

use std::time::Duration;

use seedbed::Report;
use seedbed::system::Excuses;

use super::blame::TestBug;

/// What has become of a test.
pub(crate) enum TestStatus {
    Passed,
    /// It has `#[ignore]`, or has skipped itself with each seed.
    Ignored,
    /// It is a target with `harness = false`, and has not been run.
    NoHarness,
    /// A limit has prevented a verdict, or the simulator may have caused all failures. The text says which.
    Unknown(String),
    /// This many seeds have failed, with these bugs. There is at least one.
    Failed {
        seeds: usize,
        bugs: Vec<TestBug>,
    },
}

/// A test with its status.
pub(crate) struct TestResult {
    pub name: String,
    pub status: TestStatus,
    /// The warnings for a failure that needs a stall, and for leaked goroutines.
    pub warnings: Vec<TestBug>,
    /// The number of seeds that were run.
    pub runs: usize,
    /// The total virtual time of these runs.
    pub virtual_ns: u64,
    /// The real time that was spent on the test.
    pub took: Duration,
    /// Whether it had fewer seeds than the default, since its runs do much work.
    pub is_cut: bool,
    /// Whether the seeds had several thread schedules to choose from.
    pub has_schedules: bool,
    /// Whether the seeds had anything to vary, such as a schedule or a random value.
    pub has_choices: bool,
    /// Whether it has generated code, in which no thread is preempted.
    pub has_generated_code: bool,
    /// Whether it has run a single-threaded tokio runtime, whose tasks no seed reorders.
    pub has_fixed_task_order: bool,
    /// What one run has printed, if that was asked for.
    pub output: String,
    pub excuses: Excuses,
}

impl TestResult {
    /// A test without runs.
    pub(crate) fn new(name: &str, status: TestStatus) -> TestResult {
        TestResult {
            name: name.to_owned(),
            status,
            warnings: Vec::new(),
            runs: 0,
            virtual_ns: 0,
            took: Duration::ZERO,
            is_cut: false,
            has_schedules: false,
            has_choices: true,
            has_generated_code: false,
            has_fixed_task_order: false,
            output: String::new(),
            excuses: Excuses::new(),
        }
    }
}

/// The requests of a run that the simulator has declined, as a list.
pub(crate) fn declined(report: &Report) -> String {
    Vec::from_iter(report.programs.declined.iter().map(String::as_str)).join(", ")
}
