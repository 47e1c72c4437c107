//! Which seeds are worth running. To a native system all seeds are alike, but a kind of test may give them a meaning,
//! such as "this seed tries the third fault point". It then chooses them itself.

use std::ops::ControlFlow;
use std::sync::OnceLock;

use anyhow::Result;
use seedbed::Report;
use seedbed::scenario::Replay;
use serde::{Deserialize, Serialize};

use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::Run;

/// How a kind of test chooses its seeds. Each method returns `None` for a scenario about which the kind has nothing to
/// say, and fails if a run that it needs cannot be made.
pub trait SeedChoice: Sync {
    /// The seeds after which a sweep without a limit is complete.
    fn first_tier(&self, _: &RunSubject<'_>, _: &Batch) -> Result<Option<FirstTier>> {
        Ok(None)
    }

    /// The seeds that can show a saved bug.
    fn seeds_for_bug(&self, _: &RunSubject<'_>, _bug: &Replay, _: &Batch) -> Result<Option<Box<dyn Seeds>>> {
        Ok(None)
    }

    /// The seed that now means what the seed of a saved bug meant before an edit.
    fn renumbered(&self, _: &RunSubject<'_>, _bug: &Replay, _seed: u64, _: &Batch) -> Result<Option<u64>> {
        Ok(None)
    }
}

/// The seeds with which a sweep tries the first tier of a scenario's fault points.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FirstTier {
    /// The number of runs. All but the last have consecutive seeds from 0.
    pub runs: u64,
    /// The seed of the last run.
    pub last_seed: u64,
}

/// Some of the seeds of a scenario, without an end.
pub trait Seeds: Sync {
    /// The n-th seed from about `first` on, or `None` if there are no such seeds.
    fn nth(&self, first: u64, n: u64) -> Option<u64>;

    /// The number of fault points of the bug's request, which these seeds try in turn. It is 0 without a request.
    fn points(&self) -> u64 {
        0
    }

    /// Keeps only the point that a seed tries, if that is among them.
    fn keep_point_of(&mut self, _seed: u64) {}

    /// The number of seeds that together try each fault point once. A fix needs whole rounds.
    fn round(&self) -> u64 {
        1
    }
}

/// Seeds that draw random faults: the last one of each `period`, and one of each `stride`.
pub struct RandomSeeds {
    period: u64,
    stride: u64,
}

impl RandomSeeds {
    pub(crate) const ALL: RandomSeeds = RandomSeeds { period: 1, stride: 1 };

    /// Seeds that share no setup, so that their runs are independent. With a period of 4, the candidates are 3, 7, 11
    /// and so on. If 10 seeds share a setup, the stride is 12, which gives 3, 15 and 27.
    pub fn independent(subject: &RunSubject<'_>, period: u64) -> RandomSeeds {
        RandomSeeds { period, stride: subject.loaded.scenario.draft().seeds_per_setup().next_multiple_of(period) }
    }
}

impl Seeds for RandomSeeds {
    fn nth(&self, first: u64, n: u64) -> Option<u64> {
        Some(first.next_multiple_of(self.period) + self.period - 1 + n * self.stride)
    }
}

static CHOICES: OnceLock<Vec<&'static dyn SeedChoice>> = OnceLock::new();

/// Makes the kinds of test known. Only the first call has an effect.
pub(crate) fn provide(choices: Vec<&'static dyn SeedChoice>) {
    CHOICES.get_or_init(|| choices);
}

/// The answer of the first kind that has one.
fn ask<T>(question: impl Fn(&dyn SeedChoice) -> Result<Option<T>>) -> Result<Option<T>> {
    CHOICES.get().into_iter().flatten().find_map(|choice| question(*choice).transpose()).transpose()
}

/// See [`SeedChoice::first_tier`].
pub(super) fn first_tier(subject: &RunSubject<'_>, batch: &Batch) -> Result<Option<FirstTier>> {
    ask(|choice| choice.first_tier(subject, batch))
}

/// The seeds that can show a saved bug.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn for_bug(subject: &RunSubject<'_>, bug: &Replay, batch: &Batch) -> Result<Box<dyn Seeds>> {
    let chosen = ask(|choice| choice.seeds_for_bug(subject, bug, batch))?;
    Ok(chosen.unwrap_or_else(|| Box::new(RandomSeeds::independent(subject, 1))))
}

/// The seed that is most like the saved one in today's code.
///
/// # Errors
///
/// If a run cannot be made.
pub(crate) fn like_saved(subject: &RunSubject<'_>, bug: &Replay, seed: u64, batch: &Batch) -> Result<u64> {
    Ok(ask(|choice| choice.renumbered(subject, bug, seed, batch))?.unwrap_or(seed))
}

/// The report of one seed, unless its run was interrupted.
///
/// # Errors
///
/// If the run cannot be made.
pub fn report_of(subject: &RunSubject<'_>, seed: u64, batch: &Batch) -> Result<Option<Box<Report>>> {
    let mut first = None;
    batch.run(&[subject.task()], &[Run { scenario: 0, seed }], |_, report| {
        first = report;
        ControlFlow::Continue(())
    })?;
    Ok(first)
}
