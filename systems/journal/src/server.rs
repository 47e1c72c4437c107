//! The journal's node.
//!
//! Appends go into the log's buffer as they come, and each waits until it is durable; many share one sync (group
//! commit). After a failed write or sync the state of the disk is unknown: the server discards all that is in memory,
//! and recovers as after a restart.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use kit::session::Seen;
use seedbed::event::note;
use seedbed::rpc::{self, Responder};
use seedbed::sync::Notify;
use seedbed::task::JoinHandle;
use seedbed::{observe, planted, reachable, sometimes, task, time};
use storage::StorageError;

use crate::events::{
    Acked, Appended, Compacted, Poisoned, Recovering, SnapshotFailed, Snapshotted, Snapshotting, Unavailable,
};
use crate::messages::{Answer, Call, PORT, Service};
use crate::notes::{Failed, Received, Replied, Served};
use crate::recovery::Open;
use crate::state::{Record, id_of};
use crate::{Params, recovery};

/// The first and the longest backoff between a failure and the next recovery.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(320));
/// How many bytes of a snapshot are written at a time.
const PIECE: usize = 4096;

struct Server {
    params: Rc<Params>,
    /// `None` between a failure and the next recovery.
    open: RefCell<Option<Rc<Open>>>,
    /// The open log has failed.
    failed: Notify,
    /// The last compaction that was begun.
    compaction: RefCell<Option<JoinHandle<()>>>,
}

/// The code of the journal's node.
pub async fn boot(params: Rc<Params>) {
    note(Params::clone(&params));
    let server =
        Rc::new(Server { params, open: RefCell::default(), failed: Notify::new(), compaction: RefCell::default() });
    task::spawn(server.clone().keep_open());
    let mut calls = rpc::Server::<Service>::bind(PORT).expect("nobody else binds the port");
    loop {
        let call = calls.recv().await;
        match call.request {
            Call::Append(record) => {
                task::spawn(server.clone().append(record, call.responder));
            }
            Call::Read => {
                let answer = server.contents();
                note(Served::of(&answer));
                call.responder.send(&answer);
            }
        }
    }
}

impl Server {
    /// Opens the journal, and again whenever it has failed.
    async fn keep_open(self: Rc<Self>) {
        let mut backoff = BACKOFF.0;
        let mut attempt = 0;
        loop {
            attempt += 1;
            observe!(Recovering { attempt });
            match recovery::open(&self.params).await {
                Ok(open) => {
                    let open = Rc::new(open);
                    let recovered = time::now();
                    *self.open.borrow_mut() = Some(open);
                    self.failed.notified().await;
                    self.stop_compaction().await;
                    if recovered.elapsed() > BACKOFF.1 {
                        reachable!("journal: the backoff begins anew after a healthy period");
                        backoff = BACKOFF.0;
                        attempt = 0;
                    }
                }
                Err(error) => {
                    tracing::warn!(%error, "the journal cannot be opened");
                    note(Failed(error.clone()));
                    observe!(Unavailable { full: error.is_full() });
                }
            }
            storage::back_off(backoff).await;
            backoff = (backoff * 2).min(BACKOFF.1);
        }
    }

    fn is_present(&self, open: &Rc<Open>) -> bool {
        self.open.borrow().as_ref().is_some_and(|present| Rc::ptr_eq(present, open))
    }

    /// The log of `open` has failed. Every waiting append finds out; the first one reports it.
    fn give_up(&self, open: &Rc<Open>, error: &StorageError) {
        if self.is_present(open) {
            tracing::warn!(%error, "the log failed");
            self.open.take();
            note(Failed(error.clone()));
            observe!(Poisoned { full: error.is_full() });
            self.failed.notify_one();
        }
    }

    fn contents(&self) -> Answer {
        match &*self.open.borrow() {
            None => Answer::Refused,
            Some(open) => {
                let state = open.state.borrow();
                Answer::Contents(state.records().to_vec(), state.lost().to_vec())
            }
        }
    }

    async fn append(self: Rc<Self>, record: Record, responder: Responder<Service>) {
        let copy = Received::now(&record);
        note(copy);
        let answer = self.append_durably(record).await;
        note(Replied { copy, answer: answer.clone() });
        if let Some(answer) = answer {
            responder.send(&answer);
        }
    }

