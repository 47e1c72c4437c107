//! Finds the errors in a scenario that show only in a run: a smoke test that fails, and servers that do not start.
//!
//! A program that fails before it has been tested may have a bug. But if it does so with every seed, the cause is far
//! more likely a wrong command line, or something that the simulator lacks. That is an error in the scenario.
//!
//! The [smoke test](crate::system::skip_smoke_test) is an optional part of the setup that shows whether the scenario is
//! right.

use seedbed_core::base::{Diagnostic, Failure, FailureKind, OPERATOR, Phase};

use super::judge::Judged;
use super::options::{Capture, Variant, Worker};
use super::prepare::Run;
use super::{Executed, Execution, RunError, Scope};
use crate::system::setup;

/// The number of seeds with which the start must fail. The same seeds are used each time. Otherwise a long sweep would
/// eventually see this many failures in a row, even from a start that fails only occasionally.
const SEEDS: u64 = 5;

impl Judged<'_> {
    /// If the servers have failed to start, returns the error to report should other seeds fail in the same way.
    pub(super) fn start_error(&self) -> Option<Diagnostic> {
        if let Some(problem) = setup::take_timeout() {
            return Some(problem);
        }

        let Failure { kind, signature, explanation, mentions, .. } = self.failures.first()?;
        let is_of_program =
            matches!(kind, FailureKind::Program { .. } | FailureKind::ProgramDeadlock { .. } | FailureKind::NotReady);
        if !is_of_program || !self.has_server() || self.have_servers_started() {
            return None;
        }

        let title = format!("the server did not start in any of {SEEDS} attempts with different seeds");
        let seed = self.ended.prepared.run.seed;
        let mut help = vec![format!("{signature} with seed {seed}: {explanation}")];
        help.extend(setup::hints(explanation));
        if explanation.contains("No such file or directory") {
            help.push("a node does not see the files of your project; supply them with `files` in its role".to_owned());
        }
        help.push("`dst replay --kind log` shows all its output, and `--kind syscall` its system calls".to_owned());
        let nodes = self.ended.prepared.instance.nodes();
        let failed = nodes.iter().find(|node| mentions.nodes.first() == Some(&node.name));
        let key = failed.map_or("roles".to_owned(), |node| format!("roles.{}", node.role));
        Some(Diagnostic::error(title).key(key).help(help.join("\n")))
    }

    /// Whether the scenario itself has a server. The nodes that a cluster test adds do not count.
    fn has_server(&self) -> bool {
        let instance = &self.ended.prepared.instance;
        let client = instance.client_role();
        instance.nodes().iter().any(|node| Some(&node.role) != client.as_ref() && node.role != OPERATOR)
    }

    /// Whether the run has got so far that the failure of a program is a bug.
    fn have_servers_started(&self) -> bool {
        let prepared = &self.ended.prepared;
        let history = &self.ended.finished.history;
        if history.ok_count() > 0 {
            return true;
        }
        // Without a workload, the setup ends at once and shows nothing. The start then lasts until the first fault.
        if prepared.run.has_setup() { history.has_ended_setup() } else { prepared.injector.has_injected() }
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

        // Some seeds skip the smoke test. If such a run goes wrong, its setup is repeated with the test, which may show
        // that the scenario is to blame.
        let Executed { report, has_skipped_smoke_test, start_error, .. } = executed;
        let is_suspect = *has_skipped_smoke_test && (report.has_violation() || report.vacuous.is_some());
        let mut error = start_error.clone();
        if is_suspect {
            let with_smoke_test = self.execute_start(self.seed)?;
            error = with_smoke_test.start_error.or(error);
        }
        let Some(error) = error else { return Ok(()) };

        // Seeds that share their setup would all start alike, so each of these seeds has another setup.
        let seeds = (0..SEEDS).map(|nth| nth.saturating_mul(self.plan.run.seeds_per_setup));
        for seed in seeds.filter(|seed| *seed != self.setup_seed()) {
            let other = self.execute_start(seed)?;
            if other.start_error.is_none() {
                return Ok(());
            }
        }
        Err(self.scenario.system_error(&self.plan, &error.into()).into())
    }

    /// Executes the start once more, with its smoke test, with the same planted bugs, file system and spin loops, and
    /// with no other option.
    fn execute_start(&self, seed: u64) -> Result<Executed, RunError> {
        self.worker.announce_progress();
        let Variant { planted, model, spin_loops, .. } = self.variant.clone();
        let variant = Variant { planted, model, spin_loops, ..Variant::default() };
        let other = Run::plan(self.system, self.scenario, seed, variant, Worker::default())?;
        other.execute(Execution { scope: Scope::StartWithSmokeTest, ..Execution::default() }, Capture::default())
    }
}
