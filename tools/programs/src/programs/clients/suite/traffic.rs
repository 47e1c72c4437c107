//! The requests of the suite and the calls between services, as the writes to TCP connections show them.
//!
//! A *call* is what the end that has opened a connection sends until the other end sends, with that reply. A *request*
//! is a call of the suite itself, or else what the plugin has [marked](super::marks) as one. The calls that the client
//! makes within a marked request are those of the application.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use seedbed::attempt::{self, SeenWrite};
use seedbed::{Addr, NodeId, history};
use serde::{Deserialize, Serialize};

use super::junit::Test;
use super::protocols::{self, KEPT_BYTES, Status};

/// Of a request or a reply that is longer than [`KEPT_BYTES`], so many are kept at its end.
const TAIL_BYTES: usize = 64;

thread_local! {
    // Each run has a thread of its own.
    static TRAFFIC: RefCell<Traffic> = RefCell::default();
}

#[derive(Default)]
pub(super) struct Traffic {
    /// The node of the suite, while it is being recorded.
    client: Option<NodeId>,
    pub requests: Vec<Request>,
    pub calls: Vec<Call>,
    /// The messages of those calls that are not requests.
    pub messages: Vec<Message>,
    /// The latest call on each connection, by its caller and its callee.
    latest: BTreeMap<(Addr, Addr), usize>,
    /// The marked test that is running, and those that have ended.
    pub test: Option<String>,
    pub ended_tests: Vec<Test>,
    /// Whether the plugin is to wait forever at its next mark.
    pub is_held: bool,
    pub trigger: Trigger,
}

pub(super) struct Request {
    pub kind: Kind,
    pub test: Option<String>,
    /// Whether another request was in progress when it began, so that their calls cannot be told apart.
    pub overlaps: bool,
    /// The number of messages before it.
    pub first_message: usize,
}

pub(super) enum Kind {
    /// The call with this index.
    Sent(usize),
    Marked {
        name: String,
        status: Option<Status>,
    },
}

pub(super) struct Call {
    pub caller: Addr,
    pub callee: Addr,
    pub request: Vec<u8>,
    pub reply: Vec<u8>,
    /// The latest statement on its connection that changes rows, since the previous commit.
    pub statement: Option<String>,
    is_request: bool,
    /// The number of requests at its latest write.
    requests_before: usize,
}

/// The first write of a request or a reply between services.
pub(super) struct Message {
    pub key: Key,
    pub call: usize,
    /// The latest request of the suite.
    pub request: usize,
    /// Whether it is no part of the work for which that request is waiting.
    pub is_background: bool,
    pub at: Duration,
}

/// What is the same for a message in executions that differ in their timing.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Key {
    pub caller: NodeId,
    pub callee: NodeId,
    request: String,
    /// Present if the message is the reply.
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
        inject: Box<dyn FnOnce()>,
    },
    Fired(Firing),
}

#[derive(Clone, Copy)]
pub(super) struct Firing {
    pub at: Duration,
    /// The latest request then.
    pub request: usize,
}

/// Forgets the traffic so far, and records that of the suite on a node.
pub(super) fn record(client: NodeId) {
    TRAFFIC.set(Traffic { client: Some(client), ..Traffic::default() });
    attempt::set_tap(Some(tap));
}

pub(super) fn stop() {
    TRAFFIC.take();
    attempt::set_tap(None);
}

pub(super) fn with<T>(work: impl FnOnce(&mut Traffic) -> T) -> T {
    TRAFFIC.with_borrow_mut(work)
}

fn tap(write: &SeenWrite<'_>) {
    let is_interim = protocols::http_status(write.bytes) == Some(100);
    if write.from.node == write.to.node || is_interim {
        return;
    }
    // A fault can cause further writes, so the traffic must not be borrowed then.
    if let Some(inject) = with(|traffic| traffic.add_write(write).then(|| traffic.fire()).flatten()) {
        inject();
        attempt::halt();
    }
}

impl Traffic {
    /// Returns whether the write has added a message.
    fn add_write(&mut self, write: &SeenWrite<'_>) -> bool {
        let (caller, callee) = if write.is_reply { (write.to, write.from) } else { (write.from, write.to) };
        let previous = self.latest.get(&(caller, callee)).copied();
        let continued = previous.filter(|call| write.is_reply || self.calls[*call].reply.is_empty());
        let index = continued.unwrap_or_else(|| self.begin_call(caller, callee, write));

        let call = &mut self.calls[index];
        // A suite that has given up does not see the status.
        if call.is_request && write.is_reply && !attempt::is_connected(caller, callee) {
            return false;
        }
        let bytes = if write.is_reply { &mut call.reply } else { &mut call.request };
        // A subscription gets a new reply for each later request that publishes something.
        let is_first = bytes.is_empty() || call.requests_before < self.requests.len();
        call.requests_before = self.requests.len();
        bytes.extend(write.bytes);
        if bytes.len() > KEPT_BYTES {
            bytes.drain(KEPT_BYTES - TAIL_BYTES..bytes.len() - TAIL_BYTES);
        }
        if call.is_request {
            attempt::halt();
        }
        if call.is_request || !is_first || self.requests.is_empty() {
            return false;
        }

        let mut request = protocols::shape(&call.request);
        if call.is_commit() {
            request.extend(call.statement.as_deref());
        }
        let reply = write.is_reply.then(|| protocols::shape(write.bytes));
        self.messages.push(Message {
            key: Key { caller: caller.node, callee: callee.node, request, reply },
            call: index,
            request: self.requests.len() - 1,
            is_background: !self.is_serving(caller.node),
            at: Duration::from_nanos(history::now_ns()),
        });
        true
    }

