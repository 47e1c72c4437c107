//! The file systems on which a failure still occurs, if it needs a loss of power.
//!
//! Under another model the same seed draws another outcome, so one run that passes proves nothing. Each model gets the
//! same reruns, with other draws of the disks from the first loss of power on. Two controls get them too: a loss of
//! power that loses nothing, and the run's own model, which shows how much an absence means.

use std::ops::ControlFlow;

use anyhow::Result;
use serde::{Deserialize, Serialize};
use sim::fs::FileSystem;
use sim::scenario::{IMAGE_STATES, IMAGES_COMPLETE};
use sim::{Report, Reseed, Stamp, Stream};

use crate::base::exit::BadScenarios;
use crate::runner::batch::Batch;
use crate::runner::worker::task::Task;
use crate::runner::worker::{Run, death};

/// The reruns for each model, and those of a run that is long or has drawn images.
const RUNS: u64 = 32;
const FEW_RUNS: u64 = 8;
/// A run with more events is long.
const LONG: u64 = 50_000;

/// A failure after a loss of power that met unsynced data.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Suspect {
    seed: u64,
    identity: String,
    events: u64,
    first_loss_ns: u64,
    /// Whether the run came as far as its crash states. Otherwise it has failed after a fault of its own.
    has_states: bool,
}

/// The results of the reruns.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct FileSystems {
    /// The number of runs for each model.
    pub runs: u64,
    /// The model of the failing run.
    pub own: Reruns,
    /// The named models besides it.
    pub others: Vec<Reruns>,
}

/// The reruns under one model.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Reruns {
    pub model: FileSystem,
    /// The runs with the same failure.
    pub failed: u64,
    /// The runs with another failure.
    pub failed_otherwise: u64,
    /// The runs that opened all their crash states.
    pub complete: u64,
    /// The command that replays the first run with the same failure.
    pub replay: Option<String>,
}

impl Suspect {
    /// The failure of a run, if it is a bug and lost data may be its cause.
    pub(crate) fn of(report: &Report) -> Option<Suspect> {
        let failure = report.failure.as_ref()?;
        let is_bug = !["vacuous:", "unknown:", "expect:"].iter().any(|kind| failure.signature.starts_with(kind));
        let first_loss_ns = report.first_loss_ns.filter(|_| is_bug)?;
        let has_states = report.counters.get(IMAGE_STATES).is_some_and(|&states| states > 0);
        let (seed, events) = (report.seed, report.events);
        Some(Suspect { seed, identity: failure.identity.clone(), events, first_loss_ns, has_states })
    }

    /// Makes the reruns. `None` if the failure needs no lost data, or if a signal or the death of a worker ended them.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(crate) fn file_systems(&self, task: &Task<'_>, batch: &Batch) -> Result<Option<FileSystems>> {
        let plan = task.scenario.plan(self.seed).map_err(BadScenarios::from)?;
        let runs = match plan.images {
            // The run tries the outcomes by itself.
            Some(_) if self.has_states => 1,
            None if self.events <= LONG => RUNS,
            _ => FEW_RUNS,
        };
        let own = plan.disk.model;
        let named = FileSystem::ALL.into_iter().filter(|model| ![FileSystem::Posix, own].contains(model));
        let models: Vec<FileSystem> = [own, own].into_iter().chain(named).collect();
        let reseed = Reseed { at_ns: self.first_loss_ns, number: 0, only: Some(Stream::Disk) };
        let reseed = (runs > 1).then_some((self.seed, reseed));
        // The first task is the control that loses nothing.
        let variant = |(nth, &model)| Task { reseed, model: Some(model), lossless: nth == 0, ..task.clone() };
        let tasks: Vec<Task<'_>> = models.iter().enumerate().map(variant).collect();
        let seeds = if runs > 1 { 1..=runs } else { self.seed..=self.seed };
        let list: Vec<Run> =
            (0..tasks.len()).flat_map(|scenario| seeds.clone().map(move |seed| Run { scenario, seed })).collect();
        let none = |&model| Reruns { model, failed: 0, failed_otherwise: 0, complete: 0, replay: None };
        let (mut all, mut made): (Vec<Reruns>, _) = (models.iter().map(none).collect(), 0);
        batch.run(&tasks, &list, |nth, report| {
            let Run { scenario, seed } = list[nth];
            let Some(report) = report.filter(|report| !death::is_death(report)) else { return ControlFlow::Break(()) };
            let reruns = &mut all[scenario];
            match report.violations().next() {
                Some(failure) if failure.identity != self.identity => reruns.failed_otherwise += 1,
                Some(_) if tasks[scenario].lossless => return ControlFlow::Break(()),
                Some(_) => {
                    reruns.failed += 1;
                    reruns.replay.get_or_insert_with(|| self.replay_line(task, models[scenario], reseed.map(|_| seed)));
                }
                None if self.has_states => reruns.complete += report.counters.get(IMAGES_COMPLETE).unwrap_or(&0),
                None => {}
            }
            made += 1;
            ControlFlow::Continue(())
        })?;
        let others = all.split_off(2);
        Ok(all.pop().filter(|_| made == list.len()).map(|own| FileSystems { runs, own, others }))
    }

    fn replay_line(&self, task: &Task<'_>, model: FileSystem, number: Option<u64>) -> String {
        let reseed = number.map(|number| format!(" --reseed-at {}:{number} --only disk", Stamp(self.first_loss_ns)));
        format!("{} --model {}{}", task.replay_line(self.seed), model.name(), reseed.unwrap_or_default())
    }
}

/// The file systems of a run's failure: see [`Suspect::file_systems`].
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn of(report: &Report, task: &Task<'_>, batch: &Batch) -> Result<Option<FileSystems>> {
    Suspect::of(report).map_or(Ok(None), |suspect| suspect.file_systems(task, batch))
}
