//! The simulator's side of a cluster test, which is a test that adds nodes and faults through the crate `seedbed-test`.
//!
//! The run begins like that of any other test, with a single node. The test then sends [requests](protocol) to add
//! nodes and to inject faults. They change the world, so they are performed between two steps of the simulation.
//!
//! | file | contents |
//! |---|---|
//! | `protocol` | the requests |
//! | `nodes`, `calls` | adds and boots nodes, and calls functions on them |
//! | `faults`, `watches`, `leader` | turns requests into rules for the injector |
//! | `marks`, `message_names` | the shared setup, and the parts with fault points |
//! | `failpoints` | decides when the failpoints and the knobs in the code apply |
//! | `history`, `custom` | choose the model of the history, and run the checker of one that the test has defined |
//! | `liveness`, `hangs` | fail a test whose operations never succeed again, or that waits forever |

mod calls;
mod custom;
mod failpoints;
mod faults;
mod hangs;
mod history;
mod leader;
mod liveness;
mod marks;
mod message_names;
mod nodes;
mod protocol;
mod watches;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::{Rc, Weak};

use seedbed::control::{Rules, between_steps};
use seedbed::existing_tests::{CLUSTER_BEGAN, CLUSTER_PROTOCOL, FAILED, protocol_mismatch};
use seedbed::fs::FileSystem;
use seedbed::history::{Op, now_ns};
use seedbed::sync::Notify;
use seedbed::system::{
    INVARIANT, ObligationKind, Witness, has_failed_permanently, note_attempts, note_effects, note_required,
    note_required_probe, with_evidence,
};
use seedbed::{Time, event, node, task};
use seedbed_linux::program::{Replies, handle_requests};
use serde_json::{Value, json};

use super::Params;
use crate::servers::{Printed, PrintedHistory};
use crate::violations::{report_failed_assertion, report_violation};
use calls::Mailbox;
use failpoints::Failpoints;
use faults::Draws;
pub(super) use history::{HistoryHasOperations, TestIsLinearizable};
pub(super) use leader::declare_selector;
use marks::MarkedPart;
use nodes::Server;
use protocol::{Answer, Call, Emitted, Faults, Notice, Request};

/// The role of the nodes that a test adds.
const SERVER: &str = "server";

/// In the history, the session of an operation is the id of its thread, or this number plus the id of its tokio task.
const FIRST_TASK_SESSION: u64 = 1 << 32;

/// The name under which triggers see each event that a node emits. The field `name` is its type, and `with` its value.
pub(super) const EVENT: &str = "test.event";

/// A result that the test can ask for once. Its timeout begins when the test does so.
type Deferred = Pin<Box<dyn Future<Output = Answer>>>;

/// The nodes, faults and events of a cluster test.
pub(super) struct TestCluster {
    params: Rc<Params>,
    /// Whether a test has sent [`Call::Hello`].
    has_begun: Cell<bool>,
    servers: RefCell<Vec<Rc<Server>>>,
    /// The file system that the test has chosen for its next nodes.
    file_system: Cell<Option<FileSystem>>,
    /// The faults of each injection. The test refers to them by their index.
    injected: RefCell<Vec<Rules>>,
    /// The number of injections of swarms and files. Each uses its number to get its own random draws.
    seeded_injections: Cell<u64>,
    /// Those of them that have not been healed, by their index in `injected`.
    active_draws: RefCell<BTreeMap<usize, Draws>>,
    failpoints: Cell<Failpoints>,
    marked_part: RefCell<Option<MarkedPart>>,
    /// The results of calls and watches, by their numbers.
    deferred: RefCell<Vec<Option<Deferred>>>,
    events: RefCell<Vec<Emitted>>,
    has_new_event: Notify,
    /// The type of the event that names the leader.
    leader_event: RefCell<Option<String>>,
    /// The type of the events of each invariant.
    invariants: RefCell<Vec<String>>,
    /// The number of boots so far. Each process numbers its operations from 0, so the history tells them apart by the
    /// number of their boot, which it calls a session.
    sessions: Cell<i64>,
    recovery_timeout: Cell<Time>,
    /// For each call in progress, the virtual time in nanoseconds until which the simulator itself may delay the reply.
    call_deadlines: RefCell<Vec<u64>>,
}

impl TestCluster {
    pub(super) fn new(params: Rc<Params>) -> Rc<TestCluster> {
        Rc::new(TestCluster {
            params,
            has_begun: Cell::new(false),
            servers: RefCell::default(),
            file_system: Cell::new(None),
            injected: RefCell::default(),
            seeded_injections: Cell::new(0),
            active_draws: RefCell::default(),
            failpoints: Cell::new(Failpoints::Unused),
            marked_part: RefCell::default(),
            deferred: RefCell::default(),
            events: RefCell::default(),
            has_new_event: Notify::new(),
            leader_event: RefCell::default(),
            invariants: RefCell::default(),
            sessions: Cell::new(0),
            recovery_timeout: Cell::new(liveness::DEFAULT_RECOVERY_TIMEOUT),
            call_deadlines: RefCell::default(),
        })
    }

