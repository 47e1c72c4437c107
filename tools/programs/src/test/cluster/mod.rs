//! The simulator's side of a cluster test, which is a test that adds nodes and faults through the crate `seedbed-test`.
//!
//! Its scenario is that of any other test. The nodes and the faults are in its code.

mod faults;
mod nodes;
mod protocol;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use seedbed::control::{Choice, Rules, between_steps};
use seedbed::sync::Notify;
use seedbed::system::with_recording;
use seedbed::{event, node, task};
use seedbed_linux::program::{Replies, handle_requests};
use serde_json::{Value, json};
use toolchains::test::{CLUSTER_BEGAN, CLUSTER_PROTOCOL, protocol_mismatch};

use super::Params;
use crate::programs::{CheckSettings, PrintedHistory};
use crate::violations::{report_violation, report_violation_at};
use faults::Subject;
use nodes::Server;
use protocol::{Call, Emitted, Faults, Notice, Request};

/// The role of the nodes that a test adds.
const SERVER: &str = "server";

/// The event of the run for each event that the code emits.
pub(super) const EVENT: &str = "test.event";

/// What a test has asked for so far.
pub(super) struct TestCluster {
    params: Rc<Params>,
    has_begun: Cell<bool>,
    servers: RefCell<Vec<Rc<Server>>>,
    injected: RefCell<Vec<Rules>>,
    /// The number of swarms and files among those.
    drawn: Cell<u64>,
    events: RefCell<Vec<Emitted>>,
    has_new_event: Notify,
    /// The number of boots. Each is a session of the history.
    sessions: Cell<i64>,
}

impl TestCluster {
    pub(super) fn new(params: Rc<Params>) -> Rc<TestCluster> {
        Rc::new(TestCluster {
            params,
            has_begun: Cell::new(false),
            servers: RefCell::default(),
            injected: RefCell::default(),
            drawn: Cell::new(0),
            events: RefCell::default(),
            has_new_event: Notify::new(),
            sessions: Cell::new(0),
        })
    }

    /// Answers the programs of the running node, until it goes down.
    pub(super) fn serve(self: Rc<Self>) {
        self.sessions.update(|sessions| sessions + 1);
        let history = RefCell::new(PrintedHistory::new(self.sessions.get()));
        handle_requests(move |line, replies| match serde_json::from_str(line) {
            Ok(Request::Notice(notice)) => self.note(notice, &history),
            Ok(Request::Call(call)) => _ = task::spawn(self.clone().reply(call, replies.clone())),
            Err(error) => {
                replies.send(&json!({ "Err": format!("`dst` does not understand the request: {error}") }).to_string())
            }
        });
    }

    fn note(&self, notice: Notice, history: &RefCell<PrintedHistory>) {
        match notice {
            Notice::Event { name, value } => {
                let with = value.to_string();
                self.events.borrow_mut().push(Emitted { node: node::this().name(), name: name.clone(), value });
                self.has_new_event.notify_waiters();
                event::observe_named(EVENT, toml::toml! { name = name with = with });
            }
            Notice::Operation(event) => {
                if let Err(expected) = history.borrow_mut().record(&event.to_string()) {
                    report_violation("bad-history", expected);
                }
            }
            Notice::Violation { place, message } => {
                report_violation_at("invariant", Some(&place), format!("{message}{}", self.last_output()));
            }
        }
    }

    async fn reply(self: Rc<Self>, call: Call, replies: Replies) {
        replies.send(&json!(self.answer(call).await).to_string());
    }

    async fn answer(self: &Rc<Self>, call: Call) -> Result<Value, String> {
        Ok(match call {
            Call::Hello { version } => json!(self.begin(version)?),
            Call::AddNodes(nodes) => json!(self.add_nodes(nodes).await?),
            Call::Reconfigure { name, code } => json!(self.start(vec![(self.server(&name)?, code)]).await),
            Call::Boot(name) => json!(self.boot(&name).await?),
            Call::Supervise(name) => {
                let node = self.server(&name)?.id;
                json!(between_steps(move |control| control.supervise(node)).await)
            }
            Call::IsUp(name) => json!(self.server(&name)?.is_up()),
            Call::AwaitPort { name, port } => json!(self.server(&name)?.await_port(port).await?),
            Call::Inject(faults) => json!(self.inject(faults).await?),
            Call::Heal(number) => {
                let rules = self.rules(number)?;
                json!(self.change(move |control| control.heal(&rules)).await)
            }
            Call::WhyNotFired(number) => {
                let rules = self.rules(number)?;
                json!(between_steps(move |control| control.why_not_fired(&rules)).await)
            }
            Call::Events { from, wait } => {
                while wait && self.events.borrow().len() <= from {
                    self.has_new_event.notified().await;
                }
                json!(self.events.borrow().get(from..))
            }
            Call::CheckHistory(settings) => json!(check_history(&settings)?),
        })
    }

    fn begin(&self, version: u32) -> Result<(), String> {
        event::observe_named(CLUSTER_BEGAN, toml::Table::new());
        if version != CLUSTER_PROTOCOL {
            return Err(protocol_mismatch(version));
        }
        if self.has_begun.replace(true) {
            return Err("expected one cluster test in a run, found a second; omit --together".to_owned());
        }
        Ok(())
    }

    async fn inject(self: &Rc<Self>, faults: Faults) -> Result<usize, String> {
        let subject = Subject { servers: self.servers.borrow().len() };
        if subject.servers == 0 {
            return Err("expected a node for the faults, found none; add the nodes first".to_owned());
        }
        let choice = match faults {
            Faults::Rules(_) => Choice::Workload,
            Faults::Swarm(_) | Faults::File(_) => {
                self.drawn.update(|drawn| drawn + 1);
                Choice::Seed(self.drawn.get())
            }
        };
        let text = faults::scenario(faults)?;
        let cluster = self.clone();
        self.change(move |control| {
            let number = cluster.injected.borrow().len();
            let rules = control.inject(&subject, &text, number, choice).map_err(|error| faults::describe(&error))?;
            cluster.injected.borrow_mut().push(rules);
            Ok(number)
        })
        .await
    }

    fn rules(&self, number: usize) -> Result<Rules, String> {
        self.injected.borrow().get(number).cloned().ok_or(format!("there is no fault {number}"))
    }
}

fn check_history(settings: &CheckSettings) -> Result<(), String> {
    settings.validate().map_err(|problem| format!("{}; {}", problem.title, problem.help.unwrap_or_default()))?;
    let options = settings.options();
    with_recording(|recording| {
        let known = &recording.options;
        if known.model.is_some() && (known.model != options.model || known.level != options.level) {
            return Err("expected one model and level for the history of a test, found a second".to_owned());
        }
        recording.options = options;
        Ok(())
    })
}
