//! The setup of a cluster, and the actions that faults run.
//!
//! | file | contents |
//! |---|---|
//! | `disk`, `init` | what happens on a server before its first start |
//! | `cache` | the disks that the cached steps of `init` leave |
//! | `ready` | the wait for the servers |
//! | `steps` | the steps of `init`, of `after_start`, of `setup` and of actions |

mod cache;
mod disk;
mod init;
mod ready;
mod steps;

use std::rc::Rc;
use std::time::Duration;

use seedbed::sync::mpsc;
use seedbed::system::{refuse, run_on, setup_time_left, time_out_setup};
use seedbed::time::{self, Instant};
use seedbed::{Client, event, fs};

use crate::programs::base::PAUSE;
use crate::programs::base::template::CLIENT;
use crate::programs::config::params::Params;
use crate::programs::config::role::Ready;
pub(super) use cache::hold_images;
pub(super) use init::prepare;
use steps::Steps;

/// A wait during the setup ends this long before the limit of the phase, so that it can report its own error.
const MARGIN: Duration = Duration::from_millis(100);

/// The help for an error that more time may cure.
pub(super) const MORE_TIME: &str = "if the servers are just slow, raise `setup_timeout` in [run]";

/// The time by which the setup must have finished. If a scenario lists the workload `ready` in another phase, it gets
/// ten seconds, as the setup phase does by default.
pub(super) fn deadline() -> Instant {
    time::now() + setup_time_left().unwrap_or(Duration::from_secs(10)).saturating_sub(MARGIN)
}

/// The deadline for the steps that a server runs during the setup. A step's error is more informative than the timeout
/// of the wait for the servers, so it must occur first.
fn deadline_on_server() -> Option<Instant> {
    deadline().checked_sub(MARGIN)
}

/// Waits for the servers, and runs the steps of `setup`. Returns whether all has succeeded.
pub(super) async fn run(params: &Rc<Params>) -> bool {
    params.has_set_up.set(true);
    let deadline = deadline();
    let steps = Steps { params, table: "setup".to_owned(), deadline: Some(deadline) };
    if !ready::wait(params).await {
        return false;
    }
    if let Err(failed) = steps.run(&params.setup).await {
        // A cluster that fails to form in one run of a hundred has a bug, and must not end the whole sweep.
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
        for server in params.nodes().iter().filter(|node| node.role != CLIENT) {
            _ = run_on(server.id, fs::names::syncfs()).await;
        }
    }
    true
}

/// Runs the steps of `after_start` on the running server: whenever it prints its `ready.line`, or else at once.
pub(super) async fn after_starts(params: Rc<Params>, mut ready_lines: mpsc::UnboundedReceiver<()>) {
    let role = &params.roles[&params.this().role];
    if !matches!(role.ready, Some(Ready::Line(_))) {
        return after_start(&params).await;
    }
    while ready_lines.recv().await.is_some() {
        after_start(&params).await;
    }
}

async fn after_start(params: &Rc<Params>) {
    let this = params.this();
    let deadline = if setup_time_left().is_some() { deadline_on_server() } else { None };
    let steps = Steps { params, table: format!("roles.{}.after_start", this.role), deadline };
    match steps.run_here(&params.roles[&this.role].after_start).await {
        Ok(()) => params.starts.borrow_mut().entry(this.id).or_default().has_run_steps = true,
        Err(failed) => params.refuse_setup(failed.error),
    }
}

/// The name of the event that occurs when an action has succeeded.
pub(super) fn action_event(name: &str) -> String {
    format!("action.{name}")
}

/// Runs the steps of an action. Faults can keep a step from getting an answer, so only a wrong answer is an error.
pub(super) async fn act(cx: Client<Params>, name: String) {
    let steps = Steps { params: &cx.params, table: format!("actions.{name}"), deadline: None };
    match steps.run(&cx.params.actions[&name]).await {
        Ok(()) => event::observe_named(&action_event(&name), toml::Table::new()),
        Err(failed) if failed.is_unexpected => refuse(failed.error),
        Err(_) => {}
    }
}