    fn begin_call(&mut self, caller: Addr, callee: Addr, write: &SeenWrite<'_>) -> usize {
        let index = self.calls.len();
        let is_request = Some(caller.node) == self.client && !self.is_serving(caller.node);
        if is_request && !write.is_reply {
            self.begin_request(Kind::Sent(index));
        }
        let previous = self.latest.insert((caller, callee), index).map(|previous| &self.calls[previous]);
        let pending = previous.filter(|call| !call.ends_transaction()).and_then(|call| call.statement.clone());
        let statement = protocols::sql_write(write.bytes).or(pending);
        self.calls.push(Call {
            caller,
            callee,
            request: Vec::new(),
            reply: Vec::new(),
            statement,
            is_request,
            requests_before: 0,
        });
        index
    }

    pub(super) fn begin_request(&mut self, kind: Kind) {
        // Other protocols have requests without a reply.
        let overlaps = (0..self.requests.len()).any(|it| self.is_open(it) && self.status(it) == Status::none());
        self.requests.push(Request { kind, test: self.test.clone(), overlaps, first_message: self.messages.len() });
    }

    /// Returns the fault if the latest message is the one that it waits for.
    fn fire(&mut self) -> Option<Box<dyn FnOnce()>> {
        let message = self.messages.last()?;
        match std::mem::take(&mut self.trigger) {
            Trigger::Armed { key, skipped: 0, inject } if key == message.key => {
                self.trigger = Trigger::Fired(Firing { at: message.at, request: message.request });
                return Some(inject);
            }
            Trigger::Armed { key, skipped, inject } if key == message.key => {
                self.trigger = Trigger::Armed { key, skipped: skipped - 1, inject }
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
        let Some(latest) = self.requests.len().checked_sub(1).filter(|latest| self.is_open(*latest)) else {
            return false;
        };
        let mut messages = self.messages[self.requests[latest].first_message..].iter();
        self.server(latest) == node
            || messages.any(|it| it.key.callee == node && !it.is_background && self.calls[it.call].reply.is_empty())
    }

    /// Whether the suite may be waiting for the reply to a request.
    pub(super) fn is_open(&self, request: usize) -> bool {
        match &self.requests[request].kind {
            Kind::Marked { status, .. } => status.is_none(),
            Kind::Sent(call) => {
                let Call { caller, callee, reply, .. } = &self.calls[*call];
                reply.is_empty() && attempt::is_connected(*caller, *callee)
            }
        }
    }

    /// The call that a request is, unless it is marked.
    pub(super) fn call_of(&self, request: usize) -> Option<&Call> {
        if let Kind::Sent(call) = self.requests[request].kind { Some(&self.calls[call]) } else { None }
    }

    /// The node that serves a request.
    pub(super) fn server(&self, request: usize) -> NodeId {
        self.call_of(request).map(|call| call.callee.node).or(self.client).expect("the traffic is being recorded")
    }

    pub(super) fn name(&self, request: usize) -> String {
        match &self.requests[request].kind {
            Kind::Marked { name, .. } => name.clone(),
            Kind::Sent(call) => protocols::name(&self.calls[*call].request),
        }
    }

    pub(super) fn status(&self, request: usize) -> Status {
        match &self.requests[request].kind {
            Kind::Marked { status, .. } => status.clone().unwrap_or_else(Status::none),
            Kind::Sent(call) => Status::of(&self.calls[*call].request, &self.calls[*call].reply),
        }
    }

    pub(super) fn is_write(&self, request: usize) -> bool {
        match self.call_of(request) {
            Some(call) => call.class() == protocols::Class::Write,
            None => !protocols::begins_with(self.name(request).as_bytes(), &["GET", "HEAD"]),
        }
    }

    /// The requests from an index on that have got an error.
    pub(super) fn errors(&self, from: usize) -> impl Iterator<Item = usize> {
        (from..self.requests.len()).filter(|request| matches!(self.status(*request), Status::Error(_)))
    }
}

impl Call {
    pub(super) fn class(&self) -> protocols::Class {
        protocols::classify(&self.request, &self.reply)
    }

    fn is_commit(&self) -> bool {
        protocols::begins_with(&self.request, &["COMMIT"])
    }

    fn ends_transaction(&self) -> bool {
        let is_autocommit = self.reply.ends_with(b"I") && self.class() == protocols::Class::Write;
        is_autocommit || protocols::begins_with(&self.request, &["COMMIT", "ROLLBACK"])
    }

    /// A short name. The execution of a prepared statement has only values, so it is named after that statement.
    pub(super) fn name(&self) -> String {
        match self.statement.as_ref().filter(|_| self.class() == protocols::Class::Write) {
            Some(statement) if self.is_commit() => format!("`COMMIT` of `{statement}`"),
            Some(statement) => format!("`{statement}`"),
            None => format!("`{}`", protocols::name(&self.request)),
        }
    }
}
