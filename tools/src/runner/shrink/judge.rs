//! Runs candidates in parallel and judges them in order.
//!
//! The accepted candidate and the count of runs depend on that order alone: discarded speculative runs do not count.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::Instant;

use anyhow::{Result, anyhow};
use sim::{Report, Scenario};
use twox_hash::XxHash3_128;

use super::case::Case;
use super::observations::Observations;
use crate::runner::batch::Batch;
use crate::runner::observer::Progress;
use crate::runner::registry::Entry;
use crate::runner::worker::Run;
use crate::runner::worker::task::Task;

/// The number of candidates that are prepared at once.
const BATCH: usize = 16;

/// The file name of a candidate in error messages.
const PATH: &str = "candidate.toml";

/// Checks whether candidates reproduce the original failure.
pub(crate) struct Judge<'a> {
    /// The system.
    pub entry: &'a Entry<'a>,
    /// The planted bugs that are on.
    pub planted: &'a [String],
    /// The signature of the original failure.
    pub signature: &'a str,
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

/// The reason why a search ends early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cutoff {
    /// A signal arrived.
    Interrupt,
    /// The candidates of `--shrink-runs` are used up.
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
        } else {
            self.deadline.filter(|deadline| Instant::now() >= *deadline).map(|_| Cutoff::Time)
        }
    }

    /// The first of the candidates that fails as the original did, and its report.
    ///
    /// # Errors
    ///
    /// If the runs cannot be made.
    pub(crate) fn first(&mut self, candidates: &[Case]) -> Result<Option<(usize, Report)>> {
        self.first_with_world(candidates, None)
    }

    /// Like [`Judge::first`], but the run must also have the digest `world`, if given.
    ///
    /// # Errors
    ///
    /// If the runs cannot be made.
    pub(crate) fn first_with_world(
        &mut self,
        candidates: &[Case],
        world: Option<&str>,
    ) -> Result<Option<(usize, Report)>> {
        let mut open = Vec::new();
        for (index, case) in candidates.iter().enumerate() {
            let text = case.text(&self.entry.description.suggested, &[]);
            let hash = XxHash3_128::oneshot(format!("{}\n{text}", case.seed).as_bytes());
            if !self.rejected.contains(&hash)
                && open.iter().all(|(_, other, _, _)| *other != hash)
                && let Ok(scenario) = Scenario::parse(PATH, &text)
            {
                open.push((index, hash, case.seed, scenario));
            }
            let is_last = index + 1 == candidates.len();
            if open.len() < BATCH && !is_last || open.is_empty() {
                continue;
            }
            open.truncate(usize::try_from(self.left).unwrap_or(usize::MAX));
            let batch = std::mem::take(&mut open);
            if self.cutoff().is_some() {
                return Ok(None);
            }
            let tasks: Vec<Task<'_>> = batch.iter().map(|(_, _, _, scenario)| self.task(scenario)).collect();
            let run = |(scenario, (_, _, seed, _)): (usize, &(_, _, u64, _))| Run { scenario, seed: *seed };
            let runs: Vec<Run> = batch.iter().enumerate().map(run).collect();
            let mut found = None;
            let mut judged = 0;
            self.batch.run(&tasks, &runs, |nth, report| {
                judged = nth + 1;
                match report.filter(|report| self.reproduces(report) && world.is_none_or(|world| report.world == world))
                {
                    None => ControlFlow::Continue(()),
                    Some(report) => {
                        found = Some((nth, report));
                        ControlFlow::Break(())
                    }
                }
            })?;
            self.left -= judged as u64;
            self.progress.made(judged as u64);
            let rejected = found.as_ref().map_or(judged, |(nth, _)| *nth);
            if world.is_none() {
                self.rejected.extend(batch[..rejected].iter().map(|(_, hash, _, _)| *hash));
            }
            if let Some((nth, report)) = found {
                return Ok(Some((batch[nth].0, *report)));
            }
        }
        Ok(None)
    }

    /// For each case, how many of the next `seeds` seeds reproduce the failure. These runs do not count against the
    /// limit.
    ///
    /// # Errors
    ///
    /// If the runs cannot be made.
    pub(crate) fn rates(&mut self, cases: &[Case], seeds: u64) -> Result<Vec<u64>> {
        let mut rates = vec![0; cases.len()];
        let parsed = cases.iter().map(|case| Scenario::parse(PATH, &case.text(&self.entry.description.suggested, &[])));
        let scenarios = parsed.collect::<Result<Vec<_>, _>>().map_err(|error| anyhow!("{error}"))?;
        let seeds_of = |(scenario, case): (usize, &Case)| {
            let seed = case.seed;
            (1..=seeds).map(move |n| Run { scenario, seed: seed.wrapping_add(n) })
        };
        let runs: Vec<Run> = cases.iter().enumerate().flat_map(seeds_of).collect();
        let tasks: Vec<Task<'_>> = scenarios.iter().map(|scenario| self.task(scenario)).collect();
        self.batch.run(&tasks, &runs, |nth, report| {
            rates[nth / seeds as usize] += u64::from(report.is_some_and(|report| self.reproduces(&report)));
            ControlFlow::Continue(())
        })?;
        Ok(rates)
    }

    /// Runs a case and returns its observations.
    ///
    /// # Errors
    ///
    /// If the run cannot be made.
    pub(crate) fn observations(&self, case: &Case) -> Result<Observations> {
        let text = case.text(&self.entry.description.suggested, &[]);
        let scenario = Scenario::parse(PATH, &text).map_err(|error| anyhow!("{error}"))?;
        let observations = self.batch.with_runner(&[self.task(&scenario)], |runner| {
            Observations::of(Run { scenario: 0, seed: case.seed }, runner, &self.entry.description.ops)
        });
        // After an interruption nothing is tried any more.
        if self.batch.stop.is_interrupted() { Ok(Observations::default()) } else { observations }
    }

    /// Whether the first violation has the original signature. A vacuous run does not count, because the scenario must
    /// pass once the bug is fixed.
    fn reproduces(&self, report: &Report) -> bool {
        report.failure.as_ref().is_some_and(|failure| failure.signature == self.signature)
            && (self.may_be_vacuous || !is_vacuous(report))
    }

    fn task(&self, scenario: &Scenario) -> Task<'_> {
        Task::new(scenario.clone(), self.entry.system, self.planted.to_vec())
    }
}

/// Whether too little happened in a run for it to mean anything.
pub(crate) fn is_vacuous(report: &Report) -> bool {
    report.violations().any(|failure| failure.signature.starts_with("vacuous:"))
}
