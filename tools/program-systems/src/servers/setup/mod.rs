//! The setup of a cluster, the actions that faults run, and the dumps of servers.
//!
//! | file | contents |
//! |---|---|
//! | `disk`, `init` | what happens on a server before it starts |
//! | `cache` | the disks that the cached steps of `init` leave |
//! | `ready` | the wait for the servers, and their health checks |
//! | `steps` | the steps of `init`, of `after_start`, of `setup` and of actions |

mod cache;
mod disk;
mod init;
mod ready;
mod steps;

use std::rc::Rc;
use std::time::Duration;

use check::recording::replicas::{Dump, Round};
use seedbed::scenario::Diagnostic;
use seedbed::sync::mpsc;
use seedbed::system::{
    ObligationKind, note_attempts, note_effects, only_actions_since, refuse, run_on, setup_time_left, time_out_setup,
};
use seedbed::time::{self, Instant};
use seedbed::{Client, NodeId, OpError, fs};

use crate::servers::base::template::{CLIENT, Node, Values};
use crate::servers::base::{PAUSE, record};
use crate::servers::config::params::Params;
use crate::servers::config::role::Ready;
use crate::servers::session::Session;
use crate::servers::wire::Problem;
use crate::servers::wire::program::{CLOSE, Call};
pub(crate) use cache::hold_initial_disks;
pub(crate) use init::{prepare, prepare_restart};
pub(crate) use ready::{check_health, wait_for_dependencies};
use steps::{StepError, Steps};

/// A wait during the setup ends this long before the limit of the phase, so that it can report its own error.
const MARGIN: Duration = Duration::from_millis(100);

/// The time limit if a scenario lists the workload `ready` outside the setup phase. It equals that phase's default.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// The help for an error that a longer setup phase may avoid.
pub(crate) const MORE_TIME: &str = "if the servers are just slow, raise `setup_timeout` in [run]";

/// The time by which the setup must have finished.
pub(crate) fn deadline() -> Instant {
    time::now() + setup_time_left().unwrap_or(DEFAULT_TIMEOUT).saturating_sub(MARGIN)
}

/// The deadline for the steps that a server runs during the setup. A step's error is more informative than the timeout
/// of the wait for the servers, so it must occur first.
fn deadline_on_server() -> Option<Instant> {
    deadline().checked_sub(MARGIN)
}

/// Waits for the servers, and runs the steps of `setup`. Returns whether all has succeeded.
pub(crate) async fn run(params: &Rc<Params>) -> bool {
    params.has_set_up.set(true);
    let deadline = deadline();
    let clients_have_started = start_clients(params, deadline).await;
    if !clients_have_started {
        return false;
    }
    let servers_are_ready = ready::wait_for_servers(params).await;
    if !servers_are_ready {
        return false;
    }

    let steps = Steps { params, table: "setup".to_owned(), deadline: Some(deadline), recorded: None };
    if let Err(failed) = steps.run(&params.setup).await {
        // A timeout is not treated as an error in the scenario, which would end the whole sweep: a cluster that fails
        // to form in one run of a hundred has a bug.
        if time::now() + PAUSE >= deadline {
            time_out_setup(params.with_last_output(failed.error));
        } else {
            params.refuse_setup(failed.error);
        }
        return false;
    }

    // In reality, the setup would precede the faults by a long time. So no power loss may undo its results, such as a
    // schema.
    if !params.setup.is_empty() {
        note_attempts(ObligationKind::Step, "setup", 1);
        note_effects(ObligationKind::Step, "setup", 1);
        for server in params.nodes().iter().filter(|node| node.role != CLIENT) {
            _ = run_on(server.id, fs::names::syncfs()).await;
        }
    }
    true
}

/// Starts a concurrent client program on each client, so that runs with a shared setup pay for that only once. Returns
/// whether all have answered.
async fn start_clients(params: &Rc<Params>, deadline: Instant) -> bool {
    if !params.roles[CLIENT].concurrent {
        return true;
    }
    for client in params.named(CLIENT) {
        let shared = params.clone();
        let timeout = deadline.saturating_duration_since(time::now());
        // Closing an unused session has no effect, but the reply shows that the program is running.
        let close = Call { f: CLOSE, ..Call::default() };
        let answer = run_on(client.id, async move { Session::new(&shared, None).call(close, timeout).await }).await;
        if let Some(Err(problem)) = answer {
            let error = Diagnostic::error("the client program did not start").key("roles.client");
            refuse(error.help(problem.to_string()));
            return false;
        }
    }
    true
}

