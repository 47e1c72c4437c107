//! Look-aside caches in front of a database, after memcache at Facebook.
//!
//! A client reads from a cache server. On a miss it reads the database, and fills the cache. It writes to the database,
//! and then deletes the line from the cache. Caches are in *clusters*, each with its clients.
//!
//! | part | what |
//! |---|---|
//! | [`database`] | the rows, on Raft |
//! | [`lines`] | what a cache server has |
//! | [`server`] | the servers of the cache and of the database, and the invalidations from one to the other |
//! | [`client`] | a client |
//!
//! - **Stale sets.** A client that misses gets a *lease token*, without which it cannot fill the line. An invalidation
//!   in the meantime voids the token.
//! - **Thundering herds.** Only one client gets a token for a line. The others wait for the value.
//! - **Invalidations.** The leader of the database streams invalidations to each cache server, in order (the paper's
//!   mcsqueal). A server has a *position* in this stream. A new leader, and a server that has restarted, begin with all
//!   lines, each once.
//! - **Cold cluster warmup.** A client whose server has just started copies from a warm cluster. The copy is refused if
//!   that one's position is before the last invalidation that the cold server knows. The paper has a hold-off of two
//!   seconds instead, which is weaker.
//! - **Gutter.** If a server does not answer, its clients use the gutter pool, which gets no invalidations: its values
//!   expire soon.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | A cached value was the latest at some moment within its time to live, whatever is cut off or crashes | [`BoundedStaleness`](crate::testing::checks::BoundedStaleness) | `gutter` |
//! | No client reads a value that was overwritten for longer than a time to live | [`ValidReads`](crate::testing::checks::ValidReads) | `gutter` |
//! | A cache server never answers with a value that it has invalidated | [`BoundedStaleness`](crate::testing::checks::BoundedStaleness) | `stale-fills` |
//! | All clients use the same server of a cluster for a line | [`OneServer`](crate::testing::checks::OneServer) | `gutter` |
//! | A server has at most `capacity` values | `cache.capacity-is-kept` | `look-aside-swarm` |
//! | No lease token is given out twice, also across crashes | [`UniqueNumbers`](crate::testing::checks::UniqueNumbers) | `restarts` |
//! | A snapshot restores all rows, each with its last change | `same-state` | `look-aside-swarm` |
//! | Clients go on while a cache server is away | `during` in `[expect]` | `gutter` |
//! | After the faults are healed, all clients can read and write, and every invalidation is delivered | [`each`](crate::testing::workload::each), the final workload | `restarts` |
//! | The death of the database's leader costs a write one timeout | `[[expect.window]]` | `failover-time` |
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

use seedbed::{GroupId, group};

/// The role of the database, and its group.
pub const DATABASE: &str = "database";

/// The role of the cache servers.
pub const CACHE: &str = "cache";

/// The group of the gutter pool, which replaces cache servers that do not answer.
pub const GUTTER: &str = "gutter";

/// The name of a cluster's group, from 0.
pub fn cluster_name(nth: usize) -> String {
    format!("{CACHE}-{nth}")
}

/// The cache servers of a cluster.
fn cluster(nth: usize) -> GroupId {
    group::lookup(&cluster_name(nth)).expect("the protocol has this cluster")
}
