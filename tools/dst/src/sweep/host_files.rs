//! The files of the host on which saved totals depend. The totals are valid only while none of these has changed.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use check::sort;
use seedbed::Report;
use seedbed::host::{Executables, HostFiles};
use serde::{Deserialize, Serialize};

use crate::catalog::executables::{DIRECTORY, hash_of};

/// What a run has learnt about a path.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Aspect {
    /// The contents of a file.
    Contents,
    /// Whether it exists, and its mode, its length or the target of its link. Times are left out, since each checkout
    /// of a repository changes them.
    Status,
    /// The names in a directory.
    Entries,
}

impl Aspect {
    /// Describes this aspect of a path as it is now. Returns `None` if the path cannot be read.
    fn of(self, path: &Path) -> Option<String> {
        let path = Executables::provided().directory.join(path);
        Some(match self {
            Aspect::Contents => hash_of(&path).ok()?,
            Aspect::Status => {
                let status = fs::metadata(&path).ok().map(|it| (it.mode(), it.is_file().then_some(it.len())));
                format!("{status:?} {:?}", fs::read_link(&path).ok())
            }
            Aspect::Entries => {
                let mut names = Vec::from_iter(fs::read_dir(path).ok()?.flatten().map(|entry| entry.file_name()));
                sort::ascending(&mut names);
                format!("{names:?}")
            }
        })
    }
}

/// The state of each path when a run first used it.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct UsedFiles(BTreeMap<(PathBuf, Aspect), Option<String>>);

impl UsedFiles {
    /// Adds the files of a run. A shard on a cluster has none: it runs from copies, whose originals are compared when
    /// it is submitted.
    pub(super) fn add_run(&mut self, report: &Report) {
        if !report.has_programs() || Executables::provided().root.is_some() {
            return;
        }
        let read = &report.programs.files.read;
        for (path, hash) in read.iter().filter(|(_, hash)| *hash != DIRECTORY) {
            self.0.entry((path.clone(), Aspect::Contents)).or_insert_with(|| Some(hash.clone()));
        }
        let HostFiles { unread, links, absent, listed, .. } = &report.measured.looked_up;
        let found = read.keys().chain(unread.keys()).chain(links.keys()).chain(absent);
        let found = found.map(|path| (path, Aspect::Status));
        for (path, aspect) in found.chain(listed.iter().map(|path| (path, Aspect::Entries))) {
            self.0.entry((path.clone(), aspect)).or_insert_with(|| aspect.of(path));
        }
    }

    /// Adds the files of another shard.
    pub(super) fn add(&mut self, other: UsedFiles) {
        self.0.extend(other.0);
    }

    /// A path that is no longer as the runs have found it.
    pub(super) fn changed(&self) -> Option<&Path> {
        let mut changed = self.0.iter().filter(|((path, aspect), state)| aspect.of(path) != **state);
        changed.next().map(|((path, _), _)| path.as_path())
    }

    /// A file that the runs of both have read, with different contents. Shards may run on different hosts, so a file
    /// that they have only looked up may differ.
    pub(super) fn conflict_with(&self, other: &UsedFiles) -> Option<&Path> {
        let mut read = self.0.iter().filter(|((_, aspect), _)| *aspect == Aspect::Contents);
        let conflict = read.find(|(key, hash)| other.0.get(key).is_some_and(|other| other != *hash));
        conflict.map(|((path, _), _)| path.as_path())
    }
}
