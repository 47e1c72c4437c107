//! The runs of a sweep that have [tested nothing](seedbed::Report::vacuous).
//!
//! An occasional one is not a bug: faults may well keep every write of a short run from succeeding. But a scenario in
//! which most runs are vacuous gives no evidence, and makes the sweep inconclusive.

use seedbed::Report;
use serde::{Deserialize, Serialize};

use crate::base::command_line::CommandLine;
use crate::base::text::count;
use crate::exec::subject::RunSubject;

/// Some vacuous runs of one scenario.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Vacuous {
    /// The number of vacuous runs.
    pub runs: u64,
    /// The lowest of their seeds. The following fields describe the run with this seed.
    pub seed: u64,
    /// The requirement that the run does not meet.
    pub signature: String,
    /// What the clients of the run have tried.
    pub explanation: String,
    /// The command that replays the run.
    pub replay: CommandLine,
}

impl Vacuous {
    /// Describes a run if it has tested nothing. A run that shows a bug never counts as vacuous.
    pub(super) fn of_run(subject: &RunSubject<'_>, report: &Report) -> Option<Vacuous> {
        if report.failure.is_some() && !report.is_only_vacuous() {
            return None;
        }
        let vacuous = report.vacuous.as_ref()?;
        Some(Vacuous {
            runs: 1,
            seed: report.seed,
            signature: vacuous.signature.clone(),
            explanation: vacuous.explanation.clone(),
            replay: subject.task().named_replay_line(report),
        })
    }

    /// Adds up the vacuous runs of two parts of a sweep.
    pub(super) fn sum(one: Option<Vacuous>, other: Option<Vacuous>) -> Option<Vacuous> {
        let runs = one.iter().chain(&other).map(|vacuous| vacuous.runs).sum();
        let first = one.into_iter().chain(other).min_by_key(|vacuous| vacuous.seed)?;
        Some(Vacuous { runs, ..first })
    }

    /// `3 of 20 runs tested nothing`
    pub fn share_of(&self, runs: u64) -> String {
        format!("{} of {} tested nothing", self.runs, count(runs, "run"))
    }
}
