//! The node with the program. It passes the requests of each client to one of the program's threads.

use std::cell::Cell;
use std::rc::Rc;

use seedbed::sync::{Mutex, RwLock};
use seedbed::{fs, observe, rand, task};
use shell::protocol::{Call, Found, Outcome};
use shell::transaction::WRITERS;

use crate::Params;
use crate::checks::{Attempt, Committed, Failed, Opening, Read, Reading, Reopened, SyncFailed};
use crate::client::{self, Request};
use crate::engine::EngineHandle;

/// The code of the role `database`.
pub async fn serve(params: Rc<Params>) {
    let mut calls = client::listen();
    let server = Rc::new(Server {
        engine: EngineHandle::spawn(&params),
        params,
        is_open: RwLock::new(false),
        newest: Default::default(),
        failed_before: Cell::new(0),
        failed_syncs: Rc::new(Cell::new(fs::failed_syncs())),
    });
    loop {
        let call = calls.recv().await;
        let server = server.clone();
        task::spawn(async move {
            call.responder.send(&server.handle(client::writer(call.from.node), call.request).await.is_some());
        });
    }
}

struct Server {
    params: Rc<Params>,
    engine: EngineHandle,
    /// Calls share the lock. Closing and opening take it alone.
    is_open: RwLock<bool>,
    /// The number of the last transaction of each writer. The lock is held during a request.
    newest: [Mutex<u64>; WRITERS as usize],
    /// The number of failed disk operations before the open. An engine may refuse all work after a later one.
    failed_before: Cell<u64>,
    /// The number of failed syncs that have been reported.
    failed_syncs: Rc<Cell<u64>>,
}

impl Server {
    /// Returns none after an error. The database stays open then: the client decides whether to reopen it.
    async fn handle(&self, writer: u64, request: Request) -> Option<()> {
        let mut newest = self.newest[writer as usize].lock().await;
        let mut is_open = self.is_open.read().await;
        let reopens = matches!(request, Request::Reopen | Request::Compare);
        if reopens || !*is_open {
            drop(is_open);
            let mut alone = self.is_open.write().await;
            *alone = match *alone {
                true if reopens => self.reopen(writer, request == Request::Compare).await.is_some(),
                true => true,
                false => self.open(writer).await.is_some(),
            };
            is_open = alone.downgrade();
        }
        match request {
            _ if !*is_open => None,
            // The network has delayed or duplicated the request.
            Request::Commit(transaction) if transaction.number <= *newest => None,
            Request::Commit(transaction) => {
                *newest = transaction.number;
                observe!(Attempt { number: transaction.number, independent: self.params.independent });
                self.call(writer, Call::Commit(transaction)).await.map(drop)
            }
            Request::Maintain => self.call(writer, Call::Maintain(rand::below(u64::MAX))).await.map(drop),
            Request::Read => self.read(writer, false, 0).await.map(drop),
            Request::Snapshot(hold_us) => self.read(writer, true, hold_us).await.map(drop),
            Request::Reopen | Request::Compare => Some(()),
        }
    }

    /// Closes and opens the database. If it `compares`, it first reads what the open database serves.
    async fn reopen(&self, writer: u64, compares: bool) -> Option<()> {
        let failed_before = self.failed_before.get();
        let before = if compares { self.read(writer, true, 0).await } else { None };
        self.call(writer, Call::Close).await;
        let after = self.open(writer).await?;
        // A commit that has failed may be on the disk although it is not in memory.
        if let Some(before) = before.filter(|_| fs::failed_operations() == failed_before) {
            observe!(Reopened { before: before.numbers, after: after.numbers });
        }
        Some(())
    }

    async fn open(&self, writer: u64) -> Option<Found> {
        observe!(Opening { unsynced_survive: self.params.unsynced_survive });
        self.failed_before.set(fs::failed_operations());
        self.call(writer, Call::Open).await?;
        let read = self.read(writer, true, 0).await;
        if read.is_none() {
            self.call(writer, Call::Close).await;
        }
        read
    }

    async fn read(&self, writer: u64, all: bool, hold_us: u64) -> Option<Found> {
        observe!(Reading { by: writer });
        self.call(writer, Call::Read { all, hold_us, choice: rand::below(u64::MAX) }).await?
    }

    /// Makes a call, and reports its outcome together with the errors of the disk.
    async fn call(&self, writer: u64, call: Call) -> Option<Option<Found>> {
        let name = call.name();
        let all = matches!(call, Call::Read { all: true, .. });
        let committed = match &call {
            Call::Commit(transaction) => Some(Committed { number: transaction.number, sync: transaction.sync }),
            _ => None,
        };
        let failed_before = self.failed_before.get();
        let failed_syncs = self.failed_syncs.clone();
        let report = move |outcome: &Outcome| {
            match outcome {
                Ok(None) => committed.into_iter().for_each(seedbed::event::observe),
                Ok(Some(found)) => seedbed::event::observe(event(writer, all, found)),
                Err(text) => {
                    let injected = fs::failed_operations() > failed_before;
                    observe!(Failed { call: name.to_owned(), text: text.clone(), injected });
                }
            }
            if failed_syncs.replace(fs::failed_syncs()) < failed_syncs.get() {
                observe!(SyncFailed {});
            }
        };
        self.engine.call(writer, &call, report).await.ok()
    }
}

pub fn event(by: u64, all: bool, found: &Found) -> Read {
    Read { by, all, numbers: found.numbers.clone(), mismatch: found.mismatch.clone(), anomaly: found.anomaly.clone() }
}
