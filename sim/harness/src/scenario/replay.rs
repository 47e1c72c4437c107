//! The table `[replay]`, which makes a scenario a saved run. The comments of its fields become the JSON schema, and the
//! index of keys in the book.

use std::num::NonZeroU64;
use std::ops::RangeInclusive;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::system::Witness;

/// `[replay]`: one run of the scenario. With `digest`, `frozen` or `seeds`, the file is a saved run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Replay {
    /// The format of the saved run. Without this key it is 1.
    pub format: Option<u32>,
    /// The seed of the run.
    pub seed: u64,
    /// The number of seeds that a sweep runs, from `seed` on. With this key, the file is a regression scenario, whose
    /// digest a sweep ignores.
    pub seeds: Option<NonZeroU64>,
    /// The planted bugs to enable.
    #[serde(default)]
    pub planted: Vec<String>,
    /// (Unstable) The world digest of a frozen run. If it is set, the file describes only this run, whatever the seed.
    pub frozen: Option<String>,
    /// The digest of the run. If it is set, a sweep executes this run, and further seeds only if it has changed.
    pub digest: Option<String>,
    /// The version of Seedbed for which the digest holds.
    pub version: Option<String>,
    /// The scenario from which the run was frozen, shrunk or bundled, relative to the project. A search for its bug
    /// uses that scenario, if it exists.
    pub from: Option<String>,
    /// The names of the faults that took effect. A search in which one of them never does is inconclusive.
    #[serde(default)]
    pub faults: Vec<String>,
    /// The signature of the failure that the run had when it was saved.
    pub failure: Option<String>,
    /// The checks, tests, tables and operations by which that failure showed. A search counts only the runs in which
    /// each of them had something to examine.
    #[serde(default)]
    pub witnesses: Vec<Witness>,
    /// How often a sweep had that failure: the number of failing runs, and the number of all runs.
    pub rate: Option<[u64; 2]>,
    /// The signatures of the other failures of that sweep, which a fix of this one need not remove.
    #[serde(default)]
    pub other_failures: Vec<String>,
    /// The request of a test suite at one of whose points the run has failed. A search tries all points of that
    /// request.
    pub request: Option<String>,
    /// For a shrunk run, how often this file had that failure with other seeds, in the form of `rate`.
    pub shrunk_rate: Option<[u64; 2]>,
    /// The fault point of a cluster test at which the run has failed. A search tries it first.
    pub point: Option<PointName>,
    /// The kinds of site at which that test had fault points, such as `message` or `rename`. A search names those that
    /// are gone.
    #[serde(default)]
    pub sites: Vec<String>,
    /// (Unstable) The spin loops of the run. A replay would otherwise take `--timeout` to find each of them again.
    #[serde(default)]
    pub spin_loops: Vec<String>,
    /// The other scenarios in which that sweep had the same bug. A search tries a sample of each.
    #[serde(default)]
    pub also_in: Vec<Sighting>,
}

/// What a sweep has seen of a bug in one scenario. The keys mean the same as in `[replay]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Sighting {
    /// The file, relative to the project.
    pub scenario: String,
    /// The number of its runs that had the bug, and the number of all its runs.
    pub rate: Option<[u64; 2]>,
    /// The faults that took effect in all runs with the bug.
    #[serde(default)]
    pub faults: Vec<String>,
    /// The request of a test suite at one of whose points the bug has occurred.
    pub request: Option<String>,
    /// The signatures of its other failures.
    #[serde(default)]
    pub other_failures: Vec<String>,
}

/// Identifies a fault point of a cluster test. Unlike the number of the point, it survives most edits of the code.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PointName {
    /// The fault and its site, in words.
    pub what: String,
    /// Its position among the points with the same words, in the order of the run, from 1.
    pub nth: u64,
}

impl Replay {
    /// The format in which runs are saved. Format 2 has added `version`, format 3 `also_in`, and format 4 `seeds` and
    /// the faults of cluster tests.
    pub const FORMAT: u32 = 4;

    /// The directory in which a project keeps its saved runs, and in which tests look for regression scenarios.
    pub const CORPUS: &str = "seeds";

    /// The seeds that a sweep runs if this is a saved run.
    pub fn own_seeds(&self) -> RangeInclusive<u64> {
        let further = self.seeds.filter(|_| self.is_regression()).map_or(0, |seeds| seeds.get() - 1);
        self.seed..=self.seed.saturating_add(further)
    }

    /// Whether the table records what its run did, so that a replay can be compared with it.
    pub fn is_saved_run(&self) -> bool {
        self.frozen.is_some() || self.digest.is_some() || self.seeds.is_some()
    }

    /// Whether the file is a regression scenario, which guards against its bug with several seeds.
    pub fn is_regression(&self) -> bool {
        self.seeds.is_some() && self.frozen.is_none()
    }
}
