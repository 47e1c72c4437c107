//! Records the traffic of a test suite and of the application, by tapping all writes to TCP connections.
//!
//! - A *call* is one exchange on a connection: the bytes of the side that has opened it, and the reply to them.
//!   [`protocols`] frames the calls. With HTTP/2, one write may belong to several calls, or to none.
//! - A *request* is a call that the suite itself makes. If the application runs in the process of the suite, a request
//!   goes over [loopback](self::loopback), or the pytest plugin [marks](super::marks) it. The calls of that process
//!   within the request then belong to the application.
//! - A *message* is the first write in either direction of any other call. Faults are injected at messages.
//!
//! For example, the request `POST /orders` may cause the call `INSERT INTO orders` from the application to its
//! database, which has two messages. All three are identified by their indices in the lists of [`Traffic`].

mod loopback;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use protocols::{Class, Connection, Content, Part, Side};
use seedbed::attempt::{self, Nodes, SeenWrite};
use seedbed::{Addr, NodeId, history};
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use super::content::Response;
use super::http;
use super::junit::Test;
use super::status::Status;
use super::suite;
use crate::codecs::Libraries;
use crate::servers::base::template::CLIENT;
use crate::servers::config::params::Params;

thread_local! {
    // Each run has a thread of its own.
    static TRAFFIC: RefCell<Traffic> = RefCell::default();
}

#[derive(Default)]
pub(super) struct Traffic {
    /// The node of the suite, while it is being recorded.
    client: Option<NodeId>,
    /// The ports of its loopback address that lead to other nodes.
    forwarded: Vec<u16>,
    pub known: Known,
    pub requests: Vec<Request>,
    pub calls: Vec<Call>,
    /// The messages of those calls that are not requests.
    pub messages: Vec<Message>,
    /// The connections, by caller and callee.
    flows: BTreeMap<(Addr, Addr), Flow>,
    /// The connections on which a request is [sent again](super::resend).
    pub unrecorded: BTreeSet<(Addr, Addr)>,
    /// The marked test that is running, and those that have ended.
    pub test: Option<String>,
    pub ended_tests: Vec<Test>,
    /// The calls on loopback whose replies are still kept from the suite.
    lingering: BTreeSet<usize>,
    /// Whether the plugin is to wait at its next mark.
    pub is_held: bool,
    /// Whether the suite has been held since its time limit last began.
    pub was_held: bool,
    pub trigger: Trigger,
}

/// What the baseline has shown about the traffic.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Known {
    /// The messages that still occur long after the suite has ended.
    pub polls: BTreeSet<Key>,
    /// The [shapes](protocols::Call::request_shape) of the calls that the suite makes, and the application never does.
    pub calls_of_suite: BTreeSet<String>,
}

/// The state of one connection.
struct Flow {
    connection: Connection,
    /// The indices of its calls, by their numbers on the connection.
    calls: BTreeMap<u64, usize>,
}

pub(super) struct Request {
    pub kind: Kind,
    pub test: Option<String>,
    pub began: Duration,
    /// Whether another request was in progress when it began, so that their calls cannot be told apart.
    pub overlaps: bool,
    /// The number of messages before it.
    pub first_message: usize,
    /// The number of calls before it.
    pub first_call: usize,
}

pub(super) enum Kind {
    /// The call with this index.
    Sent(usize),
    /// A request that the plugin has marked. It has no response while it is in progress.
    Marked { name: String, response: Option<Response> },
}

pub(super) struct Call {
    pub caller: Addr,
    pub callee: Addr,
    /// Its number on the connection.
    pub number: u64,
    pub decoded: protocols::Call,
    /// All bytes of the caller, if that is the suite. `decoded` shortens them.
    pub sent: Vec<u8>,
    /// The reply to the suite, as far as [`http::keep_reply`] keeps it.
    pub received: Vec<u8>,
    /// The latest statement on its connection that changes rows, since the previous commit.
    pub statement: Option<String>,
    /// Whether the call is a [`Request`] of the suite, as opposed to a call between services.
    pub is_from_suite: bool,
    /// How many requests the suite had begun when either side last wrote.
    request_count_at_last_write: usize,
}

