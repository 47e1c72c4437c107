//! A highly available key/value store on a ring of equal nodes, after Dynamo.
//!
//! Keys are placed by *consistent hashing* ([`hashing`]). The first N nodes of a key's *preference list* are its
//! *owners*. A client reads through any node and writes through an owner, which coordinates the write. If an owner does
//! not answer, a *fallback* node takes the write and delivers it later (*sloppy quorum*, *hinted handoff*). So writes
//! go on in every part of a partitioned network. Concurrent writes leave *siblings*, which dotted version vectors track
//! ([`version`]).
//!
//! A coordinator replies as soon as it has a quorum, and completes the operation in the background (`coordinator`). An
//! overloaded node sheds the requests that it cannot answer in time (`admission`).
//!
//! Replicas converge in three ways: hinted handoff (`handoff`), *read repair* (`coordinator`), and *anti-entropy* with
//! Merkle trees (`anti_entropy`, [`merkle`]). A delete leaves a *tombstone*, which is garbage-collected when all nodes
//! agree (`tombstones`).
//!
//! Nodes join and leave while clients go on, also with strict quorums (`rebalancing`). Membership and failure detection
//! use gossip, after SWIM (`gossip`, [`members`]).
//!
//! A node that loses some or all of its files keeps what is left ([`store`]), and gets the rest from the other owners.
//! With strict quorums, it counts towards no quorum until it has done so (`catch_up`).
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | No acknowledged write is lost: it is there, or was overwritten by a client that had seen it | [`NothingLost`](testing::checks::NothingLost) | `partition`, `hinted-handoff` |
//! | An overwritten or deleted value is never resurrected | [`NoResurrection`](testing::checks::NoResurrection) | `deletes`, `lost-log` |
//! | Per key, a client has read-your-writes and monotonic reads | [`SessionGuarantees`](testing::checks::SessionGuarantees) | `partition` |
//! | With strict quorums and R + W > N, a read reflects every earlier write, also while members change and after a loss of data | [`FreshReads`](testing::checks::FreshReads) | `strict`, `strict-members`, `strict-wipe` |
//! | With strict quorums, an acknowledged write is on W owners of each later ring | [`OnQuorum`](testing::checks::OnQuorum) | `strict-members` |
//! | With strict quorums, a node that has lost data counts again only when it has its acknowledged writes back | [`OnQuorum`](testing::checks::OnQuorum) | `strict-wipe`, `catch-up-swarm`, `catch-up-together`, `rot-swarm` |
//! | Operations go on in each part of a partitioned network, and without a zone | `during` in `[expect]` | `partition`, `hinted-handoff`, `zones` |
//! | A slow replica delays only the operations that it coordinates, or whose quorum needs it | `[[expect.window]]` | `slow-replica` |
//! | An overload ends with its cause, unless `load_shedding = false` | `[[expect.window]]` | `large/ring/overload` |
//! | After the faults are healed, membership and replicas converge, and each node has only keys that it owns | [`workload::settle`](testing::workload::settle), the final workload | `members` |
//! | A key has `replicas` distinct owners, in distinct zones or within the load bound | [`Placement`](testing::checks::Placement) | `zones`, `balance` |
//! | A node restores from its disk what it had: copies, requests and view | [`RestoredState`](testing::checks::RestoredState) | `power-loss` |
//! | A node executes a request at most once, and no two writes have one dot, also after a loss of data | [`UniqueWrites`](testing::checks::UniqueWrites) | `deletes`, `rot-swarm`, `catch-up-swarm` |
//! | A hint is deleted only after its delivery, and a tombstone only when all members agree | [`SafeDeletion`](testing::checks::SafeDeletion) | `hinted-handoff`, `deletes` |
//! | Anti-entropy leaves no difference that was there at its start | [`AntiEntropy`](testing::checks::AntiEntropy) | `partition` |
//! | Each step follows its rule: quorums, fallback nodes, read repair, merges, probes, suspicion, transfers | `always!` in `monitor` and [`store`] | `swarm` |
//! | Keys move only from nodes that leave and to nodes that join, unless loads are bounded | `always!` in [`view`] | `members` |
//!
//! With `sloppy = true` a read may be stale: the store prefers availability to consistency. With
//! `conflicts = "last-writer-wins"` an acknowledged write is lost to any write with a later timestamp, such as an
//! earlier one from a fast clock. So the promises need clocks that agree then, and there are no session guarantees.
//!
//! # Limits
//!
//! A write survives the loss of W - 1 of its copies, and a removed node counts as such a loss. A node cannot notice
//! that its disk was replaced by an older copy. One that loses both of its snapshots and also the records of a delete
//! may resurrect the value. With sloppy quorums, a node that loses its view uses the first one until it has gossiped.
//!
//! A read does not distinguish a deleted key from one that was never written. Only dead nodes can be removed, one at a
//! time. Version vectors are not pruned: they have an entry for each copy that the key ever had, until it is deleted.
//!
//! With strict quorums, a catch-up and a change of members wait for every member but a removed one. Reads and writes
//! fail while two changes are announced at once. With siblings, a client that has missed a delete and its tombstone
//! keeps the deleted value in its session.
//!
//! Clients do not avoid a coordinator that is slow but answers in time. A client whose write was shed learns nothing,
//! and reports an unknown outcome after its timeout.
//!
//! # Sources
//!
//! DeCandia et al., "Dynamo: Amazon's Highly Available Key-value Store", SOSP 2007; Karger et al., "Consistent Hashing
//! and Random Trees", STOC 1997; Preguiça et al., "Dotted Version Vectors", 2010; Das, Gupta, Motivala, "SWIM", DSN
//! 2002; Mirrokni, Thorup, Zadimoghaddam, "Consistent Hashing with Bounded Loads", SODA 2018; Bronson et al.,
//! "Metastable Failures in Distributed Systems", HotOS 2021.

mod admission;
mod anti_entropy;
mod calls;
mod catch_up;
pub mod client;
mod coordinator;
pub mod events;
mod gossip;
mod handoff;
pub mod hashing;
pub mod members;
pub mod merkle;
pub mod messages;
mod monitor;
mod notes;
mod params;
mod rebalancing;
pub mod server;
pub mod store;
mod system;
#[cfg(not(seedbed_real))]
pub mod testing;
mod tombstones;
pub mod version;
pub mod view;

pub use params::Params;
pub use system::RingStore;
#[cfg(not(seedbed_real))]
pub use testing::system;
