//! A fault-tolerant key/value store, replicated with Raft.
//!
//! This crate is example code, which the installed `dst` includes. Its API is unstable: any release may change it.
//!
//! The store follows the MIT 6.824 lab "fault-tolerant key/value service", and adds compare-and-swap, delete, range
//! scans, reads without log entries, expiring sessions and membership changes. The map itself is a state machine
//! ([`store`]). Replication and the filtering of duplicate requests are in [`rsm`] and `raft`.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | Get, put, append, compare-and-swap, delete and scan are linearizable; a scan shows all its keys at one moment | [`Linearizable`](seedbed::check::Linearizable) | `one-key`, `scans` |
//! | A request takes effect at most once. After its session has expired, the outcome is unknown, and the request is not executed later | [`SessionRules`](rsm::testing::checks::SessionRules) | `lost-replies`, `sessions` |
//! | Acknowledged writes survive the crash of all servers whose disks survive | `raft::testing::checks` | `power-loss` |
//! | A command is refused, without effect, exactly if it would exceed the [limits](store::Limits) | the model of [`boundaries`](testing::workload::boundaries), `kv.size-is-exact` | `limits-swarm` |
//! | A server that has lost its data can be [replaced](rsm::replacement), and no acknowledged write is lost | `raft::testing::checks`, `linearizable` | `lost-server` |
//! | The limits of the store and [of sessions](rsm::Limits) bound the memory, since snapshots replace the log | `tests/memory.rs` | |
//! | A dead leader costs a client one timeout, or the election if that takes longer | `[[expect.window]]` | `failover-time` |
//! | A read at any server does not wait for the timeout of a dead follower | `[[expect.window]]` | `follower-reads` |
//! | Writes resume while the leader's disk stalls | `[[expect.window]]` | `leader-stall` |
//!
//! A command of more than 1 MiB is rejected before it enters the log.
//!
//! # Rules
//!
//! | rule | code |
//! |---|---|
//! | Every server executes the committed commands, in the order of the log | [`rsm::Replica`] |
//! | A command is executed once; its reply is part of the replicated state and of snapshots | [`rsm::Sessions`] |
//! | Sessions expire by the log time, at the same entry on every server | [`rsm::Sessions`] |
//! | A read sees every write acknowledged before it: by a log entry, a read index, or a lease | [`rsm::Reads`] |
//! | A client remembers the leader, tries another server if the leader does not answer, and gives up at a deadline | [`client`] |
//!
//! # Sources
//!
//! Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm" (extended version), 2014, section 8;
//! Ongaro's thesis, chapter 6.

pub mod client;
mod params;
#[cfg(seedbed_real)]
mod replace;
pub mod server;
pub mod store;
mod system;
#[cfg(not(seedbed_real))]
pub mod testing;

pub use params::Params;
pub use system::Kv;
#[cfg(not(seedbed_real))]
pub use testing::system;
