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
//! A run that restarts a node on its crash images goes through these stages once more for each image. A run in
//! which a server does not `start` tries further seeds, to tell a bug from an error in the scenario. In a worker,
//! `snapshots` save runs of programs the part that they have in common with an earlier one.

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
pub(crate) mod snapshots;
mod start;
pub(crate) mod timeline;
pub(crate) mod vacuous;
mod warnings;

use std::sync::Arc;
use std::time::Duration;

use images::restart::{Noted, Restart, Strike};
use prepare::Run;
use report::Report;
use reseed::Reseed;
use seedbed_core::api::history;
use seedbed_core::boundary::{self, HarnessError};
use seedbed_core::devices::disk::FileSystem;
use seedbed_core::trace::Recorder;
use seedbed_core::world::{self, Config};
use seedbed_linux::program::{CodeMeter, ExecutableError};

use snapshots::{Beginning, Origin, Snapshots};

use crate::scenario::{self, Scenario, ScenarioError};
use crate::system::{self, DynSystem};

/// The options of a run, other than the scenario and the seed. Construct the value with `..RunOptions::default()`,
/// because later versions may add options.
#[derive(Default)]
pub struct RunOptions {
    /// The planted bugs to enable.
    pub planted: Vec<String>,
    /// The checks and invariants to enable. If the list is empty, all are enabled. The name `always` stands for all
    /// assertions.
    pub checks: Vec<String>,
    /// Receives the trace. A recorder does not change the digest.
    pub recorder: Option<Recorder>,
    /// Whether to fill in [`Report::frozen`].
    pub freeze: bool,
    /// Whether to fill in [`Report::history`].
    pub history: bool,
    /// Receives the history when the clients have finished. It is called before any check runs, because a check may
    /// crash the process.
    pub on_history: Option<HistorySink>,
    /// Whether to measure [`Report::coverage`].
    pub coverage: bool,
    /// Measures the code coverage of the executables, for [`Report::reached_code`]. It does not change the digest.
    pub code_meter: Option<Arc<CodeMeter>>,
    /// Switches to another seed at a given moment of the run.
    pub reseed: Option<Reseed>,
    /// The file system model for all disks. It overrides `model` in `[disk]`.
    pub model: Option<FileSystem>,
    /// Whether every power loss and every crash image keeps all unsynced data. A failure that still occurs does not
    /// depend on what a file system loses.
    pub lossless: bool,
    /// Called before each crash image is opened, and before a failed start is tried with another seed, so that a
    /// watchdog can distinguish a long series of these from a hang. It may be called inside the simulator, and must not
    /// perform I/O.
    pub on_image: Option<fn()>,
    /// Lets runs of programs continue from forks of this process, which does not change their reports.
    #[doc(hidden)]
    pub snapshots: Option<Arc<Snapshots>>,
    #[doc(hidden)]
    pub non_exhaustive: (),
}

/// Gets the client operations of a run.
type HistorySink = Box<dyn FnOnce(Vec<history::Line>) + Send>;

/// The reason why a run produced no report.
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
    /// The worker's parent no longer needs the run.
    #[doc(hidden)]
    #[error("the run was cancelled")]
    Cancelled,
}

impl From<ScenarioError> for RunError {
    fn from(error: ScenarioError) -> Self {
        RunError::Scenario(Box::new(error))
    }
}