/// The first write of a request or a reply between services.
pub(super) struct Message {
    pub key: Key,
    pub call: usize,
    /// The latest request of the suite.
    pub request: usize,
    /// Whether it belongs to work for which that request is not waiting, such as a queued job.
    pub is_background: bool,
    pub at: Duration,
}

/// Identifies a message across executions that differ in their timing.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Key {
    pub caller: NodeId,
    pub callee: NodeId,
    /// The [shape](protocols::Call::request_shape) of the caller's bytes.
    request: String,
    /// The shape of the reply, if the message is the reply.
    pub reply: Option<String>,
}

/// The state of the one fault of an attempt.
#[derive(Default)]
pub(super) enum Trigger {
    #[default]
    Off,
    /// It lets `skipped` messages with this key pass, and hits the next.
    Armed {
        key: Key,
        skipped: usize,
        lasts: Duration,
        inject: Box<dyn FnOnce()>,
    },
    Fired(Firing),
}

/// A fault that has been injected.
#[derive(Clone, Copy)]
pub(super) struct Firing {
    /// When the fault is over.
    pub ends: Duration,
    /// The index of the message that it has hit.
    pub message: usize,
    /// The latest request at the moment of the fault.
    pub request: usize,
}

/// Forgets the traffic so far, and records that of the suite.
pub(super) fn record(params: &Params, known: Known) {
    let client = Some(params.named(CLIENT)[0].id);
    let forwarded = suite(params).forward.values().flatten().map(|forward| forward.local()).collect();
    TRAFFIC.set(Traffic { client, forwarded, known, ..Traffic::default() });
    attempt::set_tap(Some(tap));
}

pub(super) fn stop() {
    TRAFFIC.take();
    attempt::set_tap(None);
}

pub(super) fn with<T>(work: impl FnOnce(&mut Traffic) -> T) -> T {
    TRAFFIC.with_borrow_mut(work)
}

/// Records a write, and injects the fault if that is due. [`attempt::halt`] lets the attempt look at the new state.
fn tap(write: &SeenWrite<'_>) {
    if write.from.node == write.to.node && !with(|traffic| traffic.watches_loopback(write)) {
        return;
    }
    // A fault can cause further writes, so the traffic must not be borrowed when it is injected.
    let due_fault = with(|traffic| traffic.add_write(write));
    if let Some(inject) = due_fault {
        inject();
        attempt::halt();
    }
}

/// Whether a marked request with a name such as `POST /orders` may change data.
pub(super) fn is_marked_write(name: &str) -> bool {
    !matches!(name.to_uppercase().split_once(' '), Some(("GET" | "HEAD", _)))
}

fn now() -> Duration {
    Duration::from_nanos(history::now_ns())
}

impl Traffic {
    /// Adds the parts of a write to their calls. Returns the function that injects the fault, if that is due now.
    fn add_write(&mut self, write: &SeenWrite<'_>) -> Option<Box<dyn FnOnce()>> {
        let (caller, callee) = if write.is_reply { (write.to, write.from) } else { (write.from, write.to) };
        if self.unrecorded.contains(&(caller, callee)) {
            return None;
        }
        let side = if write.is_reply { Side::Callee } else { Side::Caller };
        let parts = self.flow(caller, callee).connection.read(side, write.bytes);

        let mut due_fault = None;
        for part in parts.iter().filter(|part| !part.is_routine()) {
            let Some(number) = part.call else { continue };
            let index = match self.flow(caller, callee).calls.get(&number) {
                Some(index) => *index,
                None => self.begin_call(caller, callee, number, part),
            };
            let is_message = self.add_part(index, part);
            if is_message && due_fault.is_none() {
                due_fault = self.advance_trigger();
            }
        }
        due_fault
    }

