//! The node with the database.

use std::rc::Rc;

use sim::task::{block_on, blocking};
use sim::{fs, observe};

use crate::checks::{Attempt, Committed, Failed, Opening, Read, Reading, Survives, SyncFailed};
use crate::client::{self, Request};
use crate::{Engine, Result};

/// The code of the role `database`: it serves the client with this engine.
pub async fn serve<E: Engine>(engine: Rc<E>) {
    let mut calls = client::listen();
    blocking(move || {
        let mut server = Server { engine, database: None, monitor: Monitor::default(), newest: 0 };
        loop {
            let call = block_on(calls.recv());
            call.responder.send(&server.handle(&call.request).is_some());
        }
    })
    .await
}

struct Server<E: Engine> {
    engine: Rc<E>,
    database: Option<E::Database>,
    monitor: Monitor,
    /// The largest number of a transaction so far.
    newest: u64,
}

impl<E: Engine> Server<E> {
    /// Returns none after an error. The database stays open then: the client decides whether to reopen it.
    fn handle(&mut self, request: &Request) -> Option<()> {
        if *request == Request::Reopen {
            self.close();
        }
        if self.database.is_none() && self.open().is_none() {
            self.close();
        }
        let database = self.database.as_mut()?;
        match request {
            // The network has delayed or duplicated the request.
            Request::Commit(transaction) if transaction.number <= self.newest => return None,
            Request::Commit(transaction) => {
                self.newest = transaction.number;
                observe!(Attempt { number: transaction.number, independent: false });
                self.monitor.call("commit", || {
                    self.engine.commit(database, &transaction.batch())?;
                    observe!(Committed { number: transaction.number, sync: transaction.sync });
                    Ok(())
                })?;
            }
            Request::Maintain => self.monitor.call("maintain", || self.engine.maintain(database))?,
            Request::Read | Request::Snapshot(_) => self.read()?,
            Request::Reopen => {}
        }
        Some(())
    }

    fn open(&mut self) -> Option<()> {
        observe!(Opening { unsynced_survive: Survives::Nothing });
        self.monitor = Monitor { failed_before: fs::failed_operations() };
        self.database = self.monitor.call("open", || self.engine.open());
        self.read()
    }

    fn read(&mut self) -> Option<()> {
        let database = self.database.as_mut()?;
        observe!(Reading { by: 0 });
        let read = Read::of(&self.monitor.call("read", || self.engine.read(database))?);
        self.newest = self.newest.max(read.numbers.last().copied().unwrap_or(0));
        sim::event::observe(read);
        Some(())
    }

    fn close(&mut self) {
        self.monitor.call("close", || {
            self.database = None;
            Ok(())
        });
    }
}

/// Reports the errors of the engine together with those of the disk.
#[derive(Default)]
struct Monitor {
    /// The number of failed disk operations before the open. An engine may refuse all work after a later one.
    failed_before: u64,
}

impl Monitor {
    fn call<T>(&self, name: &str, call: impl FnOnce() -> Result<T>) -> Option<T> {
        let failed_syncs = fs::failed_syncs();
        let result = call();
        if let Err(error) = &result {
            let injected = fs::failed_operations() > self.failed_before;
            observe!(Failed { call: name.to_owned(), text: error.to_string(), injected });
        }
        if fs::failed_syncs() > failed_syncs {
            observe!(SyncFailed {});
        }
        result.ok()
    }
}
