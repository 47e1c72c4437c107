//! Waits during the setup until all servers are ready, and explains what a server lacks if it never is.

use std::rc::Rc;
use std::time::Duration;

use seedbed::scenario::Diagnostic;
use seedbed::system::{fail_as_not_ready, refuse};
use seedbed::{Time, time};

use super::{MORE_TIME, init};
use crate::image::Image;
use crate::programs::base::template::{Node, Values};
use crate::programs::config::dependencies::Condition;
use crate::programs::config::params::{Params, Start};
use crate::programs::config::request::Request;
use crate::programs::config::role::Ready;
use crate::programs::session::Session;
use crate::programs::wire::execute;
use crate::programs::wire::stream::get_accepted;

const POLL: Duration = Duration::from_millis(10);

/// The defaults of a health check: the pause before each attempt, and the time after which one is given up.
const CHECK_PAUSE: Duration = Duration::from_secs(1);
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

/// Waits until each server has been prepared, and is ready if its role says what that means. If one is not, the run
/// fails and the result is `false`.
pub(super) async fn wait(params: &Params) -> bool {
    let deadline = super::deadline();
    // In this order, the first server that is not ready is a cause, and not one that waits for it.
    let roles = params.start_order().expect("the dependencies have been validated");
    for node in roles.into_iter().flat_map(|role| params.named(role)) {
        let mut last_reason = "has not started".to_owned();
        let wait = async {
            while let Err(why) = check(params, node).await {
                last_reason = why;
                time::sleep(POLL).await;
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

/// Waits until the running server's `depends_on` is met.
pub(crate) async fn wait_for_dependencies(params: &Params) {
    for (role, condition) in &params.roles[&params.this().role].depends_on {
        for node in params.named(role) {
            let is_met = async || match condition {
                Condition::Started => params.starts.borrow().get(&node.id).is_some_and(|start| start.has_started),
                Condition::Ready => check(params, node).await.is_ok(),
            };
            while !is_met().await {
                time::sleep(POLL).await;
            }
        }
    }
}

/// Repeats the health check of the running server until it succeeds.
pub(crate) async fn check_health(params: Rc<Params>, mut check: Request) {
    let this = params.this();
    let timeout = check.timeout.get_or_insert(Time::new(CHECK_TIMEOUT)).duration();
    let image = params.roles[&this.role].image.as_ref().filter(|_| check.does_nothing());
    let of_image = image.and_then(|image| Image::new(image).open().health_check());
    if check.does_nothing() && of_image.is_none() {
        let error = Diagnostic::error("expected `run`, `send`, `http` or an image with a health check, found none");
        return refuse(error.key(format!("roles.{}.ready.check", this.role)));
    }
    while !params.starts.borrow()[&this.id].is_ready {
        time::sleep(check.retry.pause_or(CHECK_PAUSE)).await;
        let mut session = Session::new(&params, Some(this));
        session.is_health_check = true;
        let result = match of_image.clone() {
            Some(program) => execute(params.equip(program.allow_crashes(), this), timeout).await.judge(),
            None => session.step(&check, &mut Values::new()).await.map(drop),
        };
        let mut starts = params.starts.borrow_mut();
        let start = starts.entry(this.id).or_default();
        start.is_ready = result.is_ok();
        start.failed_check = result.err().map(|problem| problem.to_string());
    }
}

/// Checks once whether a server is ready. An error says why not, as a predicate that follows the name of the node.
async fn check(params: &Params, node: &Node) -> Result<(), String> {
    let role = &params.roles[&node.role];
    if role.needs_preparation() && !init::is_prepared(node.id) {
        return Err("is still preparing its disk".to_owned());
    }
    let has = |flag: fn(&Start) -> bool| params.starts.borrow().get(&node.id).is_some_and(flag);
    // Only the start shows whether an image has the command, and its absence is an error of the setup.
    if (role.image.is_some() || !role.depends_on.is_empty()) && !has(|start| start.has_started) {
        return Err("has not started".to_owned());
    }
    match &role.ready {
        Some(Ready::Exit) if !has(|start| start.is_ready) => return Err("has not exited with code 0".to_owned()),
        Some(Ready::Check(_)) if !has(|start| start.is_ready) => {
            let why = params.starts.borrow().get(&node.id).and_then(|start| start.failed_check.clone());
            return Err(format!("has not passed its health check: {}", why.as_deref().unwrap_or("none has ended")));
        }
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
