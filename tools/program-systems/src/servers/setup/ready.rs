//! Waits during the setup until all servers are ready, and explains what a server lacks if it never is.

use std::rc::Rc;
use std::time::Duration;

use seedbed::scenario::Diagnostic;
use seedbed::system::{refuse, report_not_ready};
use seedbed::{Time, time};

use super::{MORE_TIME, init};
use crate::image::Image;
use crate::servers::base::template::{Node, Values};
use crate::servers::config::dependencies::Condition;
use crate::servers::config::params::{Params, Start};
use crate::servers::config::request::Request;
use crate::servers::config::role::Ready;
use crate::servers::session::Session;
use crate::servers::wire::execute;
use crate::servers::wire::stream::get_accepted;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How long one attempt to connect to `ready.port` may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The defaults of a health check: the pause before each attempt, and the time after which one is given up.
const CHECK_PAUSE: Duration = Duration::from_secs(1);
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// Waits until each server has been prepared, and is ready if its role says what that means. If one is not, the run
/// fails and the result is `false`.
pub(super) async fn wait_for_servers(params: &Params) -> bool {
    let deadline = super::deadline();
    // In this order, the first server that is not ready is the cause of the delay, and not merely waiting for another
    // server.
    let roles = params.start_order().expect("the dependencies have been validated");
    for node in roles.into_iter().flat_map(|role| params.named(role)) {
        let mut last_reason = "has not started".to_owned();
        let wait = async {
            while let Err(why) = check_ready(params, node).await {
                last_reason = why;
                time::sleep(POLL_INTERVAL).await;
            }
        };
        if time::timeout_at(deadline, wait).await.is_err() {
            let help = format!("{}\n  {MORE_TIME}", params.last_output(node));
            let name = &node.name;
            report_not_ready(name, format!("at the end of the setup phase, {name} {last_reason}\n  {help}"));
            return false;
        }
    }
    true
}

/// Waits until the running server's `depends_on` is met.
pub(crate) async fn wait_for_dependencies(params: &Params) {
    for (role, condition) in &params.roles[&params.this().role].depends_on {
        for node in params.named(role) {
            while !is_met(params, node, *condition).await {
                time::sleep(POLL_INTERVAL).await;
            }
        }
    }
}

async fn is_met(params: &Params, node: &Node, condition: Condition) -> bool {
    match condition {
        Condition::Started => has_reached(params, node, |start| start.has_started),
        Condition::Ready => check_ready(params, node).await.is_ok(),
    }
}

/// Reads one flag of a server's progress. All flags are false until the server has recorded any.
fn has_reached(params: &Params, node: &Node, flag: fn(&Start) -> bool) -> bool {
    params.starts.borrow().get(&node.id).is_some_and(flag)
}

/// Repeats the health check of the running server until it succeeds.
pub(crate) async fn check_health(params: Rc<Params>, mut check: Request) {
    let this = params.this();
    let timeout = check.timeout.get_or_insert(Time::new(CHECK_TIMEOUT)).duration();

    // A check without a request stands for the `HEALTHCHECK` of the image.
    let image_check = match &params.roles[&this.role].image {
        Some(image) if check.does_nothing() => Image::new(image).open().health_check(),
        _ => None,
    };
    if check.does_nothing() && image_check.is_none() {
        let error = Diagnostic::error("expected `run`, `send`, `http` or an image with a health check, found none");
        refuse(error.key(format!("roles.{}.ready.check", this.role)));
        return;
    }

    while !params.starts.borrow()[&this.id].is_ready {
        time::sleep(check.retry.pause_or(CHECK_PAUSE)).await;
        let mut session = Session::new(&params, Some(this));
        session.is_health_check = true;
        let result = match image_check.clone() {
            Some(program) => execute(params.equip(program.allow_crashes(), this), timeout).await.judge(),
            None => session.step(&check, &mut Values::new()).await.map(drop),
        };

        let mut starts = params.starts.borrow_mut();
        let start = starts.entry(this.id).or_default();
        start.is_ready = result.is_ok();
        start.failed_check = result.err().map(|problem| problem.to_string());
    }
}

/// Checks once whether a server is ready. An error gives the reason in words that can follow the name of the node, such
/// as "has not started".
async fn check_ready(params: &Params, node: &Node) -> Result<(), String> {
    let role = &params.roles[&node.role];
    if role.needs_preparation() && !init::is_prepared(node.id) {
        return Err("is still preparing its disk".to_owned());
    }

    // Only the start shows whether an image has the command, and its absence is an error of the setup.
    let must_have_started = role.image.is_some() || !role.depends_on.is_empty();
    if must_have_started && !has_reached(params, node, |start| start.has_started) {
        return Err("has not started".to_owned());
    }

    if let Some(ready) = &role.ready {
        check_ready_key(params, node, ready).await?;
    }
    if !role.after_start.is_empty() && !has_reached(params, node, |start| start.has_run_steps) {
        return Err("has not completed its `after_start`".to_owned());
    }
    Ok(())
}

/// Checks whether a server meets its key `ready`. A port is probed here. For the other kinds, the server itself records
/// when it is ready.
async fn check_ready_key(params: &Params, node: &Node, ready: &Ready) -> Result<(), String> {
    match ready {
        Ready::Port(port) => get_accepted(node.id, *port, CONNECT_TIMEOUT).await.map_err(|why| {
            format!("has accepted no connection on port {port}: {why}\n  list a loopback port in `publish`")
        }),
        _ if has_reached(params, node, |start| start.is_ready) => Ok(()),
        Ready::Exit => Err("has not exited with code 0".to_owned()),
        Ready::Line(pattern) => Err(format!("has printed no line that matches `{}`", pattern.0)),
        Ready::Check(_) => {
            let why = params.starts.borrow().get(&node.id).and_then(|start| start.failed_check.clone());
            Err(format!("has not passed its health check: {}", why.as_deref().unwrap_or("none has ended")))
        }
    }
}
