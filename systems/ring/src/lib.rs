//! A highly available key/value store on a ring of equal nodes, after Dynamo.
//!
//! Each key belongs to the first few nodes that follow its partition on a ring ([`hashing`]). A client reads through
//! any node, and writes through an owner of the key, which passes the versions on to the other owners. If one of them
//! does not answer, another node holds the write and hands it over later. So writes go on in every part of a
//! partitioned network. Concurrent writes leave siblings, which the next write replaces whose client has seen them
//! ([`version`]).
//!
//! Owners come to agree in three ways: writes are handed over, a read repairs what it finds to be old, and nodes
//! compare their keys by hash trees ([`hash_tree`]). Deletes leave traces, which go when all nodes agree that nobody
//! needs them (`tombstones`).
//!
//! Nodes join and leave while clients go on (`moving`). They tell each other of that, and of nodes that do not answer
//! (`gossip`).
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | No acknowledged write is lost: it is there, or a client that had seen it has replaced it | [`checks::NothingLost`](testing::checks::NothingLost) | `partition`, `stand-ins` |
//! | What was replaced or deleted does not come back | [`checks::ReplacedStaysReplaced`](testing::checks::ReplacedStaysReplaced) | `deletes` |
//! | Within a key, a client reads its own writes, and never goes back to older versions | [`checks::SessionGuarantees`](testing::checks::SessionGuarantees) | `partition` |
//! | A read reflects every earlier write, if quorums overlap and nobody stands in for owners | [`checks::FreshReads`](testing::checks::FreshReads) | `strict` |
//! | Operations go on in each part of a partitioned network, and without a zone | `during` in `[expect]` | `partition`, `stand-ins`, `zones` |
//! | When all is healed, all nodes know the same members, owners of a key have the same, and nobody holds anything for others | [`workload::settle`](testing::workload::settle), the final workload | `members` |
//! | A key has as many different owners as `replicas` says, in different zones, and none owns more than its bound | [`hashing`]'s tests | `balance` |
//! | What a node knows of a key never shrinks | `always!` in [`store`] | `partition` |
//! | Keys move only from nodes that leave and to nodes that join, unless loads are bounded | `always!` in [`view`] | `members` |
//!
//! With `sloppy = true` a read may miss the latest write: the store prefers an old answer to none. With
//! `conflicts = "last-writer-wins"` an acknowledged write is lost if another one has a later timestamp, as it can have
//! by a clock that is fast.
//!
//! # Limits
//!
//! A node whose log is damaged keeps what it still has. If that is an old value, and all others have forgotten its
//! delete, it comes back. A read does not distinguish a deleted key from one that nobody has written. Only dead nodes
//! can be removed, one at a time. The versions of a key name each copy that it ever had, until it is deleted.
//!
//! # Sources
//!
//! DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store", SOSP 2007; Karger et al., "Consistent Hashing
//! and Random Trees", STOC 1997; Preguiça et al., "Dotted Version Vectors", 2010; Das, Gupta, Motivala, "SWIM", DSN
//! 2002; Mirrokni, Thorup, Zadimoghaddam, "Consistent Hashing with Bounded Loads", SODA 2018.

pub mod client;
mod coordinator;
pub mod events;
mod exchange;
mod gossip;
pub mod hash_tree;
pub mod hashing;
pub mod members;
pub mod messages;
mod moving;
pub mod server;
pub mod store;
pub mod testing;
mod tombstones;
pub mod version;
pub mod view;

pub use testing::{Params, system};
