//! Detects the corpus entries that have *drifted*.
//!
//! A corpus entry is a saved run that once failed, and is kept as a regression test. It has drifted if it passes with
//! another digest than its file records, which almost any change of the code causes. The new run may simply have missed
//! the bug, so further seeds [search](super::retest::corpus) for it.

use seedbed::Report;
use serde::{Deserialize, Serialize};

use crate::analysis::rate;
use crate::base::command_line::CommandLine;
use crate::base::text;
use crate::catalog::saved::name;
use crate::exec::subject::RunSubject;

/// A corpus entry whose run has changed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Drift {
    /// The file of the run.
    pub scenario: String,
    /// The digest in the file.
    pub expected: String,
    /// The digest of the run.
    pub found: String,
    /// Whether it has programs, whose digests differ with every build and between hosts.
    pub has_programs: bool,
    /// Whether the sweep has planted further bugs. The digest is then that of another run, and must not be recorded.
    pub has_other_bugs: bool,
    pub further_seeds: FurtherSeeds,
    /// The number of these seeds that could have shown the bug, and have passed.
    pub passed_seeds: u64,
    /// The number of independent chances that the bug has had in them.
    pub trials: u64,
}

/// What the further seeds of a changed entry have shown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FurtherSeeds {
    NotRun,
    Passed,
    Failed { seed: u64, signature: String, replay: CommandLine },
    Inconclusive { reason: String },
}

impl Drift {
    /// Returns the drift if the scenario is a saved run, and the report has another digest than its file.
    pub(super) fn detect(subject: &RunSubject<'_>, report: &Report) -> Option<Drift> {
        // A regression scenario has had all its seeds anyway.
        let record = subject.loaded.saved_run().filter(|record| !record.is_regression())?;
        let found = name::differing_digest(record, report)?;
        let expected = name::recorded(record)?.to_owned();
        Some(Drift {
            found,
            expected,
            scenario: report.scenario.clone(),
            has_programs: report.has_programs(),
            has_other_bugs: record.planted != subject.planted,
            further_seeds: FurtherSeeds::NotRun,
            passed_seeds: 0,
            trials: 0,
        })
    }

    /// What has happened, in one line.
    pub(crate) fn explanation(&self) -> String {
        let rest = match &self.further_seeds {
            FurtherSeeds::NotRun => "further seeds have not been run".to_owned(),
            FurtherSeeds::Passed => {
                let seeds = self.passed_seeds;
                format!("so do {seeds} further seeds, which puts its bug below {}", rate::upper_bound(self.trials))
            }
            FurtherSeeds::Failed { seed, signature, .. } => {
                format!("seed {seed} fails with {}", text::signature(signature))
            }
            FurtherSeeds::Inconclusive { reason } => reason.clone(),
        };
        format!(
            "its run has changed (the digest was {:.8}, and is {:.8}), and passes; {rest}",
            self.expected, self.found
        )
    }

    /// The command that records the new digest.
    pub(crate) fn refresh_line(&self) -> CommandLine {
        CommandLine::new("sweep", &self.scenario).word("--refresh")
    }
}
