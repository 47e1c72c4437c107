//! A sharded key/value store: groups of replicas, each of which owns a part of the keys, and a controller that decides
//! which.
//!
//! Keys are divided into *shards* by their hash ([`shard_of`]). A *configuration* says which group owns which shard
//! ([`config::Config`]). The *controller* makes one configuration after another: when groups join or leave, when an
//! operator moves a shard, and when a group has too much load. Each group is a replicated state machine
//! ([`group::Group`]) of its own, and so is the controller ([`controller::Controller`]), both on [`rsm`].
//!
//! # Shard migration
//!
//! ```text
//! old owner                                            new owner
//! adopts configuration n: stops serving the shard
//!                                                      adopts configuration n: expects the shard
//! sends a chunk ───────────────────────────────────▶  has it in its log
//!               ◀───────────────────────────────────  how far the shard has arrived
//! ...                                                  has the last chunk: serves the shard
//!               ◀───────────────────────────────────  installed
//! deletes the shard
//! ```
//!
//! A group adopts configurations in the order of their numbers, each through its own log, and the next one only when
//! all migrations of the previous one are complete. All decisions are made where an entry is applied, so all replicas
//! agree on them. If a leader crashes during a migration, the next leader resumes it.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | Get, put, append, compare-and-swap and delete are linearizable, across all moves | [`Linearizable`](seedbed::check::Linearizable) | `reads`, `lost-replies` |
//! | At any moment at most one group executes commands on a shard | [`checks::OneOwner`](testing::checks::OneOwner) | `partition` |
//! | Only the owner answers commands and reads, and it never refuses a shard that does not move | [`checks::ServedByOwner`](testing::checks::ServedByOwner) | `reads`, `group-down` |
//! | A shard arrives whole, with its sessions, and is deleted only after it has arrived | [`checks::Handover`](testing::checks::Handover) | `ping-pong`, `passed-on`, `power-loss` |
//! | A replica holds the shards that the controller has given to its group, and others only until they are handed over | [`checks::HeldOnce`](testing::checks::HeldOnce) | `join-leave` |
//! | A shard has exactly the keys and values that its commands have made | [`checks::ShardModel`](testing::checks::ShardModel) | `sessions` |
//! | Shards and their chunks keep their limits at each owner | [`checks::ShardModel`](testing::checks::ShardModel) | `limits` |
//! | A group adopts each configuration, in order | [`checks::InOrder`](testing::checks::InOrder) | `long-outage` |
//! | A command is executed at most once, by whichever groups own its shard | [`checks::ExecutedOnce`](testing::checks::ExecutedOnce) | `lost-replies`, `clocks` |
//! | A shard keeps a bounded number of [`session`]s, and its next command ends the idle ones; the idle time moves with the shard | [`checks::ShardModel`](testing::checks::ShardModel) | `sessions`, `ping-pong` |
//! | A client tries until its deadline and no longer, and reports "unknown" earlier only for a stale command | [`checks::ClientRules`](testing::checks::ClientRules), [`workload::mixed`](testing::workload::mixed) | `lost-replies`, `clocks` |
//! | The controller makes exactly the valid changes, and keeps all configurations | [`checks::ControllerModel`](testing::checks::ControllerModel) | `blind-changes`, `mistakes` |
//! | An operator's action makes at most one change, and is not lost when another operator is faster | [`checks::ChangedOnce`](testing::checks::ChangedOnce) | `operators` |
//! | Groups that join and leave own equal shares by weight, with the fewest possible moves | [`checks::Balanced`](testing::checks::Balanced) | `weights`, `blind-changes` |
//! | A shard that an operator moved stays until groups join, leave or change their weight | [`checks::Balanced`](testing::checks::Balanced) | `restless-load` |
//! | Operations count once as load, however often a report is sent | [`checks::LoadCountedOnce`](testing::checks::LoadCountedOnce) | `reports` |
//! | The controller moves a bounded number of shards by load within a minute, and none while a shard is migrating | [`checks::MovesBounded`](testing::checks::MovesBounded) | `restless-load`, `stuck-leaver` |
//! | Each move by load is the best by the reports, and no move that is due is left out | [`checks::ControllerModel`](testing::checks::ControllerModel) | `restless-load`, `hot-shard` (large) |
//! | The moves improve the balance of the clients' real load, and a steady load converges | [`skewed`](testing::workload::skewed) | `shifting-load`, `rebalancing` (both large) |
//! | Clients need the controller only for shards that have moved, and need no group that has left | [`checks::ClientRules`](testing::checks::ClientRules), `[expect]` | `controller-down`, `stale-cache`, `retired-group` |
//! | A move is prompt, and needs only majorities of its two groups once both have adopted it | `[expect]` | `prompt-move`, `partial-handover`, `move-without-controller` |
//! | Shards that do not move are served as before while another one moves | [`workload::steady`](testing::workload::steady) | `large-shard` (large) |
//! | Waiting fills neither the network nor the logs | `[expect]` | `idle` |
//! | After the faults have healed, each client completes operations, and each group reaches the latest configuration, reports in it, and holds only what it owns | [`workload::settle`](testing::workload::settle), [`checks::HeldOnce`](testing::checks::HeldOnce) | `disks`, `members`, `far-apart` |
//! | The state of all replicas of a group is the same, and a snapshot has all of it | [`raft::testing::checks::SameState`], trial snapshots | `snapshots` |
//! | A read at any server does not wait for the timeout of a dead follower | `[[expect.window]]` | `follower-reads` |
//!
//! It is not promised that an operation on a shard succeeds while it moves: clients wait
//! and try again.
//!
//! # Limits
//!
//! There are no operations on several keys. The controller keeps all configurations. If a group crashes permanently,
//! its shards stay with it. Only leaders report load, so reads that followers answer do not count. Load moves no shard
//! that has less than 4% of the mean load of a group. A client whose wall clock is behind by more than the life of a
//! session may get "unknown" for a new command.
//!
//! # Sources
//!
//! The MIT 6.824 labs "sharded key/value service"; Adya et al., "Slicer: Auto-Sharding for Datacenter Applications",
//! OSDI 2016.

pub mod client;
pub mod config;
pub mod controller;
pub mod events;
pub mod group;
pub mod groups;
pub mod load;
mod notes;
mod params;
pub mod server;
pub mod session;
pub mod shard;
mod system;
#[cfg(not(seedbed_real))]
pub mod testing;
mod transfer;

pub use params::Params;
pub use system::ShardKv;
#[cfg(not(seedbed_real))]
pub use testing::system;

/// The number of a replica group, from 1: its nodes are the group `shard-1`, and so on.
pub type Gid = u16;

/// The number of a shard, from 0.
pub type ShardId = u16;

/// The id of a client, unique over the run. It identifies the client's [`session`] on a shard.
pub type ClientId = u64;

/// The shard of a key, among `shards` shards.
pub fn shard_of(key: &str, shards: ShardId) -> ShardId {
    (kit::hash::of(key.as_bytes()) % u64::from(shards.max(1))) as ShardId
}
