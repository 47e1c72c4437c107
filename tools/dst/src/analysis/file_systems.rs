//! Finds the file systems on which a failure that needs a power loss still occurs.
//!
//! Under another model of the file system, the same seed draws another outcome of the power loss, and a crash at
//! another moment may expose another weakness of the system. So one rerun that passes proves nothing.
//!
//! Each model therefore gets the same *trials*: the failing seeds, the other seeds of a short sweep, and then the
//! failing runs with reseeded disks. A model gets no more trials once it has shown the failure. The model of the
//! failing runs gets all of them, as a control: its failure rate tells how significant it is if another never fails.

use std::collections::BTreeSet;
use std::iter;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use anyhow::Result;
use seedbed::fs::FileSystem;
use seedbed::scenario::{STATES_COMPLETE, STATES_ENUMERATED};
use seedbed::{Report, Reseed, Stamp, Stream};
use serde::{Deserialize, Serialize};

use crate::base::command_line::CommandLine;
use crate::base::cpu;
use crate::base::exit::BadScenarios;
use crate::exec::batch::Batch;
use crate::exec::worker::task::Task;
use crate::exec::worker::{Run, death};

/// The maximum number of trials for each model.
pub(crate) const TRIALS: usize = 32;

/// The maximum number of failing runs that are repeated without losing data. One would not do: data that survives also
/// shifts the timing, so a bug that needs no lost data may vanish by chance.
const LOSSLESS_RERUNS: usize = 3;

/// The CPU time for the reruns of all bugs of a sweep, and for those of a single run. The first trial is always made.
pub(crate) const SWEEP_BUDGET: Duration = Duration::from_secs(10);
const RUN_BUDGET: Duration = Duration::from_secs(1);

/// A run that has failed after a power loss at which there was unsynced data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Suspect {
    seed: u64,
    /// The index of its scenario.
    pub scenario: usize,
    first_loss_ns: u64,
    /// Whether the run has opened crash states. Otherwise it has failed after a power loss among its faults.
    has_states: bool,
}

impl Suspect {
    /// Returns the run as a suspect, if its failure is a bug and lost data may be the cause.
    pub(crate) fn of(scenario: usize, report: &Report) -> Option<Suspect> {
        let failure = report.failure.as_ref()?;
        let is_bug =
            !failure.kind.is_inconclusive() && failure.kind.counter().is_none() && !failure.kind.is_broken_bound();
        if !is_bug {
            return None;
        }
        // Another file system has other crash states, and so would give the seed another fault point.
        let first_loss_ns = report.first_loss_ns.filter(|_| report.programs.fault_points.is_none())?;
        let has_states = report.counters.get(STATES_ENUMERATED).is_some_and(|&states| states > 0);
        Some(Suspect { seed: report.seed, scenario, first_loss_ns, has_states })
    }
}

/// The results of the reruns.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FileSystems {
    /// The number of trials that were made. A model that has not shown the failure has had all of them.
    pub runs: u64,
    /// The number of seeds among these trials.
    pub seeds: u64,
    /// The model of the failing runs.
    pub own: Reruns,
    /// The named models besides it.
    pub others: Vec<Reruns>,
}

/// The reruns under one model.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reruns {
    pub model: FileSystem,
    /// The runs with the same failure.
    pub failed: u64,
    /// The runs with another failure.
    pub failed_otherwise: u64,
    /// The runs that opened all their crash states.
    pub complete: u64,
    /// The command that replays the first run with the same failure.
    pub replay: Option<CommandLine>,
}

impl Reruns {
    fn none(model: FileSystem) -> Reruns {
        Reruns { model, failed: 0, failed_otherwise: 0, complete: 0, replay: None }
    }
}

impl FileSystems {
    /// Adds the reruns of another shard.
    pub(crate) fn add(&mut self, other: FileSystems) {
        // If the shards have found the bug in scenarios with different models, their results cannot be added. Each is
        // true on its own, and one is chosen by its name, so that the order of the shards does not matter.
        if self.own.model != other.own.model {
            if other.own.model.name() < self.own.model.name() {
                *self = other;
            }
            return;
        }
        self.runs += other.runs;
        self.seeds += other.seeds;
        let sums = iter::once(&mut self.own).chain(&mut self.others);
        for (sum, more) in sums.zip(iter::once(other.own).chain(other.others)) {
            sum.failed += more.failed;
            sum.failed_otherwise += more.failed_otherwise;
            sum.complete += more.complete;
            sum.replay = sum.replay.take().into_iter().chain(more.replay).min();
        }
    }

