//! What replicas and clients report to checks and metrics without a record in the trace: see [`seedbed::event::note`].

use std::fmt::{self, Debug, Write};
use std::time::Duration;

use raft::{Index, Term};
use seedbed::GroupId;
use seedbed::time::Instant;
use serde::Serialize;

use crate::{Limits, Outcome, Request, Sessions, StateMachine};

/// A request without its contents.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum RequestKind {
    Open,
    Execute { session: u64, number: u64 },
    Query,
    Command,
}

impl RequestKind {
    pub(crate) fn of<S: StateMachine>(request: &Request<S>) -> RequestKind {
        match *request {
            Request::Open => RequestKind::Open,
            Request::Execute { session, number, .. } => RequestKind::Execute { session, number },
            Request::Query(_) => RequestKind::Query,
            Request::Command(_) => RequestKind::Command,
        }
    }

    pub(crate) fn session(self) -> Option<u64> {
        match self {
            RequestKind::Execute { session, .. } => Some(session),
            _ => None,
        }
    }
}

/// An outcome without its contents.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) enum OutcomeKind {
    Opened(u64),
    Reply,
    Expired,
    Superseded,
}

impl OutcomeKind {
    pub(crate) fn of<S: StateMachine>(outcome: &Outcome<S>) -> OutcomeKind {
        match *outcome {
            Outcome::Opened(id) => OutcomeKind::Opened(id),
            Outcome::Executed(_) | Outcome::Answered(_) => OutcomeKind::Reply,
            Outcome::Expired => OutcomeKind::Expired,
            Outcome::Superseded => OutcomeKind::Superseded,
        }
    }
}

/// A replica has applied a request.
#[derive(Clone, Copy)]
pub(crate) struct Step {
    pub index: Index,
    /// The time in the entry.
    pub stamp: Duration,
    pub asked: RequestKind,
    pub limits: Limits,
    pub after: After,
}

/// The result of a [`Step`].
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct After {
    pub got: OutcomeKind,
    pub now: Duration,
    pub sessions: usize,
    /// The number of executed commands.
    pub executed: u64,
}

/// A leader has proposed an entry with this time.
pub(crate) struct Proposed {
    pub term: Term,
    pub stamp: Duration,
    /// The time of the leader's state.
    pub applied: Duration,
}

/// A replica has replaced its state by the snapshot up to `index`.
pub(crate) struct Loaded {
    pub index: Index,
    pub now: Duration,
    /// The fingerprints of all sessions, combined.
    pub table: u64,
}

impl Loaded {
    pub(crate) fn new<S: StateMachine>(index: Index, state: &Sessions<S>) -> Loaded {
        let table = state.sessions().fold(0, |all, (id, used, last)| all ^ fingerprint(id, (used, last)));
        Loaded { index, now: state.now(), table }
    }
}

/// A hash of a session: its id, its last use, and its last executed command.
pub(crate) fn fingerprint(id: u64, (used, last): (Duration, Option<u64>)) -> u64 {
    kit::hash::with_seed(id, &(used.as_nanos() << 64 | u128::from(last.unwrap_or(u64::MAX))).to_le_bytes())
}

/// A hash of the first 8 KiB of each value's `Debug` text. The limit bounds the cost of a large state.
pub(crate) fn hash_of_debug(values: &[&dyn Debug]) -> u64 {
    struct Prefix(Vec<u8>);
    const LIMIT: usize = 8 << 10;

    impl Write for Prefix {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0.extend_from_slice(&text.as_bytes()[..text.len().min(LIMIT - self.0.len())]);
            if self.0.len() < LIMIT { Ok(()) } else { Err(fmt::Error) }
        }
    }

    values.iter().fold(0, |hash, value| {
        let mut prefix = Prefix(Vec::new());
        let _ = write!(prefix, "{value:?}");
        kit::hash::with_seed(hash, &prefix.0)
    })
}

/// The steps of a query, which is identified by the time of its arrival.
pub(crate) enum Queried {
    Arrived(Instant),
    /// The state that answered had applied this entry.
    Answered(Instant, Index),
}

/// A client begins a command.
pub(crate) struct Begun {
    pub key: u64,
}

/// A note for metrics: a replica has executed all entries up to an index.
pub struct Executed {
    /// The index in the log of the group.
    pub index: Index,
    /// The command at that index, if it belongs to a session.
    pub key: Option<u64>,
}

/// The key of a command: the log numbers sessions, and a session numbers its commands.
fn key(session: u64, number: u64) -> u64 {
    session << 32 | number & 0xffff_ffff
}

/// Notes that a client begins a command of its session.
pub(crate) fn begun(group: GroupId, session: u64, number: u64) {
    seedbed::event::note_of(group, Begun { key: key(session, number) });
}

/// Notes that a replica has executed all entries up to an index, and which command of which session is there.
pub(crate) fn executed(group: GroupId, index: Index, command: Option<(u64, u64)>) {
    seedbed::event::note_of(group, Executed { index, key: command.map(|(session, number)| key(session, number)) });
}
