//! What an executable prints with one seed: a test for `--nocapture`, or the answer to an option such as `--list`.

use anyhow::Result;
use seedbed::Report;
use seedbed::existing_tests::output::{OutputPart, OutputParts, labelled};
use seedbed::trace::{Kind, Payload, Record};
use seedbed_tools::seam::{BadScenarios, Batch, Capture, Item, Registry, RunSubject, Task, scenarios};

use super::driver::TestDriver;
use super::result::{TestResult, TestStatus};
use super::suite::Case;

/// What stands in place of a node before a fault.
const FAULT: &str = "fault";

/// How the lines of a run are shown.
#[derive(Clone, Copy)]
pub(super) enum Layout {
    /// As the test has printed them.
    Plain,
    /// Each with its virtual time and its node, and with the faults between them.
    Cluster,
}

/// Asks executables for information. Even that happens in the simulator, since a program may do anything at its start.
#[derive(Clone, Copy)]
pub(crate) struct Simulator<'a> {
    pub registry: &'a Registry<'a>,
    pub batch: &'a Batch,
}

impl Simulator<'_> {
    /// Runs a case once, and returns all lines of its output with the report.
    ///
    /// # Errors
    ///
    /// If the run cannot be made.
    pub(super) fn output(self, case: Case<'_>) -> Result<(Vec<String>, Report)> {
        let mut lines = Vec::new();
        let task = case.without_stall().task(self.registry)?;
        let report = self.batch.observe(&task, 0, &Capture::of_kinds([Kind::Log]), |item| {
            if let Item::Record(Record { payload: Payload::Output { line, .. }, .. }) = item {
                lines.push(line);
            }
        })?;
        Ok((lines, report))
    }
}

impl TestDriver<'_> {
    /// Returns the output of the first seed if a test has passed. The report of a failure has the end of the output,
    /// which for a cluster test says little about its nodes, so the whole output of its first bug is returned too.
    pub(super) fn output_of(&self, case: Case<'_>, result: &TestResult, layout: Layout) -> Result<String> {
        match (&result.status, result.bugs.first(), layout) {
            (TestStatus::Passed | TestStatus::Skipped(_), ..) => capture(
                &self.task(case.without_stall())?,
                case.first_run_of(self.request.first_seed()),
                self.batch,
                layout,
            ),
            (_, Some(bug), Layout::Cluster) if bug.repeats && !self.batch.stop.is_interrupted() => {
                let loaded = scenarios::load_one(bug.scenario.as_ref(), self.registry).map_err(BadScenarios::from)?;
                capture(&RunSubject { loaded, planted: Vec::new() }.task(), bug.seed, self.batch, layout)
            }
            _ => Ok(String::new()),
        }
    }
}

/// Repeats a run, and returns its output without the lines of the test runner.
fn capture(task: &Task<'_>, seed: u64, batch: &Batch, layout: Layout) -> Result<String> {
    let mut parts = OutputParts::default();
    let mut lines = Vec::new();
    batch.observe(task, seed, &Capture::of_kinds([Kind::Log, Kind::Fault]), |item| {
        let Item::Record(Record { at_ns, node, text, payload, .. }) = item else { return };
        match (payload, layout) {
            (Payload::Output { line, .. }, _) if parts.of(&line) == OutputPart::Framing => {}
            (Payload::Output { line, .. }, Layout::Plain) => lines.push(line),
            (Payload::Output { line, .. }, Layout::Cluster) if !line.is_empty() => {
                lines.push(labelled(at_ns, &node.unwrap_or_default(), &line));
            }
            (Payload::Fault(_) | Payload::Undo(_), Layout::Cluster) => lines.push(labelled(at_ns, FAULT, &text)),
            _ => {}
        }
    })?;
    Ok(lines.join("\n").trim_matches('\n').to_owned())
}
