//! The setup of a cluster, and the actions that faults run.
//!
//! | file | contents |
//! |---|---|
//! | `disk`, `init` | what happens on a server before its first start |
//! | `cache` | the disks that the cached steps of `init` leave |
//! | `ready` | the wait for the servers |
//! | `steps` | the steps of `init`, of `setup` and of actions |

mod cache;
mod disk;
mod init;
mod ready;
mod steps;

use std::rc::Rc;
use std::time::Duration;

use seedbed::system::{refuse, setup_time_left};
use seedbed::time::{self, Instant};
use seedbed::{Client, event};

use super::params::Params;
pub(super) use cache::hold_images;
pub(super) use disk::Entry;
pub(super) use init::prepare;
use steps::Steps;

/// A wait during the setup ends this long before the limit of the phase, so that it can report its own error.
const MARGIN: Duration = Duration::from_millis(100);

/// The pause between two attempts.
pub(super) const PAUSE: Duration = Duration::from_millis(100);

/// The help for an error that more time may cure.
pub(super) const MORE_TIME: &str = "if the servers are just slow, raise `setup` in [run]";

/// When the setup must have finished. A scenario can also list its workload in another phase.
pub(super) fn deadline() -> Instant {
    time::now() + setup_time_left().unwrap_or(Duration::from_secs(10)).saturating_sub(MARGIN)
}

/// Waits for the servers, and runs the steps of `setup`. Returns whether all has succeeded.
pub(super) async fn run(params: &Rc<Params>) -> bool {
    params.has_set_up.set(true);
    let steps = Steps { params, table: "setup".to_owned(), deadline: Some(deadline()) };
    if !ready::wait(params).await {
        return false;
    }
    steps.run(&params.setup, 0).await.map_err(|failed| params.refuse_setup(failed.error)).is_ok()
}

/// The event that an action has succeeded.
pub(super) fn action_event(name: &str) -> String {
    format!("action.{name}")
}

/// Runs the steps of an action. Faults can keep a step from getting an answer, so only a wrong answer is an error.
pub(super) async fn act(cx: Client<Params>, name: String) {
    let steps = Steps { params: &cx.params, table: format!("actions.{name}"), deadline: None };
    match steps.run(&cx.params.actions[&name], 0).await {
        Ok(()) => event::observe_named(&action_event(&name), toml::Table::new()),
        Err(failed) if failed.is_unexpected => refuse(failed.error),
        Err(_) => {}
    }
}