    fn of_model(&mut self, model: FileSystem) -> &mut Reruns {
        self.others.iter_mut().find(|reruns| reruns.model == model).unwrap_or(&mut self.own)
    }
}

/// A run to make under each model.
#[derive(Clone, Copy)]
struct Rerun {
    run: Run,
    /// If set, the disks are reseeded.
    reseed: Option<Reseed>,
}

/// A bug whose reruns are to be made.
pub(crate) struct Inquiry<'a> {
    /// The identity of its failure.
    pub identity: &'a str,
    /// Its runs; at least one, and at most [`TRIALS`].
    pub suspects: &'a [Suspect],
    /// Further runs to try, which need not have failed.
    pub others: Vec<Run>,
    /// The scenarios that all these runs refer to.
    pub tasks: &'a [Task<'a>],
    /// The CPU time after which no further trial begins.
    pub budget: Duration,
}

impl Inquiry<'_> {
    /// Makes the reruns. Returns `None` if the failure needs no lost data, or if a signal or the death of a worker has
    /// ended the reruns before the first trial was complete.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(crate) fn file_systems(&self, batch: &Batch) -> Result<Option<FileSystems>> {
        if self.fails_without_loss(batch)? != Some(false) {
            return Ok(None);
        }
        self.compare_models(batch)
    }

    /// Makes the reruns of a failure that is known to need lost data.
    fn compare_models(&self, batch: &Batch) -> Result<Option<FileSystems>> {
        let trials = self.trials();
        let first = self.suspects[0];
        let own = self.tasks[first.scenario].scenario.plan(first.seed).map_err(BadScenarios::from)?.disk.model;
        let named = FileSystem::ALL.into_iter().filter(|model| ![FileSystem::Posix, own].contains(model));
        let mut found =
            FileSystems { runs: 0, seeds: 0, own: Reruns::none(own), others: named.map(Reruns::none).collect() };

        let began = Instant::now();
        let cpu_before = cpu::used();
        let mut progress = batch.observer.search(trials.len() as u64);
        progress.now("on each of the other file systems".to_owned());
        // The trials are made in stages that double, because workers report their CPU time only when they end.
        let mut stage = 0..1;
        while !stage.is_empty() && found.others.iter().any(|reruns| reruns.failed == 0) {
            let Some(more) = self.rerun(&trials[stage.clone()], found.clone(), batch, &mut || progress.made(1))? else {
                break;
            };
            found = more;

            batch.end_idle_workers();
            // Both measures can be too high: other threads of a test program add to the CPU time, and other programs
            // to the wall-clock time. So the lower one counts.
            let cpu_time = cpu::used().saturating_sub(cpu_before);
            let spent = cpu_time.min(began.elapsed() * batch.jobs.min(2) as u32);
            // The number of trials that the budget allows, at the cost per trial so far.
            let affordable = (self.budget.div_duration_f64(spent) * stage.end as f64) as usize;
            stage = stage.end..(2 * stage.end).min(affordable).min(trials.len());
        }
        if found.runs == 0 {
            return Ok(None);
        }

        let made = &trials[..found.runs as usize];
        let seeds: BTreeSet<_> = made.iter().map(|trial| (trial.run.scenario, trial.run.seed)).collect();
        found.seeds = seeds.len() as u64;
        Ok(Some(found))
    }

    /// The trials, in the order in which they are made.
    fn trials(&self) -> Vec<Rerun> {
        let run_of = |suspect: &Suspect| Run { scenario: suspect.scenario, seed: suspect.seed };
        let is_new = |run: &Run| self.suspects.iter().all(|suspect| run_of(suspect) != *run);
        let plain = self.suspects.iter().map(run_of).chain(self.others.iter().copied().filter(is_new));
        // A run with crash states already tries the outcomes of a power loss, and so need not be reseeded.
        let drawn: Vec<&Suspect> = self.suspects.iter().filter(|suspect| !suspect.has_states).collect();
        let reseeded = (1..).zip(drawn.iter().cycle()).map(|(number, suspect)| Rerun {
            run: run_of(suspect),
            reseed: Some(Reseed { at_ns: suspect.first_loss_ns, number, only: Some(Stream::Disk) }),
        });
        plain.map(|run| Rerun { run, reseed: None }).chain(reseeded).take(TRIALS).collect()
    }

    /// Whether one of the first runs still fails if a power loss keeps all unsynced data. `None` if one has no result.
    fn fails_without_loss(&self, batch: &Batch) -> Result<Option<bool>> {
        for suspect in self.suspects.iter().take(LOSSLESS_RERUNS) {
            match self.run_fails_without_loss(suspect, batch)? {
                Some(false) => {}
                answer => return Ok(answer),
            }
        }
        Ok(Some(false))
    }

    fn run_fails_without_loss(&self, suspect: &Suspect, batch: &Batch) -> Result<Option<bool>> {
        let Suspect { scenario, seed, .. } = *suspect;
        let task = Task { lossless: true, ..self.tasks[scenario].clone() };
        let mut fails = None;
        batch.run(&[task], &[Run { scenario: 0, seed }], |_, report| {
            fails = report.map(|report| report.violations().any(|failure| failure.identity == self.identity));
            ControlFlow::Continue(())
        })?;
        Ok(fails)
    }

    /// Makes some trials under the model of the failing runs, and under those that have not shown the failure yet.
    /// Returns `found` with their results added, or `None` if a run has no result. `made` is called after each trial.
    fn rerun(
        &self,
        trials: &[Rerun],
        mut found: FileSystems,
        batch: &Batch,
        made: &mut dyn FnMut(),
    ) -> Result<Option<FileSystems>> {
        let unseen = found.others.iter().filter(|reruns| reruns.failed == 0);
        let models: Vec<FileSystem> = [&found.own].into_iter().chain(unseen).map(|reruns| reruns.model).collect();
        let reruns: Vec<(Rerun, FileSystem)> =
            trials.iter().flat_map(|&trial| models.iter().map(move |&model| (trial, model))).collect();
        let task = |&(Rerun { run, reseed }, model): &(Rerun, FileSystem)| Task {
            reseed: reseed.map(|reseed| (run.seed, reseed)),
            model: Some(model),
            ..self.tasks[run.scenario].clone()
        };
        let tasks: Vec<Task<'_>> = reruns.iter().map(task).collect();
        // The seed of a reseeded task selects the draws.
        let run = |(scenario, (trial, _)): (usize, &(Rerun, _))| Run {
            scenario,
            seed: trial.reseed.map_or(trial.run.seed, |reseed| reseed.number),
        };
        let runs: Vec<Run> = reruns.iter().enumerate().map(run).collect();

        let mut results = 0;
        batch.run(&tasks, &runs, |nth, report| {
            let Some(report) = report.filter(|report| !death::is_death(report)) else { return ControlFlow::Break(()) };
            let (trial, model) = reruns[nth];
            let sums = found.of_model(model);
            let violation = if report.is_only_vacuous() { None } else { report.violations().next() };
            match violation {
                Some(failure) if failure.identity != self.identity => sums.failed_otherwise += 1,
                Some(_) => {
                    sums.failed += 1;
                    if sums.replay.is_none() {
                        tasks[nth].save_if_new(&report, &*batch.observer);
                        sums.replay = Some(self.replay_line(trial, model, &report));
                    }
                }
                None => sums.complete += report.counters.get(STATES_COMPLETE).unwrap_or(&0),
            }
            results += 1;
            if results % models.len() == 0 {
                made();
            }
            ControlFlow::Continue(())
        })?;
        found.runs += trials.len() as u64;
        Ok((results == runs.len()).then_some(found))
    }

    fn replay_line(&self, Rerun { run, reseed }: Rerun, model: FileSystem, report: &Report) -> CommandLine {
        let line = self.tasks[run.scenario].named_replay_line(report).flag("--file-system", model.name());
        let Some(reseed) = reseed else { return line };
        line.flag("--reseed-at", format!("{}:{}", Stamp(reseed.at_ns), reseed.number)).flag("--only", "disk")
    }
}

/// What the data that a run has lost means for its failure.
pub(crate) enum Loss {
    /// The run fails in the same way if it keeps that data.
    Irrelevant,
    /// The failure needs the loss, and these are its reruns.
    Needed(FileSystems),
}

/// Makes the reruns for one run. Returns `None` if it is no [`Suspect`], or if they have no result.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn of(report: &Report, task: &Task<'_>, batch: &Batch) -> Result<Option<Loss>> {
    let (Some(suspect), Some(failure)) = (Suspect::of(0, report), &report.failure) else { return Ok(None) };
    let identity = &failure.identity;
    let tasks = std::slice::from_ref(task);
    let inquiry = Inquiry { identity, suspects: &[suspect], others: Vec::new(), tasks, budget: RUN_BUDGET };
    Ok(match inquiry.fails_without_loss(batch)? {
        Some(true) => Some(Loss::Irrelevant),
        Some(false) => inquiry.compare_models(batch)?.map(Loss::Needed),
        None => None,
    })
}
