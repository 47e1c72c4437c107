//! A *saved run* is a scenario with a table `[replay]`, which has the seed and the digest of one of its runs.
//!
//! Commands put a saved run in the store for every bug that they report. A corpus entry, a frozen run and a shrunk
//! scenario are saved runs in files, and a bundle is such a file with its [inputs](super::inputs).
//!
//! | module | contents |
//! |---|---|
//! | `name` | how a command line names a run, and whether a replay is that run |
//! | `file` | the text of a saved run |
//! | `spans` | locates the parts of that text that are edited |
//! | `store` | the saved runs of this user, with their inputs |
//! | `executable` | the copies of `dst` with which native runs have failed |

pub(crate) mod executable;
pub(crate) mod file;
pub(crate) mod name;
mod spans;
pub(crate) mod store;

use std::collections::BTreeSet;

use seedbed::fs::FileSystem;
use seedbed::scenario::{Replay, Source};
use seedbed::system::ObligationKind;
use seedbed::{DynSystem, Report, Reseed, Scenario};
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use crate::base::build::Build;
use crate::catalog::inputs::Inputs;
use executable::Executable;

/// A run with all that is needed to repeat it, except for the contents of its inputs.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct SavedRun {
    /// The text of the scenario, with its bases and included files.
    pub scenario: String,
    /// The [hashes](hash_of_text) of the files from which `scenario` was composed.
    pub sources: BTreeSet<u64>,
    /// For a frozen or shrunk run, the text of the scenario in which the bug was found. The rate of the bug refers to
    /// that scenario.
    pub original: Option<String>,
    pub replay: Replay,
    /// The [build](this_build) of `dst`.
    pub build: String,
    /// The draws and the faults of the run, one line each. If a replay differs, comparing these lines shows where.
    pub outline: Vec<String>,
    /// The files of the host that its programs have used. A native run has none.
    pub inputs: Option<Inputs>,
    /// For a native run that has failed, the `dst` that has its code.
    #[serde(default)]
    pub executable: Option<Executable>,
    pub variant: Variant,
    /// Whether the run has passed. One that was kept after a fix has the record of its bug, but not the code.
    #[serde(default)]
    pub has_passed: bool,
}

/// The flags of `replay` with which a run departs from its scenario and its seed.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Variant {
    pub file_system: Option<FileSystem>,
    pub reseed: Option<Reseed>,
}

impl SavedRun {
    /// A run that has just been made.
    pub(crate) fn new(scenario: &Scenario, system: &dyn DynSystem, replay: Replay, report: &Report) -> SavedRun {
        let has_passed = report.violations().next().is_none();
        let is_native_failure = !report.has_programs() && replay.failure.is_some() && !has_passed;
        SavedRun {
            scenario: scenario.source().to_owned(),
            sources: files_of(scenario.draft().source()).iter().map(hash_of_text).collect(),
            original: None,
            replay,
            build: this_build(),
            outline: outline(report),
            inputs: Inputs::of_run(system, report),
            executable: Executable::this().filter(|_| is_native_failure),
            variant: Variant::default(),
            has_passed,
        }
    }

    /// Replaces the scenario, whose file is `path`, by a frozen or shrunk version. The first scenario is remembered as
    /// the original.
    pub(crate) fn derive(&mut self, path: &str, scenario: String) {
        let present = std::mem::replace(&mut self.scenario, scenario);
        self.original.get_or_insert(present);
        self.replay.from.get_or_insert_with(|| file::in_project(path));
    }

    /// Converts the run to a *frozen* one, whose scenario lists all drawn values and faults. Returns `None` if the
    /// report lacks that scenario.
    pub(crate) fn frozen(mut self, report: &Report) -> Option<SavedRun> {
        let frozen = report.frozen.as_ref()?;
        // The comment in the first line has the path of the scenario, which must not be specific to this host.
        let text = frozen.replacen(&report.scenario, &file::in_project(&report.scenario), 1);
        self.derive(&report.scenario, text);

        // Freezing changes the digest, but not the world digest, which covers only what the system could observe.
        self.replay.frozen = Some(report.world.clone());
        self.replay.digest = None;
        Some(self)
    }

    /// The text of the scenario in which the bug was found, if that is known.
    pub(crate) fn original_text(&self) -> Option<&str> {
        // A sweep that has run a shrunk file has not read its original.
        let own = self.replay.from.is_none().then_some(&self.scenario);
        self.original.as_ref().or(own).map(String::as_str)
    }

    /// Whether a file of the scenario has the same text as when the run was saved.
    pub(crate) fn has_source(&self, file: &Source) -> bool {
        self.sources.contains(&hash_of_text(file))
    }
}

/// Makes the table `[replay]` from the report of a run. The keys that need a whole sweep, such as `rate`, are left
/// empty.
pub(crate) fn replay_table(report: &Report, planted: &[String]) -> Replay {
    let listed = report.programs.fault_points.as_ref().filter(|listed| listed.tried.is_some());
    Replay {
        point: listed.and_then(|listed| listed.names.first().cloned()),
        sites: listed.iter().flat_map(|listed| listed.sites.iter().cloned()).collect(),
        spin_loops: report.programs.spin_loops.keys().cloned().collect(),
        seed: report.seed,
        planted: planted.to_vec(),
        digest: name::digest(report),
        faults: effective_faults(report).into_iter().collect(),
        failure: report.failure.as_ref().map(|failure| failure.signature.clone()),
        witnesses: report.failure.iter().flat_map(|failure| report.witnesses_of(failure)).collect(),
        request: report.programs.points.as_ref().map(|points| points.disturbed_request().name.clone()),
        ..Replay::default()
    }
}

/// The names of the entries and the settings whose faults have taken effect in a run.
pub(crate) fn effective_faults(report: &Report) -> BTreeSet<String> {
    use ObligationKind::{Alternative, CrashState, Fault, RandomFault};
    let mut names = BTreeSet::new();
    for obligation in &report.obligations {
        let is_fault = matches!(obligation.kind, Fault | Alternative | RandomFault | CrashState);
        if is_fault && obligation.effects > 0 {
            names.insert(obligation.name.clone());
        }
    }
    names
}

/// The version and the identity of this `dst`.
pub(crate) fn this_build() -> String {
    format!("{} {}", file::VERSION, Build::this().identity())
}

/// See [`SavedRun::outline`].
pub(crate) fn outline(report: &Report) -> Vec<String> {
    let mut lines = Vec::from_iter(report.draws.iter().map(|(key, value)| format!("{key} = {value}")));
    lines.extend(report.faults.iter().map(|fault| fault.trim().to_owned()));
    lines.push(format!("the end after {} events", report.events));
    lines
}

/// The file of a scenario, followed by its bases and included files.
pub(crate) fn files_of(source: &Source) -> &[Source] {
    if source.files().is_empty() { std::slice::from_ref(source) } else { source.files() }
}

/// Identifies a version of a scenario file, of a base or of an included file.
pub(crate) fn hash_of_text(file: &Source) -> u64 {
    XxHash3_64::oneshot(file.text().as_bytes())
}
