//! The result of one test, as the reports of `dst test` show it. It is a view of the summary of that test's sweep.

use std::collections::BTreeMap;
use std::time::Duration;

use seedbed::system::{Excuses, ObligationKind};
use seedbed::tally::Consequence;
use seedbed_tools::seam::{Exit, Failure, RunError, Summary, count};

use super::fault_points::PointCounts;
use super::runs::Variety;

/// What has become of a test.
#[derive(Default)]
pub(crate) enum TestStatus {
    Passed,
    /// It has `#[ignore]`.
    #[default]
    Ignored,
    /// It has skipped itself with each seed, or cannot be run. The text says which.
    Skipped(String),
    /// It has tested too little, a limit has prevented a verdict, or the simulator may have caused all failures.
    Unknown,
    /// It has a bug, or has not met an expectation.
    Failed,
}

/// A test with its status. The default is a test without runs.
#[derive(Default)]
pub(crate) struct TestResult {
    pub name: String,
    pub status: TestStatus,
    pub bugs: Vec<Failure>,
    /// All else that keeps the test from passing, each with the command that shows it in its last line.
    pub problems: Vec<String>,
    /// The failures that need a stall, and the leak of goroutines.
    pub warnings: Vec<Failure>,
    /// What a pass does not cover: known failures, runs that tested nothing, and checks that were never evaluated.
    pub caveats: Vec<String>,
    /// The number of seeds that were run.
    pub runs: u64,
    /// The number of seeds that have failed.
    pub failed: u64,
    /// The number of faults that the runs of a cluster test have injected.
    pub faults: u64,
    /// The number of operations that they have recorded in a history.
    pub operations: u64,
    /// For each `sometimes!` of a cluster test, the number of runs in which it held.
    pub sometimes: BTreeMap<String, u64>,
    /// The total virtual time of the runs.
    pub virtual_ns: u64,
    /// The real time that was spent on the test.
    pub took: Duration,
    /// Whether it had fewer seeds than the default, since its runs do much work.
    pub is_cut: bool,
    /// Whether the seeds had anything to vary, such as a schedule or a random value.
    pub has_choices: bool,
    pub variety: Variety,
    pub fault_points: Option<PointCounts>,
    /// What one run has printed, if that was asked for.
    pub output: String,
    pub excuses: Excuses,
}

impl TestResult {
    /// The result that the summary of one test amounts to.
    pub(super) fn of(name: String, summary: Summary) -> TestResult {
        let row = &summary.scenarios[0];
        let status = match (summary.verdict().exit(), &row.skipped) {
            (Exit::Passed, _) => TestStatus::Passed,
            (Exit::BugFound, _) => TestStatus::Failed,
            // A failure of the harness decides the exit code, but does not undo a bug.
            _ if row.counts.failed > 0 => TestStatus::Failed,
            (Exit::Inconclusive, Some(skipped)) if row.counts.are_all_skipped() => {
                TestStatus::Skipped(skipped.explanation.clone())
            }
            _ => TestStatus::Unknown,
        };
        let probes = row.obligations.0.iter().filter(|obligation| obligation.kind == ObligationKind::Probe);
        TestResult {
            name,
            problems: problems(&summary),
            caveats: if matches!(status, TestStatus::Passed) { caveats(&summary) } else { Vec::new() },
            status,
            runs: row.counts.runs,
            failed: row.counts.failed,
            faults: row.faults(),
            // The test itself is an operation of each run.
            operations: row.operations().saturating_sub(row.counts.runs),
            sometimes: probes.map(|probe| (probe.name.clone(), probe.effective_runs)).collect(),
            virtual_ns: row.virtual_ns,
            bugs: summary.failures.into_iter().filter(|failure| !failure.kind.is_inconclusive()).collect(),
            excuses: summary.excuses,
            ..TestResult::default()
        }
    }
}

fn problems(summary: &Summary) -> Vec<String> {
    let mut problems = Vec::new();
    for harness in &summary.harness_examples {
        let RunError { seed, what, replay, .. } = &harness.error;
        problems.push(format!("the harness failed with seed {seed}: {what}\n{replay}"));
    }
    for failure in summary.failures.iter().filter(|failure| failure.kind.is_inconclusive()) {
        let seed = if failure.count == 1 { format!("seed {}: ", failure.seed) } else { String::new() };
        problems.push(format!("{seed}{}\n{}", failure.explanation, failure.replay));
    }
    problems.extend(summary.findings().iter().map(|finding| format!("{}\n{}", finding.explanation, finding.command)));
    if summary.interrupted && summary.failures.is_empty() {
        problems.push(format!("interrupted after {}", count(summary.counts.runs, "seed")));
    }
    problems
}

fn caveats(summary: &Summary) -> Vec<String> {
    let row = &summary.scenarios[0];
    let mut caveats = Vec::from_iter(row.declared());
    caveats.extend(row.vacuous.as_ref().map(|vacuous| vacuous.share_of(row.counts.runs)));
    if row.counts.skipped > 0 {
        caveats.push(format!("it skipped itself in {} of {}", row.counts.skipped, count(row.counts.runs, "run")));
    }
    let shortfalls = summary.unenforced.iter().map(|unmet| &unmet.shortfall);
    let for_lack_of_runs = shortfalls.filter(|shortfall| shortfall.consequence != Consequence::NotEnforced);
    caveats.extend(for_lack_of_runs.map(|shortfall| shortfall.explanation.clone()));
    caveats
}
