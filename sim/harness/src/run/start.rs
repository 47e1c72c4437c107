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
        let prepared = &self.ended.prepared;
        let history = &self.ended.finished.history;
        let Failure { kind, signature, explanation, .. } = self.failures.first()?;
        let is_of_program =
            matches!(kind, FailureKind::Program { .. } | FailureKind::ProgramDeadlock { .. } | FailureKind::NotReady);
        let client = prepared.instance.client_role();
        // A node that a cluster test has added is no mistake in the scenario.
        let has_server =
            prepared.instance.nodes().iter().any(|node| Some(&node.role) != client.as_ref() && node.role != OPERATOR);
        let has_started = match prepared.run.has_setup() {
            // A program that fails after an operation of the trial has succeeded has a bug.
            true => history.has_ended_setup() || history.ok_count() > 0,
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

    /// Returns an error if the start has failed in an execution, and fails with each of the first seeds too.
    pub(super) fn check_start(&self, executed: &Executed) -> Result<(), RunError> {
        // A frozen scenario has only one seed, and records a bug.
        if self.plan.frozen().is_some() {
            return Ok(());
        }
        // A run that has skipped its trial may have failed for the same reason as the trial would have.
        let Executed { report, has_skipped_trial, start_error, .. } = executed;
        let is_suspect = *has_skipped_trial && (report.has_violation() || report.vacuous.is_some());
        let of_trial = if is_suspect { self.execute_start(self.seed)?.start_error } else { None };
        let Some(error) = of_trial.or_else(|| start_error.clone()) else { return Ok(()) };

        // Seeds that share their setup would all start alike.
        let seeds = (0..SEEDS).map(|nth| nth.saturating_mul(self.plan.run.seeds_per_setup));
        for seed in seeds.filter(|seed| *seed != self.setup_seed()) {
            if self.execute_start(seed)?.start_error.is_none() {
                return Ok(());
            }
        }
        Err(self.scenario.system_error(&self.plan, &error.into()).into())
    }

    /// Executes the start once more, with its trial, with the same planted bugs and file system, and with no other
    /// option.
    fn execute_start(&self, seed: u64) -> Result<Executed, RunError> {
        self.worker.announce_progress();
        let variant =
            Variant { planted: self.variant.planted.clone(), model: self.variant.model, ..Variant::default() };
        let other = Run::plan(self.system, self.scenario, seed, variant, Worker::default())?;
        other.execute(Execution { scope: Scope::StartWithTrial, ..Execution::default() }, Capture::default())
    }
}
