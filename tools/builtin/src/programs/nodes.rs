//! The program of a node, and the wait for the servers.

use std::rc::Rc;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sim::check::{Invariant, Violation};
use sim::event::{self, On};
use sim::program::Program;
use sim::{Client, Time, node, time};

use super::output::{self, READY};
use super::params::{Params, Role};
use super::template::Template;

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
pub(super) fn program(role: &Role) -> Program {
    let executable = role.executable().expect("only the built-in client has no executable");
    let program = Program::new(executable.name()).args(role.args.iter().map(Template::fill));
    let program = role.env.iter().fold(program, |program, (name, value)| program.env(name, value.fill()));
    let program = role.files.iter().fold(program, |program, (path, text)| program.file(path, text.fill()));
    let program = role.exit_causes.iter().fold(program, |program, (cause, text)| program.exit_cause(cause, text));
    let program = if role.allow_panics { program.allow_panics() } else { program };
    role.publish.iter().copied().fold(program, Program::publish)
}

/// The code of a server.
pub(super) async fn serve(params: Rc<Params>, role: String) {
    let server = program(&params.roles[&role]);
    let watcher = move |line: &str, _| {
        if params.roles[&role].ready.as_ref().is_some_and(|ready| ready.0.is_match(line)) {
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
pub(super) struct Ready {
    /// How long the servers may take. It must be less than `setup` of `[run]`.
    within: Time,
}

impl Default for Ready {
    fn default() -> Ready {
        Ready { within: Time::new(Duration::from_secs(9)) }
    }
}

/// Waits until each node of a role with `ready` has printed that line.
pub(super) async fn await_ready(cx: Client<Params>, Ready { within }: Ready) {
    let late = || {
        cx.params.roles.iter().find_map(|(name, role)| {
            let late = node::of_role(name).into_iter().find(|node| !cx.params.ready.borrow().contains(node));
            late.zip(role.ready.as_ref())
        })
    };
    let wait = async {
        while late().is_some() {
            time::sleep(Duration::from_millis(10)).await;
        }
    };
    _ = time::timeout(within.duration(), wait).await;
    if let Some((node, pattern)) = late() {
        let (node, pattern) = (node.name(), &pattern.0);
        let help = "`replay --kind log` shows what it has printed";
        complain("not-ready", format!("{node} has printed no line that matches `{pattern}` within {within}; {help}"));
    }
}
