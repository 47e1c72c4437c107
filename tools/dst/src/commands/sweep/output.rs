//! What a sweep prints and writes while it is under way.

use std::path::PathBuf;

use anyhow::Result;
use clap::Args;
use seedbed::Report;
use seedbed::scenario::ScenarioError;
use serde_json::json;

use crate::base::command_line::CommandLine;
use crate::base::exit::BadScenarios;
use crate::commands::console::Console;
use crate::commands::error;
use crate::commands::progress::{Indicator, MAX_LOG_INTERVAL};
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::exec::worker::death;
use crate::report::sweep::bundles::Bundles;
use crate::report::sweep::{Files, announcement};
use crate::sweep::engine::listener::{Gauge, Listener, Novelty};
use crate::sweep::summary::Summary;

/// The flags for bundles.
#[derive(Debug, Args)]
pub struct BundleFlags {
    /// Write a bundle to DIR for each distinct bug: a directory with the shortest failing run, shrunk and explained.
    /// Replaces that bug's earlier bundle, but keeps files you added or edited
    #[arg(long, value_name = "DIR")]
    bundles: Option<PathBuf>,
    /// Do not shrink the runs that --bundles writes
    #[arg(long, requires = "bundles")]
    no_shrink: bool,
    /// Write bundles only for native systems. Program bundles contain the executables, their output, and the files that
    /// they read, except for private ones
    #[arg(long, requires = "bundles")]
    no_program_bundles: bool,
}

impl BundleFlags {
    /// Creates the directory of the bundles, if they are wanted.
    ///
    /// # Errors
    ///
    /// If the directory is not writable.
    pub fn create(&self) -> Result<Option<Bundles>> {
        let Some(directory) = &self.bundles else { return Ok(None) };
        let bundles = Bundles::create(directory, !self.no_shrink)?;
        Ok(Some(if self.no_program_bundles { bundles.without_programs() } else { bundles }))
    }
}

/// The terminal and the files of a sweep.
pub(super) struct Output<'a> {
    pub console: &'a Console,
    /// Whether each failing run is printed as JSON. Otherwise only new bugs are announced.
    pub json: bool,
    pub files: &'a Files,
    pub bundles: Option<Bundles>,
}

impl Listener for Output<'_> {
    fn gauge(&self, length: u64) -> Box<dyn Gauge + '_> {
        Box::new(Indicator::new(self.console, length, MAX_LOG_INTERVAL))
    }

    fn failed(&self, report: &Report, novelty: Novelty) -> Result<()> {
        if self.json {
            return self.console.json(&failure_line(report, novelty));
        }
        if let (Some(failure), Novelty::New { replay }) = (&report.failure, novelty) {
            self.found(&failure.signature, report.seed, &replay);
        }
        Ok(())
    }

    fn found(&self, signature: &str, seed: u64, replay: &CommandLine) {
        self.console.say(announcement(signature, seed, replay));
    }

    fn bad_scenario(&self, error: ScenarioError, seed: u64) {
        error::print(&BadScenarios::from(error).into(), self.console);
        self.console.say(format!("stopped: the scenario is invalid with seed {seed} (see above)\n"));
    }

    fn wants_checkpoints(&self) -> bool {
        !self.files.is_empty() || self.wants_bundles()
    }

    fn checkpoint(&self, summary: &Summary, subjects: &[RunSubject<'_>], batch: Option<&Batch>) {
        // An error does not end the sweep. If it lasts, the final write reports it.
        let _ = self.files.write(summary);
        let Some(bundles) = &self.bundles else { return };
        for failure in &summary.failures {
            let _ = bundles.write_early(failure, subjects, batch);
        }
    }

    fn wants_bundles(&self) -> bool {
        self.bundles.is_some()
    }

    fn write_bundles(&self, summary: &mut Summary, subjects: &[RunSubject<'_>], batch: &Batch) {
        if let Some(bundles) = &self.bundles {
            bundles.write(summary, subjects, batch);
        }
    }
}

/// A failed run as a line of JSON. Only the first run with each bug is saved, and so has a replay command.
fn failure_line(report: &Report, novelty: Novelty) -> serde_json::Value {
    let replay = if let Novelty::New { replay } = novelty { Some(replay) } else { None };
    let failure = report.failure.as_ref();
    let also: Vec<&str> = report.later_failures.iter().map(|failure| failure.signature.as_str()).collect();
    json!({
        "type": "failure",
        "signature": failure.map(|failure| &failure.signature),
        "identity": failure.map(|failure| &failure.identity),
        "system": report.system,
        "scenario": report.scenario,
        "seed": report.seed,
        "verdict": report.outcome,
        "at_ns": failure.filter(|_| !death::is_death(report)).map(|failure| failure.at_ns),
        "explanation": failure.map(|failure| &failure.explanation),
        "mentions": failure.map(|failure| &failure.mentions),
        "later_failures": also,
        "digest": report.digest,
        "events": report.events,
        "replay": replay,
    })
}