/// Runs a scenario with a seed, and returns the report.
///
/// A frozen scenario always runs with its own seed, and enables its own planted bugs in addition to those in `options`.
///
/// # Errors
///
/// Besides an invalid file, a server that does not start is an error in the scenario: a program fails before the setup
/// is complete, with this seed and with each of the seeds 0 to 4. If one of them starts, the failure is reported as a
/// bug.
pub fn run(system: &dyn DynSystem, scenario: &Scenario, seed: u64, options: RunOptions) -> Result<Report, RunError> {
    let mut run = Run::new(system, scenario, seed, options.planted.clone())?;
    run.plan.disk.model = options.model.unwrap_or(run.plan.disk.model);
    run.code_meter.clone_from(&options.code_meter);
    let on_execution = options.on_image;
    let mut report = match options.snapshots.as_ref().filter(|_| run.can_fork(&options)) {
        _ if run.plan.images.as_ref().is_some_and(|images| images.of.is_none()) => run.restart_on_images(options)?,
        None => run.execute(Execution::default(), options)?.0,
        Some(snapshots) => match snapshots.begin(&run, &options)? {
            Beginning::Continued(report) => *report,
            Beginning::Booted(snapshot) => run.execute(Execution { snapshot, ..Execution::default() }, options)?.0,
        },
    };
    report.reached_code = run.code_meter.as_deref().map(CodeMeter::reached).unwrap_or_default();
    // A frozen scenario records a bug, so its trial has succeeded before.
    let is_suspect = report.violations().next().is_some() || report.vacuous.is_some();
    if report.has_skipped_trial && is_suspect && run.plan.frozen.is_none() {
        on_execution.inspect(|on_execution| on_execution());
        run.requires_trial = true;
        run.execute(Execution::of_setup(), RunOptions::default())?;
    }
    match report.start_error.take() {
        Some(error) if run.never_starts(on_execution)? => Err(scenario.system_error(&run.plan, &error.into()).into()),
        _ => Ok(report),
    }
}

/// How one execution of a run differs from the whole run.
#[derive(Default)]
struct Execution<'a> {
    /// Whether it ends at the beginning of the main phase.
    is_only_setup: bool,
    /// The crash images on which it restarts a node.
    restart: Option<Restart<'a>>,
    /// The snapshot that it leaves.
    snapshot: Option<Origin>,
}

impl Execution<'_> {
    fn of_setup() -> Self {
        Execution { is_only_setup: true, ..Execution::default() }
    }
}

impl Run<'_> {
    /// Executes the run once.
    fn execute(&self, execution: Execution<'_>, options: RunOptions) -> Result<(Report, Noted), RunError> {
        let Execution { is_only_setup, restart, snapshot } = execution;
        let snapshots = options.snapshots;
        let RunOptions { checks, recorder, freeze, history, on_history, coverage, reseed, on_image, .. } = options;
        self.description.executables.iter().try_for_each(|executable| executable.prepare().map(drop))?;
        let _held = self.before()?;
        let subscriber = recorder.is_some().then(world::log::subscriber);
        boundary::enter(Config { lossless: options.lossless, ..self.world(checks, recorder) }, || {
            let _logging = subscriber.as_ref().map(tracing::dispatcher::set_default);
            world::with(|world| world.host.code_meter.clone_from(&self.code_meter));
            if self.requires_trial {
                system::setup::require_trial();
            }
            let watch = snapshot.as_ref().map(Origin::watch).unwrap_or_default();
            if let (Some(snapshots), Some(origin)) = (&snapshots, snapshot) {
                snapshots::take_at(snapshots.clone(), origin);
            }
            let strike: Option<Strike> = restart.as_ref().map(|restart| restart.strike.clone());
            let mut ended = self.prepare(reseed, coverage, strike, watch)?.execute(is_only_setup)?;
            ended.open_images(on_image);
            let noted = ended.note_images();
            if let Some(sink) = on_history {
                sink(ended.history());
            }
            let judged = ended.judge();
            let frozen = freeze.then(|| judged.freeze(restart.map(|restart| restart.faults)));
            let history = history.then(|| judged.ended.history());
            let start_error = judged.start_error();
            let loss = judged.ended.prepared.loss().cloned();
            let setup_cpu = snapshots.map_or(Duration::ZERO, |_| judged.ended.prepared.setup_cpu);
            let mut report = Report { frozen, history, start_error, setup_cpu, ..judged.report() };
            loss.inspect(|loss| loss.name_in(&mut report));
            snapshots::end_if_child(&report);
            Ok((report, noted))
        })?
    }
}

/// Validates a scenario against its system without running it. This checks the parameters, the arguments of workloads,
/// and all names that the system defines.
///
/// # Errors
///
/// Returns all errors that were found by trying each alternative of each draw, and a number of seeds. An invalid
/// alternative of a very large `one_of` may be missed. In that case, [`run()`] reports it for the seed that draws it.
pub fn validate(system: &dyn DynSystem, scenario: &Scenario) -> Result<(), ScenarioError> {
    let findings = scenario::examine(scenario.draft(), Some(system)).findings;
    if findings.has_errors() { Err(findings) } else { Ok(()) }
}
