//! A journal: one node that appends records to its disk, and acknowledges each when it would survive a crash.
//!
//! There is nothing distributed about it, on purpose: it is what `systems::storage` is tested with. Whatever a disk does to
//! a log and its snapshots happens to this node, and there is no replica that could hide it.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | An acknowledged record survives crashes, kills, failed and torn writes, and a full disk | [`Durable`](checks::Durable) | `power-loss`, `sync-errors`, `full-disk` |
//! | The journal names the records that rot, bad sectors or misdirected writes have destroyed, and loses no others | [`ReadBack`](checks::ReadBack) | `rot-log`, `misdirected` |
//! | A record that was acknowledged before another was sent has a smaller number, and a record is there once | [`Ordered`](ordered::Ordered) | `crash` |
//! | One rotten snapshot costs nothing | [`Redundant`](redundant::Redundant) | `rot-snapshot` |
//! | A client never calls an append failed whose record appears | [`Ordered`](ordered::Ordered) | `swarm` |
//!
//! # How
//!
//! | rule | where |
//! |---|---|
//! | Acknowledge when the log says that the record is durable | [`server`] |
//! | After any failed write or sync: forget what is in memory, open anew, and believe only what is read back | [`server`] |
//! | Cut the log up to the snapshot *before* the newest, so that one rotten snapshot costs nothing | [`server`] |
//! | A number is never given out twice, even if the log lost more than its end | [`recovery`] |
//! | A client's record is known by its session and number, so that sending it again is harmless | [`crate::kit::session`] |
//!
//! The log and the snapshots are those of [`crate::storage`]. "Can Applications Recover from fsync Failures?" (Rebello et
//! al., ATC 2020) has what is done after a failed sync, and "Protocol-Aware Recovery for Consensus-Based Storage"
//! (Alagappan et al., FAST 2018) the distinction between what was torn and what has rotted.

mod bugs;
pub mod checks;
pub mod client;
pub mod events;
pub mod ledger;
pub mod messages;
pub mod ordered;
mod params;
pub mod recovery;
pub mod redundant;
pub mod server;
pub mod state;
mod system;
mod visible;
pub mod workload;

pub use params::Params;
pub use system::Journal;
