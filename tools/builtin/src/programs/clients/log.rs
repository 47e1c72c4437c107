//! The state that all clients of a run share, and the recording of their operations.
//!
//! Each operation is recorded twice: as events in Jepsen's format, which the checkers read, and in the history of the
//! run, from which traces and reports are made.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::rc::Rc;

use check::jepsen::{Recorder, Value};
use seedbed::history::{self, Call};
use seedbed::{OpError, node};

use super::history::{Answer, Printed};
use super::keys::Keys;
use super::locks::Leftover;
use super::mixed::Burst;
use super::replicas::Disagreement;
use super::service::Service;
use super::values::ValueFormat;
use super::versions::Versions;
use super::watch::Watches;
use crate::programs::base::template::CLIENT;
use crate::programs::config::history::CheckSettings;
use crate::programs::config::params::Params;

/// What the clients of a run share: above all their events, in order.
pub(crate) struct Log {
    pub settings: CheckSettings,
    pub(super) recorder: RefCell<Recorder>,
    /// The number of sessions that have begun.
    sessions: Cell<i64>,
    /// The last result of [`Log::next_number`].
    numbers: Cell<u64>,
    /// The keys and owners of the locks that their clients will never release.
    pub abandoned: RefCell<Vec<(String, String)>>,
    /// The acquires whose locks may still be held.
    pub(super) leftovers: RefCell<Vec<Leftover>>,
    pub(super) values: RefCell<ValueFormat>,
    pub(super) keys: RefCell<Keys>,
    pub(super) burst: Cell<Burst>,
    /// The virtual time at which the next operation would begin if all had kept to the maximum rate.
    pub(super) next_due_ns: Cell<u64>,
    pub(super) versions: RefCell<Versions>,
    pub(super) watches: RefCell<Watches>,
    pub(super) service: RefCell<Service>,
    /// Why the replicas do not agree yet, while the final workload compares them.
    pub(super) disagreement: RefCell<Option<Disagreement>>,
    /// The keys that clients have tried to write after the trial, each with whether its last write has succeeded.
    pub(super) written: RefCell<BTreeMap<String, bool>>,
    /// The number of clients that are in the middle of their final reads.
    pub(super) final_readers: Cell<usize>,
}

thread_local! {
    // Each run has a thread of its own.
    static LOG: OnceCell<Rc<Log>> = const { OnceCell::new() };
}

impl Log {
    /// The log of the current run. The first client that asks for it creates it from its parameters.
    pub(super) fn shared(params: &Params) -> Rc<Log> {
        LOG.with(|log| log.get_or_init(|| Rc::new(Log::new(params))).clone())
    }

    fn new(params: &Params) -> Log {
        Log {
            settings: params.history().expect("it has been validated"),
            recorder: RefCell::default(),
            sessions: Cell::new(0),
            numbers: Cell::new(0),
            abandoned: RefCell::default(),
            leftovers: RefCell::default(),
            values: RefCell::new(ValueFormat::of(&params.roles[CLIENT])),
            keys: RefCell::new(Keys::new(params.keys())),
            burst: Cell::default(),
            next_due_ns: Cell::default(),
            versions: RefCell::default(),
            watches: RefCell::default(),
            service: RefCell::default(),
            disagreement: RefCell::default(),
            written: RefCell::default(),
            final_readers: Cell::new(0),
        }
    }

    /// Returns the id of a new session. The process numbers of the history are local to a session.
    pub(crate) fn begin_session(&self) -> i64 {
        let id = self.sessions.get();
        self.sessions.set(id + 1);
        id
    }

    /// Records an event of the client with this name. An error says why the history cannot have it.
    pub(crate) fn add(&self, client: &str, session: i64, event: Value) -> Result<(), String> {
        self.recorder.borrow_mut().add(client, session, history::now_ns(), event)
    }

    /// Returns a number that is unique within the run.
    pub(super) fn next_number(&self) -> u64 {
        self.numbers.update(|last| last + 1);
        self.numbers.get()
    }

    /// Records an invocation of the built-in client on the running node.
    pub(super) fn invoke(
        self: &Rc<Log>,
        by: Process,
        f: impl Display,
        key: Option<&str>,
        value: Value,
        is_final: bool,
    ) -> Pending {
        let mut fields = vec![("f", Value::Keyword(f.to_string().into())), ("process", Value::Int(by.number))];
        if let Some(key) = key {
            fields.push(("key", Value::String(key.into())));
        }
        if is_final {
            fields.push(("final?", Value::Bool(true)));
        }
        let invocation = self.add_own(by, &fields, "invoke", value);
        let call = history::invoke(Printed::of(self, &invocation));
        Pending { log: self.clone(), by, fields, call }
    }

    /// Records an event of the built-in client, and returns it.
    fn add_own(&self, by: Process, fields: &[(&'static str, Value)], event_type: &str, value: Value) -> Value {
        let fields = fields.iter().cloned().chain([("type", Value::Keyword(event_type.into())), ("value", value)]);
        let fields: BTreeMap<_, _> = fields.map(|(name, value)| (Value::Keyword(name.into()), value)).collect();
        let event = Value::Map(fields.into_iter().collect());
        self.add(&node::this().name(), by.session, event.clone()).expect("the built-in client pairs its events");
        event
    }
}

/// A process of the history, which has at most one pending operation.
#[derive(Clone, Copy)]
pub(super) struct Process {
    pub session: i64,
    pub number: i64,
}

/// An operation of the built-in client that has been invoked, but not completed. If it is dropped, its outcome
/// is unknown.
pub(super) struct Pending {
    log: Rc<Log>,
    by: Process,
    /// The fields of its invocation that its completion repeats.
    fields: Vec<(&'static str, Value)>,
    call: Call<Printed>,
}

impl Pending {
    /// Records the completion. `Ok` has the result, or `None` for a write. `Err` has the outcome and its cause.
    pub(super) fn end(self, result: Result<Option<Value>, (OpError, String)>) {
        let (event_type, value) = match &result {
            Ok(value) => ("ok", value.clone().unwrap_or_default()),
            Err((OpError::Failed, _)) => ("fail", Value::Nil),
            Err((OpError::Unknown, _)) => ("info", Value::Nil),
        };
        self.log.add_own(self.by, &self.fields, event_type, value);
        if let Err((_, why)) = &result {
            self.call.note_error(why);
        }
        self.call.end_with(result.map(Answer).map_err(|(outcome, _)| outcome));
    }
}
