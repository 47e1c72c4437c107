//! A *saved run* is a scenario with a table `[replay]`, which has the seed and the digest of one of its runs.
//!
//! Every bug that a command reports is one, in the store. A corpus entry, a frozen run and a shrunk scenario are saved
//! runs in files, and a bundle is such a file with its [inputs](super::inputs).
//!
//! | module | contents |
//! |---|---|
//! | `name` | how a command line names a run, and whether a replay is that run |
//! | `file` | the text of a saved run |
//! | `store` | the saved runs of this user, with their inputs |

pub(crate) mod file;
pub(crate) mod name;
pub(crate) mod store;

use std::collections::BTreeSet;

use seedbed::scenario::{Replay, Source};
use seedbed::system::ObligationKind;
use seedbed::{DynSystem, Report, Scenario};
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use crate::base::build::Build;
use crate::catalog::inputs::Inputs;

/// A run with all that is needed to repeat it, except for the contents of its inputs.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct SavedRun {
    /// The text of the scenario, with its bases and included files.
    pub scenario: String,
    /// The [hashes](hash_of_text) of the files of which that was composed.
    pub sources: BTreeSet<u64>,
    /// The text of the scenario from which it was frozen or shrunk, and to which its rate refers.
    pub original: Option<String>,
    pub replay: Replay,
    /// The [build](this_build) of `dst`.
    pub build: String,
    /// What the run has drawn and injected, one line each. It locates a difference whose cause is unknown.
    pub outline: Vec<String>,
    pub inputs: Option<Inputs>,
}

impl SavedRun {
    /// A run that has just been made.
    pub(crate) fn new(scenario: &Scenario, system: &dyn DynSystem, replay: Replay, report: &Report) -> SavedRun {
        SavedRun {
            scenario: scenario.source().to_owned(),
            sources: files_of(scenario.draft().source()).iter().map(hash_of_text).collect(),
            original: None,
            replay,
            build: this_build(),
            outline: outline(report),
            inputs: Inputs::of_run(system, report),
        }
    }

    /// Turns it into a frozen or shrunk version of itself, which has this text. `path` is that of the present scenario.
    pub(crate) fn derive(&mut self, path: &str, scenario: String) {
        let present = std::mem::replace(&mut self.scenario, scenario);
        self.original.get_or_insert(present);
        self.replay.from.get_or_insert_with(|| file::in_project(path));
    }

    /// The run as a frozen scenario, if its report has one.
    pub(crate) fn frozen(mut self, report: &Report) -> Option<SavedRun> {
        // The comment in its first line names the scenario.
        let text = report.frozen.as_ref()?.replacen(&report.scenario, &file::in_project(&report.scenario), 1);
        self.derive(&report.scenario, text);
        self.replay.frozen = Some(report.world.clone());
        self.replay.digest = None;
        Some(self)
    }

    /// Whether one of today's files of the scenario is as it was then.
    pub(crate) fn has_source(&self, file: &Source) -> bool {
        self.sources.contains(&hash_of_text(file))
    }
}

/// The table `[replay]` of a run of which nothing else is known.
pub(crate) fn replay_table(report: &Report, planted: &[String]) -> Replay {
    Replay {
        seed: report.seed,
        planted: planted.to_vec(),
        digest: name::digest(report),
        faults: effective_faults(report).into_iter().collect(),
        failure: report.failure.as_ref().map(|failure| failure.signature.clone()),
        request: report.programs.points.as_ref().map(|points| points.disturbed_request().name.clone()),
        ..Replay::default()
    }
}

/// The names of the entries and the settings whose faults have taken effect in a run.
pub(crate) fn effective_faults(report: &Report) -> BTreeSet<String> {
    use ObligationKind::{Alternative, CrashState, Fault, RandomFault};
    let faults =
        report.obligations.iter().filter(|it| matches!(it.kind, Fault | Alternative | RandomFault | CrashState));
    faults.filter(|it| it.effects > 0).map(|it| it.name.clone()).collect()
}

/// The version and the identity of this `dst`.
pub(crate) fn this_build() -> String {
    format!("{} {}", env!("CARGO_PKG_VERSION"), Build::this().identity())
}

/// See [`SavedRun::outline`].
pub(crate) fn outline(report: &Report) -> Vec<String> {
    let draws = report.draws.iter().map(|(key, value)| format!("{key} = {value}"));
    let end = format!("the end after {} events", report.events);
    draws.chain(report.faults.iter().map(|fault| fault.trim().to_owned())).chain([end]).collect()
}

/// The file of a scenario, followed by its bases and included files.
pub(crate) fn files_of(source: &Source) -> &[Source] {
    if source.files().is_empty() { std::slice::from_ref(source) } else { source.files() }
}

/// Identifies a version of one of [these files](files_of).
pub(crate) fn hash_of_text(file: &Source) -> u64 {
    XxHash3_64::oneshot(file.text().as_bytes())
}
