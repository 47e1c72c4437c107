//! Scenarios that never have an operation or a fault, and probes that never held.

use std::collections::{BTreeMap, BTreeSet};

use check::sort;
use serde::Serialize;

use super::commits::Commit;
use super::record::short_hash;

/// A scenario that no sweep has shown a bug in, and that is unlikely to show one.
#[derive(Debug, Serialize)]
pub(crate) struct Idle {
    pub scenario: String,
    pub reason: Reason,
    /// In all sweeps.
    pub runs: u64,
}

/// Why a scenario is idle, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Reason {
    /// No client made an operation.
    NoOperations,
    /// No fault was injected.
    NoFaults,
}

/// The totals of one scenario over all sweeps.
#[derive(Default)]
struct Sum {
    /// The last commit that swept it.
    at: usize,
    runs: u64,
    /// Whether it has shown a failure, or is a frozen run. Such a scenario is never idle.
    has_shown: bool,
    has_operations: bool,
    has_faults: bool,
}

/// Finds the idle scenarios among those in the latest commit that swept their system. They are sorted by the reason.
pub(crate) fn scenarios(commits: &[Commit]) -> Vec<Idle> {
    let mut systems: BTreeMap<&str, BTreeMap<&str, Sum>> = BTreeMap::new();
    for (at, commit) in commits.iter().enumerate() {
        for (name, system) in commit.sweeps.iter().flat_map(|sweep| &sweep.systems) {
            let sums = systems.entry(name).or_default();
            for (path, scenario) in &system.scenarios {
                let sum = sums.entry(path).or_default();
                sum.at = at;
                sum.runs += scenario.runs;
                // A frozen run and a declared failure are regression tests, which need not find anything new.
                sum.has_shown |= scenario.failed > 0 || !scenario.accepted.is_empty() || scenario.frozen_seed.is_some();
                sum.has_operations |= !scenario.no_operations;
                sum.has_faults |= !scenario.no_faults;
            }
        }
    }

    let mut idle = Vec::new();
    for sums in systems.values() {
        let last = sums.values().map(|sum| sum.at).max();
        for (path, sum) in sums.iter().filter(|(_, sum)| Some(sum.at) == last && !sum.has_shown) {
            let reason = match sum {
                Sum { has_operations: false, .. } => Reason::NoOperations,
                Sum { has_faults: false, .. } => Reason::NoFaults,
                _ => continue,
            };
            idle.push(Idle { scenario: (*path).to_owned(), reason, runs: sum.runs });
        }
    }
    sort::by_key(&mut idle, |idle| idle.reason);
    idle
}

/// The probes of the last commit that held in no sweep of any commit, each with its file and line.
pub(crate) fn probes(commits: &[Commit]) -> BTreeMap<String, String> {
    let held = |hash| commits.iter().flat_map(|commit| &commit.sweeps).any(|sweep| sweep.held_probes.contains(&hash));
    let never: BTreeSet<_> =
        commits.last().iter().flat_map(|last| &last.sweeps).flat_map(|it| &it.missed_probes).collect();
    never.into_iter().filter(|(name, _)| !held(short_hash(name))).map(|(name, at)| (name.clone(), at.clone())).collect()
}