    fn flow(&mut self, caller: Addr, callee: Addr) -> &mut Flow {
        let new = || Flow { connection: Connection::new(Some(&Libraries)), calls: BTreeMap::new() };
        self.flows.entry((caller, callee)).or_insert_with(new)
    }

    /// Adds a part to the call at `index`. Returns whether it is a new [`Message`].
    fn add_part(&mut self, index: usize, part: &Part) -> bool {
        let call = &mut self.calls[index];
        // A suite that has given up does not see the status.
        if call.is_from_suite && part.side == Side::Callee && !attempt::is_connected(call.caller, call.callee) {
            return false;
        }
        let is_beginning = !call.decoded.has_data_from(part.side);
        call.decoded.add(part);
        if is_beginning
            && part.side == Side::Caller
            && let Some(statement) = call.decoded.write_statement()
        {
            call.statement = Some(statement);
        }

        // Normally only the first write in each direction is a message. But a subscription is one long call, whose
        // reply grows whenever a request publishes something. So the first write after each new request counts too.
        let is_data = matches!(part.content, Content::Bytes(_) | Content::Message(_));
        let is_first = is_beginning || (is_data && call.request_count_at_last_write < self.requests.len());
        call.request_count_at_last_write = self.requests.len();

        if call.is_from_suite {
            if let (Side::Caller, Content::Bytes(bytes)) = (part.side, &part.content) {
                call.sent.extend(bytes);
            }
            http::keep_reply(&mut call.received, part);
            if is_beginning && part.side == Side::Callee && call.is_loopback() {
                self.linger(index);
            }
            attempt::halt();
            return false;
        }
        let is_message = is_first && !self.requests.is_empty();
        if is_message {
            self.add_message(index, part);
        }
        is_message
    }

    /// Records a part as a message of the call at `index`.
    fn add_message(&mut self, index: usize, part: &Part) {
        let call = &self.calls[index];
        let mut request = call.decoded.request_shape();
        // All commits look alike, so the statement that they commit tells them apart.
        if call.decoded.is_commit()
            && let Some(statement) = &call.statement
        {
            request += statement;
        }
        let reply = (part.side == Side::Callee).then(|| protocols::Call::reply_shape(part));
        let message = Message {
            key: Key { caller: call.caller.node, callee: call.callee.node, request, reply },
            call: index,
            request: self.requests.len() - 1,
            is_background: !self.is_serving(call.caller.node) || !self.lingering.is_empty(),
            at: now(),
        };
        self.messages.push(message);
    }

    fn begin_call(&mut self, caller: Addr, callee: Addr, number: u64, first: &Part) -> usize {
        let index = self.calls.len();
        // While the suite's own node is serving a request, its calls come from the application in that process.
        let is_from_suite =
            self.is_client(caller.node) && (!self.is_serving(caller.node) || self.has_suite_gone_on(callee, first));
        if is_from_suite && first.side == Side::Caller {
            self.begin_request(Kind::Sent(index));
        }

        // Within a transaction, a call inherits the statement of the previous call on its connection.
        let calls = &mut self.flow(caller, callee).calls;
        let previous = calls.values().next_back().copied();
        calls.insert(number, index);
        let statement = match previous.map(|previous| &self.calls[previous]) {
            Some(previous) if !previous.decoded.ends_transaction() => previous.statement.clone(),
            _ => None,
        };
        self.calls.push(Call {
            caller,
            callee,
            number,
            decoded: protocols::Call::new(&Libraries),
            sent: Vec::new(),
            received: Vec::new(),
            statement,
            is_from_suite,
            request_count_at_last_write: 0,
        });
        index
    }

