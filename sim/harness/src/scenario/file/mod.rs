//! A scenario as data that a tool builds or edits, and then writes to a file.
//!
//! Every scenario that Seedbed generates is a [`ScenarioFile`]: frozen runs, the candidates of the shrinker, and the
//! scenarios of `dst new`, `dst test` and `dst maelstrom`. `write` has the one implementation of its text.

mod write;

use std::collections::BTreeMap;

use seedbed_core::base::{Phase, Time};
use seedbed_core::kernel::ListedPreemption;
use serde::Deserialize;
use toml::{Table, Value};

use super::after::After;
use super::error::{Diagnostic, ScenarioError};
use super::fault_rule::Every;
use super::parse::Scenario;
use super::plan::Expect;
use super::replay::Replay;
use super::source::Source;
use super::target::Targets;
use super::when::When;
use crate::system::Suggested;

/// The contents of a scenario file. Its text is given by [`Display`](std::fmt::Display).
///
/// Unlike a [`Plan`](super::Plan), it holds only what the file states, so that the file stays short. The tables of
/// settings are therefore sparse, and their values may be draws. An empty table is not written.
///
/// ```
/// use seedbed::Time;
/// use seedbed::scenario::{FaultEntry, ScenarioFile};
///
/// let mut file = ScenarioFile::default();
/// file.system.insert("name".to_owned(), "kv".into());
/// let crash = FaultEntry::new(toml::toml! { crash = "leader" });
/// file.faults.push(FaultEntry { at: Some(Time::from_secs(1)), ..crash });
///
/// let text = file.to_string();
/// assert_eq!(text, "[system]\nname = \"kv\"\n\n[[fault]]\nat = \"1s\"\ndo = { crash = \"leader\" }\n");
/// assert_eq!(ScenarioFile::read("kv.toml", &text).unwrap(), file);
/// ```
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ScenarioFile {
    /// The summary of the scenario, or an empty text.
    pub description: String,
    /// `[replay]`.
    pub replay: Option<Replay>,
    /// `[system]`: the name of the system and its parameters.
    pub system: Table,
    /// `[swarm]`, which has an effect even if it is empty.
    pub swarm: Option<Table>,
    /// `[run]`, without its key `preemptions`.
    pub run: Table,
    /// The key `preemptions` of `[run]`. Without a list, the seed draws them.
    #[serde(skip)]
    pub preemptions: Option<Vec<ListedPreemption>>,
    /// `[network]`.
    pub network: Table,
    /// `[disk]`.
    pub disk: Table,
    /// `[crash_states]`.
    pub crash_states: Table,
    /// The entries of `[[workload]]`.
    #[serde(rename = "workload")]
    pub workloads: Vec<WorkloadEntry>,
    /// The entries of `[[fault]]`.
    #[serde(rename = "fault")]
    pub faults: Vec<FaultEntry>,
    /// `[expect]`.
    pub expect: Expect,
    /// `[inputs]`.
    pub inputs: BTreeMap<String, String>,
    /// The comments above the parts of the file, without their `#`.
    #[serde(skip)]
    pub comments: BTreeMap<Part, String>,
    /// Further settings that the reader may enable. They are written after those of the same part, and each of their
    /// lines begins with `#` and no space.
    #[serde(skip)]
    pub examples: Option<Box<ScenarioFile>>,
}

/// A part of a [`ScenarioFile`]: a top-level key with all of its tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "each is named after a field of `ScenarioFile`")]
pub enum Part {
    Description,
    Replay,
    System,
    Swarm,
    Run,
    Network,
    Disk,
    CrashStates,
    Workloads,
    Faults,
    Expect,
    Inputs,
}

impl ScenarioFile {
    /// Reads a file that was written from this type, such as a frozen run. `path` is the file name to show in errors.
    ///
    /// # Errors
    ///
    /// Fails if the text is not TOML, or has something that this type cannot hold, such as a drawn `at`.
    pub fn read(path: &str, text: &str) -> Result<ScenarioFile, ScenarioError> {
        let mut file: ScenarioFile = super::read(path, text)?;
        if let Some(listed) = file.run.remove("preemptions") {
            let listed = listed.try_into().map_err(|error| {
                let problem = Diagnostic::error(format!("expected a list as `preemptions`: {error}"));
                ScenarioError::new(Source::new(path, text), vec![problem])
            })?;
            file.preemptions = Some(listed);
        }
        Ok(file)
    }

    /// Returns the scenario that has the text of this file. Nothing is written to `path`.
    ///
    /// # Errors
    ///
    /// Fails like [`Scenario::parse`], since an edit can make the file invalid.
    pub fn to_scenario(&self, path: &str) -> Result<Scenario, ScenarioError> {
        Scenario::parse(path, &self.to_string())
    }
}

/// An entry of `[[workload]]`. [`WorkloadTable`](super::WorkloadTable) describes its keys.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WorkloadEntry {
    /// `name`.
    pub name: String,
    /// `phase`. The main phase is not written.
    pub phase: Phase,
    /// `on`.
    pub on: Option<Targets>,
    /// `args`.
    pub args: Table,
    /// `rate`.
    pub rate: Option<f64>,
    /// `restart`.
    pub restart: bool,
    /// `enabled`: a boolean or a draw.
    pub enabled: Option<Value>,
}

impl From<&Suggested> for WorkloadEntry {
    /// # Panics
    ///
    /// If the system suggests clients that no scenario could name.
    fn from(suggested: &Suggested) -> WorkloadEntry {
        let on = suggested.on.as_deref().map(super::plan::target);
        WorkloadEntry { name: suggested.workload.clone(), phase: suggested.phase, on, ..WorkloadEntry::default() }
    }
}

/// An entry of `[[fault]]`. [`FaultRule`](super::FaultRule) describes its keys.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultEntry {
    /// The comment above the entry, without its `#`.
    #[serde(skip)]
    pub comment: Option<String>,
    /// `name`.
    pub name: Option<String>,
    /// `enabled`: a boolean or a draw.
    pub enabled: Option<Value>,
    /// `call`.
    pub call: Option<u64>,
    /// `at`.
    pub at: Option<Time>,
    /// `every`.
    pub every: Option<Every>,
    /// `after`.
    pub after: Option<After>,
    /// `when`.
    pub when: Option<When>,
    /// `while`.
    #[serde(rename = "while")]
    pub during: Option<String>,
    /// `delay`.
    pub delay: Option<Time>,
    /// `for`.
    #[serde(rename = "for")]
    pub lasts: Option<Every>,
    /// `times`.
    pub times: Option<u64>,
    /// `do`. It stays a TOML value, because the shrinker edits the targets and numbers of all kinds of fault alike.
    #[serde(rename = "do")]
    pub what: Value,
    /// `optional`.
    #[serde(default)]
    pub optional: bool,
}

impl FaultEntry {
    /// Creates an entry that has only `do`.
    pub fn new(what: impl Into<Value>) -> FaultEntry {
        FaultEntry {
            comment: None,
            name: None,
            enabled: None,
            call: None,
            at: None,
            every: None,
            after: None,
            when: None,
            during: None,
            delay: None,
            lasts: None,
            times: None,
            what: what.into(),
            optional: false,
        }
    }
}
