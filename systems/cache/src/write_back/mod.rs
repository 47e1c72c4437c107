//! Write-back caches over shared storage, after Frangipani.
//!
//! Clients cache lines under multiple-reader, single-writer locks. A write goes to the client's own write-ahead log in
//! the storage, and then to its copy, which is dirty from then on. The line itself is written back when its lock is
//! revoked, when it is evicted, or when the log is long.
//!
//! | part | what |
//! |---|---|
//! | [`locks`] | the lock service: sessions with leases, and who has which line |
//! | [`storage`] | the lines, and the log of each session |
//! | [`client`] | a client, with its copies |
//! | [`session`] | its session: the lease, and the logs of sessions that are over |
//!
//! When a lease expires, the lock service asks another client to recover the session. That client fences the log by
//! closing it, replays its records, and releases the locks. If it crashes on the way, the next client starts over:
//! replay is idempotent, since each line accepts only later versions.
//!
//! A client measures its lease from the moment of its request, by its own clock. Reads rely on that, and on clocks
//! within [`CLOCK_DRIFT`](super::CLOCK_DRIFT). Writes do not: a closed log accepts nothing.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | Reads and writes are linearizable, whoever crashes: no acknowledged write is lost | [`Linearizable`](seedbed::check::Linearizable) | `write-back-crashes` |
//! | Single writer, multiple readers: while a client writes, no other copy is valid | [`SingleWriter`](crate::testing::checks::SingleWriter) | `write-back-leases` |
//! | A log is replayed once | [`ReplayedOnce`](crate::testing::checks::ReplayedOnce) | `write-back-crashes` |
//! | Locks do not conflict, and a lock and a lease cover each valid copy | [`LocksCover`](crate::testing::checks::LocksCover) | `write-back-leases` |
//! | A line is locked until its changes are written back, and each log and each lock has a session | [`LocksCover`](crate::testing::checks::LocksCover) | `write-back-crashes` |
//! | The storage keeps each change, in a log or in its line, until the line has a later one | `cache.changes-are-kept` | `write-back-crashes` |
//! | A snapshot restores all sessions, leases, locks, lines and logs | `same-state` | `write-back-swarm` |
//! | Each session that is over is recovered, and its lines can be used again | [`each`](crate::testing::workload::each), the final workload | `write-back-crashes` |
//!
//! # Limits
//!
//! An eviction runs in the background, so a cache may exceed `capacity` for a while.
//!
//! # Sources
//!
//! Thekkath, Mann, Lee, "Frangipani: A Scalable Distributed File System", SOSP 1997, sections 4 to 6. There the lock
//! server revokes locks; here the client that wants one does.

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
