//! What the verdict on a scenario covers: the releases, what no run has tried, and the known bugs that occurred.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::Report;
use seedbed::scenario::KnownBug;
use seedbed::system::Release;
use serde::{Deserialize, Serialize};

use crate::catalog::scenarios::Loaded;

/// The scope of some runs of one scenario. It does not depend on their order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Scope {
    /// The releases of the servers.
    pub releases: BTreeSet<Release>,
    /// The kinds of fault and the rules that the swarm has left out, in some runs or in all.
    pub faults_off: BTreeSet<String>,
    /// What `avoid_known` has left out.
    pub untested: BTreeSet<String>,
    /// The values that no run has drawn, as TOML by key path. It is `None` before the first run.
    pub undrawn: Option<BTreeMap<String, BTreeSet<String>>>,
    /// The known bugs that have a description, sorted.
    pub known_bugs: Vec<Occurrences>,
}

/// The runs with a known bug.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Occurrences {
    pub bug: KnownBug,
    pub runs: u64,
    /// The lowest of their seeds.
    pub seed: u64,
}

impl Scope {
    pub(super) fn add_run(&mut self, loaded: &Loaded<'_>, report: &Report) {
        let undrawn = self.undrawn.get_or_insert_with(|| {
            self.untested = loaded.expect.untested().map(str::to_owned).collect();
            loaded.scenario.draft().values_of_draws(Some(loaded.entry.system))
        });
        for (path, value) in &report.draws {
            if let Some(values) = undrawn.get_mut(path) {
                values.remove(value);
            }
        }
        undrawn.retain(|_, values| !values.is_empty());

        self.releases.extend(report.programs.releases.iter().cloned());
        self.faults_off.extend(report.faults_off.iter().cloned());
        for bug in &report.known_bugs {
            self.add_occurrences(Occurrences { bug: bug.clone(), runs: 1, seed: report.seed });
        }
    }

    pub(super) fn add(&mut self, other: Scope) {
        match (&mut self.undrawn, other.undrawn) {
            (Some(undrawn), Some(other)) => undrawn.retain(|path, values| {
                values.retain(|value| other.get(path).is_some_and(|others| others.contains(value)));
                !values.is_empty()
            }),
            (undrawn @ None, other) => *undrawn = other,
            (Some(_), None) => {}
        }
        self.untested.extend(other.untested);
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
