//! Runs candidates in parallel and evaluates them in order.
//!
//! The accepted candidate and the count of runs depend on that order alone: discarded speculative runs do not count.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range};
use std::time::Instant;

use anyhow::{Result, anyhow};
use seedbed::{Report, Scenario};
use twox_hash::XxHash3_128;

use super::case::Case;
use super::observations::Observations;
use super::size::Size;
use crate::base::observer::Progress;
use crate::catalog::registry::Entry;
use crate::exec::batch::Batch;
use crate::exec::worker::Run;
use crate::exec::worker::task::Task;

/// The number of candidates that are prepared at once.
const BATCH: usize = 16;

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
    /// Hashes of the candidates that did not reproduce the failure.
    pub rejected: BTreeSet<u128>,
}

/// A case that is ready to be run.
struct Candidate<'a> {
    /// Its position among the proposed cases.
    index: usize,
    /// The hash of its run, as in [`Judge::rejected`].
    hash: u128,
    case: &'a Case,
    scenario: Scenario,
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

    /// Returns the index and the report of the first candidate that fails as the original did. A candidate does not
    /// count if it also fails without its planted bugs, because its failure then has another cause.
    ///
    /// # Errors
    ///
    /// If the runs cannot be made.
    pub(crate) fn first(&mut self, candidates: &[Case]) -> Result<Option<(usize, Report)>> {
        let mut from = 0;
        while let Some((nth, report)) = self.first_failing(&candidates[from..], None)? {
            let index = from + nth;
            let case = &candidates[index];
            let without_bugs = Case { planted: Vec::new(), ..case.clone() };
            let has_other_cause = !case.planted.is_empty() && self.reproduce(&without_bugs)?.is_some();
            if !has_other_cause {
                // An interruption may have prevented the run without the bugs.
                return Ok(if self.batch.stop.is_interrupted() { None } else { Some((index, report)) });
            }
            let (_, hash) = self.text_and_hash(case);
            self.rejected.insert(hash);
            from = index + 1;
        }
        Ok(None)
    }

    /// Returns the index and the report of the first candidate that fails as the original did, whatever the cause. If
    /// `world` is given, the run must also have that `world` digest.
    ///
    /// # Errors
    ///
    /// If the runs cannot be made.
    pub(crate) fn first_failing(
        &mut self,
        candidates: &[Case],
        world: Option<&str>,
    ) -> Result<Option<(usize, Report)>> {
        let mut remaining = candidates.iter().enumerate();
        loop {
            let mut batch = self.next_batch(&mut remaining);
            if batch.is_empty() || self.cutoff().is_some() {
                return Ok(None);
            }
            batch.truncate(usize::try_from(self.left).unwrap_or(usize::MAX));
            if let Some(found) = self.judge_batch(&batch, world)? {
                return Ok(Some(found));
            }
        }
    }

    /// Takes up to [`BATCH`] cases that are valid, distinct, and not known to pass.
    fn next_batch<'c>(&self, cases: &mut impl Iterator<Item = (usize, &'c Case)>) -> Vec<Candidate<'c>> {
        let mut batch: Vec<Candidate<'c>> = Vec::new();
        while batch.len() < BATCH
            && let Some((index, case)) = cases.next()
        {
            let (text, hash) = self.text_and_hash(case);
            let is_new = !self.rejected.contains(&hash) && batch.iter().all(|other| other.hash != hash);
            if is_new && let Ok(scenario) = Scenario::parse(PATH, &text) {
                batch.push(Candidate { index, hash, case, scenario });
            }
        }
        batch
    }

    /// Runs candidates until one is accepted, and returns its index and its report.
    fn judge_batch(&mut self, batch: &[Candidate<'_>], world: Option<&str>) -> Result<Option<(usize, Report)>> {
        let tasks: Vec<Task<'_>> = batch.iter().map(|it| self.task(it.case, it.scenario.clone())).collect();
        let runs: Vec<Run> =
            batch.iter().enumerate().map(|(scenario, it)| Run { scenario, seed: it.case.seed }).collect();
        let mut found = None;
        let mut judged = 0;
        self.batch.run(&tasks, &runs, |nth, report| {
            judged = nth + 1;
            let accepted = report.filter(|report| {
                self.reproduces(report)
                    && self.fits(batch[nth].case, report)
                    && world.is_none_or(|world| report.world == world)
            });
            found = accepted.map(|report| (batch[nth].index, *report));
            if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        self.left -= judged as u64;
        self.progress.made(judged as u64);
        // A candidate that was refused only for its digest may still be accepted later.
        if world.is_none() {
            let rejected = if found.is_some() { judged - 1 } else { judged };
            self.rejected.extend(batch[..rejected].iter().map(|candidate| candidate.hash));
        }
        Ok(found)
    }

    /// For each case, how many of the next `seeds` seeds reproduce the failure. These runs do not count against the
    /// limit.
    ///
    /// # Errors
    ///
    /// If the runs cannot be made.
    pub(crate) fn rates(&self, cases: &[Case], seeds: u64) -> Result<Vec<u64>> {
        Ok(self.reproductions(cases, 1..seeds + 1)?.iter().map(|reports| reports.len() as u64).collect())
    }

    /// Runs one case, and returns its report if it reproduces the failure. The run does not count against the limit.
    ///
    /// # Errors
    ///
    /// If the run cannot be made.
    pub(crate) fn reproduce(&self, case: &Case) -> Result<Option<Report>> {
        let mut reports = self.reproductions(std::slice::from_ref(case), 0..1)?;
        Ok(reports[0].pop())
    }

    /// Runs each case with its seed plus each of `offsets`. Returns, for each case, the reports of the runs that
    /// reproduce the failure.
    fn reproductions(&self, cases: &[Case], offsets: Range<u64>) -> Result<Vec<Vec<Report>>> {
        let mut found = vec![Vec::new(); cases.len()];
        let mut tasks = Vec::new();
        let mut runs = Vec::new();
        for (index, case) in cases.iter().enumerate() {
            tasks.push(self.task(case, self.scenario(case)?));
            runs.extend(offsets.clone().map(|offset| Run { scenario: index, seed: case.seed.wrapping_add(offset) }));
        }
        self.batch.run(&tasks, &runs, |nth, report| {
            if let Some(report) = report
                && self.reproduces(&report)
            {
                found[runs[nth].scenario].push(*report);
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
        let observations = self.batch.with_runner(&[self.task(case, self.scenario(case)?)], |runner| {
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

    /// The scenario of a case that is known to be valid.
    fn scenario(&self, case: &Case) -> Result<Scenario> {
        case.to_file(&self.entry.description.suggested).to_scenario(PATH).map_err(|error| anyhow!("{error}"))
    }

    /// The text of a case's scenario, and a hash of its run.
    fn text_and_hash(&self, case: &Case) -> (String, u128) {
        let text = case.to_file(&self.entry.description.suggested).to_string();
        let hash = XxHash3_128::oneshot(format!("{}{text}", case.replay()).as_bytes());
        (text, hash)
    }

    fn task(&self, case: &Case, scenario: Scenario) -> Task<'_> {
        Task::new(scenario, self.entry.system, case.planted.clone())
    }
}
