//! A canary: a planted bug that a sweep must find, to show that its scenarios, seeds and checks can find a bug.
//!
//! The search is a separate sweep over the same scenarios and seeds, which stops when it finds the bug. Its runs do not
//! count towards the totals of the main sweep. A failure is attributed to the planted bug only if a *control run*, with
//! the same seed but without the bug, does not have the same failure. A failure that does not repeat is ignored.

use std::ops::ControlFlow;

use anyhow::Result;

use super::definition::{Definition, Request, StopAfter};
use super::planted::{Search, shown_by};
use super::tally::Tally;
use super::totals::Totals;
use crate::exec::batch::Batch;
use crate::exec::pool::lane::Lane;
use crate::exec::pool::sample::{Sample, SamplingLane};
use crate::exec::pool::shard::Shard;
use crate::exec::pool::verify::SecondSide;
use crate::exec::pool::{self, Done};
use crate::exec::subject::RunSubject;
use crate::exec::worker::task::Task;
use crate::exec::worker::{Run, RunResult, Runner};

/// The searches for all canaries together get the sweep's time budget divided by this number.
const TIME_PARTS: u32 = 10;

/// The scenarios that can show a planted bug, each with that bug enabled.
pub(crate) fn subjects<'a>(name: &str, swept: &[RunSubject<'a>]) -> Vec<RunSubject<'a>> {
    let all = swept.iter().map(|subject| &subject.loaded);
    let with_it = all.filter(|loaded| loaded.only_seed().is_none() && loaded.entry.planted_info(name).is_some());
    with_it.map(|loaded| RunSubject { loaded: loaded.clone(), planted: vec![name.to_owned()] }).collect()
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
    swept: &[RunSubject<'_>],
    batch: &Batch,
) -> Result<Search> {
    if batch.stop.is_interrupted() {
        return Ok(Search::new(name));
    }
    let subjects = subjects(name, swept);
    let budget = sweep.budget.map(|budget| budget / TIME_PARTS / sweep.canaries.len() as u32);
    let request = Request { planted: vec![name.to_owned()], stop_after: StopAfter::Found, budget, ..sweep.clone() };
    let definition = Definition::new(request, &subjects);

    let tasks: Vec<Task<'_>> = subjects.iter().map(RunSubject::task).collect();
    let without_bug: Vec<Task<'_>> = subjects.iter().map(|it| Task { planted: Vec::new(), ..it.task() }).collect();
    let runners = batch.runners(&tasks)?;
    let controls = batch.runners(&without_bug)?;
    let stop = batch.stop.renewed();

    let tally = Tally::new(&definition, &subjects, Totals::new(&definition));
    let plan = definition.plan(shard);
    let mut search = ControlledSearch { name, subjects: &subjects, tally, control: controls.runner(&stop) };
    let sample = Sample::of_failures();
    let lane = || SamplingLane::new(Lane::new(&runners, &stop), SecondSide::new(&runners, &stop), &sample, &plan);
    pool::in_order(batch.jobs, lane, search.tally.schedule(&plan), &stop, &mut search);
    Ok(search.tally.totals.searches.remove(0))
}

/// Counts the runs of a search, except those whose failure has another cause.
struct ControlledSearch<'a> {
    name: &'a str,
    subjects: &'a [RunSubject<'a>],
    tally: Tally<'a>,
    /// Makes the control runs, in which the bug is disabled.
    control: Box<dyn Runner + 'a>,
}

impl ControlledSearch<'_> {
    /// Whether a run seems to show the bug, but its control run has the same failure or could not be made.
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
        if matches!(result, RunResult::Differs { .. }) || self.has_other_cause(job.run, &result) {
            return ControlFlow::Continue(());
        }
        self.tally.add(job.run, result, took, |_, _| {})
    }

    fn abandons(&self, scenario: usize) -> bool {
        self.tally.totals.rows[scenario].is_abandoned()
    }
}
