//! Waits during the setup until all servers are ready, and explains what a server lacks if it never is.

use std::time::Duration;

use seedbed::system::fail_as_not_ready;
use seedbed::time;

use super::{MORE_TIME, init};
use crate::programs::base::template::{CLIENT, Node};
use crate::programs::config::params::{Params, Start};
use crate::programs::config::role::Ready;
use crate::programs::wire::stream::get_accepted;

/// Waits until each server has been prepared, and is ready if its role says what that means. If one is not, the run
/// fails and the result is `false`.
pub(super) async fn wait(params: &Params) -> bool {
    let deadline = super::deadline();
    for node in params.nodes().iter().filter(|node| node.role != CLIENT) {
        let mut last_reason = "has not started".to_owned();
        let wait = async {
            while let Err(why) = check(params, node).await {
                last_reason = why;
                time::sleep(Duration::from_millis(10)).await;
            }
        };
        if time::timeout_at(deadline, wait).await.is_err() {
            let help = format!("{}\n  {MORE_TIME}", params.last_output(node));
            fail_as_not_ready(format!("at the end of the setup phase, {} {last_reason}\n  {help}", node.name));
            return false;
        }
    }
    true
}

/// Checks once whether a server is ready. An error says why not, as a predicate that follows the name of the node.
async fn check(params: &Params, node: &Node) -> Result<(), String> {
    let role = &params.roles[&node.role];
    if role.needs_preparation() && !init::is_prepared(node.id) {
        return Err("is still preparing its disk".to_owned());
    }
    let has = |flag: fn(&Start) -> bool| params.starts.borrow().get(&node.id).is_some_and(flag);
    match &role.ready {
        Some(Ready::Line(pattern)) if !has(|start| start.is_ready) => {
            return Err(format!("has printed no line that matches `{}`", pattern.0));
        }
        Some(Ready::Port(port)) => get_accepted(node.id, *port, Duration::from_secs(1)).await.map_err(|why| {
            format!("has accepted no connection on port {port}: {why}\n  list a loopback port in `publish`")
        })?,
        _ => {}
    }
    if !role.after_start.is_empty() && !has(|start| start.has_run_steps) {
        return Err("has not completed its `after_start`".to_owned());
    }
    Ok(())
}
