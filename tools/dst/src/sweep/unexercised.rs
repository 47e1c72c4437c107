//! The operations, settings and kinds of fault that no run of a sweep has exercised.
//!
//! Most bugs that a sweep misses are in situations that never arise, so its scenarios should add these.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::fault::Fault;
use seedbed::{Counters, Report};
use serde::{Deserialize, Serialize};

use crate::catalog::programs;
use crate::catalog::registry::Entry;
use crate::catalog::settings::Settings;

/// Some of the things that a scenario of one system can exercise.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Features {
    /// Kinds of client operations.
    pub operations: BTreeSet<String>,
    /// Parameters such as `raft.tick`, and arguments of workloads such as `mixed.reads`.
    pub settings: BTreeSet<String>,
    /// Kinds of fault, such as `crash`.
    pub faults: BTreeSet<String>,
}

impl Features {
    /// All features of a system.
    fn of_system(Entry { system, description, .. }: &Entry<'_>) -> Features {
        let Settings { parameters, workload_args, .. } = Settings::of(*system);
        let args = workload_args.iter().flat_map(|(workload, args)| {
            args.iter().filter(|arg| arg.is_tunable()).map(move |arg| format!("{workload}.{}", arg.name))
        });
        let has_programs = !description.executables.is_empty();
        let is_possible = |kind: &&str| match *kind {
            "terminate" | "kill_process" | "preempt" | "readdress" | "reset" | "forget" | "dns" | "errno" => {
                has_programs
            }
            "action" => !description.actions.is_empty(),
            // `[run] failpoints` enables failpoints without this fault.
            "failpoints" => false,
            // It only prepares a `restore_disk`.
            "snapshot_disk" => false,
            // It needs a future that a cluster test has marked.
            "cancel" => false,
            _ => true,
        };
        // A built-in system declares the operations of all its models, of which a scenario can use only a few.
        let is_built_in = programs::SYSTEMS.contains(&description.name.as_str());
        Features {
            operations: if is_built_in { BTreeSet::new() } else { description.ops.iter().cloned().collect() },
            settings: parameters.iter().filter(|it| it.is_tunable()).map(|it| it.name.clone()).chain(args).collect(),
            faults: Fault::<()>::NAMES.into_iter().filter(is_possible).map(str::to_owned).collect(),
        }
    }

    /// The three sets of features, each with the plural noun by which reports call it.
    pub(crate) fn lists(&self) -> [(&'static str, &BTreeSet<String>); 3] {
        [("operations", &self.operations), ("settings", &self.settings), ("faults", &self.faults)]
    }

    /// Removes the features that a run with these counters and settings has exercised.
    fn remove_run(&mut self, counters: &Counters, settings: &BTreeSet<String>) {
        // An operation has its counter once it is invoked, even if it never succeeds.
        self.operations.retain(|kind| !counters.contains_key(&format!("op.{kind}.ok")));
        self.settings.retain(|name| !settings.contains(name));
        self.faults.retain(|kind| counters.get(kind).is_none_or(|count| *count == 0));
    }

    fn intersect(&mut self, other: &Features) {
        self.operations.retain(|name| other.operations.contains(name));
        self.settings.retain(|name| other.settings.contains(name));
        self.faults.retain(|name| other.faults.contains(name));
    }
}

/// For each system that has had a run, the features that none of its runs has exercised.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unexercised(pub BTreeMap<String, Features>);

impl Unexercised {
    /// Counts a run of the system `entry`.
    pub(super) fn add_run(&mut self, entry: &Entry<'_>, report: &Report) {
        let features = self.0.entry(report.system.clone()).or_insert_with(|| Features::of_system(entry));
        features.remove_run(&report.counters, &report.settings);
    }

    /// Adds other runs.
    pub(super) fn add(&mut self, other: Unexercised) {
        for (system, other) in other.0 {
            self.0.entry(system).and_modify(|features| features.intersect(&other)).or_insert(other);
        }
    }
}
