//! A canary: a planted bug that a sweep must find, to show that its scenarios, seeds and checks can find a bug.
//!
//! The search is a sweep of its own, over the same scenarios and seeds, which stops at the bug. Its runs are not
//! counted. A failure counts only if the same seed does not fail so without the bug.

use std::ops::ControlFlow;

use anyhow::Result;

use super::definition::{Definition, Request, StopAfter};
use super::planted::{Search, shown_by};
use super::tally::Tally;
use super::totals::Totals;
use crate::exec::batch::Batch;
use crate::exec::pool::lane::Lane;
use crate::exec::pool::schedule::Job;
use crate::exec::pool::shard::Shard;
use crate::exec::pool::{self, Done};
use crate::exec::subject::Subject;
use crate::exec::worker::task::Task;
use crate::exec::worker::{Run, RunResult, Runner};

/// The searches for all canaries take at most one part in so many of a sweep's time.
const TIME_PARTS: u32 = 10;

/// The scenarios that can show a planted bug, with that bug on.
pub(crate) fn subjects<'a>(name: &str, swept: &[Subject<'a>]) -> Vec<Subject<'a>> {
    let all = swept.iter().map(|subject| &subject.loaded);
    let with_it = all.filter(|loaded| loaded.only_seed().is_none() && loaded.entry.planted_info(name).is_some());
    with_it.map(|loaded| Subject { loaded: loaded.clone(), planted: vec![name.to_owned()] }).collect()
}

/// Searches the seeds of a shard for a planted bug.
///
/// # Errors
///
/// If the workers cannot be prepared.
pub(crate) fn search(
    name: &str,
    sweep: &Request,
    shard: Shard,
    swept: &[Subject<'_>],
    batch: &Batch,
) -> Result<Search> {
    if batch.stop.is_interrupted() {
        return Ok(Search::new(name));
    }
    let subjects = subjects(name, swept);
    let budget = sweep.budget.map(|budget| budget / TIME_PARTS / sweep.canaries.len() as u32);
    let request = Request { planted: vec![name.to_owned()], stop_after: StopAfter::Found, budget, ..sweep.clone() };
    let definition = Definition::new(request, &subjects);
    let tasks: Vec<Task<'_>> = subjects.iter().map(Subject::task).collect();
    let without_bug: Vec<Task<'_>> = subjects.iter().map(|it| Task { planted: Vec::new(), ..it.task() }).collect();
    let (runners, controls, stop) = (batch.runners(&tasks)?, batch.runners(&without_bug)?, batch.stop.renewed());
    let (tally, plan) = (Tally::new(&definition, &subjects, Totals::new(&definition)), definition.plan(shard));
    let mut search = ControlledSearch { name, subjects: &subjects, tally, control: controls.runner(&stop) };
    pool::in_order(batch.jobs, || Lane::new(&runners, &stop), search.tally.schedule(&plan), &stop, &mut search);
    Ok(search.tally.totals.searches.remove(0))
}

/// Counts the runs of a search, except those whose failure has another cause.
struct ControlledSearch<'a> {
    name: &'a str,
    subjects: &'a [Subject<'a>],
    tally: Tally<'a>,
    /// Makes runs without the bug.
    control: Box<dyn Runner + 'a>,
}

impl ControlledSearch<'_> {
    /// Whether a run seems to show the bug, but is not known to need it.
    fn has_other_cause(&mut self, run: Run, result: &RunResult) -> bool {
        let bug = self.subjects[run.scenario].loaded.entry.planted_info(self.name);
        let (Some(bug), RunResult::Ended(report)) = (bug, result) else { return false };
        let Some(shown) = shown_by(bug, report) else { return false };
        let Some((RunResult::Ended(control), _)) = self.control.run(run) else { return true };
        control.violations().any(|failure| failure.signature == shown.signature)
    }
}

impl pool::Consumer<RunResult> for ControlledSearch<'_> {
    fn take(&mut self, Done { job, result, took }: Done<RunResult>) -> ControlFlow<()> {
        match self.has_other_cause(job.run, &result) {
            true => ControlFlow::Continue(()),
            false => self.tally.add(job.run, result, took, |_, _| {}),
        }
    }

    fn tick(&mut self, _: Option<Job>) {}

    fn abandons(&self, scenario: usize) -> bool {
        self.tally.totals.rows[scenario].is_abandoned()
    }
}
