//! The files of the host on which saved totals depend. The totals are valid only while none of these has changed.

use std::path::{Path, PathBuf};

use seedbed::Report;
use seedbed::host::{HostFiles, Places};
use serde::{Deserialize, Serialize};

use crate::catalog::inputs::{self, changes};

/// The inputs of all runs so far. Their times are left out, since each checkout of a repository changes them.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct UsedFiles(HostFiles);

impl UsedFiles {
    /// Adds the files of a run. A shard on a cluster has none: it runs from copies, whose originals are compared when
    /// it is submitted.
    pub(super) fn add_run(&mut self, report: &Report) {
        if report.has_programs() && !inputs::are_copies() {
            self.0.include(&report.measured.host_files);
            self.0.modified.clear();
            self.0.order.clear();
        }
    }

    /// Adds the files of another shard.
    pub(super) fn add(&mut self, other: UsedFiles) {
        self.0.include(&other.0);
    }

    /// A path that is no longer as the runs have found it.
    pub(super) fn changed(&self) -> Option<PathBuf> {
        changes::since(&self.0, &Places::current().project).into_iter().next().map(|change| change.path)
    }

    /// A file that the runs of both have read, with different contents. Shards may run on different hosts, so a file
    /// that they have only looked up may differ.
    pub(super) fn conflict_with(&self, other: &UsedFiles) -> Option<&Path> {
        let mut read = self.0.contents();
        let conflict = read.find(|(path, hash)| other.0.read.get(*path).is_some_and(|other| other != *hash));
        conflict.map(|(path, _)| path.as_path())
    }
}
