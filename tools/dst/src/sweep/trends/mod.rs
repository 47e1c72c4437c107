//! Trends: what the sweeps of many commits say together.
//!
//! Each sweep leaves a `record`. `commits` orders the records, `bugs` derives the state of each bug from them with the
//! test in `evidence`, and `idle` finds the scenarios that do nothing useful. No state is stored, so records may arrive
//! in any order, and any of them may be removed.

pub(crate) mod bugs;
pub(crate) mod commits;
pub(crate) mod evidence;
pub(crate) mod idle;
pub(crate) mod record;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::Serialize;

use bugs::Bug;
use commits::Commit;
use idle::Idle;
use record::Record;

/// Everything that is derived from the records of a results directory.
pub(crate) struct Trends {
    /// The oldest first. There is at least one.
    pub commits: Vec<Commit>,
    pub bugs: Vec<Bug>,
    pub idle_scenarios: Vec<Idle>,
    /// The probes that never held, each with its file and line.
    pub idle_probes: BTreeMap<String, String>,
    /// What could not be read, one line each.
    pub warnings: Vec<String>,
}

impl Trends {
    /// Evaluates the records. Returns `None` if there are none.
    pub(crate) fn new(records: Vec<Record>, warnings: Vec<String>) -> Option<Trends> {
        let commits = commits::ordered(records);
        if commits.is_empty() {
            return None;
        }
        let idle_scenarios = idle::scenarios(&commits);
        let idle_probes = idle::probes(&commits);
        Some(Trends { bugs: bugs::all(&commits), idle_scenarios, idle_probes, commits, warnings })
    }

    pub(crate) fn last(&self) -> &Commit {
        &self.commits[self.commits.len() - 1]
    }

    /// All sweeps with their commits, the latest first.
    pub(crate) fn sweeps(&self) -> impl Iterator<Item = (&Commit, &Record)> {
        self.commits.iter().flat_map(|commit| commit.sweeps.iter().map(move |sweep| (commit, sweep))).rev()
    }
}

/// The part of the trends that appears in the summary of one sweep. It ignores commits after that of the sweep.
#[derive(Clone, Debug, Serialize)]
pub struct Context {
    /// The bugs of the sweep, and those of its systems that have just become fixed or still lack evidence.
    pub bugs: Vec<Bug>,
    /// What could not be read or written, one line each.
    pub warnings: Vec<String>,
}

impl Context {
    /// Evaluates the records as of the commit of `sweep`. They must include a record of that sweep.
    pub(crate) fn new(sweep: &Record, records: Vec<Record>, warnings: Vec<String>) -> Context {
        let mut commits = commits::ordered(records);
        let has_sweep = |commit: &Commit| commit.sweeps.iter().any(|other| other.sweep == sweep.sweep);
        while commits.last().is_some_and(|commit| !has_sweep(commit)) {
            commits.pop();
        }

        let mut bugs = bugs::all(&commits);
        bugs.retain(|bug| match (sweep.systems.get(&bug.system), &bug.absence) {
            (None, _) => false,
            (Some(system), None) => system.bugs.contains_key(&bug.signature),
            (Some(_), Some(absence)) => {
                absence.fixed_commit.as_ref().is_none_or(|fixed| fixed.index + 1 == commits.len())
            }
        });
        Context { bugs, warnings }
    }

    /// The bug of a failure of the sweep.
    pub(crate) fn bug(&self, system: &str, signature: &str) -> Option<&Bug> {
        let key = record::key(signature);
        self.bugs.iter().find(|bug| bug.system == system && bug.signature == key && bug.absence.is_none())
    }
}
