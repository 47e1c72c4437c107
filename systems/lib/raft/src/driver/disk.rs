//! The disk of a server: a write-ahead log of records, and snapshots.
//!
//! Records are only appended. An entry supersedes all earlier records of entries with the same or a higher index. When
//! a snapshot is durable, the records that it replaces are removed from the front. The previous snapshot and the
//! records after it are kept, so that a rotten snapshot loses nothing.
//!
//! The log shows whether a snapshot is missing, but nothing in the server's directory shows that the whole log is. So
//! the server [relies on](node::rely_on) the log before it makes its first promise.

use std::borrow::Cow;
use std::collections::VecDeque;

use seedbed::node::{self, DiskState};
use seedbed::{GroupId, codec, observe, planted, reachable, sometimes};
use serde::{Deserialize, Serialize};
use storage::checkpointed::{Checkpointed, Opened};
use storage::error::Context;
use storage::snapshot::{Skipped, Snapshot};
use storage::wal::{Finding, Location, Marking, Read};
use storage::{StorageError, wal};

use super::snapshots::SnapshotFile;
use crate::core::{Persist, Restored};
use crate::events;
use crate::messages::{Entry, HardState, Index, Position, SnapshotMeta, Term};

/// A record of the log.
#[derive(Debug, Serialize, Deserialize)]
enum Record<'a> {
    State(HardState),
    Entry(Cow<'a, Entry>),
    /// A snapshot whose last entry is this one is durable.
    Snapshot(Position),
}

/// The disk of a server.
pub(super) struct Disk {
    store: Checkpointed,
    /// The directory of the snapshots.
    snapshots: String,
    /// The index of the entry in each record, oldest first.
    entries: VecDeque<(Index, u64)>,
    hard_state: HardState,
    /// A reusable buffer for encoding entries.
    encoded: Vec<u8>,
}

/// Why a server cannot start.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StartError {
    /// The disk failed. Another attempt may succeed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// Votes or entries are lost that other servers rely on. The server must not take part with its old id.
    #[error("records {first} to {last} of the log are lost")]
    DataLoss {
        /// The first lost record.
        first: u64,
        /// The last lost record.
        last: u64,
    },
}

/// The error for a loss whose extent is not known.
const UNKNOWN_LOSS: StartError = StartError::DataLoss { first: 0, last: 0 };

/// The state that was found on the disk.
pub(super) struct Found {
    pub disk: Disk,
    pub restored: Restored,
    /// The newest snapshot.
    pub kept: SnapshotFile,
    /// The snapshot's state, if there is a snapshot.
    pub state: Option<Snapshot>,
}

impl Disk {
    /// Reads the disk. `first` is the snapshot of a server that has none yet: it has the initial members.
    pub(super) async fn open(dir: &str, segment: u64, first: SnapshotMeta) -> Result<Found, StartError> {
        let log = format!("{dir}/log");
        let snapshots = format!("{dir}/snapshots");
        // An empty log would pass for that of a new server, which is free to vote for anybody.
        let mut has_lost_log = node::has_lost(&log).await.context("examine", &log)?;
        if planted!("raft.wiped-server-is-new") {
            has_lost_log = false;
        }
        if planted!("raft.server-without-log-is-new") {
            has_lost_log = node::disk_state() == DiskState::Lost;
        }
        if has_lost_log {
            sometimes!(node::disk_state() == DiskState::Kept, "raft: a server has lost its log, but not its disk");
            return Err(UNKNOWN_LOSS);
        }
        let options = wal::Options {
            dir: log.clone(),
            segment,
            max_record: codec::LIMIT as usize,
            // A power failure must not look like rot: a server that cannot tell them apart does not start.
            marking: Marking::AfterBatch,
        };
        let Opened { store, snapshot, skipped, recovery } = Checkpointed::open(&snapshots, options).await?;
        node::rely_on(&log).await.context("rely on", &log)?;
        // A term is logged before any snapshot is stored, so this log has taken the place of a lost one.
        if snapshot.is_some() && recovery.last == 0 {
            return Err(UNKNOWN_LOSS);
        }
        let mut has_lost_snapshots = node::has_lost(&snapshots).await.context("examine", &snapshots)?;
        if planted!("raft.wiped-server-is-new") || planted!("raft.lost-snapshot-unnoticed") {
            has_lost_snapshots = false;
        }
        if has_lost_snapshots {
            return Err(UNKNOWN_LOSS);
        }
        for finding in recovery.findings {
            // Torn records were not acknowledged. All others may have been.
            if let Finding::Corrupt { first, last } | Finding::Ambiguous { first, last } = finding {
                sometimes!(
                    matches!(finding, Finding::Ambiguous { .. }),
                    "raft: a server may have lost acknowledged records"
                );
                return Err(StartError::DataLoss { first, last });
            }
        }
        let (kept, state) = match snapshot {
            None => (SnapshotFile { meta: first, start: 0, len: 0 }, None),
            Some(mut snapshot) => (SnapshotFile::read(&mut snapshot).await?, Some(snapshot)),
        };
        let mut disk =
            Disk { store, snapshots, entries: VecDeque::new(), hard_state: HardState::default(), encoded: Vec::new() };
        let entries = disk.replay(kept.meta.last, &skipped).await?;
        disk.store.discard(&skipped).await;
        let restored = Restored { hard_state: disk.hard_state, snapshot: kept.meta.clone(), entries };
        Ok(Found { disk, restored, kept, state })
    }

