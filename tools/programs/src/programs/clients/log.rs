//! The state that all clients of a run share, and the recording of their operations.
//!
//! Each operation is recorded twice: in the [recording](record), which the checks read, and in the history of the run,
//! from which traces and reports are made.

use std::cell::{Cell, OnceCell, RefCell};
use std::rc::Rc;

use check::recording::{Failure, Reply, Request};
use seedbed::OpError;
use seedbed::history::{self, Call};
use seedbed::sync::Notify;

use super::history::{Answer, Printed};
use super::keys::Keys;
use super::locks::Leftover;
use super::mixed::Burst;
use super::restart::Progress;
use super::values::ValueFormat;
use super::watch::OpenWatch;
use crate::programs::base::record;
use crate::programs::base::template::{CLIENT, Node};
use crate::programs::config::history::CheckSettings;
use crate::programs::config::params::Params;

/// What the clients of a run share.
pub(crate) struct Log {
    pub settings: CheckSettings,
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
    /// The custom operations that the workload `mixed` performs in this run.
    pub(super) custom: OnceCell<Vec<String>>,
    pub(super) restarts: RefCell<Progress>,
    pub(super) watches: RefCell<Vec<OpenWatch>>,
    /// Tells the clients to close their subscriptions for good.
    pub(super) ends_watches: Notify,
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
        let settings = params.history().expect("it has been validated");
        record::with(|recording| recording.options = settings.options());
        Log {
            settings,

            sessions: Cell::new(0),
            numbers: Cell::new(0),
            abandoned: RefCell::default(),
            leftovers: RefCell::default(),
            values: RefCell::new(ValueFormat::of(&params.roles[CLIENT])),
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

    /// The value of this name, as a request has it.
    pub(super) fn padded(&self, name: &str) -> String {
        self.values.borrow().padded(name)
    }

    /// Records an invocation of the built-in client on the running node.
    pub(super) fn invoke(&self, request: Request) -> Pending {
        let call = history::invoke(Printed::of(&request.invocation(self.settings.model())));
        Pending { index: record::with(|recording| recording.invoke(request)), call }
    }
}

/// An operation of the built-in client that has been invoked, but not completed. If it is dropped, its outcome
/// is unknown.
pub(super) struct Pending {
    /// Its index in the recording.
    index: usize,
    call: Call<Printed>,
}

impl Pending {
    /// Records the completion, and the server at which the operation has begun.
    pub(super) fn end(self, server: Option<&Node>, result: Result<Reply, Failure>) {
        let error = result.as_ref().err().map(|failure| {
            self.call.note_error(&failure.text);
            if failure.may_take_effect { OpError::Unknown } else { OpError::Failed }
        });
        let completion = record::completion(result);
        let result = record::with(|recording| {
            let request = &mut recording.requests[self.index];
            request.server = server.map(|server| server.name.clone());
            request.completion = completion;
            request.result(recording.options.model)
        });
        self.call.end_with(error.map_or(Ok(Answer(result)), Err));
    }
}
