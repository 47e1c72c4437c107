//! The program of a node, and the wait for the servers.

use std::rc::Rc;
use std::time::Duration;

use schemars::JsonSchema;
use seedbed::check::{Invariant, Violation};
use seedbed::event::{self, On};
use seedbed::program::Program;
use seedbed::{Client, Time, node, time};
use serde::{Deserialize, Serialize};

use super::connect;
use super::output::{self, READY};
use super::params::Params;
use super::role::{Ready, Version};

/// Fails the run with the signature `program:ABOUT`.
pub(super) fn complain(about: &'static str, text: String) {
    event::note(Complaint(about, text));
}

struct Complaint(&'static str, String);

/// The oracle behind [`complain`].
#[derive(Default)]
pub(super) struct Complaints;

impl Invariant for Complaints {
    const NAME: &'static str = "program";

    fn subscribe(on: &mut On<Self>) {
        on.note(|_, _, Complaint(about, text)| Err(Violation::about(*about, text)));
    }
}

/// The command line of a role on the running node.
pub(super) fn program(params: &Params, role: &str) -> Program {
    let role = &params.roles[role];
    let version = role.versions.get(&params.version);
    let executable = version.and_then(Version::executable).or(role.executable());
    let executable = executable.expect("only a built-in client has no executable");
    let args = version.and_then(|version| version.args.as_ref()).unwrap_or(&role.args);
    let program = Program::new(executable.name()).args(args.iter().map(|arg| arg.fill(params)));
    let program = role.env.iter().fold(program, |program, (name, value)| program.env(name, value.fill(params)));
    let program = role.files.iter().fold(program, |program, (path, text)| program.file(path, text.fill(params)));
    let program = role.mounts.iter().fold(program, |program, mount| program.mount(&mount.host, &mount.at));
    let program = role.exit_causes.iter().fold(program, |program, (cause, text)| program.exit_cause(cause, text));
    let program = if role.allow_panics { program.allow_panics() } else { program };
    let program = if role.restart_on_exit { program.restart_on_exit() } else { program };
    let program = program.terminal(role.terminal.unwrap_or(true));
    role.publish.iter().copied().fold(program, Program::publish)
}

/// The code of a server.
pub(super) async fn serve(params: Rc<Params>, role: String) {
    let server = program(&params, &role);
    let watcher = move |line: &str, _| {
        if matches!(&params.roles[&role].ready, Some(Ready::Line(pattern)) if pattern.0.is_match(line)) {
            params.ready.borrow_mut().insert(node::this());
            event::observe_named(&output::event_name(READY), toml::Table::new());
        }
        output::observe(&params.events, line);
    };
    server.serve_watched(watcher).await;
}

/// Arguments of `ready`.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Patience {
    /// How long the servers may take. It must be less than `setup` of `[run]`.
    within: Time,
}

impl Default for Patience {
    fn default() -> Patience {
        Patience { within: Time::new(Duration::from_secs(9)) }
    }
}

/// Waits for each node of a role with `ready`.
pub(super) async fn await_ready(cx: Client<Params>, Patience { within }: Patience) {
    let deadline = time::now() + within.duration();
    for (name, ready) in cx.params.roles.iter().filter_map(|(name, role)| Some((name, role.ready.as_ref()?))) {
        for node in node::of_role(name) {
            let mut last_error = None;
            let wait = async {
                loop {
                    match ready {
                        Ready::Line(_) if cx.params.ready.borrow().contains(&node) => return,
                        Ready::Line(_) => {}
                        Ready::Port(port) => match connect::get_accepted(node, *port).await {
                            Ok(()) => return,
                            Err(error) => last_error = Some(error),
                        },
                    }
                    time::sleep(Duration::from_millis(10)).await;
                }
            };
            if time::timeout_at(deadline, wait).await.is_err() {
                let (lack, help) = match ready {
                    Ready::Line(pattern) => (format!("printed no line that matches `{}`", pattern.0), ""),
                    Ready::Port(port) => {
                        (format!("accepted no connection on port {port}"), "a port on loopback needs `publish`, and ")
                    }
                };
                let why = last_error.map_or(String::new(), |error| format!(": {error}"));
                let help = format!("{help}`replay --kind log` shows what it has printed");
                return complain("not-ready", format!("{} has {lack} within {within}{why}\n  {help}", node.name()));
            }
        }
    }
}
