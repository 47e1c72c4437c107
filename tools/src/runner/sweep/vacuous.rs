//! The runs of a sweep that have [tested nothing](sim::Report::vacuous).
//!
//! An occasional one is no bug: faults may well keep every write of a short run from succeeding. But a scenario in
//! which most runs are vacuous gives no evidence, and fails the sweep.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sim::{Report, is_mostly_vacuous};

use super::summary::Summary;
use crate::base::text::count;
use crate::runner::target::Target;

/// Some vacuous runs of one scenario.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Vacuous {
    /// Their number.
    pub runs: u64,
    /// The lowest of their seeds. The other fields are about its run.
    pub seed: u64,
    /// The requirement that it does not meet.
    pub signature: String,
    /// What its clients have tried.
    pub explanation: String,
    /// The command that replays it.
    pub replay: String,
}

impl Vacuous {
    fn add(&mut self, other: Vacuous) {
        let runs = self.runs + other.runs;
        if other.seed < self.seed {
            *self = other;
        }
        self.runs = runs;
    }

    /// `3 of 20 runs tested nothing`
    pub(crate) fn share_of(&self, runs: u64) -> String {
        format!("{} of {} tested nothing", self.runs, count(runs, "run"))
    }
}

/// The vacuous runs of a scenario, by the identity of the failure that each has besides, if any. A run that shows a bug
/// counts, unless that bug is tolerated, and only the verdict knows that.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct VacuousRuns(BTreeMap<Option<String>, Vacuous>);

impl VacuousRuns {
    pub(super) fn add_run(&mut self, target: &Target<'_>, report: &Report) {
        let Some(vacuous) = &report.vacuous else { return };
        let failure = report.failure.as_ref().filter(|_| !report.is_only_vacuous());
        let ended_by = failure.map_or(String::new(), |failure| format!("; the run fails with {}", failure.signature));
        let run = Vacuous {
            runs: 1,
            seed: report.seed,
            signature: vacuous.signature.clone(),
            explanation: vacuous.explanation.clone() + &ended_by,
            replay: target.replay_line(report.seed),
        };
        self.insert(failure.map(|failure| failure.identity.clone()), run);
    }

    pub(super) fn add(&mut self, other: &VacuousRuns) {
        other.0.iter().for_each(|(identity, runs)| self.insert(identity.clone(), runs.clone()));
    }

    fn insert(&mut self, identity: Option<String>, runs: Vacuous) {
        match self.0.get_mut(&identity) {
            Some(known) => known.add(runs),
            None => drop(self.0.insert(identity, runs)),
        }
    }

    /// The number of runs that are vacuous and have no failure.
    pub(crate) fn without_failure(&self) -> u64 {
        self.0.get(&None).map_or(0, |vacuous| vacuous.runs)
    }
}

impl Summary {
    /// Finds the runs that do not count, and the scenarios that mostly have such runs. The tolerated bugs must be
    /// known.
    pub(super) fn judge_vacuous_runs(&mut self) {
        for row in &mut self.scenarios {
            let is_tolerated = |identity: &String| {
                self.tolerated
                    .iter()
                    .any(|it| it.failure.system == row.swept.system && it.failure.identity == *identity)
            };
            let uncounted =
                row.vacuous_runs.0.iter().filter(|(identity, _)| identity.as_ref().is_none_or(is_tolerated));
            row.vacuous = uncounted.map(|(_, runs)| runs.clone()).reduce(|mut all, more| {
                all.add(more);
                all
            });
        }
        // A shard may have a single run of a scenario. It fails only if it is vacuous as a whole, and leaves the rest
        // to the merge.
        let all: u64 = self.scenarios.iter().flat_map(|row| &row.vacuous).map(|vacuous| vacuous.runs).sum();
        let is_judged = (self.shard.is_none() || is_mostly_vacuous(all, self.counts.runs)) && !self.is_cut();
        for row in self.scenarios.iter_mut().filter(|_| is_judged) {
            row.is_mostly_vacuous = row.vacuous.as_ref().is_some_and(|it| is_mostly_vacuous(it.runs, row.counts.runs));
        }
    }
}
