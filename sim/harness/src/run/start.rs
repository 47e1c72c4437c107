//! Servers that do not start.
//!
//! A program that fails before it has been tested may have a bug. But if it does so with every seed, the cause is far
//! more likely a wrong command line, or something that the simulator lacks. That is an error in the scenario.

use seedbed_core::base::{Diagnostic, Failure, FailureKind, OPERATOR, Phase};

use super::judge::Judged;
use super::prepare::Run;
use super::{Execution, RunError, RunOptions};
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
    fn has_setup(&self) -> bool {
        self.plan.workloads.iter().any(|workload| workload.phase == Phase::Setup)
    }

    /// Whether the start fails with each of the first seeds, as it has with the seed of this run. A frozen scenario has
    /// only one seed, and records a bug. `on_seed` is called before each further execution.
    pub(super) fn never_starts(&self, on_seed: Option<fn()>) -> Result<bool, RunError> {
        if self.plan.frozen.is_some() {
            return Ok(false);
        }
        // Seeds that share their setup would all start alike.
        let seeds = (0..SEEDS).map(|nth| nth.saturating_mul(self.plan.run.seeds_per_setup));
        for seed in seeds.filter(|seed| *seed != self.setup_seed()) {
            on_seed.inspect(|on_seed| on_seed());
            let other = Run::new(self.system, self.scenario, seed, self.planted.clone())?;
            let execution = Execution { is_only_setup: other.has_setup(), ..Execution::default() };
            let (report, _) = other.execute(execution, RunOptions::default())?;
            if report.start_error.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
