//! The session of a client: its lease, which is renewed, and the logs of others that it replays.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use rsm::Clients;
use seedbed::collections::Set;
use seedbed::sync::{Mutex, Semaphore};
use seedbed::time::Instant;
use seedbed::{group, node, observe, planted, reachable, sometimes, task, time};

use super::events::{Renewed, ReplayBegun, Replayed, SessionBegun};
use super::locks::{Locks, SessionId};
use super::storage::{Record, Storage};
use super::{LOCKS, STORAGE, locks, storage};
use crate::Params;

/// The number of logs that a client replays at a time. An outage can leave a hundred expired sessions. Replaying them
/// all at once would overload the storage, so that each replay times out and begins again, for ever.
const CONCURRENT_REPLAYS: usize = 2;

/// A session with a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Session {
    /// Its number.
    pub id: SessionId,
    /// The end of its lease, by the client's clock.
    pub until: Instant,
}

/// The sessions of a client, one after another.
pub struct Sessions {
    params: Rc<Params>,
    /// The lock service.
    pub locks: Clients<Locks>,
    /// The storage.
    pub storage: Clients<Storage>,
    current: Cell<Option<Session>>,
    /// Held while a session begins.
    begins: Mutex<()>,
    /// Sessions whose logs are being replayed, or wait for a permit.
    replays: RefCell<Set<SessionId>>,
    replay_permits: Semaphore,
}

impl Sessions {
    /// Of a client without a session.
    pub fn new(params: &Rc<Params>) -> Rc<Sessions> {
        let group = |name| group::lookup(name).expect("the protocol has this group");
        let sessions = Rc::new(Sessions {
            params: params.clone(),
            locks: Clients::new(group(LOCKS), params.timeouts()),
            storage: Clients::new(group(STORAGE), params.timeouts()),
            current: Cell::new(None),
            begins: Mutex::new(()),
            replays: RefCell::default(),
            replay_permits: Semaphore::new(CONCURRENT_REPLAYS),
        });
        task::spawn(sessions.clone().keep_alive());
        sessions
    }

    /// The session, if its lease is valid now.
    pub fn current(&self) -> Option<Session> {
        self.current.get().filter(|session| time::now() < session.until)
    }

    /// Abandons a session with all its copies: it may have expired, or the content of its log is unknown.
    pub fn abandon(&self, id: SessionId) {
        if self.current.get().is_some_and(|session| session.id == id) {
            self.current.set(None);
        }
    }

    /// The session, or a new one; none if it does not begin before the deadline.
    pub async fn begin(self: &Rc<Self>, deadline: Instant) -> Option<Session> {
        let _guard = self.begins.lock().await;
        if let Some(session) = self.current() {
            return Some(session);
        }
        sometimes!(self.current.get().is_some(), "cache: a session expires at its client");
        let reply = self.locks.command(locks::Command::Begin(node::this()), deadline).await;
        sometimes!(reply.is_err(), "cache: the begin of a session times out");
        let Ok(locks::Reply::Begun(id)) = reply else { return None };
        // A log that cannot begin any more: somebody has closed it, or a later one has begun.
        let begun = self.storage.command(storage::Command::Begin(id), deadline).await;
        sometimes!(begun.is_err(), "cache: the begin of a log times out");
        if begun != Ok(storage::Reply::Done) {
            return None;
        }
        observe!(SessionBegun { session: id });
        // The lease counts from here, since it took long to get so far.
        let until = self.renew(id, deadline).await?;
        self.current.set(Some(Session { id, until }));
        self.current()
    }

    /// Waits until the lock service has none of the client's earlier sessions: their logs are replayed, and their locks
    /// are free. The client keeps a session meanwhile, since only sessions replay.
    pub async fn settle(self: &Rc<Self>) {
        let mut first = None;
        loop {
            let deadline = time::now() + 4 * self.params.lease();
            let session = self.begin(deadline).await;
            first = first.or(session.map(|session| session.id));
            if let Some(first) = first
                && let Ok(oldest) = self.locks.query(node::this(), deadline).await
                && oldest.is_none_or(|oldest| oldest >= first)
            {
                return;
            }
            time::sleep(self.params.client_lease() / 4).await;
        }
    }

    async fn keep_alive(self: Rc<Self>) {
        loop {
            time::sleep(self.params.client_lease() / 4).await;
            let Some(Session { id, until }) = self.current() else { continue };
            let renewed = self.renew(id, until).await;
            // A session that expired in the meantime stays so: operations have relied on that.
            match renewed.filter(|_| self.current().is_some_and(|current| current.id == id)) {
                Some(until) => self.current.set(Some(Session { id, until })),
                None => self.abandon(id),
            }
        }
    }

    /// Renews the lease of a session, and begins to replay the logs that it is asked to. Returns the new end.
    async fn renew(self: &Rc<Self>, id: SessionId, deadline: Instant) -> Option<Instant> {
        let asked = time::now();
        let reply = self.locks.command(locks::Command::Renew(id), deadline).await;
        sometimes!(reply.is_err(), "cache: the renewal of a session times out");
        let Ok(locks::Reply::Renewed(failed)) = reply else { return None };
        for failed in failed {
            if self.replays.borrow_mut().insert(failed) {
                task::spawn(self.clone().replay(id, failed));
            }
        }
        let mut from = asked;
        if planted!("cache.session-from-reply") {
            from = time::now();
        }
        let until = from + self.params.client_lease();
        observe!(Renewed { left_ns: until.saturating_duration_since(time::now()).as_nanos() as u64 });
        Some(until)
    }

    /// Replays the log of a session that is over, and frees its locks.
    async fn replay(self: Rc<Self>, by: SessionId, failed: SessionId) {
        let _permit = self.replay_permits.acquire().await.expect("it is never closed");
        observe!(ReplayBegun { session: failed });
        if let Some(records) = self.write_all(failed).await {
            let command = locks::Command::Replayed { by, failed };
            let reply = self.locks.command(command, time::now() + self.params.lease()).await;
            sometimes!(reply == Ok(locks::Reply::Over), "cache: a client has replayed a log too slowly");
            sometimes!(reply.is_err(), "cache: the report of a replay times out");
            if reply == Ok(locks::Reply::Done) {
                observe!(Replayed { session: failed, records });
            }
        } else {
            reachable!("cache: a replay times out at the storage");
        }
        self.replays.borrow_mut().remove(&failed);
    }

    /// Writes the records of a log to the lines, in order. Returns how many there were; none if the storage does not
    /// answer.
    async fn write_all(&self, failed: SessionId) -> Option<usize> {
        let within = || time::now() + self.params.lease();
        let reply = self.storage.command(storage::Command::Close(failed), within()).await;
        let Ok(storage::Reply::Records(records)) = reply else { return None };
        for record in &records {
            self.flush(*record, within()).await?;
        }
        if !planted!("cache.replayed-log-is-kept") {
            self.storage.command(storage::Command::Remove(failed), within()).await.ok()?;
        }
        Some(records.len())
    }

    /// Writes a record to its line. None if that is not certain at the deadline.
    pub async fn flush(&self, record: Record, deadline: Instant) -> Option<()> {
        let reply = self.storage.command(storage::Command::Write(record), deadline).await;
        (reply == Ok(storage::Reply::Done)).then_some(())
    }
}