    /// Appends a record and waits until it is durable. `None` if nobody waits for the answer any more.
    async fn append_durably(self: &Rc<Self>, record: Record) -> Option<Answer> {
        let Some(open) = self.open.borrow().clone() else { return Some(Answer::Refused) };
        let bytes = record.encode();
        let id = id_of(&bytes);
        let seen = open.sessions.borrow().seen(record.request).copied();
        sometimes!(seen == Seen::Stale, "journal: a duplicate arrives after the next record of its session");
        let index = match seen {
            Seen::Stale => return None,
            Seen::Answered(index) => {
                sometimes!(true, "journal: a record is sent again");
                index
            }
            Seen::New => match open.store.wal().append(&bytes) {
                Ok(index) => {
                    open.sessions.borrow_mut().insert(record.request, index);
                    open.pending.borrow_mut().push((index, record));
                    observe!(Appended { index, record: id });
                    index
                }
                Err(error @ StorageError::TooLarge { .. }) if planted!("journal.large-record-closes") => {
                    self.give_up(&open, &error);
                    return Some(Answer::Refused);
                }
                Err(StorageError::TooLarge { .. }) => {
                    sometimes!(true, "journal: a record is too large");
                    return Some(Answer::TooLarge);
                }
                Err(error) => {
                    self.give_up(&open, &error);
                    return Some(Answer::Refused);
                }
            },
        };
        if let Err(error) = open.store.wal().sync(index).await {
            self.give_up(&open, &error);
            return Some(Answer::Uncertain);
        }
        open.apply();
        let place = open.store.wal().locate(index);
        let (path, offset, len) = place.map_or_else(Default::default, |place| (place.path, place.offset, place.len));
        observe!(Acked { index, record: id, path, offset, len });
        self.compact_if_due(&open);
        Some(Answer::Appended(index))
    }

    fn compact_if_due(self: &Rc<Self>, open: &Rc<Open>) {
        // A record may be acknowledged after a later batch has failed. Nothing would stop that compaction before the
        // next recovery.
        let mut may_compact = self.is_present(open);
        if !may_compact && planted!("journal.compact-after-failure") {
            may_compact = true;
        }
        if !may_compact {
            return;
        }
        let last = open.state.borrow().last();
        if !open.busy.get() && last >= open.attempted.get() + self.params.snapshot_every {
            open.busy.set(true);
            open.attempted.set(last);
            let compaction = task::spawn(self.clone().compact(open.clone()));
            *self.compaction.borrow_mut() = Some(compaction);
        }
    }

    /// A snapshot that is being written must not overlap with one after the next recovery.
    async fn stop_compaction(&self) {
        let compaction = self.compaction.take();
        if let Some(compaction) = compaction {
            sometimes!(!compaction.is_finished(), "journal: the log fails during a compaction");
            compaction.abort();
            let _ = compaction.await;
        }
    }

    /// Writes a snapshot, then truncates the log.
    async fn compact(self: Rc<Self>, open: Rc<Open>) {
        let (index, bytes) = {
            let state = open.state.borrow();
            (state.last(), state.encode())
        };
        observe!(Snapshotting { index });
        let mut before = open.store.newest().unwrap_or(0);
        if planted!("journal.delete-before-snapshot") {
            let _ = open.store.wal().truncate_prefix(index + 1).await;
            before = index;
        }
        match open.save(index, &bytes).await {
            Ok(()) => {
                observe!(Snapshotted { index });
                match open.store.truncate_prefix(before + 1).await {
                    Ok(()) => observe!(Compacted { first: open.store.wal().first() }),
                    Err(error) => self.give_up(&open, &error),
                }
            }
            Err(error) => {
                tracing::warn!(%error, "no snapshot");
                if !planted!("journal.temp-file-leaks") {
                    // The temporary file would keep a full disk full.
                    open.store.snapshots().remove_temp_files().await;
                }
                note(Failed(error.clone()));
                observe!(SnapshotFailed { full: error.is_full() });
            }
        }
        open.busy.set(false);
    }
}

impl Open {
    /// Moves what is durable by now into the state.
    fn apply(&self) {
        let durable = self.store.wal().durable();
        let mut state = self.state.borrow_mut();
        let mut pending = self.pending.borrow_mut();
        let ready = pending.partition_point(|(index, _)| *index <= durable);
        for (index, record) in pending.drain(..ready) {
            state.push(index, record);
        }
    }

    async fn save(&self, index: u64, bytes: &[u8]) -> Result<(), StorageError> {
        let mut writer = self.store.begin(index).await?;
        for piece in bytes.chunks(PIECE) {
            writer.write(piece).await?;
        }
        self.store.commit(writer).await
    }
}