    pub(super) fn begin_request(&mut self, kind: Kind) {
        // An unanswered request overlaps the new one only if it certainly expects a reply. That is known for HTTP,
        // gRPC and marked requests, which alone can have the status `no_reply`.
        let overlaps = self.indices().any(|index| self.is_open(index) && self.status(index) == Status::no_reply());
        let first_message = self.messages.len();
        let first_call = self.calls.len();
        self.requests.push(Request {
            kind,
            test: self.test.clone(),
            began: now(),
            overlaps,
            first_message,
            first_call,
        });
    }

    pub(super) fn hold(&mut self) {
        self.is_held = true;
        self.was_held = true;
    }

    pub(super) fn is_client(&self, node: NodeId) -> bool {
        self.client == Some(node)
    }

    /// The indices of all requests.
    pub(super) fn indices(&self) -> Range<usize> {
        0..self.requests.len()
    }

    /// Shows the latest message to the trigger. Returns the function that injects the fault, if that is due now.
    fn advance_trigger(&mut self) -> Option<Box<dyn FnOnce()>> {
        let message = self.messages.last()?;
        match std::mem::take(&mut self.trigger) {
            Trigger::Armed { key, skipped: 0, lasts, inject } if key == message.key => {
                let ends = message.at + lasts;
                self.trigger =
                    Trigger::Fired(Firing { ends, message: self.messages.len() - 1, request: message.request });
                return Some(inject);
            }
            Trigger::Armed { key, skipped, lasts, inject } if key == message.key => {
                self.trigger = Trigger::Armed { key, skipped: skipped - 1, lasts, inject }
            }
            other => self.trigger = other,
        }
        None
    }

    pub(super) fn firing(&self) -> Option<Firing> {
        if let Trigger::Fired(firing) = self.trigger { Some(firing) } else { None }
    }

    /// Whether the latest request is waiting for a node, directly or through other services.
    fn is_serving(&self, node: NodeId) -> bool {
        let Some(latest) = self.requests.len().checked_sub(1) else { return false };
        if !self.is_open(latest) {
            return false;
        }
        let is_open_call_to_node = |message: &Message| {
            message.key.callee == node && !message.is_background && self.calls[message.call].decoded.is_pending()
        };
        let messages = &self.messages[self.requests[latest].first_message..];
        self.server(latest) == node || messages.iter().any(is_open_call_to_node)
    }

    /// Whether the suite may be waiting for the reply to a request.
    pub(super) fn is_open(&self, request: usize) -> bool {
        match &self.requests[request].kind {
            Kind::Marked { response, .. } => response.is_none(),
            Kind::Sent(call) => self.calls[*call].is_awaited() || self.lingering.contains(call),
        }
    }

    /// The call that a request is, unless it is marked.
    pub(super) fn call_of(&self, request: usize) -> Option<&Call> {
        if let Kind::Sent(call) = self.requests[request].kind { Some(&self.calls[call]) } else { None }
    }

    /// The calls of the requests from an index on.
    pub(super) fn calls_from(&self, first: usize) -> impl Iterator<Item = &Call> {
        (first..self.requests.len()).filter_map(|request| self.call_of(request))
    }

    /// A hash that is equal for the tries of one request.
    pub(super) fn fingerprint(&self, request: usize) -> u64 {
        let test = format!("{:?} ", self.requests[request].test);
        XxHash3_64::oneshot(&[test.into_bytes(), self.content(request)].concat())
    }

    /// What a request asks for. The headers of HTTP are left out, since they may count tries.
    pub(super) fn content(&self, request: usize) -> Vec<u8> {
        let mut content = format!("{} ", self.name(request)).into_bytes();
        if let Some(Call { decoded, .. }) = self.call_of(request) {
            let mut lines = decoded.request().split_inclusive(|byte| *byte == b'\n');
            content.extend(lines.next().unwrap_or_default());
            content.extend(lines.skip_while(|line| decoded.is_http1() && *line != b"\r\n").flatten());
        }
        content
    }

