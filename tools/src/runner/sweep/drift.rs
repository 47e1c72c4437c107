//! The [kept runs](crate::runner::kept_run) of a sweep that pass, but with another digest than their files record.

use std::path::Path;

use serde::Serialize;

use super::summary::Summary;
use crate::base::text;
use crate::runner::kept_run;

/// A kept run that has become another execution, and so may no longer test what it was kept for.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Drift {
    /// The file of the run.
    pub scenario: String,
    /// The digest in the file.
    pub expected: String,
    /// The digest of the run.
    pub found: String,
}

impl Drift {
    /// Both digests, in one line.
    pub(crate) fn explanation(&self) -> String {
        format!("expected the digest {}, found {}", self.expected, self.found)
    }

    /// The command that records the new digest.
    pub(crate) fn refresh_line(&self) -> String {
        format!("{} sweep {} --refresh", text::dst(), text::quoted(&self.scenario))
    }
}

impl Summary {
    /// Writes the new digests to the files of the drifted runs. A run that no longer has its declared failure keeps
    /// its old digest. The expectations must have been judged.
    pub(crate) fn refresh_digests(&mut self) {
        for drift in std::mem::take(&mut self.drifted) {
            if self.unmet.iter().chain(&self.not_yet).any(|unmet| unmet.scenario == drift.scenario) {
                self.drifted.push(drift);
                continue;
            }
            match kept_run::record_digest(Path::new(&drift.scenario), &drift.found) {
                Ok(()) => self.refreshed.push(drift),
                Err(error) => {
                    self.errors.push(format!("{error:#}"));
                    self.drifted.push(drift);
                }
            }
        }
    }
}
