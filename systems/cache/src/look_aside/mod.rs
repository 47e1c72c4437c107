//! Look-aside caches in front of a database, after memcache at Facebook.
//!
//! A client reads from a cache server, and from the database if that has nothing; then it fills the cache. It writes to
//! the database, and drops the line from the cache. Caches are in *clusters*, each with its clients.
//!
//! | part | what |
//! |---|---|
//! | [`database`] | the rows, on Raft |
//! | [`lines`] | what a cache server has |
//! | [`server`] | the servers of the cache and of the database, and the invalidations from one to the other |
//! | [`client`] | a client |
//!
//! - **Stale fills.** A client that misses gets a *token* (the paper says lease), and fills the line with it. An
//!   invalidation in the meantime makes the token void.
//! - **Thundering herds.** Only one client gets a token for a line. The others wait for the value.
//! - **Invalidations.** The leader of the database tells each cache server what has changed, in order. A server has a
//!   *position* in this stream. A new leader, and a server that has restarted, begin with all lines, each once.
//! - **Cold clusters.** A client whose server has just started copies from another cluster. The copy is refused if that
//!   one's position is before the last change that the cold server knows. The paper refuses copies for two seconds
//!   after a change, which is weaker.
//! - **Gutter.** If a server does not answer, its clients use a server of the gutter, which has no invalidations: its
//!   values expire soon.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | A cached value was the latest at some moment within its time to live, whatever is cut off or crashes | [`BoundedStaleness`](super::testing::checks::BoundedStaleness) | `gutter` |
//! | A cache server that has heard of a change never answers with an older value | [`BoundedStaleness`](super::testing::checks::BoundedStaleness) | `stale-fills` |
//! | Clients go on while a cache server is away | `during` in `[expect]` | `gutter` |
//! | Everybody can read and write again when all is healed, and every cache server hears of every change | [`each`](super::testing::workload::each), the final workload | `restarts` |
//!
//! Reads are not linearizable: that is the price of a cache that nobody waits for.
//!
//! # Sources
//!
//! Nishtala et al., "Scaling Memcache at Facebook", NSDI 2013, sections 3 and 4.

pub mod client;
pub mod database;
pub mod events;
pub mod lines;
pub mod messages;
pub mod server;

use sim::{GroupId, group};

/// The role of the database, and its group.
pub const DATABASE: &str = "database";

/// The role of the cache servers.
pub const CACHE: &str = "cache";

/// The group of the cache servers that stand in for others.
pub const GUTTER: &str = "gutter";

/// The name of a cluster's group, from 0.
pub fn cluster_name(nth: usize) -> String {
    format!("{CACHE}-{nth}")
}

/// The cache servers of a cluster.
fn cluster(nth: usize) -> GroupId {
    group::lookup(&cluster_name(nth)).expect("the protocol has this cluster")
}