    /// The node that serves a request.
    pub(super) fn server(&self, request: usize) -> NodeId {
        match self.call_of(request) {
            Some(call) => call.callee.node,
            None => self.client.expect("the traffic is being recorded"),
        }
    }

    pub(super) fn name(&self, request: usize) -> String {
        match &self.requests[request].kind {
            Kind::Marked { name, .. } => name.clone(),
            Kind::Sent(call) => self.calls[*call].decoded.name(),
        }
    }

    pub(super) fn status(&self, request: usize) -> Status {
        match &self.requests[request].kind {
            Kind::Marked { response, .. } => response.as_ref().map_or_else(Status::no_reply, |it| it.status.clone()),
            Kind::Sent(call) => Status::of(&self.calls[*call].decoded),
        }
    }

    pub(super) fn response(&self, request: usize) -> Response {
        match &self.requests[request].kind {
            Kind::Marked { response: Some(response), .. } => response.clone(),
            Kind::Marked { response: None, .. } => Response::without_content(Status::no_reply()),
            Kind::Sent(call) => Response::of(&self.calls[*call].decoded, &self.calls[*call].received),
        }
    }

    /// Whether the reply to a request has begun, and more of it is to come.
    pub(super) fn lacks_body(&self, request: usize) -> bool {
        let call = self.call_of(request).filter(|call| call.decoded.is_http1() && !call.received.is_empty());
        call.is_some_and(|call| http::Message::parse(&call.received).is_none_or(|reply| reply.lacks_body()))
    }

    pub(super) fn is_write(&self, request: usize) -> bool {
        match self.call_of(request) {
            Some(call) => call.decoded.class() == Class::Write,
            None => is_marked_write(&self.name(request)),
        }
    }

    /// The request that has caused a message. A background job is attributed to the latest write, since the reads after
    /// that write often only poll for the job's result.
    pub(super) fn cause(&self, message: &Message) -> usize {
        // A server may still clean up after its reply, but a write then is the work of a job in its own process.
        let is_write = self.calls[message.call].decoded.class() == Class::Write;
        let is_cleanup = message.key.caller == self.server(message.request) && !is_write;
        if !message.is_background || is_cleanup {
            return message.request;
        }

        (0..=message.request).rev().find(|request| self.is_write(*request)).unwrap_or(message.request)
    }

    /// Whether a request goes to the application.
    pub(super) fn is_for_application(&self, request: usize, nodes: &Nodes) -> bool {
        match self.call_of(request) {
            Some(call) if !call.is_loopback() => nodes.application.contains(&call.callee.node),
            // The application runs in the process of the suite.
            _ => true,
        }
    }

    /// Whether another request is in progress at the same time.
    pub(super) fn is_concurrent(&self, request: usize) -> bool {
        self.requests[request..].iter().take(2).any(|request| request.overlaps)
    }

    /// The requests from an index on that have got an error.
    pub(super) fn errors(&self, from: usize) -> impl Iterator<Item = usize> {
        (from..self.requests.len()).filter(|request| self.status(*request).is_error())
    }
}

impl Call {
    /// The addresses of the caller and the callee.
    pub(super) fn ends(&self) -> (Addr, Addr) {
        (self.caller, self.callee)
    }

    pub(super) fn is_loopback(&self) -> bool {
        self.caller.node == self.callee.node
    }

    /// Whether the caller may be waiting for the reply.
    pub(super) fn is_awaited(&self) -> bool {
        self.decoded.is_pending() && attempt::is_connected(self.caller, self.callee)
    }

    /// A short name. The execution of a prepared statement has only values, so it is named after that statement.
    pub(super) fn name(&self) -> String {
        let is_write = self.decoded.changes_data();
        match &self.statement {
            Some(statement) if is_write && self.decoded.is_commit() => format!("`COMMIT` of `{statement}`"),
            Some(statement) if is_write => format!("`{statement}`"),
            _ => format!("`{}`", self.decoded.name()),
        }
    }
}
