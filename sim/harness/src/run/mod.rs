//! Runs a scenario with a seed, and produces a report.
//!
//! A run has four stages, with a value between each two:
//!
//! | stage | result | |
//! |---|---|---|
//! | `prepare` | `Prepared` | checks the plan against the system; adds nodes, oracles and the `injector` to the world |
//! | `phases` | `Ended` | runs workloads and faults, with `interim` checks; drops all code under test, and opens the crash `images` |
//! | `judge` | `Judged` | applies the checks and the scenario's expectations, and notices a `vacuous` run |
//! | `report` | [`Report`] | adds digest and frozen scenario |
//!
//! A run that restarts a node on its crash images goes through these stages once more for each image.

mod availability;
mod clients;
mod images;
pub(crate) mod injector;
mod interim;
mod judge;
mod liveness;
mod phases;
mod prepare;
pub(crate) mod report;
pub(crate) mod reseed;
pub(crate) mod timeline;
pub(crate) mod vacuous;
mod warnings;

use images::restart::{Noted, Restart};
use prepare::Run;
use report::Report;
use reseed::Reseed;
use seedbed_core::api::history;
use seedbed_core::base::Phase;
use seedbed_core::boundary::{self, HarnessError};
use seedbed_core::devices::disk::FileSystem;
use seedbed_core::trace::Recorder;
use seedbed_core::world::{self, Config};
use seedbed_linux::program::ExecutableError;

use crate::scenario::{self, Scenario, ScenarioError};
use crate::system::DynSystem;

/// The options of a run besides scenario and seed. Construct it with `..RunOptions::default()`, since options will be
/// added.
#[derive(Default)]
pub struct RunOptions {
    /// Planted bugs to switch on.
    pub planted: Vec<String>,
    /// The only checks and invariants that are on; all of them if the list is empty. `always` stands for all
    /// assertions.
    pub checks: Vec<String>,
    /// Gets the trace. The digest is the same with and without a recorder.
    pub recorder: Option<Recorder>,
    /// Whether to fill in [`Report::frozen`].
    pub freeze: bool,
    /// Whether to fill in [`Report::history`].
    pub history: bool,
    /// Gets the history once the clients are done, before any check runs, since a check may crash the process.
    pub on_history: Option<HistorySink>,
    /// Whether to measure [`Report::coverage`].
    pub coverage: bool,
    /// Reseeds the run from a point in time on.
    pub reseed: Option<Reseed>,
    /// The file system of all disks, in place of `[disk] model`.
    pub model: Option<FileSystem>,
    /// Whether each loss of power, and each crash image, keeps all unsynced data. A failure that occurs even so does
    /// not depend on what a file system loses.
    pub lossless: bool,
    /// Called before each crash image is opened, so that a watchdog can tell many images from a hang. It may be called
    /// inside the simulator, and must do no I/O.
    pub on_image: Option<fn()>,
    #[doc(hidden)]
    pub non_exhaustive: (),
}

/// Gets the client operations of a run.
type HistorySink = Box<dyn FnOnce(Vec<history::Line>) + Send>;

/// Why there is no report.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum RunError {
    /// The scenario is invalid.
    #[error(transparent)]
    Scenario(#[from] Box<ScenarioError>),
    /// An executable of the system cannot be built, found or loaded.
    #[error(transparent)]
    Executable(#[from] ExecutableError),
    /// The harness itself failed.
    #[error(transparent)]
    Harness(#[from] HarnessError),
}

impl From<ScenarioError> for RunError {
    fn from(error: ScenarioError) -> Self {
        RunError::Scenario(Box::new(error))
    }
}

/// Runs a scenario with a seed. A frozen scenario brings its own seed and planted bugs, which take precedence.
pub fn run(system: &dyn DynSystem, scenario: &Scenario, seed: u64, options: RunOptions) -> Result<Report, RunError> {
    let mut run = Run::new(system, scenario, seed, options.planted.clone())?;
    run.plan.disk.model = options.model.unwrap_or(run.plan.disk.model);
    if run.plan.images.as_ref().is_some_and(|images| images.of.is_none()) {
        return run.restart_on_images(options);
    }
    Ok(run.execute(None, None, options)?.0)
}

impl Run<'_> {
    /// Executes the run once, up to the beginning of the phase `end` if there is one.
    fn execute(
        &self,
        end: Option<Phase>,
        restart: Option<Restart<'_>>,
        options: RunOptions,
    ) -> Result<(Report, Noted), RunError> {
        let RunOptions { checks, recorder, freeze, history, on_history, coverage, reseed, on_image, .. } = options;
        self.description.executables.iter().try_for_each(|executable| executable.prepare().map(drop))?;
        let _held = self.before()?;
        let subscriber = recorder.is_some().then(world::log::subscriber);
        boundary::enter(Config { lossless: options.lossless, ..self.world(checks, recorder) }, || {
            let _logging = subscriber.as_ref().map(tracing::dispatcher::set_default);
            let mut ended = self.prepare(reseed, coverage, restart.map(|restart| restart.loss))?.execute(end)?;
            ended.open_images(on_image);
            let noted = ended.note_images();
            if let Some(sink) = on_history {
                sink(ended.history());
            }
            let judged = ended.judge();
            let frozen = freeze.then(|| judged.freeze(restart.map(|restart| restart.faults)));
            let history = history.then(|| judged.ended.history());
            let mut report = Report { frozen, history, ..judged.report() };
            restart.inspect(|restart| restart.loss.name_in(&mut report));
            Ok((report, noted))
        })?
    }
}

/// Checks a scenario against its system, without running it: parameters, arguments of workloads, and the system's
/// names.
///
/// # Errors
///
/// All mistakes found with each alternative of each draw, and with some seeds. A rare alternative of a very large
/// `one_of` may still be wrong: [`run()`] reports it for the seed that draws it.
pub fn validate(system: &dyn DynSystem, scenario: &Scenario) -> Result<(), ScenarioError> {
    let findings = scenario::examine(scenario.draft(), Some(system)).findings;
    if findings.has_errors() { Err(findings) } else { Ok(()) }
}
