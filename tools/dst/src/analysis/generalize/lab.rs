//! Runs the candidates of a search, and counts the runs against its budget.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::slice;

use anyhow::Result;
use seedbed::scenario::{ScenarioFile, examine};
use seedbed::{Failure, Outcome, Report, Reseed, Scenario};
use toml::Table;

use super::candidate::{Candidate, has_bug};
use super::course::Course;
use super::rules::Rules;
use super::timers;
use crate::analysis::shrink::case::Case;
use crate::analysis::work::work;
use crate::base::observer::Progress;
use crate::catalog::registry::Entry;
use crate::exec::batch::Batch;
use crate::exec::pool::Done;
use crate::exec::pool::sample::Sample;
use crate::exec::worker::task::Task;
use crate::exec::worker::{Run, RunResult, Side, death};

/// The first seed of a search. The seeds below it are left for measuring the result, and for the user.
const FIRST_SEED: u64 = 1 << 40;

/// A run that hangs takes as long as very many others, and uses up this share of the budget.
const SHARE_OF_HANG: f64 = 0.2;

/// The runs with which candidates are compared.
#[derive(Clone, Copy)]
pub(super) enum Seeds {
    /// Seeds that no candidate has had.
    Fresh,
    /// Continuations of the run of one seed, with fresh random choices from a moment on.
    Continued { seed: u64, from_ns: u64 },
    /// The seeds from 0 on, which the search itself never has.
    Unused,
}

pub(super) struct Lab<'a> {
    pub entry: &'a Entry<'a>,
    pub rules: &'a Rules,
    bug: &'a Failure,
    batch: &'a Batch,
    pub progress: Box<dyn Progress + 'a>,
    /// The budget in runs. A run with more than `work_per_run` counts as several.
    pub limit: u64,
    pub work_per_run: u64,
    spent: f64,
    pub runs: u64,
    next_seed: u64,
    /// Whether new candidates vary their timing.
    pub varies_timing: bool,
    /// The results of [`timers::drawn`], by the text of its argument.
    drawn_timers: BTreeMap<String, Table>,
}