    /// Answers the test itself.
    pub(super) fn serve(self: Rc<Self>) {
        self.serve_node(Weak::new());
    }

    /// Answers the programs of the running node, until it goes down.
    fn serve_node(self: Rc<Self>, mailbox: Weak<Mailbox>) {
        self.sessions.update(|sessions| sessions + 1);
        let history = RefCell::new(PrintedHistory::new(self.sessions.get()));
        handle_requests(move |line, thread, replies| match serde_json::from_str(line) {
            Ok(Request::Notice(notice)) => self.handle_notice(notice, thread, &history, &mailbox),
            Ok(Request::Expose(exposed)) => {
                if let Some(mailbox) = mailbox.upgrade() {
                    mailbox.expose(exposed, replies.clone());
                }
            }
            Ok(Request::Await(at)) => replies.send(&json!({ "Ok": marks::is_cancelled(at) }).to_string()),
            Ok(Request::Failpoint(name)) => replies.send(&json!(self.failpoint(&name)).to_string()),
            Ok(Request::Knob { name, range }) => match self.knob(&name, range) {
                Ok(value) => replies.send(&json!(value).to_string()),
                Err(mistake) => replies.send(&mistake),
            },
            Ok(Request::Call(call)) => {
                if matches!(call, Call::Hello { .. }) {
                    _ = task::spawn(self.clone().watch_for_hang(thread));
                }
                // A call may have to wait, so it gets a task of its own.
                _ = task::spawn(self.clone().perform_and_reply(call, replies.clone()));
            }
            Err(error) => {
                let reply = json!({ "Err": format!("`dst` does not understand the request: {error}") });
                replies.send(&reply.to_string());
            }
        });
    }

    fn handle_notice(&self, notice: Notice, thread: i32, history: &RefCell<PrintedHistory>, mailbox: &Weak<Mailbox>) {
        match notice {
            Notice::Event { name, value } => {
                let with = value.to_string();
                let id = node::this();
                self.events.borrow_mut().push(Emitted { id, node: id.name(), name: name.clone(), value });
                self.note_if_elected(&name, id);
                self.has_new_event.notify_waiters();
                event::observe_named(EVENT, toml::toml! { name = name with = with });
            }
            Notice::Returned { number, result } => {
                if let Some(mailbox) = mailbox.upgrade() {
                    mailbox.finish(number, result);
                }
            }
            Notice::Operation(event) => {
                // A task may move between the threads of its runtime.
                let task = event["task"].as_u64().map(|task| FIRST_TASK_SESSION + task);
                let session = task.unwrap_or(thread as u64);
                let mut history = history.borrow_mut();
                match history.record_from(Some(session), &event.to_string()) {
                    Ok(()) => custom::record(history.number(), event),
                    Err(expected) => report_violation("bad-history", expected),
                }
            }
            Notice::Assertion { place, message, fields } => {
                let text = format!("the assertion at {place} fails on {}: {message}", node::this().name());
                report_failed_assertion(FAILED, &place, fields, text + &self.last_output());
            }
            Notice::Sometimes { name, holds } => note_required_probe(&name, holds),
            Notice::Invariant(event) => self.invariants.borrow_mut().push(event),
            Notice::Violation { event, place, message, fields } => {
                with_evidence(|evidence| evidence.of_failure.insert(Witness::Check(format!("{INVARIANT}{event}"))));
                report_failed_assertion("invariant", &place, fields, message + &self.last_output());
            }
        }
    }

    /// Counts the events that each invariant has examined, at the end of the test. An invariant is named after the type
    /// of its events and not after its line, so that the name survives edits.
    pub(super) fn count_evaluations(&self) {
        for event in self.invariants.borrow().iter() {
            let check = format!("{INVARIANT}{event}");
            let evaluations = self.events.borrow().iter().filter(|emitted| emitted.name == *event).count() as u64;
            note_required(ObligationKind::Check, &check);
            note_attempts(ObligationKind::Check, &check, evaluations);
            note_effects(ObligationKind::Check, &check, evaluations);
        }
    }

    async fn perform_and_reply(self: Rc<Self>, call: Call, replies: Replies) {
        let deadline = match call {
            Call::Events { .. } => 0,
            Call::Result(_) => now_ns() + Time::new(calls::WAIT_TIMEOUT).nanos(),
            _ => u64::MAX,
        };
        self.call_deadlines.borrow_mut().push(deadline);
        let result = self.perform(call).await;
        let position = self.call_deadlines.borrow().iter().position(|it| *it == deadline);
        self.call_deadlines.borrow_mut().swap_remove(position.expect("the call has added its deadline"));
        replies.send(&json!(result).to_string());
    }

