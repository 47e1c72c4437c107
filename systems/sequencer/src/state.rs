//! The replicated state: the number that each request got.

use std::cell::RefCell;
use std::rc::{Rc, Weak};

use rsm::{At, StateMachine};
use seedbed::collections::Map;
use seedbed::{always, event};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Command {
    /// Asks for the next number. Only a request without a session may reach the state twice.
    Next { request: u64, has_session: bool, echo: String },
    /// Changes nothing. The number of the reply is the index of the entry, so each execution has its own.
    Echo(String),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ticket {
    pub number: i64,
    pub echo: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Numbers {
    by_request: Map<u64, i64>,
    /// The initial state has none, since a replica may keep copies of that state.
    only: Option<OnlyCopy>,
}

impl StateMachine for Numbers {
    type Command = Command;
    type Reply = Ticket;
    type Query = ();
    /// The next number.
    type Answer = i64;

    fn apply(&mut self, at: &At, command: Command) -> Ticket {
        event::note(*at);
        self.only.get_or_insert_default();
        let (request, has_session, echo) = match command {
            Command::Next { request, has_session, echo } => (request, has_session, echo),
            Command::Echo(echo) => return Ticket { number: at.index as i64, echo },
        };
        let next = self.query(&());
        let number = *self.by_request.entry(request).or_insert(next);
        always!(
            number == next || !has_session,
            "sequencer.executed-once",
            request,
            index = at.index,
            "executes request {request:?} again, which already has the number {number}"
        );
        Ticket { number, echo }
    }

    fn query(&self, (): &()) -> i64 {
        self.by_request.len() as i64
    }

    fn refuses(&self, command: &Command) -> Option<Ticket> {
        let Command::Next { request, echo, .. } = command else { return None };
        Some(Ticket { number: *self.by_request.get(request)?, echo: echo.clone() })
    }

    fn digest(&self) -> u64 {
        self.by_request.len() as u64
    }
}

seedbed::node_local! {
    /// Each state of the node's present replica has a reference.
    static COPIES: RefCell<Rc<()>> = RefCell::default();
}

/// Counts from zero for a new replica. Unfinished requests may keep the state of a closed replica for a while. Returns
/// the reference of the last replica's states.
pub(crate) fn count_copies_anew() -> Weak<()> {
    Rc::downgrade(&COPIES.with(RefCell::take))
}

/// Fails the run if a replica has two of these at a time, whether they are cloned or decoded.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct OnlyCopy {
    #[serde(skip, default = "only_reference")]
    reference: Rc<()>,
}

fn only_reference() -> Rc<()> {
    let reference = COPIES.with(|copies| copies.borrow().clone());
    always!(Rc::strong_count(&reference) == 2, "sequencer.one-copy", "creates a state while another one is in memory");
    reference
}

impl Default for OnlyCopy {
    fn default() -> Self {
        OnlyCopy { reference: only_reference() }
    }
}

impl Clone for OnlyCopy {
    fn clone(&self) -> Self {
        OnlyCopy::default()
    }
}
