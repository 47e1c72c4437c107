//! Client sessions: at-most-once execution of requests that are retried or duplicated.
//!
//! A client has one request in progress, and numbers its requests. A server keeps the latest request of each session
//! with its reply ([`Replies`]). So it distinguishes new requests, duplicates and stale requests (the client table of
//! Liskov and Cowling, "Viewstamped Replication Revisited", section 4). The table is part of a server's state: it is
//! replicated, transferred and recovered together with the state.
//!
//! These sessions begin without a server: [`Session::begin`] makes a unique id. They never expire, which suits short
//! runs with few clients. Sessions that expire need a replicated log and its time, and are in the library `rsm`.

use std::cell::Cell;

use seedbed::collections::Map;
use seedbed::{NodeId, node, planted};
use serde::{Deserialize, Serialize};

seedbed::node_local! {
    /// The number of sessions that this incarnation has begun.
    static BEGUN: Cell<u32> = Cell::new(0);
}

/// The id of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Session {
    /// The client's node.
    pub node: NodeId,
    /// The [boot id](node::boot_id) of the node.
    pub boot: u64,
    /// The number of the session within that boot, from 0.
    pub nth: u32,
}

impl Session {
    /// Begins a session of the running client. No other session has the same id, even if the client has lost its disk
    /// since.
    pub fn begin() -> Session {
        let nth = BEGUN.with(|begun| begun.replace(begun.get() + 1));
        if planted!("kit.sessions-count-boots") {
            return Session { node: node::this(), boot: node::incarnation().into(), nth };
        }
        Session { node: node::this(), boot: node::boot_id(), nth }
    }
}

/// The id of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId {
    /// The session of the request.
    pub session: Session,
    /// The number of the request in its session, from 1.
    pub number: u64,
}

/// The client's side of a session, which numbers its requests.
#[derive(Debug)]
pub struct Requests {
    last: RequestId,
}

impl Requests {
    /// Begins a session: see [`Session::begin`].
    pub fn begin() -> Requests {
        Requests { last: RequestId { session: Session::begin(), number: 0 } }
    }

    /// Returns the id of the next request. The previous request must have ended, since the server forgets its reply
    /// when the next request arrives.
    pub fn next_id(&mut self) -> RequestId {
        self.last.number += 1;
        self.last
    }
}

/// What a server knows of an incoming request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seen<R> {
    /// The request is later than all others of its session.
    New,
    /// A duplicate of the session's latest request, which was executed, with this reply.
    Answered(R),
    /// A later request of the session was executed. The request must not be executed, and no client waits for a reply.
    Stale,
}

impl<R: Copy> Seen<&R> {
    /// Copies the reply.
    pub fn copied(self) -> Seen<R> {
        match self {
            Seen::New => Seen::New,
            Seen::Answered(reply) => Seen::Answered(*reply),
            Seen::Stale => Seen::Stale,
        }
    }
}

/// The latest executed request of a session: its number and its reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Latest<R>(u64, R);

impl<R> Latest<R> {
    /// The request with this number was executed, with this reply.
    pub fn new(number: u64, reply: R) -> Latest<R> {
        Latest(number, reply)
    }

    /// The number of the request.
    pub fn number(&self) -> u64 {
        self.0
    }

    /// Classifies the request with this number, in a session whose latest executed request is `latest`.
    pub fn seen(latest: Option<&Latest<R>>, number: u64) -> Seen<&R> {
        match latest {
            Some(Latest(last, reply)) if *last == number => Seen::Answered(reply),
            Some(Latest(last, _)) if *last > number => Seen::Stale,
            _ => Seen::New,
        }
    }
}

/// The client table: the latest request of each session, and its reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replies<R>(Map<Session, Latest<R>>);

impl<R> Default for Replies<R> {
    fn default() -> Self {
        Replies(Map::new())
    }
}

impl<R> Replies<R> {
    /// Classifies a request.
    pub fn seen(&self, id: RequestId) -> Seen<&R> {
        Latest::seen(self.0.get(&id.session), id.number)
    }

    /// Records that a request was executed, with this reply.
    pub fn insert(&mut self, id: RequestId, reply: R) {
        self.0.insert(id.session, Latest::new(id.number, reply));
    }

    /// Removes all sessions.
    pub fn clear(&mut self) {
        self.0.clear();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn id(node: u16, number: u64) -> RequestId {
        RequestId { session: Session { node: NodeId::new(node), boot: 1, nth: 0 }, number }
    }

    #[test]
    fn a_request_is_new_until_it_was_executed_and_stale_once_the_session_moved_on() {
        let mut replies = Replies::default();
        assert_eq!(replies.seen(id(1, 1)), Seen::New);
        replies.insert(id(1, 1), "first");
        assert_eq!(replies.seen(id(1, 1)), Seen::Answered(&"first"));
        assert_eq!(replies.seen(id(1, 2)), Seen::New);
        replies.insert(id(1, 2), "second");
        assert_eq!(replies.seen(id(1, 1)), Seen::Stale);
        assert_eq!(replies.seen(id(1, 2)), Seen::Answered(&"second"));
    }

    #[test]
    fn sessions_have_nothing_to_do_with_each_other() {
        let mut replies = Replies::default();
        replies.insert(id(1, 5), ());
        assert_eq!(replies.seen(id(2, 5)), Seen::New);
        let first = id(1, 5);
        for later in [Session { nth: 1, ..first.session }, Session { boot: 2, ..first.session }] {
            replies.insert(RequestId { session: later, number: 1 }, ());
            assert_eq!(replies.seen(first), Seen::Answered(&()));
        }
        replies.clear();
        assert_eq!(replies.seen(id(1, 5)), Seen::New);
    }

    #[seedbed::test]
    fn no_two_sessions_have_one_name(sim: &seedbed::Sim) -> Result<(), seedbed::WaitError> {
        let begin_two = || async { [Session::begin(), Session::begin()] };
        let second = Duration::from_secs(1);
        let there = sim.wait(sim.client("client-0", begin_two()), second)?;
        let other = sim.wait(sim.client("client-1", begin_two()), second)?;
        let begun = std::rc::Rc::new(std::cell::RefCell::new(Vec::new()));
        let out = begun.clone();
        let again = sim.node("client-2", move || {
            let out = out.clone();
            async move { out.borrow_mut().push(Session::begin()) }
        });
        sim.run_for(second);
        sim.crash(again);
        sim.boot(again);
        sim.run_for(second);
        let mut all: Vec<Session> = [there, other].concat();
        all.extend(begun.borrow().iter());
        assert_eq!(all.len(), 6);
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), 6, "{all:?}");
        Ok(())
    }

    #[seedbed::test]
    fn requests_of_a_session_are_numbered_from_one() {
        let mut requests = Requests::begin();
        assert_eq!([requests.next_id().number, requests.next_id().number], [1, 2]);
    }
}
