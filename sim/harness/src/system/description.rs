//! The static description of a system.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::path::PathBuf;

use seedbed_core::api::probe::{PROBES, ProbeKind};
use seedbed_core::base::Phase;
use seedbed_core::base::collections::{Map, Set};
use seedbed_core::observation::assertion;
use seedbed_core::observation::event::{EVENTS, EventKind};
use seedbed_linux::program::Executable;
use serde::Serialize;

use super::planted::PlantedInfo;

/// The static description of a system.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Description {
    /// The name in scenario files.
    pub name: String,
    /// A summary in one sentence.
    pub doc: String,
    /// The roles of its nodes.
    pub roles: Vec<String>,
    /// The executables that its nodes run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub executables: Vec<Executable>,
    /// The files and directories of the host that its programs mount or copy, as the system names them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mounts: Vec<PathBuf>,
    /// The packages that provide its executables and mounts. An error about a missing one names them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub packages: Vec<String>,
    /// The names of the selectors.
    pub selectors: Vec<String>,
    /// The names of the workloads.
    pub workloads: Vec<String>,
    /// The names of the operator actions.
    pub actions: Vec<String>,
    /// The actions on one group of nodes, and the roles of these groups.
    pub group_actions: BTreeMap<String, Vec<String>>,
    /// The arguments of group actions that name nodes by their positions in the group.
    #[serde(skip)]
    pub positions: BTreeMap<String, Vec<String>>,
    /// For a workload, those that must not be in one scenario with it.
    #[serde(skip)]
    pub excluded: BTreeMap<String, Vec<String>>,
    /// The default workloads for phases that a scenario does not specify, in the order of the phases.
    pub suggested: Vec<Suggested>,
    /// The kinds of its client operations.
    pub ops: Vec<String>,
    /// The declared events.
    pub events: Vec<EventInfo>,
    /// The names of the checks and invariants.
    pub checks: Vec<String>,
    /// The invariants among the checks.
    pub invariants: Vec<String>,
    /// The checks of crash images, each with the role whose disks it opens.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub image_checks: BTreeMap<String, String>,
    /// The planted bugs.
    pub planted: Vec<PlantedInfo>,
    /// The failpoints ([`buggify!`](seedbed_core::buggify!)) of its code and of the libraries that it uses.
    pub buggify: Vec<&'static str>,
}

/// The default workload of a phase.
#[derive(Clone, Debug, Serialize)]
pub struct Suggested {
    /// The phase.
    pub phase: Phase,
    /// The workload.
    pub workload: String,
    /// The clients that run the workload, as a target; all clients if `None`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on: Option<String>,
}

/// An event type.
#[derive(Clone, Debug, Default, Serialize)]
pub struct EventInfo {
    /// As in `raft.became_leader`.
    pub name: String,
    /// The first paragraph of its doc comment. Empty for an event without a type.
    pub doc: String,
    /// The names of its fields.
    pub fields: Vec<Cow<'static, str>>,
    /// Their types, as they are written in Rust. Empty for an event without a type.
    pub types: &'static [&'static str],
    /// Whether a run fails without this event, unless `[expect.run]` has another bound for it.
    #[serde(skip)]
    pub is_required: bool,
}

impl Description {
    pub(super) fn add_event(&mut self, kind: &EventKind) {
        let fields = kind.fields.iter().map(|&field| field.into()).collect();
        self.events.push(EventInfo {
            name: kind.name.to_owned(),
            doc: kind.summary(),
            fields,
            types: kind.types,
            is_required: false,
        });
    }

    pub(super) fn add_events_of(&mut self, module: &str) {
        // By name, since the order must not depend on the linker.
        let kinds = EVENTS.iter().filter(|kind| kind.module == module);
        let kinds: Map<&str, &EventKind> = kinds.map(|kind| (kind.name, kind)).collect();
        kinds.values().for_each(|kind| self.add_event(kind));
    }

    /// Any program may have [assertions](seedbed_linux::program#assertions).
    pub(super) fn add_events_of_programs(&mut self) {
        for (name, fields) in assertion::EVENTS.into_iter().filter(|_| !self.executables.is_empty()) {
            let fields = fields.iter().map(|&field| field.into()).collect();
            self.events.push(EventInfo { name: name.to_owned(), fields, ..EventInfo::default() });
        }
    }

    /// Whether a program may have a probe of this name. Only a run shows whether one has.
    pub(crate) fn may_have_probe(&self, name: &str) -> bool {
        !self.executables.is_empty() && name.starts_with(assertion::PREFIX)
    }

    /// Suggests the first workload for the main phase if that has none, and sorts the suggestions by phase.
    pub(super) fn complete_suggestions(&mut self) {
        if self.suggested.iter().all(|suggested| suggested.phase != Phase::Main) {
            let first = self.workloads.first().cloned();
            self.suggested.extend(first.map(|workload| Suggested { phase: Phase::Main, workload, on: None }));
        }
        self.suggested.sort_by_key(|suggested| suggested.phase);
    }

    /// The failpoints that belong to the system. The prefix of their names, as in `raft.late-write`, matches the
    /// system, one of its events or one of its planted bugs. Failpoints without a prefix belong to every system.
    pub(super) fn failpoints(&self) -> Vec<&'static str> {
        fn prefix(name: &str) -> Option<&str> {
            name.split_once('.').map(|(prefix, _)| prefix)
        }
        let names = self.events.iter().map(|event| &event.name).chain(self.planted.iter().map(|bug| &bug.name));
        let mut prefixes = Set::from([None, Some(self.name.as_str())]);
        prefixes.extend(names.map(|name| prefix(name)));
        let points = PROBES.iter().filter(|probe| probe.kind == ProbeKind::Buggify).map(|probe| probe.name);
        // Sorted, since the order of the catalogue depends on the linker.
        let points: Set<&str> = points.filter(|name| prefixes.contains(&prefix(name))).collect();
        points.into_iter().collect()
    }

    /// The errors in the declarations, as sentences without a full stop. `dst check` reports them.
    pub fn errors(&self) -> Vec<String> {
        let mut errors: Vec<String> = self.planted.iter().flat_map(|bug| bug.errors(self)).collect();
        for (i, bug) in self.planted.iter().enumerate() {
            if self.planted[..i].iter().any(|earlier| earlier.name == bug.name) {
                errors.push(format!("the planted bug `{}` is declared twice", bug.name));
            }
        }
        for (i, executable) in self.executables.iter().enumerate() {
            let name = executable.name();
            if self.executables[..i].iter().any(|earlier| earlier.name() == name && earlier != executable) {
                errors.push(format!("two executables are named `{name}`, so only the first would run: rename one"));
            }
        }
        errors
    }
}
