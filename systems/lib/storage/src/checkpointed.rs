//! A state that is stored as a snapshot and a log of later changes.
//!
//! At the start the system loads the snapshot ([`Opened::snapshot`]) and applies the later records of the log. Then it
//! appends records. From time to time it writes a snapshot ([`Checkpointed::begin`], [`Checkpointed::commit`]) and
//! truncates the log ([`Checkpointed::truncate_prefix`]). The log keeps all records after the *older* of the two
//! snapshots on disk, so either snapshot may rot.
//!
//! The system chooses the meaning of a snapshot's index: the number of the last record in the snapshot, or an index of
//! its own.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use seedbed::task::boxed;

use crate::snapshot::{KEPT, Skipped, Snapshot, Snapshots, Writer};
use crate::wal::{Recovery, Wal};
use crate::{StorageError, wal};

/// An open log and its snapshots. Clones share both.
#[derive(Clone, Debug)]
pub struct Checkpointed {
    wal: Wal,
    snapshots: Snapshots,
    /// The indexes of the snapshots on disk, ascending.
    kept: Rc<RefCell<VecDeque<u64>>>,
}

/// What was found on the disk.
#[derive(Debug)]
pub struct Opened {
    /// The open log and its snapshots.
    pub store: Checkpointed,
    /// The newest valid snapshot. Without a snapshot the state is the initial one.
    pub snapshot: Option<Snapshot>,
    /// The newer snapshots, which are corrupt. See [`Checkpointed::discard`].
    pub skipped: Vec<Skipped>,
    /// What was found in the log. The system decides what a lost record means for its state.
    pub recovery: Recovery,
}

impl Checkpointed {
    /// Opens the log, and the snapshots in the directory `snapshots`.
    ///
    /// # Errors
    ///
    /// Errors of the file system: another attempt may succeed. `InUse` if the log is open already.
    #[boxed(?Send)]
    pub async fn open(snapshots: &str, log: wal::Options) -> Result<Opened, StorageError> {
        let snapshots = Snapshots::open(snapshots).await?;
        let (snapshot, skipped) = snapshots.latest().await?;
        let (wal, recovery) = Wal::open(log).await?;
        let kept = match &snapshot {
            Some(newest) => snapshots.list().await?.into_iter().filter(|index| *index <= newest.index()).collect(),
            None => VecDeque::new(),
        };
        let store = Checkpointed { wal, snapshots, kept: Rc::new(RefCell::new(kept)) };
        Ok(Opened { store, snapshot, skipped, recovery })
    }

    /// Removes the files of corrupt snapshots if there is a valid one: two snapshots are kept, and a corrupt one must
    /// not take the place of a valid one. To be called only when the state is complete without them. Until then they
    /// are evidence of a loss.
    pub async fn discard(&self, skipped: &[Skipped]) {
        for skipped in skipped.iter().filter(|_| self.newest().is_some()) {
            seedbed::reachable!("storage: the older snapshot replaces a corrupt one");
            self.snapshots.remove(skipped.index).await;
        }
    }

    /// The log.
    pub fn wal(&self) -> &Wal {
        &self.wal
    }

    /// The snapshots.
    pub fn snapshots(&self) -> &Snapshots {
        &self.snapshots
    }

    /// The index of the newest snapshot.
    pub fn newest(&self) -> Option<u64> {
        self.kept.borrow().back().copied()
    }

    /// The index of the older snapshot on disk; `None` if there are fewer than two. The log must have all records after
    /// it.
    pub fn older(&self) -> Option<u64> {
        let kept = self.kept.borrow();
        kept.front().copied().filter(|_| kept.len() == KEPT)
    }

    /// Begins a snapshot.
    ///
    /// # Errors
    ///
    /// Errors of the file system.
    pub async fn begin(&self, index: u64) -> Result<Writer, StorageError> {
        self.snapshots.create(index).await
    }

