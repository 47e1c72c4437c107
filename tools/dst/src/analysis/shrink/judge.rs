//! Runs candidates in parallel and evaluates them in order.
//!
//! The accepted candidate and the count of runs depend on that order alone: discarded speculative runs do not count.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};
use std::time::Instant;

use anyhow::{Result, anyhow};
use seedbed::{Report, Scenario};
use twox_hash::XxHash3_128;

use super::candidate::Candidate;
use super::case::Case;
use super::observations::Observations;
use super::size::Size;
use crate::base::observer::Progress;
use crate::catalog::registry::Entry;
use crate::exec::batch::Batch;
use crate::exec::worker::Run;
use crate::exec::worker::task::Task;

/// The number of scenarios that are built at once for each of several jobs. With only one, a job would be idle until
/// the slowest run has ended.
const SCENARIOS_PER_JOB: usize = 2;

/// The maximum number of scenarios that are built at once. Each worker parses all of them.
const MAX_SCENARIOS: usize = 16;

/// The file name of a candidate in error messages.
const PATH: &str = "candidate.toml";

/// Checks whether candidates reproduce the original failure.
pub(crate) struct Judge<'a> {
    /// The system.
    pub entry: &'a Entry<'a>,
    /// The identity of the original failure.
    pub identity: &'a str,
    /// The size that no candidate may exceed, if there is one.
    pub bound: Option<Size>,
    /// Whether vacuous runs count, because the original run was vacuous too.
    pub may_be_vacuous: bool,
    /// Makes the runs.
    pub batch: &'a Batch,
    /// The progress of the search.
    pub progress: Box<dyn Progress + 'a>,
    /// How many more candidates may be run.
    pub left: u64,
    /// The end of the time that `--for` allows.
    pub deadline: Option<Instant>,
    /// The runs that did not reproduce the failure.
    pub rejected: BTreeSet<RunId>,
}

/// Identifies the run of a candidate, whichever pass has proposed it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RunId {
    /// The hash of the scenario and the planted bugs.
    hash: u128,
    seed: u64,
}

/// A candidate that has reproduced the failure.
pub(crate) struct Accepted {
    /// Its position among the proposed candidates.
    pub index: usize,
    /// The case that it has led to.
    pub case: Case,
    /// The run of that case.
    pub report: Report,
    id: RunId,
    scenario: Scenario,
}

/// An edit that has been built, and is ready to run with one or more seeds.
struct Built {
    case: Case,
    scenario: Scenario,
    /// Its runs, each with its position among the proposed candidates.
    runs: Vec<(usize, RunId)>,
}

/// The reason why a search ends early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cutoff {
    /// A signal arrived.
    Interrupt,
    /// The candidates of `--max-runs` are used up.
    Runs,
    /// The time of `--for` is over.
    Time,
}

