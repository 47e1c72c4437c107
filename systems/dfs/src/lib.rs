//! A distributed file system after GFS: large files in chunks, each with several replicas.
//!
//! The *master* has the names of files, and knows the chunks of each ([`master`]). It is a replicated state machine on
//! [`rsm`]. *Chunkservers* have the chunks on their disks ([`chunkserver`], [`store`]). Clients ask the master
//! where a chunk is, and read and write it at the chunkservers ([`client`]).
//!
//! # A write
//!
//! ```text
//! client ── data ──▶ server ── data ──▶ server ── data ──▶ server
//!   │                                     ▲
//!   └── change ──▶ primary ── change ─────┴──▶ all members ──▶ acknowledged
//!                     │
//!                     └── lease? ──▶ master
//! ```
//!
//! One of the servers of a chunk is its *primary*: it has a lease, and gives all changes an order (`primary`). Each
//! lease has a new *version*, by which servers that have missed changes are known: see [`chunk`]. A record can be
//! *appended* without an offset; then the primary says where it goes.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | A write that was acknowledged is on the disks of all members, and so is a record, at the same offset | [`checks::OnAllMembers`](testing::checks::OnAllMembers) | `crashes` |
//! | At any moment at most one server counts on the lease of a chunk, if clocks run within [`CLOCK_DRIFT`] | [`checks::OnePrimary`](testing::checks::OnePrimary) | `leases` |
//! | Whoever misses a change that was acknowledged serves the chunk no more | [`checks::NothingStaleServed`](testing::checks::NothingStaleServed) | `cut-off` |
//! | A read returns the last write that was acknowledged before it began, or one that was under way since | [`checks::RegularReads`](testing::checks::RegularReads) | `crashes` |
//! | That holds for a chunk that a snapshot has shared only after `located_ms`, since clients remember where chunks are | [`checks::RegularReads`](testing::checks::RegularReads) | `snapshots` |
//! | A record that was acknowledged is read at its offset, whichever server is asked; nothing else is read as a record | [`checks::RecordsStay`](testing::checks::RecordsStay) | `records` |
//! | What a server wrote is damaged only by faults of its disk, and all damage is found and repaired | [`checks::DamageHasACause`](testing::checks::DamageHasACause) | `rot` |
//! | A full or failing disk costs no replica | [`checks::DamageHasACause`](testing::checks::DamageHasACause) | `full-swarm` |
//! | A snapshot has nothing that was written after it | [`checks::RegularReads`](testing::checks::RegularReads) | `snapshots` |
//! | Operations on names are linearizable | [`Linearizable`](sim::check::Linearizable) of [`checks::Names`](testing::checks::Names) | `names` |
//! | A chunk loses members below `least_replicas` only with their disks | `always!` in [`chunk::Chunk::exclude`] | `copies` |
//! | While servers are down, the others make new replicas | [`workload::restored`](testing::workload::restored) | `dead-swarm` |
//! | Clients go on while a zone is cut off | `during` in `[expect]` | `zones` |
//! | When all is healed, each chunk has all its replicas, none of them damaged, and no server has a replica that it should not have | [`workload::settle`](testing::workload::settle), the final workload | `lost-disks` |
//!
//! Writes of several clients to the same place leave one of them in each chunk, the same on all servers. After a write
//! that failed, some servers may have it and others not, until another write succeeds there. A record may be there more
//! than once if its client has tried again: readers know it by its id.
//!
//! # Where it is not as the paper has it
//!
//! - The master has no locks on paths: entries of its log are applied one after another.
//! - The master keeps in its log which servers have a chunk, so that a new leader need not ask.
//! - A chunkserver that does not hear from the master stops to serve. So reads are never stale because a server was cut
//!   off.
//! - A chunk is not written while it is copied.
//!
//! # Limits
//!
//! A read or a write with what a client remembers may go to a file that has just been deleted or renamed.
//!
//! # Sources
//!
//! Ghemawat, Gobioff, Leung, "The Google File System", SOSP 2003.

pub mod chunk;
pub mod chunkserver;
pub mod client;
pub mod events;
pub mod master;
pub mod messages;
pub mod namespace;
mod orders;
pub mod placement;
mod primary;
pub mod record;
pub mod server;
pub mod store;
pub mod testing;

pub use client::Client;
pub use testing::{Params, system};

/// The name of a chunk: the entry of the master's log that made it.
pub type Handle = u64;

/// The name of a file that stays when it is renamed: the entry of the master's log that made it, times [`FILES`], and a
/// number.
pub type FileId = u64;

/// A snapshot makes fewer files than this.
pub const FILES: u64 = 1 << 20;

/// The version of a chunk: each lease has a greater one.
pub type Version = u64;

/// Clocks may run fast or slow by this share.
pub const CLOCK_DRIFT: f64 = 0.05;

/// How long a server may count on what the master has granted for that long: its clock may be slow, and the master's
/// fast.
fn counted(granted: std::time::Duration) -> std::time::Duration {
    granted.mul_f64((1.0 - CLOCK_DRIFT) / (1.0 + CLOCK_DRIFT))
}