    /// Replays the log, and returns the entries after the snapshot. `damaged` are newer snapshots that cannot be read.
    async fn replay(&mut self, snapshot: Position, damaged: &[Skipped]) -> Result<Vec<Entry>, StartError> {
        let mut entries: Vec<Entry> = Vec::new();
        // Without a snapshot up to this index, the log has no meaning.
        let mut only = 0;
        // A snapshot that ends with this entry was durable.
        let mut highest = 0;
        let wal = self.store.wal().clone();
        let mut reader = wal.read(wal.first());
        while let Some(read) = reader.next().await? {
            let (at, payload) = match read {
                Read::Record { index, payload } => (index, payload),
                Read::Lost { first, last } => return Err(StartError::DataLoss { first, last }),
            };
            match codec::decode(&payload).map_err(|_| StartError::DataLoss { first: at, last: at })? {
                Record::State(state) => self.hard_state = state,
                // The entry was appended while the snapshot that includes it was written.
                Record::Entry(entry) if entry.index <= only => {}
                Record::Entry(entry) => {
                    while entries.pop_if(|earlier| earlier.index >= entry.index).is_some() {}
                    self.wrote_entry(entry.index, at);
                    entries.push(entry.into_owned());
                }
                Record::Snapshot(last) => {
                    highest = highest.max(last.index);
                    if !has(&entries, last) {
                        // A snapshot of the leader, whose log conflicts with this one. None of the earlier entries
                        // remains.
                        entries.clear();
                        only = last.index;
                    }
                }
            }
        }
        if (!entries.is_empty() || snapshot.index > highest) && !has(&entries, snapshot) {
            // The server crashed after it had stored the leader's snapshot, and before its log recorded that.
            reachable!("raft: a server finds a snapshot that its log does not know");
            entries.clear();
            let record = wal.append(&encode(&Record::Snapshot(snapshot)))?;
            wal.sync(record).await?;
        }
        entries.retain(|entry| entry.index > snapshot.index);
        // The snapshot before these entries has rotted, and the previous snapshot ends too early.
        let gap = entries.first().is_some_and(|first| first.index > snapshot.index + 1);
        let end = entries.last().map_or(snapshot.index, |last| last.index);
        // A leader's snapshot is acknowledged before the log records it. The log replaces such a snapshot only if it
        // reaches as far, and agrees with the leader's log: an entry of the present term proves that.
        let agrees = entries.last().is_some_and(|last| last.term == self.hard_state.term);
        let is_irreplaceable = damaged.iter().any(|&Skipped { index, .. }| index > highest && (end < index || !agrees));
        if gap || snapshot.index < only || end < highest || is_irreplaceable {
            reachable!("raft: a server has lost the snapshot that its log continues");
            return Err(StartError::DataLoss { first: wal.first(), last: wal.last() });
        }
        Ok(entries)
    }

    fn wrote_entry(&mut self, index: Index, record: u64) {
        while self.entries.pop_back_if(|(earlier, _)| *earlier >= index).is_some() {}
        self.entries.push_back((index, record));
    }

    /// Appends a write to the log's buffer and returns the record to wait for.
    pub(super) fn append(&mut self, persist: &Persist) -> Result<u64, StorageError> {
        if let Some(state) = persist.hard_state {
            self.hard_state = state;
            self.store.wal().append(&encode(&Record::State(state)))?;
        }
        for entry in &persist.entries {
            self.encoded.clear();
            codec::encode_into(&mut self.encoded, &Record::Entry(Cow::Borrowed(entry))).expect(SMALL);
            let record = self.store.wal().append(&self.encoded)?;
            self.wrote_entry(entry.index, record);
        }
        Ok(self.store.wal().last())
    }

    /// The log and the snapshots.
    pub(super) fn store(&self) -> Checkpointed {
        self.store.clone()
    }

    /// Makes sure that the loss of the snapshots is noticed. A leader's snapshot needs this, because it is acknowledged
    /// before the log records it.
    pub(super) fn rely_on_snapshots(&self) -> impl Future<Output = Result<(), StorageError>> + use<> {
        let snapshots = self.snapshots.clone();
        async move { node::rely_on(&snapshots).await.context("rely on", &snapshots) }
    }