impl Judge<'_> {
    /// The reason why no more candidates are run, if there is one.
    pub(crate) fn cutoff(&self) -> Option<Cutoff> {
        if self.batch.stop.is_interrupted() {
            Some(Cutoff::Interrupt)
        } else if self.left == 0 {
            Some(Cutoff::Runs)
        } else if self.deadline.is_some_and(|deadline| Instant::now() >= deadline) {
            Some(Cutoff::Time)
        } else {
            None
        }
    }

    /// Returns the first candidate for `base` that fails as the original did. A candidate does not count if it also
    /// fails without its planted bugs, because its failure then has another cause.
    ///
    /// # Errors
    ///
    /// If the runs cannot be made.
    pub(crate) fn first(&mut self, base: &Case, candidates: &[Candidate]) -> Result<Option<Accepted>> {
        let mut from = 0;
        while let Some(mut accepted) = self.first_failing(base, &candidates[from..], None)? {
            accepted.index += from;
            if !self.has_other_cause(&accepted)? {
                // An interruption may have prevented the run without the bugs.
                return Ok(if self.batch.stop.is_interrupted() { None } else { Some(accepted) });
            }
            self.rejected.insert(accepted.id);
            from = accepted.index + 1;
        }
        Ok(None)
    }

    fn has_other_cause(&self, accepted: &Accepted) -> Result<bool> {
        if accepted.case.planted.is_empty() {
            return Ok(false);
        }
        let without_bugs = Task::new(accepted.scenario.clone(), self.entry.system, Vec::new());
        Ok(!self.reproductions(without_bugs, accepted.case.seed, 0..1)?.is_empty())
    }

    /// Returns the first candidate for `base` that fails as the original did, whatever the cause. If `world` is given,
    /// the run must also have that `world` digest.
    ///
    /// # Errors
    ///
    /// If the runs cannot be made.
    pub(crate) fn first_failing(
        &mut self,
        base: &Case,
        candidates: &[Candidate],
        world: Option<&str>,
    ) -> Result<Option<Accepted>> {
        let numbered = Vec::from_iter(candidates.iter().enumerate());
        let mut edits = numbered.chunk_by(|(_, one), (_, next)| one.shares_edit(next));
        let mut seen = BTreeSet::new();
        loop {
            let mut batch = Vec::new();
            while batch.len() < self.batch_size()
                && self.cutoff().is_none()
                && let Some(same_edit) = edits.next()
            {
                batch.extend(self.build(base, same_edit, &mut seen));
            }
            if batch.is_empty() || self.cutoff().is_some() {
                return Ok(None);
            }
            if let Some(accepted) = self.judge_batch(&batch, world)? {
                return Ok(Some(accepted));
            }
        }
    }

    /// The number of scenarios to build at once. Those after an accepted one are wasted, and parsing a scenario with
    /// hundreds of faults takes as long as running it.
    fn batch_size(&self) -> usize {
        let for_jobs = if self.batch.jobs == 1 { 1 } else { SCENARIOS_PER_JOB.saturating_mul(self.batch.jobs) };
        for_jobs.min(MAX_SCENARIOS).min(usize::try_from(self.left).unwrap_or(usize::MAX))
    }

    /// Builds the scenario of candidates that differ only in their seeds, and adds their runs to `seen`. Returns `None`
    /// if the scenario is invalid, or if all these runs have been seen or rejected before.
    fn build(&self, base: &Case, same_edit: &[(usize, &Candidate)], seen: &mut BTreeSet<RunId>) -> Option<Built> {
        let (_, first) = same_edit.first()?;
        let case = first.build(base);
        let text = case.to_file(&self.entry.description.suggested).to_string();
        let hash = XxHash3_128::oneshot(format!("{:?}{text}", case.planted).as_bytes());
        let mut runs = Vec::new();
        for (index, candidate) in same_edit {
            let id = RunId { hash, seed: candidate.seed(base) };
            let is_new = seen.insert(id);
            if is_new && !self.rejected.contains(&id) {
                runs.push((*index, id));
            }
        }
        if runs.is_empty() {
            return None;
        }
        let scenario = Scenario::parse(PATH, &text).ok()?;
        Some(Built { case, scenario, runs })
    }

    /// Runs candidates until one is accepted, or the search is cut off.
    fn judge_batch(&mut self, batch: &[Built], world: Option<&str>) -> Result<Option<Accepted>> {
        let mut tasks = Vec::new();
        let mut runs = Vec::new();
        let mut candidates = Vec::new();
        for (scenario, built) in batch.iter().enumerate() {
            tasks.push(Task::new(built.scenario.clone(), self.entry.system, built.case.planted.clone()));
            runs.extend(built.runs.iter().map(|(_, id)| Run { scenario, seed: id.seed }));
            candidates.extend_from_slice(&built.runs);
        }
        runs.truncate(usize::try_from(self.left).unwrap_or(usize::MAX));

        let mut accepted = None;
        self.batch.run(&tasks, &runs, |nth, report| {
            let Built { case, scenario, .. } = &batch[runs[nth].scenario];
            let (index, id) = candidates[nth];
            self.left -= 1;
            self.progress.made(1);
            if let Some(report) = report
                && self.reproduces(&report)
                && self.fits(case, &report)
                && world.is_none_or(|world| report.world == world)
            {
                let case = case.with_seed(id.seed);
                accepted = Some(Accepted { index, case, report: *report, id, scenario: scenario.clone() });
                return ControlFlow::Break(());
            }
            // A candidate that was refused only for its digest may still be accepted later.
            if world.is_none() {
                self.rejected.insert(id);
            }
            if self.cutoff().is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        Ok(accepted)
    }

    /// How many of the next `seeds` seeds reproduce the failure. These runs do not count against the limit.
    ///
    /// # Errors
    ///
    /// If the runs cannot be made.
    pub(crate) fn rate(&self, case: &Case, seeds: u64) -> Result<u64> {
        Ok(self.reproductions(self.task(case)?, case.seed, 1..seeds + 1)?.len() as u64)
    }

    /// Runs one case, and returns its report if it reproduces the failure. The run does not count against the limit.
    ///
    /// # Errors
    ///
    /// If the run cannot be made.
    pub(crate) fn reproduce(&self, case: &Case) -> Result<Option<Report>> {
        Ok(self.reproductions(self.task(case)?, case.seed, 0..1)?.pop())
    }

    /// Runs a task with `seed` plus each of `offsets`, and returns the reports of the runs that reproduce the failure.
    fn reproductions(&self, task: Task<'_>, seed: u64, offsets: Range<u64>) -> Result<Vec<Report>> {
        let runs = Vec::from_iter(offsets.map(|offset| Run { scenario: 0, seed: seed.wrapping_add(offset) }));
        let mut found = Vec::new();
        self.batch.run(&[task], &runs, |_, report| {
            if let Some(report) = report
                && self.reproduces(&report)
            {
                found.push(*report);
            }
            ControlFlow::Continue(())
        })?;
        Ok(found)
    }

    /// Runs a case and returns its observations.
    ///
    /// # Errors
    ///
    /// If the run cannot be made.
    pub(crate) fn observations(&self, case: &Case) -> Result<Observations> {
        let observations = self.batch.with_runner(&[self.task(case)?], |runner| {
            Observations::record(Run { scenario: 0, seed: case.seed }, runner, &self.entry.description.ops)
        });
        // After an interruption nothing is tried any more.
        if self.batch.stop.is_interrupted() { Ok(Observations::default()) } else { observations }
    }

    /// Whether the first violation has the original identity. A vacuous run does not count, because the scenario must
    /// pass once the bug is fixed.
    fn reproduces(&self, report: &Report) -> bool {
        report.failure.as_ref().is_some_and(|failure| failure.identity == self.identity)
            && (self.may_be_vacuous || report.vacuous.is_none())
    }

    fn fits(&self, case: &Case, report: &Report) -> bool {
        self.bound.is_none_or(|bound| Size::of(case, report, self.entry).is_within(&bound))
    }

    /// The task of a case that is known to be valid.
    fn task(&self, case: &Case) -> Result<Task<'_>> {
        let file = case.to_file(&self.entry.description.suggested);
        let scenario = file.to_scenario(PATH).map_err(|error| anyhow!("{error}"))?;
        Ok(Task::new(scenario, self.entry.system, case.planted.clone()))
    }
}
