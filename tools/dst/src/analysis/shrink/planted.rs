//! Switches off the planted bugs that a failure does not need, so that the search cannot drift to one of them.
//!
//! A bug that is switched off may also change the timing of the run, so the failure need not stay at its time.

use std::ops::ControlFlow;

use anyhow::{Context, Result};
use check::sort;
use seedbed::{Failure, Scenario};

use super::values::without_each;
use crate::analysis::failing::FailingRun;
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::Run;
use crate::exec::worker::task::Task;

/// The number of seeds with which a bug is tried alone. One is too few, since the other bugs changed its timing.
const SEEDS: u64 = 30;

/// The run with the planted bugs that its failure needs.
pub(crate) struct Needed<'a> {
    /// The scenario, with these bugs.
    pub task: Task<'a>,
    /// The removed bugs that cannot have caused the failure. A bug is not listed if the failure changed without it, and
    /// the bug alone causes a failure of the same identity with one of [`SEEDS`] seeds.
    pub innocent: Vec<String>,
}

/// Removes planted bugs for as long as a failure of the same identity remains. It prefers to remove those whose absence
/// leaves the failure exactly as it was.
///
/// # Errors
///
/// If the runs cannot be made.
pub(crate) fn needed<'a>(subject: &RunSubject<'a>, failing: &FailingRun, batch: &Batch) -> Result<Needed<'a>> {
    let scenario = without_planted(subject, failing)?;
    let original = &failing.failure;
    let task = |planted| Task::new(scenario.clone(), subject.loaded.entry.system, planted);
    // Runs each set of bugs with this many seeds. Returns the failures with the original identity, each with the index
    // of its set.
    let failures = |sets: Vec<Vec<String>>, seeds: u64| -> Result<Vec<(usize, Failure)>> {
        let tasks: Vec<Task<'_>> = sets.into_iter().map(task).collect();
        let seeds = (0..seeds).map(|nth| failing.report.seed.wrapping_add(nth));
        let runs: Vec<Run> =
            seeds.flat_map(|seed| (0..tasks.len()).map(move |scenario| Run { scenario, seed })).collect();
        let mut found = Vec::new();
        batch.run(&tasks, &runs, |index, report| {
            let failure = report.and_then(|report| report.violations().next().cloned());
            if let Some(failure) = failure.filter(|failure| failure.identity == original.identity) {
                found.push((runs[index].scenario, failure));
            }
            ControlFlow::Continue(())
        })?;
        Ok(found)
    };

    // Sets are ranked by whether they have the very same failure, then by their size, then by the time of the failure.
    // Some failures always come at the end of the run, so the same time does not prove the same failure.
    let distance = |failure: &Failure, bugs: usize| (failure != original, bugs, failure.at_ns.abs_diff(original.at_ns));
    let mut planted = subject.planted.clone();
    let mut innocent = Vec::new();
    let mut last = original.clone();
    sort::ascending(&mut planted);
    planted.dedup();
    while !planted.is_empty() {
        // Each round tries every bug alone, and all bugs but one. With two bugs, these are the same sets.
        let mut fewer: Vec<Vec<String>> = Vec::new();
        if planted.len() > 2 {
            fewer.extend(planted.iter().map(|bug| vec![bug.clone()]));
        }
        fewer.extend(without_each(&planted));

        let nearest =
            failures(fewer.clone(), 1)?.into_iter().min_by_key(|(index, it)| distance(it, fewer[*index].len()));
        let Some((index, nearest)) = nearest else { break };
        for bug in planted.extract_if(.., |bug| !fewer[index].contains(bug)) {
            // A removed bug is innocent if the failure has not changed, or if the bug cannot cause it alone.
            if nearest == last || failures(vec![vec![bug.clone()]], SEEDS)?.is_empty() {
                innocent.push(bug);
            }
        }
        last = nearest;
    }
    Ok(Needed { task: task(planted), innocent })
}

/// The scenario of the run. A frozen file would switch its planted bugs on by itself.
fn without_planted(subject: &RunSubject<'_>, failing: &FailingRun) -> Result<Scenario> {
    if subject.loaded.frozen().is_none() {
        return Ok(subject.loaded.scenario.clone());
    }
    let mut file = failing.frozen.clone();
    if let Some(replay) = &mut file.replay {
        replay.planted.clear();
    }
    file.to_scenario(subject.loaded.scenario.path()).context("the frozen run is invalid")
}
