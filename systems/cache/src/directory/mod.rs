//! Directory-based cache coherence, with the states of MESI.
//!
//! A client that misses requests the line from the directory, and then works with its own copy. Before the directory
//! grants a line to a writer, it *recalls* all other copies: it invalidates them. For a reader it downgrades the owner.
//! [`table`] has the transitions of a copy between *modified*, *exclusive*, *shared*, *invalid* and the transient
//! states.
//!
//! The network may lose, duplicate and reorder messages, so each grant has a number, and each copy a *lease*: the
//! directory waits for a client that does not answer until the client's lease expires. That client's dirty lines are
//! lost then.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | A read returns the latest write | [`LatestValue`](crate::testing::checks::LatestValue) | `contention` |
//! | Single writer, multiple readers: while a client writes, no other copy is valid, if clocks run within [`CLOCK_DRIFT`](super::CLOCK_DRIFT) | [`SingleWriter`](crate::testing::checks::SingleWriter) | `leases` |
//! | A write is lost only if its client has crashed, or was not heard of for a lease, or if the directory has crashed | [`LatestValue`](crate::testing::checks::LatestValue) | `crashes`, `evictions` |
//! | Clients read only what was written, and never again a write that was lost | [`ValidReads`](crate::testing::checks::ValidReads) | `crashes` |
//! | The directory lists each valid copy, with a lease that outlasts it, and the writer as the owner | [`CopiesListed`](crate::testing::checks::CopiesListed) | `leases`, `directory-crash` |
//! | No two grants of a line have the same number, even after the directory has lost its disk | [`UniqueNumbers`](crate::testing::checks::UniqueNumbers) | `directory-crash` |
//! | A cache has at most `capacity` lines in stable states | `cache.capacity-is-kept` | `swarm` |
//! | Other clients go on while one is paused or cut off | `during` in `[expect]` | `leases` |
//! | No client waits forever for a line | [`each`](crate::testing::workload::each), the final workload | `leases` |
//!
//! # Limits
//!
//! The directory keeps all in memory: after a crash all lines are 0 again. It serves one request for a line at a time,
//! and there are no cache-to-cache transfers.
//!
//! # Sources
//!
//! Censier and Feautrier, "A New Solution to Coherence Problems in Multicache Systems", 1978; Papamarcos and Patel, "A
//! Low-Overhead Coherence Solution for Multiprocessors with Private Cache Memories", ISCA 1984; Nagarajan, Sorin, Hill,
//! Wood, "A Primer on Memory Consistency and Cache Coherence", 2020, chapter 8.

pub mod cache;
pub mod events;
pub mod messages;
pub mod server;
pub mod table;

/// The role of the directory.
pub const DIRECTORY: &str = "directory";