    /// Reports the location of a durable entry on the disk.
    pub(super) fn report(&self, group: GroupId, index: Index, term: Term) {
        let at = self.entries.partition_point(|(of, _)| *of < index);
        let record = self.entries.get(at).filter(|(of, _)| *of == index);
        if let Some(Location { path, offset, len }) = record.and_then(|(_, record)| self.store.wal().locate(*record)) {
            observe!(group: group, events::Wrote { index, term, path, offset, len });
        }
    }

    /// Records that a snapshot is durable, and that entries before `oldest` are not needed any more. Returns the first
    /// record that is still needed, and the record that must be durable before earlier ones are removed.
    pub(super) fn has_snapshot(
        &mut self,
        last: Position,
        oldest: Option<Index>,
    ) -> Result<(Option<u64>, u64), StorageError> {
        let wal = self.store.wal();
        // The newest term and vote must not be removed with the other records.
        wal.append(&encode(&Record::State(self.hard_state)))?;
        let all = wal.append(&encode(&Record::Snapshot(last)))?;
        let Some(oldest) = oldest else { return Ok((None, all)) };
        // The last entry of the older snapshot stays, as evidence that the following entries belong to that snapshot.
        while self.entries.pop_front_if(|(index, _)| *index < oldest).is_some() {}
        Ok((Some(self.entries.front().map_or(all - 1, |(_, record)| *record)), all))
    }
}

/// Whether the entries continue the log of a snapshot whose last entry is `last` (Figure 13, steps 6 and 7).
fn has(entries: &[Entry], last: Position) -> bool {
    // A log that begins after `last` was compacted there, and committed entries are the same everywhere.
    entries.first().is_some_and(|first| first.index > last.index)
        || entries.iter().any(|entry| entry.index == last.index && entry.term == last.term)
}

/// The position of the entry in a record, if it has one.
pub(crate) fn position_in(record: &[u8]) -> Option<Position> {
    match codec::decode(record).ok()? {
        Record::Entry(entry) => Some(Position { term: entry.term, index: entry.index }),
        _ => None,
    }
}

const SMALL: &str = "an entry is far below the limit";

fn encode(record: &Record<'_>) -> Vec<u8> {
    codec::encode(record).expect(SMALL)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::messages::Payload;

    fn persist(indexes: &[Index]) -> Persist {
        let entries = indexes.iter().map(|&index| Entry { term: 1, index, payload: Payload::Noop }).collect();
        Persist { number: 0, hard_state: None, entries }
    }

    async fn open() -> Found {
        Disk::open("raft", 8192, SnapshotMeta::default()).await.expect("the disk is sound")
    }

    async fn save(disk: &mut Disk, index: Index) {
        let meta = SnapshotMeta { last: Position { term: 1, index }, ..SnapshotMeta::default() };
        let mut writer = disk.store().begin(index).await.unwrap();
        writer.put(&meta).await.unwrap();
        writer.write(b"state").await.unwrap();
        disk.store().commit(writer).await.unwrap();
    }

    /// The indexes of the entries that a server finds when it starts again.
    async fn found_after(disk: Disk) -> Vec<Index> {
        drop(disk);
        open().await.restored.entries.iter().map(|entry| entry.index).collect()
    }

    #[seedbed::test]
    async fn a_snapshot_beside_a_log_without_records_is_a_loss() {
        let mut disk = open().await.disk;
        save(&mut disk, 5).await;
        drop(disk);
        let found = Disk::open("raft", 8192, SnapshotMeta::default()).await;
        assert!(matches!(found, Err(StartError::DataLoss { .. })));
    }

    #[seedbed::test]
    async fn entries_follow_a_leaders_snapshot_also_if_some_came_while_it_was_written() {
        let mut disk = open().await.disk;
        disk.append(&persist(&[1, 2, 3])).unwrap();
        save(&mut disk, 5).await;
        disk.has_snapshot(Position { term: 1, index: 5 }, None).unwrap();
        disk.append(&persist(&[4])).unwrap();
        let last = disk.append(&persist(&[6, 7])).unwrap();
        disk.store().wal().sync(last).await.unwrap();
        assert_eq!(found_after(disk).await, [6, 7]);
    }

    #[seedbed::test]
    async fn a_leaders_snapshot_that_the_log_does_not_know_yet_replaces_the_log_for_good() {
        let mut disk = open().await.disk;
        let last = disk.append(&persist(&[1, 2, 3])).unwrap();
        disk.store().wal().sync(last).await.unwrap();
        save(&mut disk, 5).await;
        drop(disk);
        // The server crashes here, restarts, and gets the following records.
        let mut disk = open().await.disk;
        let last = disk.append(&persist(&[6])).unwrap();
        disk.store().wal().sync(last).await.unwrap();
        assert_eq!(found_after(disk).await, [6]);
    }
}
