//! A client with its copies of lines.

use std::cell::{Cell, OnceCell, RefCell};
use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::Duration;

use kit::retry::{Pause, retry};
use seedbed::collections::Map;
use seedbed::rpc::{Incoming, Server};
use seedbed::sync::Mutex;
use seedbed::time::Instant;
use seedbed::{NodeId, OpError, buggify, observe, planted, rand, reachable, rpc, sometimes, task, time};

use super::events::{Changed, Flushed, Revoked};
use super::locks::{Mode, SessionId};
use super::messages::{Holder, PORT, Revoke};
use super::session::{Session, Sessions};
use super::storage::{Record, Version};
use super::{locks, storage};
use crate::events::Holds;
use crate::{Epoch, LineId, Params};

/// The longest pause before a client asks for a line again that another one has.
const PAUSE: Duration = Duration::from_millis(5);

/// A copy of a line.
#[derive(Clone, Copy)]
struct Copy {
    /// The copy is good as long as the session is.
    session: SessionId,
    mode: Mode,
    epoch: Epoch,
    value: u64,
    version: Version,
    /// Whether the storage has an older value.
    is_dirty: bool,
}

/// A line, with the lock that serialises operations and revocations.
#[derive(Default)]
struct Line {
    copy: Cell<Option<Copy>>,
    lock: Mutex<()>,
}

/// See the module.
pub struct Cache {
    params: Rc<Params>,
    sessions: Rc<Sessions>,
    lines: RefCell<Map<LineId, Rc<Line>>>,
    /// Whether the log is being trimmed.
    trims: Cell<bool>,
}

seedbed::node_local! {
    static CACHE: OnceCell<Rc<Cache>> = OnceCell::new();
}

/// The holders of conflicting locks.
type Others = Vec<(NodeId, SessionId, Epoch)>;

impl Cache {
    /// The cache of the running client. It begins empty after each start of the node.
    pub fn here(params: &Rc<Params>) -> Rc<Cache> {
        CACHE.with(|here| {
            let start = || {
                let sessions = Sessions::new(params);
                let lines = RefCell::default();
                let cache = Rc::new(Cache { params: params.clone(), sessions, lines, trims: Cell::new(false) });
                task::spawn(cache.clone().answer());
                cache
            };
            here.get_or_init(start).clone()
        })
    }

    /// Reads a line.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] after `within`.
    pub async fn read(self: &Rc<Self>, line: LineId, within: Duration) -> Result<u64, OpError> {
        self.access(line, None, time::now() + within).await
    }

    /// Writes a line.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] after `within`: nothing was written. [`OpError::Unknown`] if the log may have the change.
    pub async fn write(self: &Rc<Self>, line: LineId, value: u64, within: Duration) -> Result<(), OpError> {
        self.access(line, Some(value), time::now() + within).await.map(drop)
    }

    /// See [`Sessions::settle`].
    pub async fn settle(&self) {
        self.sessions.settle().await;
    }

    async fn access(self: &Rc<Self>, id: LineId, new: Option<u64>, deadline: Instant) -> Result<u64, OpError> {
        let line = self.line(id);
        let mode = if new.is_some() { Mode::Exclusive } else { Mode::Shared };
        let accessed = retry(deadline, Pause::UpTo(PAUSE), async || {
            let Some(session) = self.sessions.begin(deadline).await else { return ControlFlow::Continue(()) };
            let others = {
                let _guard = line.lock.lock().await;
                match self.hold(id, &line, session, mode, deadline).await {
                    Ok(copy) => {
                        self.evict_if_full(id);
                        return ControlFlow::Break(match new {
                            Some(value) => self.change(id, &line, copy, value, deadline).await,
                            None => Ok(copy.value),
                        });
                    }
                    Err(others) => others,
                }
            };
            self.revoke(id, mode, others).await;
            ControlFlow::Continue(())
        });
        accessed.await.unwrap_or(Err(OpError::Failed))
    }

