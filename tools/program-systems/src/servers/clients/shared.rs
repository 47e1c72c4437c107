//! The state that all clients of a run share, and the recording of their operations.
//!
//! Each operation is recorded twice: in the [recording](record), which the checks read, and in the history of the run,
//! from which traces and reports are made.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;

use check::jepsen::Value;
use check::recording::{Failure, Reply, Request};
use seedbed::OpError;
use seedbed::history::{self, Call};
use seedbed::sync::Notify;

use super::absence::Absence;
use super::history::{Answer, Printed};
use super::keys::Keys;
use super::locks::{Lease, Leftover};
use super::mixed::Burst;
use super::refusals::Refusals;
use super::restart;
use super::values::ValueFormat;
use super::watch::ConfirmedWatch;
use crate::servers::base::record;
use crate::servers::base::template::{CLIENT, Node};
use crate::servers::config::history::CheckSettings;
use crate::servers::config::params::Params;

/// The state that the clients of a run share. It survives their crashes.
pub(crate) struct SharedState {
    pub settings: RefCell<CheckSettings>,
    /// Whether the settings and the values are those that `per_run` has drawn.
    has_choices_of_run: Cell<bool>,
    /// The number of sessions that have begun.
    sessions: Cell<i64>,
    /// The last result of [`SharedState::next_number`].
    numbers: Cell<u64>,
    /// The keys and owners of the locks that their clients will never release.
    pub abandoned: RefCell<Vec<(String, String)>>,
    /// The acquires whose locks may still be held.
    pub(super) leftovers: RefCell<Vec<Leftover>>,
    pub(super) leases: RefCell<Vec<Lease>>,
    pub(super) refusals: RefCell<Refusals>,
    pub(super) values: RefCell<ValueFormat>,
    pub(super) absence: RefCell<Absence>,
    pub(super) keys: RefCell<Keys>,
    pub(super) burst: Cell<Burst>,
    /// The virtual time at which the next operation would begin if all had kept to the maximum rate.
    pub(super) next_due_ns: Cell<u64>,
    /// The custom operations that the workload `mixed` performs in this run.
    pub(super) custom: OnceCell<Vec<String>>,
    /// The progress of the workload `restart`.
    pub(super) restarts: RefCell<restart::Progress>,
    /// The subscriptions that servers have confirmed.
    pub(super) watches: RefCell<Vec<ConfirmedWatch>>,
    /// Tells the clients to close their subscriptions for good.
    pub(super) ends_watches: Notify,
    /// The number of clients that are in the middle of their final reads.
    pub(super) final_readers: Cell<usize>,
}

thread_local! {
    // Each run has a thread of its own.
    static SHARED: OnceCell<Rc<SharedState>> = const { OnceCell::new() };
}

impl SharedState {
    /// The state of the current run. The first client that asks for it creates it from its parameters.
    pub(super) fn current(params: &Params) -> Rc<SharedState> {
        let shared = SHARED.with(|shared| shared.get_or_init(|| Rc::new(SharedState::new(params))).clone());
        if let Some(params) = Params::of_run()
            && !shared.has_choices_of_run.replace(true)
        {
            shared.settings.replace(record_settings(&params));
            shared.values.borrow_mut().adopt_lengths(&params.roles[CLIENT]);
        }
        shared
    }

    fn new(params: &Params) -> SharedState {
        // A run that ends during the setup has its own parameters, so its checks get the right level. But nothing that
        // the clients do may depend on that, since other seeds may continue this setup.
        record_settings(params);
        let params = params.of_setup();
        SharedState {
            settings: RefCell::new(params.history().expect("it has been validated")),
            has_choices_of_run: Cell::new(false),
            sessions: Cell::new(0),
            numbers: Cell::new(0),
            abandoned: RefCell::default(),
            leftovers: RefCell::default(),
            leases: RefCell::default(),
            refusals: RefCell::default(),
            values: RefCell::new(ValueFormat::for_client(&params.roles[CLIENT])),
            absence: RefCell::default(),
            keys: RefCell::new(Keys::new(params.keys())),
            burst: Cell::default(),
            next_due_ns: Cell::default(),
            custom: OnceCell::new(),
            restarts: RefCell::default(),
            watches: RefCell::default(),
            ends_watches: Notify::new(),
            final_readers: Cell::new(0),
        }
    }

    /// Returns the id of a new session. The process numbers of the history are local to a session.
    pub(crate) fn begin_session(&self) -> i64 {
        let id = self.sessions.get();
        self.sessions.set(id + 1);
        id
    }

    /// Returns a number that is unique within the run.
    pub(super) fn next_number(&self) -> u64 {
        self.numbers.update(|last| last + 1);
        self.numbers.get()
    }

    /// Returns the value with this name, including its padding.
    pub(super) fn padded(&self, name: &str) -> String {
        self.values.borrow().padded(name)
    }

    /// Records an invocation of the built-in client on the running node.
    pub(super) fn invoke(&self, request: Request) -> Pending {
        let invocation = request.invocation(self.settings.borrow().model());
        let call = history::invoke(Printed::from_invocation(&invocation));
        let index = record::with(|recording| recording.invoke(request));
        Pending { index, call }
    }
}

/// Tells the checks the model and the level of the history, and returns them.
pub(super) fn record_settings(params: &Params) -> CheckSettings {
    let settings = params.history().expect("it has been validated");
    record::with(|recording| recording.options = settings.options());
    settings
}

/// An operation of the built-in client that has been invoked, but not completed. If it is dropped, its outcome
/// is unknown.
pub(super) struct Pending {
    /// Its index in the recording.
    pub index: usize,
    call: Call<Printed>,
}

impl Pending {
    /// Records the completion, and the server at which the operation has begun.
    pub(super) fn end(self, server: Option<&Node>, result: Result<Reply, Failure>) {
        let outcome = match &result {
            Ok(_) => Ok(()),
            Err(failure) if failure.may_take_effect => Err(OpError::Unknown),
            Err(_) => Err(OpError::Failed),
        };
        let value = self.record(server, result);
        self.call.end_with(outcome.map(|()| Answer(value)));
    }

    /// Says that a failure of this operation does not show that the servers are stuck.
    pub(super) fn expect_failure(&self) {
        self.call.expect_failure();
    }

    /// As [`Pending::end`], for a failure with which a healthy server may answer.
    pub(super) fn refuse(self, server: Option<&Node>, failure: Failure) {
        self.record(server, Err(failure));
        self.call.refuse();
    }

    /// Completes the entry in the recording, and returns its result.
    fn record(&self, server: Option<&Node>, result: Result<Reply, Failure>) -> Option<Value> {
        if let Err(failure) = &result {
            self.call.note_error(&failure.text);
        }

        let completion = record::completion(result);
        record::with(|recording| {
            let request = &mut recording.requests[self.index];
            request.server = server.map(|server| server.name.clone());
            request.completion = completion;
            request.result(recording.options.model)
        })
    }
}
