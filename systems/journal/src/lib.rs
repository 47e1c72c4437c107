//! A journal: one node that appends records to its disk, and acknowledges each when it would survive a crash.
//!
//! There is nothing distributed about it, on purpose: it is what `storage` is tested with. Whatever a disk
//! does to a log and its snapshots happens to this node, and there is no replica that could hide it.
//!
//! # Promises
//!
//! | promise | check | scenario |
//! |---|---|---|
//! | An acknowledged record survives crashes, kills, failed and torn writes, and a full disk | [`Durable`](testing::checks::Durable) | `power-loss`, `sync-errors`, `full-disk` |
//! | The journal names the records that rot, bad sectors or misdirected writes have destroyed, and loses no others | [`ReadBack`](testing::checks::ReadBack) | `rot-log`, `misdirected` |
//! | A record that was acknowledged before another was sent has a smaller number, and a record is there once | [`Ordered`](ordered::Ordered) | `crash` |
//! | One rotten snapshot costs nothing | [`Redundant`](redundant::Redundant) | `rot-snapshot` |
//! | A client never calls an append failed whose record appears | [`Ordered`](ordered::Ordered) | `swarm` |
//! | Reads, snapshots and recoveries have the appended records, and only durable ones; a truncated record never comes back | [`Model`](model::Model), [`Durable`](testing::checks::Durable) | `recovery-swarm`, `long-records` |
//! | A record is called torn, corrupt or ambiguous only if it is | [`Findings`](findings::Findings), [`Marked`](marked::Marked) | `recovery-swarm` |
//! | An ambiguous record stays lost when its sector becomes readable again | [`Model`](model::Model) | `blackout` |
//! | A power loss at any moment, also of a recovery, corrupts nothing | [`Reopens`](images::Reopens) | `images` |
//! | The disk holds two snapshots and the log behind the older one; a failure leaks no file | [`Tidy`](tidy::Tidy) | `full-disk`, `snapshot-crash` |
//! | Only an error of the disk closes the journal, and it tries to open again after 5 to 320 ms | [`Answers`](answers::Answers), `unavailable_ms` | `outage` |
//! | An open journal rejects exactly the records above `max_record` | [`Answers`](answers::Answers) | `swarm` |
//! | Without faults no request needs a second attempt, and clients share syncs | maxima in `[expect.run]` | `calm` |
//!
//! # How
//!
//! | rule | where |
//! |---|---|
//! | Acknowledge when the log says that the record is durable | [`server`] |
//! | After any failed write or sync: forget what is in memory, open anew, and believe only what is read back | [`server`] |
//! | Cut the log up to the snapshot *before* the newest, so that one rotten snapshot costs nothing | [`server`] |
//! | A number is never given out twice, even if the log lost more than its end | [`recovery`] |
//! | A client's record is known by its session and number, so that sending it again is harmless | [`kit::session`] |
//!
//! The log and the snapshots are those of [`storage`]. "Can Applications Recover from fsync Failures?" (Rebello
//! et al., ATC 2020) has what is done after a failed sync, and "Protocol-Aware Recovery for Consensus-Based Storage"
//! (Alagappan et al., FAST 2018) the distinction between what was torn and what has rotted.

pub mod client;
pub mod events;
pub mod messages;
mod notes;
pub mod recovery;
pub mod server;
pub mod state;
pub mod testing;

pub use testing::{Params, system};
