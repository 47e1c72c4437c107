//! The servers: replicas of the controller, and replicas of the groups that own shards.

use std::rc::Rc;

use rsm::{Limits, Options, PORT, Replica, service};
use seedbed::event::note;
use seedbed::{Time, group, node, observe, task, time};

use crate::controller::Controller;
use crate::events::Configured;
use crate::group::Group;
use crate::groups::SHARD;
use crate::notes::Booted;
use crate::{Gid, Params, controller, transfer};

/// The options of this node's replica. `session_timeout` and `max_sessions` are limits of shards, not of the log's own
/// sessions.
fn options(params: &Params, dir: &str) -> Options {
    Options { expansion_percent: params.expansion_percent, limits: Limits::default(), ..params.options(dir) }
}

/// Runs a server of the controller. The leader balances by load.
pub async fn boot_controller(params: Rc<Params>) {
    note(Booted(params.clone()));
    let initial = Controller::new(params.shards, 1..=params.joined.min(params.groups), params.policy());
    observe!(Configured::of(0, initial.latest()));
    let started = |replica: &Replica<Controller>| {
        task::spawn(balance(replica.clone()));
    };
    service::run(options(&params, "controller"), initial, PORT, started).await;
}

/// Whenever this replica leads, it periodically checks whether load balancing should move a shard.
async fn balance(replica: Replica<Controller>) {
    let work = async || {
        loop {
            time::sleep(controller::BALANCE).await;
            let is_due = replica.peek(|state| state.state().is_move_due(state.now()));
            replica.peek(|state| state.state().audit(replica.applied(), state.now(), is_due));
            // A needless entry would only make the log longer.
            if is_due {
                let _ = replica.submit(rsm::Request::Command(controller::Command::Balance)).await;
            }
        }
    };
    replica.while_leading(work).await;
}

/// Runs a server of a group. The leader adopts configurations, migrates shards, and reports the group's load.
pub async fn boot_shard(params: Rc<Params>) {
    serve_shards(params, |_| ()).await;
}

/// Like [`boot_shard`], and passes the replica of each start to `started`.
pub async fn serve_shards(params: Rc<Params>, started: impl Fn(&Replica<Group>)) {
    let gid = gid_of(&group::home().name());
    let initial = Group::new(gid, params.shards, params.limits());
    let started = |replica: &Replica<Group>| {
        task::spawn(transfer::move_shards(params.clone(), replica.clone()));
        if params.report_interval > Time::ZERO {
            task::spawn(transfer::report_load(params.clone(), gid, replica.clone()));
        }
        started(replica);
    };
    service::run(options(&params, "shard"), initial, PORT, started).await;
}

/// The number of the group of that name.
fn gid_of(name: &str) -> Gid {
    let number = name.strip_prefix(SHARD).and_then(|rest| rest.strip_prefix('-')).and_then(|rest| rest.parse().ok());
    number.unwrap_or_else(|| panic!("{} is in the group `{name}`, which has no number", node::this().name()))
}
