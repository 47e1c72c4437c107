//! Caches with a directory, which knows who has copies.
//!
//! A client that reads or writes a line asks the directory for it, and then works with its own copy. Before the
//! directory gives a line to a writer, it recalls all other copies. A copy is *shared* by readers, *exclusive*, or
//! *modified* (MESI): [`table`] says what becomes of it, message by message.
//!
//! The network may lose, repeat and reorder messages, so each grant has a number, and each copy a *lease*: the
//! directory waits for a client that does not answer until the client's lease is over. What that client alone had is
//! lost then.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | A read returns the latest write | [`LatestValue`](super::testing::checks::LatestValue) | `contention` |
//! | While a client writes, nobody else counts on a copy, if clocks run within [`CLOCK_DRIFT`](super::CLOCK_DRIFT) | [`SingleWriter`](super::testing::checks::SingleWriter) | `leases` |
//! | A write is lost only if its client has crashed, or was not heard of for a lease, or if the directory has crashed | [`LatestValue`](super::testing::checks::LatestValue) | `crashes`, `evictions` |
//! | Other clients go on while one is paused or cut off | `during` in `[expect]` | `leases` |
//! | No client waits for ever for a line | [`each`](super::testing::workload::each), the final workload | `leases` |
//!
//! # Limits
//!
//! The directory keeps all in memory: after a crash all lines are 0 again. A line is given to one client after another,
//! and goes through the directory.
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
