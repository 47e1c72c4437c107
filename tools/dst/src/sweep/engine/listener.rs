//! What a sweep tells its caller while it is under way.

use std::time::Duration;

use anyhow::Result;
use seedbed::Report;
use seedbed::scenario::ScenarioError;

use crate::base::command_line::CommandLine;
use crate::exec::batch::Batch;
use crate::exec::subject::RunSubject;
use crate::sweep::summary::Summary;

/// Shows the progress and the bugs of a sweep, and writes its reports and bundles.
pub(crate) trait Listener {
    /// Begins to show the progress of work with this length, until the gauge is dropped.
    fn gauge(&self, length: u64) -> Box<dyn Gauge + '_>;

    /// Reports a failing run of this host.
    ///
    /// # Errors
    ///
    /// If the run cannot be reported. That ends the sweep.
    fn failed(&self, report: &Report, novelty: Novelty) -> Result<()>;

    /// Reports a new bug that a shard on a cluster has found.
    fn found(&self, signature: &str, seed: u64, replay: &CommandLine);

    /// Reports the error of a scenario that is invalid with one seed. The sweep has ended there.
    fn bad_scenario(&self, error: ScenarioError, seed: u64);

    /// Whether [`Listener::checkpoint`] writes anything. A summary is expensive, and is otherwise not computed.
    fn wants_checkpoints(&self) -> bool;

    /// Saves the bugs of a sweep that has not ended, in case it is killed. With a `batch`, their runs are saved too.
    fn checkpoint(&self, summary: &Summary, subjects: &[RunSubject<'_>], batch: Option<&Batch>);

    /// Whether [`Listener::write_bundles`] writes anything.
    fn wants_bundles(&self) -> bool;

    /// Writes a bundle for each bug, and adds its path or its error to the summary.
    fn write_bundles(&self, summary: &mut Summary, subjects: &[RunSubject<'_>], batch: &Batch);
}

/// Whether a run is the first of its sweep to show its bug.
pub(crate) enum Novelty {
    /// No earlier run has shown the bug. This one is saved, and the command replays it.
    New { replay: CommandLine },
    /// An earlier run has shown it.
    Repeated,
}

/// A progress bar, or occasional lines in a log.
pub trait Gauge {
    /// Updates the display. A progress bar shows `position` and `label`, whereas a log gets `elapsed` and `line`.
    fn show(&mut self, position: u64, label: &str, elapsed: Duration, line: &str);
}
