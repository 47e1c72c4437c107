//! Durable storage on disks with torn writes, bit rot, I/O errors and no space: a write-ahead log, snapshot files, and
//! both together.
//!
//! This crate is example code, which the installed `dst` includes. Its API is unstable: any release may change it.
//!
//! A library, not a system. A large state is kept as a snapshot and a log ([`Checkpointed`]); a small state is one file
//! that is replaced as a whole ([`replace`]). A server whose disk has failed starts again ([`restart()`]).
//!
//! A *mark* is the commit record of a batch. It is kept in a file of its own, so that recovery can distinguish a torn
//! write from corruption. The system `journal` is the conformance test of this library.
//!
//! # Guarantees
//!
//! - An acknowledged record survives a crash at any moment, unless the disk destroys the sectors that hold the record.
//! - Records that the disk destroys are reported as lost, one by one, and no other record is lost with them. If a
//!   record may be torn or may be destroyed, it is reported as ambiguous. A single copy cannot decide this; a
//!   replicated system can ask its other replicas.
//! - A record that was not acknowledged may survive a crash or not. Of each batch a prefix survives. A record that a
//!   recovery has returned stays, and a record that it has not returned never reappears; neither does a truncated one.
//! - After a failed write or sync, nothing is acknowledged until the log is opened again.
//!
//! A log whose directory was removed, or whose files were all emptied, can look new or merely shorter. So a system asks
//! [`has_lost`](seedbed::node::has_lost) before it opens the log, and [relies on](seedbed::node::rely_on) it
//! afterwards.
//!
//! On ext4 a log on a full disk can still be opened and truncated. XFS may refuse the new segment, and Btrfs the
//! overwrite of a mark: those calls then fail until something else has freed space, and nothing is lost.
//!
//! There is no guarantee on a disk that reports a sync which it did not do (`lying_sync`). And if a disk writes both
//! copies of a mark to the wrong place, the newest mark is lost undetectably: damage in its batch, before the
//! next batch is written, is then taken for a torn write.
//!
//! # Rules
//!
//! | rule | failure that it prevents | module |
//! |---|---|---|
//! | A record is acknowledged after its bytes, its mark, and the name of its segment are synced | power loss | [`wal`], `commit` |
//! | A failed sync is never repeated: the log is opened again | a failed sync marks lost pages as clean, and the next sync succeeds | `commit` |
//! | A batch counts as synced only if the file system is still writable afterwards | on a file system that a failed commit has made read-only, a sync may succeed without writing anything | `commit` |
//! | Opening a log writes and syncs again what is not known to be durable | bytes that are only in the page cache | `recover` |
//! | Checksums cover the identity of the file and the offset in it | old blocks, misdirected writes | `format`, `mark`, [`snapshot`] |
//! | Each batch has a mark: what was durable before the batch, and what will be durable after it | bit rot that looks like a torn tail | `mark`, `classify` |
//! | A mark may wait until its batch is durable; then no record is ambiguous after a crash | a crash in the middle of the last batch | `commit`, [`wal::Marking`] |
//! | There are two marks with two copies each, and one mark stays untouched while the other is written | a crash during the write of a mark, rot | `mark` |
//! | A corrupt record does not end the log | one rotten sector that hides all later records | `scan` |
//! | Corrupt bytes are read again, several times | a read that fails or flips a bit once | `window`, `scan` |
//! | A sector counts as lost only while its file system still answers | a file system that has shut down fails every read | `window` |
//! | A segment begins only when all records before it are settled, and supersedes earlier segments from its first record on | truncations that a crash undoes | `segment` |
//! | The bytes of a segment are written once, and each opening of the log begins a new segment | stale records after a new tail | `segment` |
//! | The mark names the first record of the log before older files are removed, also during recovery | names that reappear after a crash, in any order | `commit`, `recover` |
//! | Ambiguous records are noted durably before they are reported to a caller | a sector that becomes readable again | `segment`, `recover` |
//! | A snapshot gets its name when all of it is synced, and the previous snapshot is kept until the name is durable | power loss, rot | [`snapshot`] |
//!
//! # Sources
//!
//! Group commit: DeWitt et al., "Implementation Techniques for Main Memory Database Systems", SIGMOD 1984. Orders of
//! writes that survive on real file systems: Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014. Failed
//! syncs: Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020. Torn or corrupt: Alagappan et al.,
//! "Protocol-Aware Recovery for Consensus-Based Storage", FAST 2018. Rot and misdirected writes: Bairavasundaram et
//! al., "An Analysis of Data Corruption in the Storage Stack", FAST 2008.

pub mod checkpointed;
mod directory;
pub mod error;
mod restart;
pub mod snapshot;
pub mod wal;
mod window;

pub use checkpointed::Checkpointed;
pub use directory::{clear_dir, create_dir, replace};
pub use error::StorageError;
pub use restart::{BackingOff, back_off, restart};
pub use window::TRIES;

/// The checksum of these numbers and a short header. One call over 64 bytes at most is much cheaper than a call for
/// each part.
#[inline]
fn checksum<const N: usize>(numbers: [u64; N], header: &[u8]) -> u32 {
    let mut bytes = [0; 64];
    let end = 8 * N + header.len();
    bytes[..8 * N].copy_from_slice(numbers.map(u64::to_le_bytes).as_flattened());
    bytes[8 * N..end].copy_from_slice(header);
    crc32c::crc32c(&bytes[..end])
}
