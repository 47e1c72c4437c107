//! A canary: a planted bug that a sweep must find, to show that its scenarios, seeds and checks can find a bug.
//!
//! The search is a sweep of its own, over the same scenarios and seeds, which stops at the bug. Its runs are not counted.

use std::ops::ControlFlow;

use anyhow::Result;

use super::definition::{Definition, Request, StopAfter};
use super::planted::Search;
use super::tally::Tally;
use super::totals::Totals;
use crate::runner::batch::Batch;
use crate::runner::pool::lane::Lane;
use crate::runner::pool::schedule::Job;
use crate::runner::pool::shard::Shard;
use crate::runner::pool::{self, Done};
use crate::runner::target::Target;
use crate::runner::worker::RunResult;
use crate::runner::worker::task::Task;

/// The searches for all canaries take at most one part in so many of a sweep's time.
const TIME_PARTS: u32 = 10;

/// The scenarios that can show a planted bug, with that bug on.
pub(crate) fn targets<'a>(name: &str, swept: &[Target<'a>]) -> Vec<Target<'a>> {
    let all = swept.iter().map(|target| &target.loaded);
    let with_it = all.filter(|loaded| loaded.frozen.is_none() && loaded.entry.planted_info(name).is_some());
    with_it.map(|loaded| Target { loaded: loaded.clone(), planted: vec![name.to_owned()] }).collect()
}

/// Searches the seeds of a shard for a planted bug.
///
/// # Errors
///
/// If the workers cannot be prepared.
pub(crate) fn search(name: &str, sweep: &Request, shard: Shard, swept: &[Target<'_>], batch: &Batch) -> Result<Search> {
    if batch.stop.is_interrupted() {
        return Ok(Search::new(name));
    }
    let targets = targets(name, swept);
    let budget = sweep.budget.map(|budget| budget / TIME_PARTS / sweep.canaries.len() as u32);
    let request = Request { planted: vec![name.to_owned()], stop_after: StopAfter::Found, budget, ..sweep.clone() };
    let definition = Definition::new(request, &targets);
    let tasks: Vec<Task<'_>> = targets.iter().map(Target::task).collect();
    let (runners, stop, plan) = (batch.runners(&tasks)?, batch.stop.renewed(), definition.plan(shard));
    let mut tally = Tally::new(&definition, &targets, Totals::new(&definition));
    pool::in_order(batch.jobs, || Lane::new(&runners, &stop), tally.schedule(&plan), &stop, &mut tally);
    Ok(tally.totals.searches.remove(0))
}

impl pool::Consumer<RunResult> for Tally<'_> {
    fn take(&mut self, done: Done<RunResult>) -> ControlFlow<()> {
        self.add(done.job.run, done.result, done.took, |_, _| {})
    }

    fn tick(&mut self, _: Option<Job>) {}

    fn abandons(&self, scenario: usize) -> bool {
        self.totals.rows[scenario].is_abandoned()
    }
}