/// Runs the steps of `after_start` on the running server: whenever it prints its `ready.line`, or else at once.
pub(crate) async fn after_starts(params: Rc<Params>, mut ready_lines: mpsc::UnboundedReceiver<()>) {
    let role = &params.roles[&params.this().role];
    if !matches!(role.ready, Some(Ready::Line(_))) {
        run_after_start_once(&params).await;
        return;
    }
    // The steps are recorded as pending from the boot on, so that the checks notice if the line never comes.
    record::begin_step("the `after_start` that follows its `ready.line`".to_owned(), Some(params.this()));
    while ready_lines.recv().await.is_some() {
        run_after_start_once(&params).await;
    }
}

/// Repeats each step of `after_start` until it succeeds. Only during the setup is there a deadline.
async fn run_after_start_once(params: &Rc<Params>) {
    let this = params.this();
    let deadline = if setup_time_left().is_some() { deadline_on_server() } else { None };
    let table = format!("roles.{}.after_start", this.role);
    let index = record::begin_step("its `after_start`".to_owned(), Some(this));
    let steps = Steps { params, table, deadline, recorded: Some(index) };

    note_attempts(ObligationKind::Step, &steps.table, 1);
    let result = steps.run_for_this_server(&params.roles[&this.role].after_start).await;
    if result.is_ok() {
        note_effects(ObligationKind::Step, &steps.table, 1);
    }
    record_result(index, &result);

    match result {
        Ok(()) => params.starts.borrow_mut().entry(this.id).or_default().has_run_steps = true,
        Err(failed) => params.refuse_setup(failed.error),
    }
}

/// Runs the steps of an action, and returns whether all have succeeded.
pub(crate) async fn act(cx: Client<Params>, name: String) -> bool {
    let index = record::begin_step(format!("the action `{name}`"), None);
    let steps = Steps { params: &cx.params, table: format!("actions.{name}"), deadline: None, recorded: Some(index) };
    let result = steps.run(&cx.params.actions[&name]).await;
    record_result(index, &result);
    result.is_ok()
}

/// Records the result of the list of steps that has this index in the recording.
fn record_result(index: usize, result: &Result<(), StepError>) {
    let outcome = match result {
        Ok(()) => Ok(()),
        Err(failed) => Err(failed.problem.failure(OpError::Unknown)),
    };
    let mut completion = record::completion(outcome);

    // The checks excuse a failed step if `fault_free_since` shows a recent fault. The start of an action counts as a
    // fault too, which would excuse too much in two cases:
    //
    // - No fault has occurred since the steps began, so an action would be excused by its own start.
    // - The step got no reply, so two overlapping actions that both hang would excuse each other.
    //
    // In these cases the time comes from `only_actions_since`, which disregards actions.
    if let Err(failed) = result
        && let Some(completion) = &mut completion
    {
        let began = record::with(|recording| recording.steps[index].began);
        let is_undisturbed = completion.fault_free_since.is_some_and(|since| since <= began.ns);
        if is_undisturbed || matches!(failed.problem, Problem::NoReply(_)) {
            completion.fault_free_since = only_actions_since();
        }
    }
    record::with(|recording| recording.steps[index].completion = completion);
}

/// Dumps each replica that is not lost.
pub(crate) async fn dump_all(params: &Rc<Params>, is_lost: impl Fn(NodeId) -> bool) -> Round {
    let mut dumps = Vec::new();
    for node in params.replicas().filter(|node| !is_lost(node.id)) {
        dumps.push((node.name.clone(), dump(params, node).await));
    }
    Round { at: record::now(), dumps }
}

/// Runs the steps of a server's `dump`.
pub(crate) async fn dump(params: &Rc<Params>, server: &Node) -> Dump {
    // The client program performs a call, whereas other steps run on the server.
    let is_call = params.roles[&server.role].dump.iter().any(|step| step.call.is_some());
    let runs_on = if is_call { params.this() } else { server };
    match run_on(runs_on.id, run_dump_steps(params.clone(), server.clone())).await {
        Some(dump) => dump,
        None => Dump::Failed(format!("{} is down", runs_on.name)),
    }
}

/// Returns the lines of the last reply. With a reply that matches `fail` or has no value, a server says that it is not
/// a replica of the others.
async fn run_dump_steps(params: Rc<Params>, server: Node) -> Dump {
    let mut session = Session::new(&params, Some(&server));
    let mut values = Values::new();
    let mut last_reply = None;
    for step in params.roles[&server.role].dump.iter() {
        match session.step(step, &mut values).await {
            Ok(reply) => last_reply = Some(reply),
            Err(Problem::Failed(_)) => return Dump::NotReplica,
            Err(problem) => return Dump::Failed(problem.to_string()),
        }
    }

    match last_reply {
        Some(reply) if !reply.is_empty => Dump::Lines(reply.result.lines().map(str::to_owned).collect()),
        _ => Dump::NotReplica,
    }
}
