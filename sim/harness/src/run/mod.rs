//! Runs a scenario with a seed, and produces a report.
//!
//! [`run()`] plans the run, and executes it. An execution has four stages, with a value between each two:
//!
//! | stage | result | |
//! |---|---|---|
//! | `prepare` | `Prepared` | checks the plan against the system; adds nodes, oracles and the `injector` to the world |
//! | `phases` | `Ended` | runs workloads, faults and `interim` checks; drops all code; opens the crash states |
//! | `judge` | `Judged` | applies the checks, the expectations and the `windows`, and notices a `vacuous` run |
//! | `report` | [`Report`] | adds the digest, the `obligations` and `witnesses`, and what the `options` ask for |
//!
//! Most runs consist of one such execution. These modules handle the exceptions:
//!
//! - [`forks`] has every way to fork, branch or enumerate a run.
//! - `start` repeats the setup of a failed run with other seeds, to tell a bug from an error in the scenario.
//! - `failpoints` draws the failpoints and the knobs in the code of a cluster test.

mod clients;
pub mod control;
mod ended;
pub mod failpoints;
pub(crate) mod forks;
pub(crate) mod injector;
mod interim;
mod judge;
mod known;
mod liveness;
pub(crate) mod obligations;
mod open_loop;
pub(crate) mod options;
mod phases;
mod prepare;
pub(crate) mod report;
mod start;
pub(crate) mod timeline;
pub(crate) mod vacuous;
mod warnings;
mod windows;
mod witnesses;

use forks::crash_states::restart::{Noted, Restart};
use forks::snapshots::{self, Beginning, Origin};
use options::{Capture, RunOptions};
use prepare::Run;
use report::Report;
use seedbed_core::base::Diagnostic;
use seedbed_core::boundary::{self, HarnessError};
use seedbed_core::programs::ExecutableError;
use seedbed_core::trace::Kind;
use seedbed_core::world;
use serde::{Deserialize, Serialize};

use crate::scenario::{self, Scenario, ScenarioError};
use crate::system::DynSystem;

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
    let RunOptions { variant, capture, worker } = options;
    let run = Run::plan(system, scenario, seed, variant, worker)?;

    let executed = if run.restarts_on_crash_states() {
        run.execute_for_each_crash_state(capture)?
    } else {
        match run.try_snapshot(&capture)? {
            Beginning::Continued(executed) => *executed,
            Beginning::Booted(snapshot) => run.execute(Execution { snapshot, ..Execution::default() }, capture)?,
        }
    };

    // What looks like a bug may be an error in the scenario.
    run.check_start(&executed)?;

    let mut report = executed.report;
    report.count_expected_failures();
    if let Some(meter) = &run.worker.code_meter {
        report.measured.code = meter.reached();
    }
    Ok(report)
}

impl Run<'_> {
    /// Executes the run once, in a new world on a thread of its own.
    fn execute(&self, execution: Execution<'_>, mut capture: Capture) -> Result<Executed, RunError> {
        for executable in &self.description.executables {
            executable.prepare()?;
        }
        // The system may need resources that live as long as the execution.
        let _resources = self.before_run()?;
        // A subscriber makes the code evaluate the arguments of its logs, which may change the run.
        let wants_logs = capture.recorder.as_ref().is_some_and(|recorder| recorder.wants(Kind::Log));
        let subscriber = wants_logs.then(world::log::subscriber);

        boundary::enter(self.world(capture.recorder.take()), || {
            let _logging = subscriber.as_ref().map(tracing::dispatcher::set_default);
            let prepared = self.prepare(&execution)?;
            prepared.injector.notes_selectors.set(capture.freeze);
            if let Some(request) = capture.branch.take() {
                prepared.branch(request)?;
                // A branch has left its scenario, so there is nothing to report.
                return Err(RunError::Cancelled);
            }

            let mut ended = prepared.run_phases(execution.scope)?;
            ended.open_crash_states();
            let noted = ended.note_crash_states();
            if let Some(sink) = capture.on_history.take() {
                sink(ended.history(), crate::system::recording::for_export());
            }

            let judged = ended.judge();

            let executed = judged.conclude(&execution, &capture, noted);
            // If this process is a fork of a worker, it sends the result there and exits.
            Ok(snapshots::end_if_child(executed))
        })?
    }
}

/// How one execution of a run differs from the whole run.
#[derive(Default)]
struct Execution<'a> {
    scope: Scope,
    /// The power loss, if the execution restarts a node on a crash state.
    restart: Option<Restart<'a>>,
    /// The snapshot that the execution is to leave for later runs.
    snapshot: Option<Origin>,
}

/// The phases of an execution.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Scope {
    #[default]
    AllPhases,
    /// The phases that show whether the servers start: the setup if it has a workload, and otherwise all.
    Start,
    /// The same, but the setup must not [skip its smoke test](crate::system::skip_smoke_test).
    StartWithSmokeTest,
}

/// The result of one execution: its report, and what decides whether others must follow.
#[derive(Serialize, Deserialize)]
struct Executed {
    report: Report,
    /// Whether the setup has [skipped its smoke test](crate::system::skip_smoke_test).
    has_skipped_smoke_test: bool,
    /// The error that takes the place of the report if the server does not start with other seeds either.
    #[serde(skip)]
    start_error: Option<Diagnostic>,
    /// The crash states on which a node is to be restarted.
    #[serde(skip)]
    noted: Noted,
}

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
    /// The worker's parent no longer needs the run, or it has ended on a branch.
    #[doc(hidden)]
    #[error("the run was cancelled")]
    Cancelled,
}

impl From<ScenarioError> for RunError {
    fn from(error: ScenarioError) -> Self {
        RunError::Scenario(Box::new(error))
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
