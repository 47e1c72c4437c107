//! Groups the records of sweeps by commit, and sorts the commits by time.

use std::collections::{BTreeMap, BTreeSet};

use check::sort;
use serde::Serialize;

use super::record::{Metrics, Record, System};

/// The sweeps of one commit. If the commit is unknown or has uncommitted changes, each build counts as a commit of
/// its own.
#[derive(Debug)]
pub(crate) struct Commit {
    pub id: CommitId,
    /// In the order in which they began. There is at least one.
    pub sweeps: Vec<Record>,
}

/// Names a commit. JSON has only the hash.
#[derive(Clone, Debug, Serialize)]
#[serde(transparent)]
pub struct CommitId {
    /// As in [`Revision`](crate::base::build::Revision).
    pub hash: String,
    /// When it was committed, or else first swept, in seconds since 1970.
    #[serde(skip)]
    pub time: u64,
    /// Its position among the commits, from the oldest.
    #[serde(skip)]
    pub index: usize,
}

/// Groups the records by commit, the oldest first.
pub(crate) fn ordered(mut records: Vec<Record>) -> Vec<Commit> {
    sort::by(&mut records, |a, b| (a.began_ms, &a.sweep).cmp(&(b.began_ms, &b.sweep)));
    let mut groups: BTreeMap<_, Vec<Record>> = BTreeMap::new();
    for record in records {
        let build = (!record.revision.is_clean()).then(|| record.executable.clone());
        groups.entry((record.revision.commit.clone(), build)).or_default().push(record);
    }

    let commit = |((hash, _), sweeps): (_, Vec<Record>)| {
        let time = sweeps.iter().find_map(|sweep| sweep.revision.committed).unwrap_or(sweeps[0].began_ms / 1000);
        Commit { id: CommitId { hash, time, index: 0 }, sweeps }
    };
    let mut commits: Vec<Commit> = groups.into_iter().map(commit).collect();

    // The builds of one commit, clean or dirty, stay together. The one that was swept last is the current one.
    let base = |commit: &Commit| commit.id.hash.trim_end_matches("-dirty").to_owned();
    let mut first_swept = BTreeMap::new();
    for commit in &commits {
        let first = first_swept.entry(base(commit)).or_insert(u64::MAX);
        *first = commit.sweeps[0].began_ms.min(*first);
    }
    let last_swept = |commit: &Commit| commit.sweeps[commit.sweeps.len() - 1].began_ms;
    commits.sort_by_cached_key(|commit| (commit.id.time, first_swept[&base(commit)], last_swept(commit)));
    for (index, commit) in commits.iter_mut().enumerate() {
        commit.id.index = index;
    }
    commits
}

/// One system in all sweeps of one commit.
#[derive(Clone, Copy, Debug, Serialize)]
pub(crate) struct Measured {
    pub runs: u64,
    /// The metrics of its largest sweep. Sweeps without planted bugs take precedence.
    #[serde(flatten)]
    pub metrics: Metrics,
}

impl Commit {
    /// The sweeps of this commit that include a system, each with its results for that system.
    pub(crate) fn of<'a>(&'a self, system: &'a str) -> impl DoubleEndedIterator<Item = (&'a Record, &'a System)> {
        self.sweeps.iter().filter_map(move |sweep| Some((sweep, sweep.systems.get(system)?)))
    }

    /// The numbers of each system that was swept.
    pub(crate) fn measured(&self) -> BTreeMap<&str, Measured> {
        let measure = |name: &str| {
            let runs = self.of(name).map(|(_, system)| system.runs()).sum();
            let (_, largest) = self.of(name).max_by_key(|(sweep, system)| (sweep.planted.is_empty(), system.runs()))?;
            Some(Measured { runs, metrics: largest.metrics })
        };
        let names: BTreeSet<&String> = self.sweeps.iter().flat_map(|sweep| sweep.systems.keys()).collect();
        names.into_iter().filter_map(|name| Some((name.as_str(), measure(name)?))).collect()
    }
}
