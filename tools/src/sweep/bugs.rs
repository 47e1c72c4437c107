//! Distinct bugs: failures are grouped by system and identity.

use std::collections::BTreeMap;

use anyhow::Result;
use seedbed::{FailureKind, Report};
use serde::{Deserialize, Serialize};

use crate::analysis::file_systems::{FileSystems, Inquiry, SWEEP_BUDGET, Suspect, TRIALS};
use crate::exec::batch::Batch;
use crate::exec::subject::Subject;
use crate::exec::worker::Run;
use crate::exec::worker::task::Task;

/// A bug, and the shortest run that shows it.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Bug {
    /// In how many runs it was the earliest violation.
    pub count: u64,
    /// In how many runs of which scenarios, by their index.
    pub scenarios: BTreeMap<usize, u64>,
    /// The run with the fewest events; on a tie, the first.
    pub best: Example,
    /// The first few runs, as seed and scenario index.
    pub examples: Vec<(u64, usize)>,
    /// The first runs with it, until they are rerun under other file systems. `None` if some run shows it without any
    /// lost data.
    suspects: Option<Vec<Suspect>>,
    /// The result of these reruns.
    pub file_systems: Option<FileSystems>,
}

impl Bug {
    /// Adds other runs with the same bug.
    fn add(&mut self, other: Bug) {
        self.count += other.count;
        other.scenarios.into_iter().for_each(|(scenario, runs)| *self.scenarios.entry(scenario).or_default() += runs);
        self.examples.extend(other.examples);
        self.examples.sort_unstable();
        self.examples.truncate(EXAMPLES);
        self.suspects = self.suspects.take().zip(other.suspects).map(|(mut suspects, more)| {
            suspects.extend(more);
            suspects.sort_unstable();
            suspects.truncate(TRIALS);
            suspects
        });
        let found = self.file_systems.take().into_iter().chain(other.file_systems).filter(|_| self.suspects.is_some());
        self.file_systems = found.reduce(|mut sum, more| {
            sum.add(more);
            sum
        });
        let cost = |example: &Example| (example.events, example.seed, example.scenario);
        if cost(&other.best) < cost(&self.best) {
            self.best = other.best;
        }
    }
}

/// A run that shows a bug.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Example {
    /// Which scenario, by its index.
    pub scenario: usize,
    /// The seed.
    pub seed: u64,
    /// The number of events, a measure of the length of the trace.
    pub events: u64,
    /// The digest of the run.
    pub digest: String,
    /// The kind of its failure.
    pub kind: FailureKind,
    /// The signature of that kind.
    pub signature: String,
    /// When the failure came.
    pub at_ns: u64,
    /// The oracle's explanation.
    pub explanation: String,
    /// The command that replays the run.
    pub replay: String,
}

/// How many examples are kept besides the best one.
const EXAMPLES: usize = 5;

/// The bugs that a sweep has found, by system and identity. Its size depends on how many there are, not on how many
/// runs.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Bugs {
    /// By system and identity.
    pub by_identity: BTreeMap<(String, String), Bug>,
    /// The number of runs with each secondary violation, by system and signature.
    pub also: BTreeMap<(String, String), u64>,
}

impl Bugs {
    /// Takes the failures of a run. Returns whether its bug was not known before.
    pub(crate) fn add_run(&mut self, scenario: usize, subject: &Subject<'_>, report: &Report) -> bool {
        let Some(failure) = &report.failure else { return false };
        let key = |signature: &str| (report.system.clone(), signature.to_owned());
        let mut others: Vec<&str> = report.later_failures.iter().map(|also| also.signature.as_str()).collect();
        others.sort_unstable();
        others.dedup();
        for other in others.into_iter().filter(|other| *other != failure.signature) {
            *self.also.entry(key(other)).or_default() += 1;
        }
        let best = Example {
            scenario,
            seed: report.seed,
            events: report.events,
            digest: report.digest.clone(),
            kind: failure.kind.clone(),
            signature: failure.signature.clone(),
            at_ns: failure.at_ns,
            explanation: failure.explanation.clone(),
            replay: subject.replay_line(report.seed),
        };
        let bug = Bug {
            count: 1,
            scenarios: [(scenario, 1)].into(),
            best,
            examples: vec![(report.seed, scenario)],
            suspects: Suspect::of(scenario, report).map(|suspect| vec![suspect]),
            file_systems: None,
        };
        self.insert(key(&failure.identity), bug)
    }

    /// Adds the bugs of other runs.
    pub(crate) fn add(&mut self, other: Bugs) {
        for (key, bug) in other.by_identity {
            self.insert(key, bug);
        }
        other.also.into_iter().for_each(|(key, runs)| *self.also.entry(key).or_default() += runs);
    }

    /// Returns whether the bug was not known before.
    pub(super) fn insert(&mut self, key: (String, String), bug: Bug) -> bool {
        match self.by_identity.get_mut(&key) {
            Some(known) => known.add(bug),
            None => return self.by_identity.insert(key, bug).is_none(),
        }
        false
    }

    /// The number of bugs that are still to be rerun under other file systems.
    pub(crate) fn suspected(&self) -> usize {
        self.by_identity.values().filter(|bug| bug.suspects.as_ref().is_some_and(|runs| !runs.is_empty())).count()
    }

    /// Finds the file systems on which each bug still occurs. `runs_of` returns the first runs of a scenario in this
    /// sweep, up to a number.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(crate) fn try_file_systems(
        &mut self,
        tasks: &[Task<'_>],
        runs_of: &dyn Fn(usize, usize) -> Vec<Run>,
        batch: &Batch,
    ) -> Result<()> {
        let budget = SWEEP_BUDGET / self.suspected().max(1) as u32;
        for ((_, identity), Bug { suspects, file_systems, .. }) in &mut self.by_identity {
            let Some(suspects) = suspects.as_mut().filter(|runs| !runs.is_empty()) else { continue };
            // All seeds of a short sweep fit into the trials. In a long one, variants of the failing runs say more.
            let mut others = runs_of(suspects[0].scenario, TRIALS + 1);
            if others.len() > TRIALS {
                others.clear();
            }
            let found = Inquiry { identity, suspects, others, tasks, budget }.file_systems(batch)?;
            if batch.stop.is_interrupted() {
                break;
            }
            *file_systems = found;
            suspects.clear();
        }
        Ok(())
    }

    /// Violations that were never the earliest of any run.
    pub(crate) fn only_later(&self) -> impl Iterator<Item = (&(String, String), u64)> {
        let is_first = |(system, signature): &(String, String)| {
            self.by_identity.iter().any(|((of, _), bug)| of == system && bug.best.signature == *signature)
        };
        self.also.iter().filter(move |(key, _)| !is_first(key)).map(|(key, count)| (key, *count))
    }
}
