//! A journal: one node that appends records to its disk, and acknowledges each when it would survive a crash.
//!
//! It is not distributed, on purpose: it is the conformance test of [`storage`]. Every disk fault hits this node's log
//! and snapshots, and no replica could hide it.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | An acknowledged record survives crashes, kills, failed and torn writes, and a full disk | [`Durable`](testing::checks::Durable) | `power-loss`, `sync-errors`, `aborts-swarm`, `full-disk` |
//! | The journal reports the records that bit rot, bad sectors or misdirected writes have destroyed, and loses no others | [`ReadBack`](testing::checks::ReadBack) | `rot-log`, `misdirected` |
//! | A record that was acknowledged before another was sent has a smaller number, and a record is there once | [`Ordered`](testing::checks::Ordered) | `crash` |
//! | One corrupt snapshot loses no record | [`SnapshotRedundancy`](testing::checks::SnapshotRedundancy) | `rot-snapshot` |
//! | A client never calls an append failed whose record appears | [`Ordered`](testing::checks::Ordered) | `swarm` |
//! | Reads, snapshots and recoveries have the appended records, and only durable ones; a truncated record never comes back | [`Model`](testing::checks::Model), [`Durable`](testing::checks::Durable) | `recovery-swarm`, `long-records` |
//! | A record is called torn, corrupt or ambiguous only if it is | [`DamageClassified`](testing::checks::DamageClassified), [`MarksDurable`](testing::checks::MarksDurable) | `recovery-swarm` |
//! | An ambiguous record stays lost when its sector becomes readable again | [`Model`](testing::checks::Model) | `blackout` |
//! | A power loss at any moment, also of a recovery, corrupts nothing | [`Reopens`](testing::checks::Reopens) | `crash-states` |
//! | The disk holds two snapshots and the log behind the older one; a failure leaks no file | [`Compaction`](testing::checks::Compaction) | `full-disk`, `snapshot-crash` |
//! | Only an error of the disk closes the journal, and it reopens with a backoff of 5 to 320 ms | [`Availability`](testing::checks::Availability), `unavailable` | `outage` |
//! | An open journal rejects exactly the records above `max_record` | [`Availability`](testing::checks::Availability) | `swarm` |
//! | Without faults no request needs a second attempt, and clients share syncs (group commit) | maxima in `[expect.run]` | `calm` |
//!
//! # How
//!
//! | rule | where |
//! |---|---|
//! | Acknowledge when the log says that the record is durable | [`server`] |
//! | After any failed write or sync: discard what is in memory, recover, and trust only what is read back | [`server`] |
//! | Truncate the log only up to the snapshot *before* the newest, so that one corrupt snapshot loses nothing | [`server`] |
//! | A number is never given out twice, even if the log lost more than its end | [`recovery`] |
//! | A record is identified by its client's session and number, so that retries are deduplicated | [`kit::session`] |
//!
//! The log and the snapshots are those of [`storage`]. The handling of a failed sync follows "Can Applications Recover
//! from fsync Failures?" (Rebello et al., ATC 2020), and the distinction between torn writes and corruption follows
//! "Protocol-Aware Recovery for Consensus-Based Storage" (Alagappan et al., FAST 2018).

pub mod client;
pub mod events;
pub mod messages;
mod notes;
mod params;
pub mod recovery;
pub mod server;
pub mod state;
mod system;
#[cfg(not(seedbed_real))]
pub mod testing;

pub use params::Params;
pub use system::Journal;
#[cfg(not(seedbed_real))]
pub use testing::system;
