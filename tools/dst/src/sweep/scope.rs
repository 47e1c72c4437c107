//! What the verdict on a scenario covers: the releases, the faults that were off, and the known bugs that occurred.

use std::collections::BTreeSet;

use seedbed::Report;
use seedbed::scenario::KnownBug;
use seedbed::system::Release;
use serde::{Deserialize, Serialize};

/// The scope of some runs of one scenario. It does not depend on their order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Scope {
    /// The releases of the servers.
    pub releases: BTreeSet<Release>,
    /// The kinds of fault and the rules that the swarm has left out, in some runs or in all.
    pub faults_off: BTreeSet<String>,
    /// The known bugs that have a description, sorted.
    pub known_bugs: Vec<Occurrences>,
}

/// The runs with a known bug.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Occurrences {
    pub bug: KnownBug,
    pub runs: u64,
    /// The lowest of their seeds.
    pub seed: u64,
}

impl Scope {
    pub(super) fn add_run(&mut self, report: &Report) {
        self.releases.extend(report.programs.releases.iter().cloned());
        self.faults_off.extend(report.faults_off.iter().cloned());
        for bug in &report.known_bugs {
            self.add_occurrences(Occurrences { bug: bug.clone(), runs: 1, seed: report.seed });
        }
    }

    pub(super) fn add(&mut self, other: Scope) {
        self.releases.extend(other.releases);
        self.faults_off.extend(other.faults_off);
        for occurrences in other.known_bugs {
            self.add_occurrences(occurrences);
        }
    }

    fn add_occurrences(&mut self, more: Occurrences) {
        match self.known_bugs.binary_search_by_key(&&more.bug, |known| &known.bug) {
            Err(index) => self.known_bugs.insert(index, more),
            Ok(index) => {
                let sum = &mut self.known_bugs[index];
                sum.runs += more.runs;
                sum.seed = sum.seed.min(more.seed);
            }
        }
    }
}