impl<'a> Lab<'a> {
    pub(super) fn new(
        entry: &'a Entry<'a>,
        bug: &'a Failure,
        rules: &'a Rules,
        batch: &'a Batch,
        limit: u64,
        work_per_run: u64,
    ) -> Lab<'a> {
        let mut progress = batch.observer.search(if limit == u64::MAX { 0 } else { limit });
        progress.now("measuring the failure rate".to_owned());
        Lab {
            entry,
            rules,
            bug,
            batch,
            progress,
            limit,
            work_per_run,
            spent: 0.0,
            runs: 0,
            next_seed: FIRST_SEED,
            varies_timing: false,
            drawn_timers: BTreeMap::new(),
        }
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.batch.stop.is_interrupted()
    }

    /// The share of the budget that is used up, which is all of it after a signal.
    pub(super) fn share_used(&self) -> f64 {
        if self.is_interrupted() { 1.0 } else { self.spent / self.limit as f64 }
    }

    /// The scenario of a case, as it is run and written.
    pub(super) fn file_of(&self, case: &Case) -> ScenarioFile {
        case.to_file(&self.entry.description.suggested)
    }

    /// The case with a draw for each timeout of the system.
    pub(super) fn with_drawn_timers(&mut self, case: &Case) -> Case {
        let system = &case.file.system;
        let known = self.drawn_timers.entry(system.to_string());
        let system = known.or_insert_with(|| timers::drawn(system, self.rules, self.entry)).clone();
        Case { file: ScenarioFile { system, ..case.file.clone() }, ..case.clone() }
    }

    /// Prepares a case for its runs. Returns `None` if it is invalid.
    pub(super) fn candidate(&mut self, case: Case) -> Option<Candidate> {
        let mut variants = vec![case.clone()];
        if self.varies_timing {
            let drawn = self.with_drawn_timers(&case);
            variants = timers::STRETCHES.iter().map(|factor| timers::stretched(&drawn, *factor)).collect();
        }
        let parse = |case: &Case| self.file_of(case).to_scenario("candidate.toml").ok();
        let scenarios = variants.iter().map(parse).collect::<Option<_>>()?;
        Some(Candidate::new(case, self.varies_timing, scenarios))
    }

    /// The number of errors and warnings that `dst check` has for a candidate.
    pub(super) fn findings(&self, candidate: &Candidate) -> usize {
        examine(candidate.scenarios[0].draft(), Some(self.entry.system)).findings.diagnostics().len()
    }

    /// Gives one candidate more runs.
    ///
    /// # Errors
    ///
    /// As [`Lab::race`].
    pub(super) fn measure(&mut self, candidate: &mut Candidate, seeds: Seeds, count: u64) -> Result<()> {
        self.race(slice::from_mut(candidate), seeds, count)
    }

    /// Gives each candidate more runs. They end early if the budget does.
    ///
    /// Each gets seeds of its own. With the same few seeds, similar candidates would mostly all pass or all fail.
    ///
    /// # Errors
    ///
    /// If no worker can be started.
    pub(super) fn race(&mut self, candidates: &mut [Candidate], seeds: Seeds, count: u64) -> Result<()> {
        let mut tasks = Vec::new();
        let mut runs = Vec::new();
        let mut owners = Vec::new();
        for (index, candidate) in candidates.iter().enumerate() {
            let first = if matches!(seeds, Seeds::Unused) { 0 } else { self.next_seed };
            self.next_seed += count;
            for seed in first..first + count {
                runs.push(Run { scenario: tasks.len() + variant(candidate, seed), seed });
                owners.push(index);
            }
            tasks.extend(candidate.scenarios.iter().map(|it| self.task(it, &candidate.case.planted, seeds)));
        }

        let bug = self.bug;
        self.run(&tasks, &runs, |nth, report| candidates[owners[nth]].add(runs[nth].seed, report, bug))
    }

    /// Whether none of these fresh or unused seeds fails without the planted bugs. A real bug cannot be switched off.
    ///
    /// # Errors
    ///
    /// As [`Lab::race`].
    pub(super) fn passes_without_bug(&mut self, candidate: &Candidate, seeds: Range<u64>) -> Result<bool> {
        self.pass_without_bug(candidate, &Vec::from_iter(seeds), Seeds::Fresh)
    }

    /// As [`Lab::passes_without_bug`], for any runs.
    ///
    /// # Errors
    ///
    /// As [`Lab::race`].
    pub(super) fn pass_without_bug(&mut self, candidate: &Candidate, numbers: &[u64], seeds: Seeds) -> Result<bool> {
        if candidate.case.planted.is_empty() {
            return Ok(true);
        }
        let tasks = Vec::from_iter(candidate.scenarios.iter().map(|scenario| self.task(scenario, &[], seeds)));
        let runs = Vec::from_iter(numbers.iter().map(|&seed| Run { scenario: variant(candidate, seed), seed }));
        let mut have_passed = true;
        self.run(&tasks, &runs, |_, report| have_passed &= report.is_some_and(|it| it.outcome != Outcome::Fail))?;
        Ok(have_passed)
    }

    /// Records the run of a seed, and returns its course if it has the bug.
    ///
    /// # Errors
    ///
    /// If the run cannot be made.
    pub(super) fn course(&mut self, candidate: &Candidate, seed: u64, seeds: Seeds) -> Result<Option<Course>> {
        let task = self.task(&candidate.scenarios[variant(candidate, seed)], &candidate.case.planted, seeds);
        let ops = &self.entry.description.ops;
        let recorded = self.batch.with_runner(&[task], |runner| Course::record(Run { scenario: 0, seed }, runner, ops));
        if self.is_interrupted() {
            return Ok(None);
        }
        let (course, report) = recorded?;
        self.charge(Some(&report));
        Ok(has_bug(&report, self.bug).then_some(course))
    }

    fn task(&self, scenario: &Scenario, planted: &[String], seeds: Seeds) -> Task<'a> {
        let reseed = match seeds {
            Seeds::Continued { seed, from_ns } => Some((seed, Reseed { at_ns: from_ns, number: 0, only: None })),
            Seeds::Fresh | Seeds::Unused => None,
        };
        Task { reseed, ..Task::new(scenario.clone(), self.entry.system, planted.to_vec()) }
    }

    /// Passes the position and the report of each run to `take`. A run that could not be made, or has not ended, has no
    /// report.
    fn run(&mut self, tasks: &[Task<'_>], runs: &[Run], mut take: impl FnMut(usize, Option<&Report>)) -> Result<()> {
        if runs.is_empty() || self.share_used() >= 1.0 {
            return Ok(());
        }
        let batch = self.batch;
        batch.sweep(tasks, runs, Side::First, &Sample::default(), |Done { job, result, .. }| {
            if self.is_interrupted() {
                return Ok(ControlFlow::Break(()));
            }
            let report = match result {
                RunResult::BadScenario(_) | RunResult::Broken(_) => None,
                result => Some(result.into_report()?),
            };
            self.charge(report.as_deref());
            take(job.index as usize, report.as_deref().filter(|report| !death::is_death(report)));
            Ok(if self.share_used() < 1.0 { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
        })
    }

    fn charge(&mut self, report: Option<&Report>) {
        let before = self.spent as u64;
        self.runs += 1;
        self.spent += match report {
            Some(report) if death::is_cut_short(report) => SHARE_OF_HANG * self.limit as f64,
            Some(report) => (work(report) as f64 / self.work_per_run as f64).max(1.0),
            None => 1.0,
        };
        self.progress.made((self.spent as u64).min(self.limit).saturating_sub(before));
    }
}

/// The position of the scenario that a seed takes.
fn variant(candidate: &Candidate, seed: u64) -> usize {
    (seed % candidate.scenarios.len() as u64) as usize
}
