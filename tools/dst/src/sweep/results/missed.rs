//! The notes of shards that have stopped because a file was not copied for them.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use super::SweepDirectory;
use crate::base::files;

/// A run that has read a file of which the shards have no copy.
#[derive(Serialize, Deserialize)]
pub(crate) struct Missed {
    /// The index of the scenario.
    pub scenario: usize,
    pub seed: u64,
    pub file: PathBuf,
}

impl SweepDirectory {
    fn note(&self, index: u64) -> PathBuf {
        self.path.join(format!("{index}.missed"))
    }

    /// Leaves the note of a shard for the next submission.
    ///
    /// # Errors
    ///
    /// If it cannot be written.
    pub(crate) fn save_missed(&self, index: u64, missed: &Missed) -> Result<()> {
        let note = self.note(index);
        files::replace(&note, serde_json::to_string(missed)?)
            .with_context(|| format!("cannot write `{}`", note.display()))
    }

    /// The notes of all shards.
    pub(crate) fn missed(&self) -> Vec<Missed> {
        let read = |index| serde_json::from_slice(&fs::read(self.note(index)).ok()?).ok();
        self.begun().into_iter().filter_map(read).collect()
    }

    /// Removes the notes. Errors are ignored, since a leftover note costs at most one run at the next submission.
    pub(crate) fn forget_missed(&self) {
        for index in self.begun() {
            let _ = fs::remove_file(self.note(index));
        }
    }
}
