//! Errors in the scenario that only show when its servers start: a trial that fails, and servers that do not start.
//!
//! A program that fails before it has been tested may have a bug. But if it does so with every seed, the cause is far
//! more likely a wrong command line, or something that the simulator lacks. That is an error in the scenario.

use seedbed_core::base::{Diagnostic, Failure, FailureKind, OPERATOR, Phase};

use super::judge::Judged;
use super::options::{Capture, Variant, Worker};
use super::prepare::Run;
use super::{Executed, Execution, RunError, Scope};
use crate::system::setup;

/// The number of seeds with which the start must fail. These are always the first ones, so that a long sweep does not
/// sooner or later meet as many failures in a row of a start that fails only at times.
const SEEDS: u64 = 5;

impl Judged<'_> {
    /// The error that this run would be if all seeds ended like it. `None` unless a program has failed in its start.
    pub(super) fn start_error(&self) -> Option<Diagnostic> {
        if let Some(problem) = setup::take_timeout() {
            return Some(problem);
        }
        let (prepared, history) = (&self.ended.prepared, &self.ended.finished.history);
        let Failure { kind, signature, explanation, .. } = self.failures.first()?;
        let is_of_program =
            matches!(kind, FailureKind::Program { .. } | FailureKind::ProgramDeadlock { .. } | FailureKind::NotReady);
        let client = prepared.instance.client_role();
        let has_server = prepared.nodes.iter().any(|node| Some(&node.role) != client.as_ref() && node.role != OPERATOR);
        let has_started = match prepared.run.has_setup() {
            true => history.has_ended_setup(),
            // Without a setup workload, only a success shows that the servers are up.
            false => history.ok_count() > 0 || !prepared.injector.injections().is_empty(),
        };
        if !is_of_program || !has_server || has_started {
            return None;
        }
        let title = format!("the server did not start in any of {SEEDS} attempts with different seeds");
        let next = "`dst replay --kind log` shows all its output, and `--kind syscall` its system calls";
        let failure = format!("{signature} with seed {}: {explanation}", prepared.run.seed);
        let help = [failure].into_iter().chain(setup::hints(explanation)).chain([next.to_owned()]);
        Some(Diagnostic::error(title).key("roles").help(help.collect::<Vec<_>>().join("\n")))
    }
}

impl Run<'_> {
    pub(super) fn has_setup(&self) -> bool {
        self.plan.workloads.iter().any(|workload| workload.phase == Phase::Setup)
    }

    /// Repeats the setup with its trial, if an execution has skipped that and has not passed.
    pub(super) fn make_up_for_trial(&self, executed: &Executed) -> Result<(), RunError> {
        let Executed { report, has_skipped_trial, .. } = executed;
        let is_suspect = report.has_violation() || report.vacuous.is_some();
        // A frozen scenario records a bug, so its trial has succeeded before.
        if *has_skipped_trial && is_suspect && self.plan.frozen.is_none() {
            self.execute_seed(self.seed, Scope::SetupWithTrial)?;
        }
        Ok(())
    }

    /// Returns an error if the start has failed in an execution, and fails with each of the first seeds too.
    pub(super) fn check_start(&self, executed: &Executed) -> Result<(), RunError> {
        let Some(error) = &executed.start_error else { return Ok(()) };
        // A frozen scenario has only one seed, and records a bug.
        if self.plan.frozen.is_some() {
            return Ok(());
        }
        // Seeds that share their setup would all start alike.
        let seeds = (0..SEEDS).map(|nth| nth.saturating_mul(self.plan.run.seeds_per_setup));
        for seed in seeds.filter(|seed| *seed != self.setup_seed()) {
            if self.execute_seed(seed, Scope::Start)?.start_error.is_none() {
                return Ok(());
            }
        }
        Err(self.scenario.system_error(&self.plan, &error.clone().into()).into())
    }

    /// Executes the scenario once more, with the same planted bugs and file system, and with no other option.
    fn execute_seed(&self, seed: u64, scope: Scope) -> Result<Executed, RunError> {
        self.worker.announce_progress();
        let variant =
            Variant { planted: self.variant.planted.clone(), model: self.variant.model, ..Variant::default() };
        let other = Run::plan(self.system, self.scenario, seed, variant, Worker::default())?;
        other.execute(Execution { scope, ..Execution::default() }, Capture::default())
    }
}
