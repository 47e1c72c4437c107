//! A distributed file system after GFS: large files in chunks, each with several replicas.
//!
//! The *master* has the namespace, and knows the chunks of each file ([`master`]). It is a replicated state machine on
//! [`rsm`]. *Chunkservers* store the chunks ([`chunkserver`], [`store`]). Clients ask the master where a chunk is, and
//! read and write it at the chunkservers ([`client`]). In its replies to heartbeats the master directs re-replication,
//! repair of placement, rebalancing and garbage collection (`maintenance`).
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
//! The chunkservers with an up-to-date replica of a chunk are its *members*. One is the *primary*: it holds a lease,
//! and orders all *mutations* (`primary`). Each lease has a new *chunk version*, by which stale replicas are detected:
//! see [`chunk`]. A mutation is a write, or a *record append*, for which the primary chooses the offset.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | An acknowledged write or record append is on the disks of all members, at the same offset | [`OnAllMembers`](testing::checks::OnAllMembers) | `crashes` |
//! | At any moment at most one server holds the lease of a chunk, if clocks run within [`CLOCK_DRIFT`] | [`OnePrimary`](testing::checks::OnePrimary) | `leases` |
//! | A stale replica is never served | [`NothingStaleServed`](testing::checks::NothingStaleServed) | `cut-off` |
//! | A read returns the last write that was acknowledged before it began, or a concurrent one | [`RegularReads`](testing::checks::RegularReads) | `crashes` |
//! | After copy-on-write of a chunk that holds only after `location_ttl`, since clients cache chunk locations | [`RegularReads`](testing::checks::RegularReads) | `snapshots` |
//! | An acknowledged record is read at its offset from every replica; nothing else is read as a record | [`RecordsStay`](testing::checks::RecordsStay) | `records` |
//! | Only disk faults corrupt a replica, and all corruption is detected and repaired | [`DamageHasACause`](testing::checks::DamageHasACause) | `rot` |
//! | No chunk is lost while fewer than `min_replicas` of its replicas are damaged at a time | [`ChunksStay`](testing::checks::ChunksStay) | `dense-rot` |
//! | A full or failing disk costs no replica | [`DamageHasACause`](testing::checks::DamageHasACause) | `full-swarm` |
//! | A snapshot has nothing that was written after it | [`RegularReads`](testing::checks::RegularReads) | `snapshots` |
//! | Namespace operations are linearizable | [`Linearizable`](seedbed::check::Linearizable) of [`Names`](testing::checks::Names) | `names` |
//! | A chunk loses members below `min_replicas` only with their disks | `always!` in [`chunk::Chunk::exclude`] | `copies` |
//! | The chunks of servers that are down are re-replicated | [`workload::restored`](testing::workload::restored) | `dead-swarm` |
//! | Clients go on while a zone is cut off | `during` in `[expect]` | `zones` |
//! | After the faults are healed, each chunk is fully replicated, and no corrupt, stale or orphaned replica is left | [`workload::settle`](testing::workload::settle), the final workload, and [`Placement`](testing::checks::Placement) | `lost-disks` |
//! | The replicas of a new chunk are spread evenly over the zones, and so are all after the faults are healed | `always!` in [`master`], and [`Placement`](testing::checks::Placement) | `zones` |
//! | A surplus replica is dropped only if the goal and the number of zones stay | `always!` in `maintenance` | `zones` |
//! | Rebalancing brings the servers of a zone within three chunks of each other | [`Placement`](testing::checks::Placement) | `uneven` |
//! | A chunkserver recovers each replica with its version, length, checksums and content | [`ReplicasRecover`](testing::checks::ReplicasRecover) | `power-loss` |
//! | A chunkserver that has lost a directory keeps no replica that depended on it | [`ReplicasRecover`](testing::checks::ReplicasRecover) | `lost-directories-swarm` |
//! | The master restores all names, versions and leases from its disk | `same-state`, which compares the whole state | `swarm` |
//! | The death of the master's leader costs a namespace operation one timeout | `[[expect.window]]` | `failover-time` |
//!
//! In the paper's terms, concurrent writes leave a region consistent but undefined, and a failed write leaves it
//! inconsistent until another write succeeds there. Record append is at-least-once: readers recognise duplicates by
//! their id.
//!
//! # Differences from the paper
//!
//! - The master has no namespace locks: entries of its log are applied one after another.
//! - Chunk locations are in the master's log, so that a new leader need not poll for them.
//! - A chunkserver that does not hear from the master stops serving. So a partition causes no stale reads.
//! - A chunk is frozen while it is cloned.
//!
//! # Limits
//!
//! With a cached chunk location, a read or a write may go to a file that has just been deleted or renamed.
//!
//! # Sources
//!
//! Ghemawat, Gobioff, Leung, "The Google File System", SOSP 2003.

pub mod chunk;
pub mod chunkserver;
pub mod client;
pub mod events;
mod maintenance;
pub mod master;
pub mod messages;
pub mod namespace;
mod params;
pub mod placement;
mod primary;
pub mod record;
pub mod server;
pub mod store;
mod system;
#[cfg(not(seedbed_real))]
pub mod testing;
#[cfg(seedbed_real)]
pub mod transfer;

pub use client::Client;
pub use params::Params;
pub use system::Dfs;
#[cfg(not(seedbed_real))]
pub use testing::system;

/// A chunk handle: the index of the entry in the master's log that created the chunk.
pub type Handle = u64;

/// The id of a file, which survives renames: the index of the entry that created it, times [`FILES`], plus a number.
pub type FileId = u64;

/// A snapshot makes fewer files than this.
pub const FILES: u64 = 1 << 20;

/// The version of a chunk: each lease has a greater one.
pub type Version = u64;

/// Clocks may run fast or slow by this share.
pub const CLOCK_DRIFT: f64 = 0.05;

/// How long a server may rely on a lease of this length: its clock may be slow, and the master's fast.
fn drift_adjusted(granted: std::time::Duration) -> std::time::Duration {
    granted.mul_f64((1.0 - CLOCK_DRIFT) / (1.0 + CLOCK_DRIFT))
}