    fn line(&self, id: LineId) -> Rc<Line> {
        self.lines.borrow_mut().entry(id).or_default().clone()
    }

    /// The copy of a line, if it is good.
    fn copy(&self, line: &Line) -> Option<Copy> {
        let session = self.sessions.current()?;
        line.copy.get().filter(|copy| copy.session == session.id)
    }

    /// The copy, locked in this mode. Otherwise the holders of conflicting locks, as far as the client knows.
    async fn hold(
        &self,
        id: LineId,
        line: &Line,
        session: Session,
        mode: Mode,
        deadline: Instant,
    ) -> Result<Copy, Others> {
        let has = self.copy(line);
        if let Some(copy) = has.filter(|copy| copy.mode >= mode) {
            return Ok(copy);
        }
        let command = locks::Command::Acquire(session.id, id, mode);
        let epoch = match self.sessions.locks.command(command, deadline.min(session.until)).await {
            Ok(locks::Reply::Granted(epoch)) => epoch,
            Ok(locks::Reply::Held(others)) => return Err(others),
            Ok(_) => {
                self.sessions.abandon(session.id);
                return Err(Others::new());
            }
            Err(_) => {
                reachable!("cache: a request for a lock times out");
                return Err(Others::new());
            }
        };
        // A copy that could be read is still the latest.
        let (version, value) = match has {
            Some(copy) => (copy.version, copy.value),
            None => self.sessions.storage.query(id, deadline).await.map_err(|_| {
                reachable!("cache: a read of the storage times out");
                Others::new()
            })?,
        };
        line.copy.set(Some(Copy { session: session.id, mode, epoch, value, version, is_dirty: false }));
        self.report(id, line);
        self.copy(line).ok_or_else(Others::new)
    }

    /// Reports how long a copy is valid.
    fn report(&self, id: LineId, line: &Line) {
        let until = self.copy(line).and_then(|_| self.sessions.current()).map_or(time::now(), |session| session.until);
        observe!(Holds { line: id, left_ns: (until - time::now()).as_nanos() as u64 });
    }

    /// Changes a copy, after the log has the change. The lease may end in the meantime: the lock does not before the
    /// log is closed.
    async fn change(
        self: &Rc<Self>,
        id: LineId,
        line: &Line,
        copy: Copy,
        value: u64,
        deadline: Instant,
    ) -> Result<u64, OpError> {
        let nth = if copy.version.0 == copy.epoch { copy.version.1 + 1 } else { 1 };
        let record = Record { line: id, version: (copy.epoch, nth), value };
        let reply = self.sessions.storage.command(storage::Command::Append(copy.session, record), deadline).await;
        let Ok(storage::Reply::Logged(number, records)) = reply else {
            sometimes!(reply == Ok(storage::Reply::Closed), "cache: a client writes to a log that is closed");
            sometimes!(reply.is_err(), "cache: an append to a log times out");
            // The outcome is unknown until the log is replayed.
            if !planted!("cache.unknown-append-ignored") {
                self.sessions.abandon(copy.session);
            }
            return Err(OpError::Unknown);
        };
        sometimes!(self.copy(line).is_none(), "cache: a session ends during an append");
        // Otherwise another client writes the line.
        if self.copy(line).is_some() {
            line.copy.set(Some(Copy { value, version: record.version, is_dirty: true, ..copy }));
            observe!(Changed { line: id, value });
            if records >= self.params.log_records && !self.trims.replace(true) {
                task::spawn(self.clone().trim(copy.session, number));
            }
        }
        Ok(value)
    }

    /// Writes back all dirty lines, and trims the log up to a record.
    async fn trim(self: Rc<Self>, session: SessionId, upto: u64) {
        let lines: Vec<(LineId, Rc<Line>)> = self.lines.borrow().iter().map(|(id, line)| (*id, line.clone())).collect();
        let mut is_done = true;
        for (id, line) in lines {
            let _guard = line.lock.lock().await;
            if planted!("cache.trimmed-before-flushed") {
                continue;
            }
            is_done &= self.flush(id, &line).await.is_some();
        }
        if is_done && self.sessions.current().is_some_and(|current| current.id == session) {
            let within = time::now() + self.params.client_lease();
            let _ = self.sessions.storage.command(storage::Command::Trim(session, upto), within).await;
        }
        self.trims.set(false);
    }