    /// Makes a snapshot durable. Its index should be higher than those of all earlier snapshots.
    ///
    /// # Errors
    ///
    /// As [`Writer::commit`].
    #[boxed(?Send)]
    pub async fn commit(&self, writer: Writer) -> Result<(), StorageError> {
        let index = writer.index();
        writer.commit().await?;
        let kept = &mut *self.kept.borrow_mut();
        if kept.back().is_some_and(|newest| *newest >= index) {
            return Ok(());
        }
        kept.push_back(index);
        while kept.len() > KEPT {
            kept.pop_front();
        }
        Ok(())
    }

    /// Removes the records below `first`, durably. No snapshot on disk may need them.
    ///
    /// # Errors
    ///
    /// As [`Wal::truncate_prefix`].
    pub async fn truncate_prefix(&self, first: u64) -> Result<(), StorageError> {
        self.wal.truncate_prefix(first).await
    }
}

#[cfg(test)]
mod tests {
    use seedbed::fs::{self, OpenOptions};

    use super::*;
    use crate::wal::{Marking, Read};

    async fn open() -> Opened {
        let log = wal::Options { dir: "log".into(), segment: 256, max_record: 100, marking: Marking::AfterBatch };
        Checkpointed::open("snapshots", log).await.expect("the disk is sound")
    }

    /// Appends the records up to `last`. The value of each record is its number.
    async fn append(store: &Checkpointed, last: u64) {
        while store.wal().last() < last {
            let record = store.wal().append(&(store.wal().last() + 1).to_le_bytes()).unwrap();
            store.wal().sync(record).await.unwrap();
        }
    }

    /// Writes a snapshot of the state, which is the sum of all records, and truncates the log.
    async fn checkpoint(store: &Checkpointed) {
        let last = store.wal().last();
        let mut writer = store.begin(last).await.unwrap();
        writer.put(&(last * (last + 1) / 2)).await.unwrap();
        store.commit(writer).await.unwrap();
        if let Some(older) = store.older() {
            store.truncate_prefix(older + 1).await.unwrap();
        }
    }

    /// The state on the disk.
    async fn state(opened: &mut Opened) -> u64 {
        let (mut sum, mut last) = match &mut opened.snapshot {
            Some(snapshot) => (snapshot.get().await.unwrap(), snapshot.index()),
            None => (0, 0),
        };
        let mut reader = opened.store.wal().read(last + 1);
        while let Some(Read::Record { index, payload }) = reader.next().await.unwrap() {
            assert_eq!(index, last + 1);
            sum += u64::from_le_bytes(payload.try_into().unwrap());
            last = index;
        }
        assert_eq!(sum, last * (last + 1) / 2);
        opened.store.discard(&opened.skipped).await;
        last
    }

    #[seedbed::test]
    async fn either_of_the_two_snapshots_may_rot() {
        let mut rotten = Vec::new();
        for round in 1..=6_u64 {
            let mut opened = open().await;
            assert_eq!(state(&mut opened).await, (round - 1) * 20);
            assert_eq!(opened.skipped.iter().map(|of| of.index).collect::<Vec<_>>(), rotten);
            append(&opened.store, round * 20 - 5).await;
            checkpoint(&opened.store).await;
            append(&opened.store, round * 20).await;
            assert!(round < 3 || opened.store.wal().first() > 1, "the log is cut");
            rotten.clear();
            if round % 2 == 0 {
                let newest = opened.store.newest().expect("there is one");
                let path = format!("snapshots/snapshot-{newest:016x}");
                let file = OpenOptions::new().write(true).open(&path).await.unwrap();
                file.write_all_at(&[0xff], 20).await.unwrap();
                rotten.push(newest);
            }
        }
        let mut opened = open().await;
        assert!(opened.skipped.len() == 1 && opened.snapshot.is_some());
        assert_eq!(fs::read_dir("snapshots").await.unwrap().len(), 2, "the rotten one shows what is lost");
        state(&mut opened).await;
        assert_eq!(fs::read_dir("snapshots").await.unwrap().len(), 1, "the rotten one is removed");
    }
}
