//! Write-back caches over shared storage, after Frangipani.
//!
//! Clients keep copies of lines under locks: many may read a line, or one may write it. A client writes a change to its
//! own log in the storage, then changes its copy, and the operation is done. The line itself is written when another
//! client asks for it, when it needs the place, or when the log is long.
//!
//! | part | what |
//! |---|---|
//! | [`locks`] | the lock service: sessions with leases, and who has which line |
//! | [`storage`] | the lines, and the log of each session |
//! | [`client`] | a client, with its copies |
//! | [`session`] | its session: the lease, and the logs of sessions that are over |
//!
//! When a lease is over, the lock service asks another client to replay the log. That client closes the log, writes its
//! records to the lines, and frees the locks. It may crash on the way: then the next client does it again, with the
//! same result, since each line only takes later versions.
//!
//! A client counts on its lease from the moment at which it asked, by its own clock. Reads rely on that, and on clocks
//! within [`CLOCK_DRIFT`](super::CLOCK_DRIFT). Writes do not: a log that is closed takes nothing.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | Reads and writes are linearizable, whoever crashes: no acknowledged write is lost | [`Linearizable`](sim::check::Linearizable) | `write-back-crashes` |
//! | While a client writes, nobody else counts on a copy | [`SingleWriter`](super::testing::checks::SingleWriter) | `write-back-leases` |
//! | A log is replayed once | [`ReplayedOnce`](super::testing::checks::ReplayedOnce) | `write-back-crashes` |
//! | Lines of a client that has crashed can be used again | [`each`](super::testing::workload::each), the final workload | `write-back-crashes` |
//!
//! # Sources
//!
//! Thekkath, Mann, Lee, "Frangipani: A Scalable Distributed File System", SOSP 1997, sections 4 to 6. There a lock
//! server asks for locks back, and here the client that wants one does.

pub mod client;
pub mod events;
pub mod locks;
pub mod messages;
pub mod session;
pub mod storage;

use std::rc::Rc;

use locks::Locks;
use rsm::{PORT, service};
use storage::Storage;

use crate::Params;

/// The role of the lock service, and its group.
pub const LOCKS: &str = "locks";

/// The role of the storage, and its group.
pub const STORAGE: &str = "storage";

/// Runs a server of the lock service.
pub async fn boot_locks(params: Rc<Params>) {
    service::run(params.options("locks"), Locks::new(params.lease()), PORT, |_| ()).await;
}

/// Runs a server of the storage.
pub async fn boot_storage(params: Rc<Params>) {
    service::run(params.options("storage"), Storage::default(), PORT, |_| ()).await;
}
