//! Detects the corpus entries that have *drifted*, and checks that their bugs are still absent.
//!
//! A corpus entry is a saved run that once failed, and is kept as a regression test. It has drifted if it passes with
//! another digest than its file records, which almost any change of the code causes. The new run may simply have missed
//! the bug, so a few further seeds [search](retest) for it.
//!
//! An entry may be a frozen or shrunk version of an *original* scenario, which its key `from` names.

use anyhow::Result;
use seedbed::scenario::Replay;
use seedbed::{Outcome, Report};
use serde::{Deserialize, Serialize};

use crate::analysis::rate::MIN_SEEDS;
use crate::analysis::retest::{self, Evidence, Goal, continue_if};
use crate::base::text;
use crate::catalog::registry::Registry;
use crate::catalog::saved::name;
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::capture::Capture;

/// A corpus entry whose run has changed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Drift {
    /// The file of the run.
    pub scenario: String,
    /// The digest in the file.
    pub expected: String,
    /// The digest of the run.
    pub found: String,
    /// Whether it has programs, whose digests differ with every build and between hosts.
    pub has_programs: bool,
    pub further_seeds: FurtherSeeds,
}

/// What the further seeds of a changed entry have shown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FurtherSeeds {
    NotRun,
    Passed,
    Failed { seed: u64, signature: String, replay: String },
    Inconclusive { reason: String },
}

impl Drift {
    /// Returns the drift if the scenario is a saved run, and the report has another digest than its file.
    pub(super) fn detect(subject: &RunSubject<'_>, report: &Report) -> Option<Drift> {
        let record = subject.loaded.saved_run()?;
        let found = name::differing_digest(record, report)?;
        let expected = name::recorded(record)?.to_owned();
        Some(Drift {
            found,
            expected,
            scenario: report.scenario.clone(),
            has_programs: report.has_programs(),
            further_seeds: FurtherSeeds::NotRun,
        })
    }

    /// Runs the further seeds, unless a signal arrives first.
    ///
    /// # Errors
    ///
    /// If the original scenario is invalid, or a run cannot be made.
    pub(super) fn search<'a>(
        &mut self,
        entry: &RunSubject<'a>,
        registry: &'a Registry<'_>,
        batch: &Batch,
    ) -> Result<()> {
        let record = entry.loaded.saved_run().expect("only a saved run drifts");
        let mut bug = record.clone();
        let original = retest::original(&bug, registry)?;
        if original.is_none() && bug.from.is_some() {
            // The names of the faults refer to the original scenario, which no longer exists.
            bug.faults.clear();
        }

        // An entry that has an original was derived from it by freezing, by keeping one request of a test suite, or
        // else by shrinking.
        let is_shrunk = original.is_some() && entry.loaded.frozen().is_none() && bug.request.is_none();

        // First search the original scenario, or the entry's own if there is none. Unpinning removes a fixed schedule,
        // so that the seeds can vary it.
        let loaded = retest::unpinned(original.unwrap_or_else(|| entry.loaded.clone()), registry)?;
        let mut subject = RunSubject { loaded, planted: entry.planted.clone() };

        let mut evidence = Evidence::new(&bug, Goal::AnyFailure);
        search_for_any_failure(&subject, &bug, batch, &mut evidence)?;

        // Then search a shrunk entry itself, which often shows its bug far more frequently than the original. Shrinking
        // has removed settings that other seeds may need to pass, so any other failure is ignored.
        if is_shrunk && evidence.failing.is_none() {
            subject.loaded = retest::unpinned(entry.loaded.clone(), registry)?;
            search_for_bug(&subject, &bug, batch, &mut evidence)?;
        }

        if let Some((report, replay)) = evidence.save_failing(&subject, &*batch.observer) {
            let signature = report.failure.as_ref().expect("the run has failed").signature.clone();
            self.further_seeds = FurtherSeeds::Failed { seed: report.seed, signature, replay };
        } else if !batch.stop.is_interrupted() {
            self.further_seeds = match evidence.why_inconclusive() {
                Some(reason) => FurtherSeeds::Inconclusive { reason },
                None => FurtherSeeds::Passed,
            };
        }
        Ok(())
    }

    /// What has happened, in one line.
    pub(crate) fn explanation(&self) -> String {
        let rest = match &self.further_seeds {
            FurtherSeeds::NotRun => "further seeds have not been run".to_owned(),
            FurtherSeeds::Passed => format!("so do {MIN_SEEDS} further seeds"),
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
    pub(crate) fn refresh_line(&self) -> String {
        format!("{} sweep {} --refresh", text::dst(), text::quoted(&self.scenario))
    }
}

/// Runs the saved seed and [`MIN_SEEDS`] further ones, until one fails.
fn search_for_any_failure(
    subject: &RunSubject<'_>,
    bug: &Replay,
    batch: &Batch,
    evidence: &mut Evidence<'_>,
) -> Result<()> {
    // The saved seed draws the faults of the bug, even if few other seeds do.
    let report = batch.observe(&subject.task(), bug.seed, &Capture::default(), drop)?;
    let flow = evidence.add(Box::new(report));
    if flow.is_break() {
        return Ok(());
    }

    let add_run = |report| {
        evidence.add(report)?;
        continue_if(evidence.runs <= MIN_SEEDS)
    };
    match &bug.request {
        // For a bug of a test suite, only the seeds that inject a fault into the same request are relevant.
        Some(request) => {
            let seeds = retest::seeds_of_request(subject, request, batch)?;
            retest::run_seeds(subject, seeds, batch, add_run)
        }
        None => retest::sample(subject, 0, batch, add_run),
    }
}

/// Runs up to [`MIN_SEEDS`] seeds. Only a run that shows the saved bug is added to the evidence.
fn search_for_bug(subject: &RunSubject<'_>, bug: &Replay, batch: &Batch, evidence: &mut Evidence<'_>) -> Result<()> {
    let mut runs = 0;
    retest::sample(subject, 0, batch, |report| {
        if report.outcome == Outcome::Fail && retest::shows(bug, &report) {
            evidence.add(report)?;
        }
        runs += 1;
        continue_if(runs < MIN_SEEDS)
    })
}