    /// Writes back a dirty copy. None if the session ends before that is certain.
    async fn flush(&self, id: LineId, line: &Line) -> Option<()> {
        let Some(copy) = self.copy(line).filter(|copy| copy.is_dirty) else { return Some(()) };
        let record = Record { line: id, version: copy.version, value: copy.value };
        let until = self.sessions.current()?.until;
        if self.sessions.flush(record, until).await.is_none() {
            reachable!("cache: a write-back to the storage times out");
            self.sessions.abandon(copy.session);
            return None;
        }
        line.copy.set(Some(Copy { is_dirty: false, ..copy }));
        observe!(Flushed { line: id });
        Some(())
    }

    /// Evicts another line if the cache is full.
    fn evict_if_full(self: &Rc<Self>, wanted: LineId) {
        let lines = self.lines.borrow();
        let others = lines.iter().filter(|(id, _)| **id != wanted);
        let held: Vec<(LineId, Copy)> = others.filter_map(|(id, line)| Some((*id, self.copy(line)?))).collect();
        if held.len() >= self.params.capacity {
            let (id, copy) = held[rand::below(held.len() as u64) as usize];
            let revoke = Revoke { session: copy.session, line: id, epoch: copy.epoch, may_share: false };
            task::spawn(self.clone().release(revoke));
        }
    }

    /// Revokes the locks of others, and waits for a while.
    async fn revoke(&self, line: LineId, mode: Mode, others: Others) {
        let mut tasks = kit::tasks::Tasks::default();
        for (node, session, epoch) in others {
            let revoke = Revoke { session, line, epoch, may_share: mode == Mode::Shared };
            let within = self.params.cache_attempt();
            observe!(Revoked { line });
            tasks.spawn(async move { rpc::call::<Holder>(node.port(PORT), &revoke, within).await });
        }
        let replies = tasks.join().await;
        sometimes!(replies.iter().any(Result::is_err), "cache: a revocation times out");
    }

    /// Answers revocations.
    async fn answer(self: Rc<Self>) {
        let mut server = Server::<Holder>::bind(PORT).expect("the port is free");
        loop {
            let Incoming { request, responder, .. } = server.recv().await;
            let cache = self.clone();
            task::spawn(async move {
                cache.release(request).await;
                if !buggify!("cache.revocation-unanswered") {
                    responder.send(&());
                }
            });
        }
    }

    /// Writes a line back if it is dirty, and releases or downgrades the lock that was granted with that number.
    async fn release(self: Rc<Self>, Revoke { session, line: id, epoch, may_share }: Revoke) {
        let line = self.line(id);
        let _guard = line.lock.lock().await;
        let Some(current) = self.sessions.current().filter(|current| current.id == session) else { return };
        let copy = self.copy(&line);
        if copy.is_some_and(|copy| copy.epoch > epoch) {
            return;
        }
        if !planted!("cache.released-before-flushed") {
            let Some(()) = self.flush(id, &line).await else { return };
        }
        // The lock service may know a later grant, of which the client has never heard.
        let keeps_shared = may_share && copy.is_some_and(|copy| copy.epoch == epoch);
        let kept = self.copy(&line).filter(|_| keeps_shared);
        line.copy.set(kept.map(|copy| Copy { mode: Mode::Shared, ..copy }));
        self.report(id, &line);
        let release = locks::Command::Release { session, line: id, epoch, keeps_shared };
        // Without an answer the lock may be free or not.
        if self.sessions.locks.command(release, current.until).await.is_err() {
            reachable!("cache: the release of a lock times out");
            self.sessions.abandon(session);
        }
    }
}
