//! Distributed systems, built to be tested with `sim`.
//!
//! Each system is a folder with the same rooms. A system leaves out the rooms that it has no use for.
//!
//! | room | contents |
//! |---|---|
//! | `mod.rs` | what the system is, what it guarantees, and the paper that it follows |
//! | `params.rs` | the keys of `[system]` in a scenario |
//! | `events.rs` | what the code on the nodes reports |
//! | `messages.rs` | the RPCs between the nodes; a system on [`rsm`] has state machines with commands and queries instead |
//! | `server.rs` | the code of the servers, beside the protocol's own files |
//! | `client.rs` | the client library |
//! | `workload.rs` | what the clients do in a run |
//! | `checks.rs` | invariants, selectors and protections: folds over the events |
//! | `visible.rs` | when an operation is visible everywhere it must be: the consistency latency |
//! | `bugs.rs` | the known bugs, with the oracles that may report them and the scenarios that find them |
//! | `system.rs` | the [`sim::System`], which puts the rooms together |
//!
//! A known bug of a library is declared by the system that shows it: those of `storage` by [`journal`], those of Raft
//! by [`raft`], those of `rsm` by [`kv`] and [`sequencer`].
//!
//! To write a system of your own on Raft, begin with a copy of [`lock`], and add it to [`all`]. It needs scenarios in a
//! folder of its name, one of them called `swarm`. The tests of all systems then show that its scenarios hold and find
//! its known bugs.
//!
//! | folder | what |
//! |---|---|
//! | [`primary_backup`] | a key/value store on a primary and a backup, with a view service that assigns the roles |
//! | [`journal`] | records on one disk: the system that proves the storage library |
//! | [`kv`] | a key/value store on Raft |
//! | [`shardkv`] | a sharded key/value store: groups that own shards, and a controller that balances them |
//! | [`cache`] | coherent caches by three protocols: a directory, write-back with logs, look-aside |
//! | [`ring`] | a highly available key/value store on a ring of equal nodes |
//! | [`dfs`] | a distributed file system after GFS |
//! | [`mapreduce`] | MapReduce on the distributed file system |
//! | [`txn`] | transactions: two-phase and three-phase commit over participants on Raft |
//! | [`lock`] | a lock service on Raft, with leases and fencing tokens: the template of a system on [`rsm`] |
//! | [`sequencer`] | consecutive numbers: the system that proves [`rsm`] |
//! | [`kit`] | a library for clients: sessions, retries, the pace of workloads |
//! | [`storage`] | a library: a write-ahead log, snapshot files, and a state that is kept in both |
//! | [`raft`] | a replicated log; other systems build on its core and driver |
//! | [`rsm`] | a library: replicated state machines on Raft, with client sessions |

pub mod cache;
pub mod dfs;
pub mod journal;
pub mod kit;
pub mod kv;
pub mod lock;
pub mod mapreduce;
pub mod primary_backup;
pub mod raft;
pub mod ring;
pub mod rsm;
pub mod sequencer;
pub mod shardkv;
pub mod storage;
pub mod txn;

/// All systems, as the tools take them.
pub fn all() -> Vec<Box<dyn sim::DynSystem>> {
    vec![
        Box::new(primary_backup::PrimaryBackup),
        Box::new(journal::Journal),
        Box::new(raft::RaftLog),
        Box::new(kv::Kv),
        Box::new(shardkv::ShardKv),
        Box::new(txn::Txns),
        Box::new(ring::RingStore),
        Box::new(cache::Caches),
        Box::new(dfs::Dfs),
        Box::new(mapreduce::MapReduce),
        Box::new(lock::Lock),
        Box::new(sequencer::Sequencer),
    ]
}
