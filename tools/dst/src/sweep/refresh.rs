//! `dst sweep --refresh`: records the new digests of corpus entries that have drifted.

use std::path::Path;

use super::drift::FurtherSeeds;
use super::summary::Summary;
use crate::catalog::saved;

impl Summary {
    /// Writes the new digests to the files of the drifted runs. A run that no longer has its declared failure keeps
    /// its old digest, and so does one whose further seeds have not passed.
    /// The expectations must have been evaluated.
    pub(crate) fn refresh_digests(&mut self) {
        for drift in std::mem::take(&mut self.drifted) {
            let is_unmet = self.unmet.iter().chain(&self.unenforced).any(|unmet| unmet.scenario == drift.scenario);
            if is_unmet || drift.has_other_bugs || drift.further_seeds != FurtherSeeds::Passed {
                self.drifted.push(drift);
                continue;
            }
            match saved::file::record_digest(Path::new(&drift.scenario), &drift.found) {
                Ok(()) => self.refreshed.push(drift),
                Err(error) => {
                    self.errors.push(format!("{error:#}"));
                    self.drifted.push(drift);
                }
            }
        }
    }
}