    async fn perform(self: &Rc<Self>, call: Call) -> Answer {
        match call {
            // These calls have no result.
            Call::Hello { version } => self.begin(version)?,
            Call::Declare(name) => _ = self.add_node(name, SERVER).await?,
            Call::AddNodes(nodes) => self.add_nodes(nodes).await?,
            Call::AddClient { name, code } => self.add_client(name, code).await?,
            Call::Reconfigure { name, code } => {
                let server = self.server(&name)?;
                self.start(vec![(server, code)]).await;
            }
            Call::FileSystem(model) => self.file_system.set(Some(model)),
            Call::Boot(name) => self.boot(&name).await?,
            Call::Supervise(name) => {
                let node = self.server(&name)?.id;
                between_steps(move |control| control.supervise(node)).await;
            }
            Call::AllowPanics(name) => {
                let node = self.server(&name)?.id;
                between_steps(move |control| control.allow_panics(node)).await;
            }
            Call::AwaitPort { name, port } => self.server(&name)?.await_port(port).await?,
            Call::Heal(number) => {
                let rules = self.rules(number)?;
                self.active_draws.borrow_mut().remove(&number);
                let part = self.marked_part.borrow_mut().take_if(|part| part.number == number);
                match part {
                    Some(part) => self.end_marked_part(part, rules).await,
                    None => self.apply_and_wait(move |control| control.heal(&rules)).await,
                }
            }
            Call::DisableFailpoints => self.disable_failpoints()?,
            Call::EndSetup => self.end_setup().await?,
            Call::CheckHistory(settings) => history::choose_model(&settings)?,
            Call::CheckCustomHistory(model) => self.choose_custom_model(model)?,
            Call::CheckWindow { fault, window } => {
                let rules = fault.map(|number| self.rules(number)).transpose()?;
                // The history also has the test itself as an operation.
                let checked =
                    between_steps(move |control| control.check_window(&window, rules.as_ref(), Printed::KINDS));
                checked.await.map_err(|problem| faults::describe(&problem))?;
            }
            Call::RecoveryTimeout { ns } => self.recovery_timeout.set(Time::from_nanos(ns)),

            // These calls return a value.
            Call::IsUp(name) => return Ok(self.server(&name)?.is_up().into()),
            Call::HasFailedPermanently(name) => return Ok(has_failed_permanently(self.server(&name)?.id).into()),
            Call::Inject(faults) => return Ok(self.inject(faults).await?.into()),
            Call::FaultPoints(settings) => return Ok(self.begin_marked_part(settings).await?.into()),
            Call::Invoke(invocation) => return Ok(self.invoke(invocation).await?.into()),
            Call::Watch(when) => return Ok(self.watch(when).await?.into()),
            Call::Result(number) => {
                let deferred = self.deferred.borrow_mut().get_mut(number).and_then(Option::take);
                return deferred.ok_or(format!("there is no result {number}"))?.await;
            }
            Call::WhyNotFired(number) => {
                let rules = self.rules(number)?;
                let reason = between_steps(move |control| control.why_not_fired(&rules)).await;
                return Ok(json!(reason));
            }
            Call::Events { from, wait } => {
                while wait && self.events.borrow().len() <= from {
                    self.has_new_event.notified().await;
                }
                return Ok(json!(self.events.borrow().get(from..)));
            }
        }
        Ok(Value::Null)
    }

    /// Handles the first call of a test.
    fn begin(&self, version: u32) -> Result<(), String> {
        event::observe_named(CLUSTER_BEGAN, toml::Table::new());
        if version != CLUSTER_PROTOCOL {
            return Err(protocol_mismatch(version));
        }
        if self.has_begun.get() {
            return Err("expected one cluster test in a run, found a second; omit --together".to_owned());
        }
        self.has_begun.set(true);
        if self.params.fault_points {
            message_names::begin();
        }
        Ok(())
    }

    /// Injects faults, and returns their index in `injected`.
    async fn inject(self: &Rc<Self>, faults: Faults) -> Result<usize, String> {
        let draws = faults.draws();
        let request = self.fault_request(faults)?;
        let cluster = self.clone();
        self.apply_and_wait(move |control| {
            let number = cluster.injected.borrow().len();
            let rules = request.inject(control, number)?;
            cluster.injected.borrow_mut().push(rules);
            cluster.active_draws.borrow_mut().extend(draws.map(|draws| (number, draws)));
            Ok(number)
        })
        .await
    }

    /// The number that the next call of `defer` returns.
    fn next_deferred(&self) -> usize {
        self.deferred.borrow().len()
    }

    /// Keeps a result until the test asks for it, and returns its number.
    fn defer(&self, result: impl Future<Output = Answer> + 'static) -> usize {
        let number = self.next_deferred();
        self.deferred.borrow_mut().push(Some(Box::pin(result)));
        number
    }

    fn rules(&self, number: usize) -> Result<Rules, String> {
        self.injected.borrow().get(number).cloned().ok_or(format!("there is no fault {number}"))
    }
}
