//! The [corpus entries](crate::catalog::kept_run) of a sweep that pass, but with another digest than their files
//! record.

use serde::Serialize;

use crate::base::text;

/// A corpus entry whose run has changed, so that it may no longer test what it was kept for.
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
