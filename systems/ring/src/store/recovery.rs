//! Opening a store, and noticing that it has lost data.
//!
//! | damage | evidence |
//! |---|---|
//! | Records are corrupt. | The log reports them. |
//! | The snapshots are corrupt, emptied or removed. | The log does not begin where the snapshot ends. |
//! | The log is emptied or removed, perhaps with the whole disk. | It has no readable record, and the node is not new. |
//!
//! Later records would hide some of that evidence, so the first thing that a store writes after a loss is
//! [`Record::Loss`]. No record undoes that one, because it could not vouch for records that rot afterwards. Only a
//! snapshot does ([`Store::set_complete`]), and if that snapshot is lost in turn, the replay meets the record again.

use std::cell::{Cell, RefCell};

use seedbed::event::note;
use seedbed::node::{self, DiskState};
use seedbed::sync::Mutex;
use seedbed::{codec, planted, rand, reachable};
use storage::StorageError;
use storage::checkpointed::{Checkpointed, Opened};
use storage::snapshot::Snapshot;
use storage::wal::{Marking, Options, Read};

use super::{Contents, Record, Store};
use crate::Params;
use crate::merkle::MerkleTree;
use crate::notes::Restored;

impl Store {
    /// Opens the disk of this node, and keeps whatever is left on it.
    ///
    /// # Errors
    ///
    /// Errors of the disk: another attempt may succeed.
    pub async fn open(params: &Params) -> Result<Store, StorageError> {
        // A strict node that has lost data must wait for all others, so a power loss must not look like rot.
        let marking = if params.sloppy { Marking::WithBatch } else { Marking::AfterBatch };
        let log = Options { dir: "log".to_owned(), segment: 64 << 10, max_record: 64 << 10, marking };
        let Opened { store: disk, snapshot, skipped, .. } = Checkpointed::open("snapshots", log).await?;
        let top = params.partitions.trailing_zeros() as u8;
        let store = Store {
            top,
            conflicts: params.conflicts,
            contents: RefCell::default(),
            losses: Cell::default(),
            tree: RefCell::new(MerkleTree::new(top)),
            tombstones: RefCell::default(),
            removed: Cell::new(disk.wal().last()),
            absent: RefCell::default(),
            changing: Mutex::new(()),
            disk,
        };
        let base = snapshot.as_ref().map_or(0, Snapshot::index);
        if let Some(snapshot) = snapshot {
            store.load(snapshot).await?;
        }
        let has_gaps = store.replay(base).await?;

        let newest = skipped.iter().map(|skipped| skipped.index).fold(base, u64::max);
        let wal = store.disk.wal();
        if newest > wal.last() {
            store.renumber_snapshot().await?;
            // The next attempt finds snapshots that fit the log.
            return Err(StorageError::OutOfRange { index: newest, first: wal.first(), last: wal.last() });
        }

        let is_blank = !store.has_readable_record().await?;
        if has_gaps || is_blank && node::disk_state() != DiskState::New {
            store.record_loss().await?;
        } else if is_blank && !params.sloppy {
            // Otherwise a node that restarts before its first write would have to catch up.
            store.append_at_start(&Record::Blank).await?;
        }
        note(Restored(store.contents.borrow().clone()));
        store.audit();
        Ok(store)
    }

    async fn load(&self, mut snapshot: Snapshot) -> Result<(), StorageError> {
        let contents: Contents = snapshot.get().await?;
        // The snapshot of a store that has never lost data ends here.
        if snapshot.position() < snapshot.len() {
            self.losses.set(snapshot.get().await?);
        }
        contents.copies.into_iter().for_each(|(place, copy)| self.put(place, Some(copy)));
        let mut now = self.contents.borrow_mut();
        now.members = contents.members;
        if !planted!("ring.snapshot-forgets-requests") {
            now.served = contents.served;
        }
        Ok(())
    }

    /// Applies the records after `base`, and says whether some are missing.
    async fn replay(&self, base: u64) -> Result<bool, StorageError> {
        let first = self.disk.wal().first().max(base + 1);
        let mut has_gaps = first > base + 1;
        let mut reader = self.disk.wal().read(first);
        while let Some(read) = reader.next().await? {
            match read {
                Read::Record { payload, .. } => {
                    self.apply(codec::decode(&payload).expect("a record is what was encoded"));
                }
                Read::Lost { .. } if planted!("ring.reads-up-to-a-loss") => break,
                Read::Lost { .. } => has_gaps = true,
            }
        }
        Ok(has_gaps)
    }

    /// A log that was written keeps a record, since it is truncated only up to the older snapshot.
    async fn has_readable_record(&self) -> Result<bool, StorageError> {
        let mut reader = self.disk.wal().read(self.disk.wal().first());
        while let Some(read) = reader.next().await? {
            if let Read::Record { .. } = read {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Replaces the snapshots that are ahead of the log, which has lost its end. They would hide the next records,
    /// whose numbers they already cover.
    async fn renumber_snapshot(&self) -> Result<(), StorageError> {
        reachable!("ring: a snapshot has outlived its log");
        self.apply(Record::Loss { epoch: new_epoch() });
        self.write_snapshot(self.losses.get()).await?;
        let snapshots = self.disk.snapshots();
        for index in snapshots.list().await?.into_iter().filter(|index| *index > self.disk.wal().last()) {
            snapshots.remove(index).await;
        }
        Ok(())
    }

    async fn record_loss(&self) -> Result<(), StorageError> {
        let loss = Record::Loss { epoch: new_epoch() };
        self.apply(loss.clone());
        if planted!("ring.restart-forgets-data-loss") {
            return Ok(());
        }
        self.append_at_start(&loss).await
    }

    /// Appends a record that changes no copy, durably.
    async fn append_at_start(&self, record: &Record) -> Result<(), StorageError> {
        let index = self.disk.wal().append(&codec::encode(record).expect("records are small"))?;
        self.disk.wal().sync(index).await
    }
}

/// An epoch is random, because the previous one may be forgotten.
fn new_epoch() -> u64 {
    rand::between(1, u64::MAX)
}
