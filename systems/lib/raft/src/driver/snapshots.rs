//! Snapshots on the disk: those of the state machine, those received from a leader, and those sent to followers.
//!
//! No snapshot is in memory as a whole. The state machine streams its state ([`Raft::begin_snapshot`]). A leader reads
//! each chunk that it sends from the file, and a follower writes the chunks to a temporary file. The temporary file
//! becomes a snapshot when it is complete, durable and verified. If the follower crashes before that, its state is
//! unchanged and the transfer starts again. If the leader crashes, the next leader sends its own snapshot.
//!
//! Every read verifies the checksum ([`storage::snapshot`]). A server that finds damage in its own snapshot or
//! in a received one stops, and restarts from the previous snapshot and its log.

use seedbed::collections::Map;
use seedbed::task::boxed;
use seedbed::{always, buggify, observe, planted};
use storage::StorageError;
use storage::snapshot::{Snapshot, Writer};

use super::monitor::following;
use super::{Apply, Raft};
use crate::core::{ChunkWanted, StoreChunk};
use crate::events;
use crate::messages::{Id, Index, Position, SnapshotMeta};
use crate::notes::{SnapshotBegun, SnapshotLoaded};

/// The newest snapshot on the disk: its last entry, the offset of the state in its data, and the number of bytes of the
/// state.
#[derive(Clone, Debug)]
pub(super) struct SnapshotFile {
    pub meta: SnapshotMeta,
    pub start: u64,
    pub len: u64,
}

impl SnapshotFile {
    /// Reads the metadata of a verified snapshot. The next read returns the state.
    pub(super) async fn read(snapshot: &mut Snapshot) -> Result<SnapshotFile, StorageError> {
        let meta = snapshot.get().await?;
        let start = snapshot.position();
        Ok(SnapshotFile { meta, start, len: snapshot.len() - start })
    }
}

/// A snapshot that the state machine writes, or that a leader sends.
#[derive(Debug)]
pub struct NewSnapshot {
    meta: SnapshotMeta,
    /// The writer of the state.
    pub state: Writer,
    start: u64,
}

impl NewSnapshot {
    fn kept(&self) -> SnapshotFile {
        SnapshotFile { meta: self.meta.clone(), start: self.start, len: self.state.len() - self.start }
    }
}

/// The length of a chunk that a failpoint shortens, in bytes.
pub(super) const TINY: usize = 8;

/// The chunks that followers need next: at most one for each follower.
pub(super) type Wanted = Map<Id, ChunkWanted>;

impl Raft {
    /// Begins a snapshot of the state after the entry at `index`, which must be applied. `None` if a snapshot includes
    /// that entry already.
    ///
    /// The state machine writes its state to [`NewSnapshot::state`] and passes it to [`Raft::compact`]. A dropped
    /// snapshot has no effect.
    ///
    /// # Errors
    ///
    /// Errors of the disk. Pass them to [`Raft::fail`], like errors of the writer.
    #[boxed(?Send)]
    pub async fn begin_snapshot(&self, index: Index) -> Result<Option<NewSnapshot>, StorageError> {
        let meta = {
            let state = self.0.state.borrow();
            // A snapshot of the leader may have replaced the entry.
            let log = state.core.log();
            let is_there = index > state.kept.meta.last.index && log.term(index).is_some();
            is_there.then(|| log.snapshot_at(index))
        };
        let Some(meta) = meta else { return Ok(None) };
        seedbed::event::note_of(self.group(), SnapshotBegun(meta.clone()));
        self.new_snapshot(meta).await.map(Some)
    }

    async fn new_snapshot(&self, meta: SnapshotMeta) -> Result<NewSnapshot, StorageError> {
        let store = self.disk(|disk| disk.store())?;
        let mut state = store.begin(meta.last.index).await?;
        state.put(&meta).await?;
        let start = state.len();
        Ok(NewSnapshot { meta, state, start })
    }

    /// Makes a complete snapshot durable, and compacts the log.
    pub(super) async fn store_own(&self, new: NewSnapshot) -> Result<(), StorageError> {
        let kept = new.kept();
        let last = new.meta.last;
        if last.index <= self.0.state.borrow().kept.meta.last.index {
            // A snapshot of the leader was installed in the meantime.
            new.state.discard().await;
            return Ok(());
        }
        if planted!("raft.log-cut-before-snapshot") {
            self.truncate_log(last, Some(last.index)).await?;
        }
        let store = self.disk(|disk| disk.store())?;
        store.commit(new.state).await?;
        self.0.state.borrow_mut().kept = kept;
        self.with(|core| core.compact(last.index));
        let applied = {
            let state = self.0.state.borrow();
            let log = state.core.log();
            always!(
                log.snapshot().last == last,
                "raft.snapshots-shorten-the-log",
                index = last.index,
                expected = last,
                actual = log.snapshot().last,
                "the log does not begin after the new snapshot"
            );
            following::audit(log);
            log.last_applied()
        };
        observe!(group: self.group(), events::Compacted { index: last.index, applied });
        self.truncate_log(last, store.older()).await
    }

    /// Stores a chunk of the leader's snapshot.
    pub(super) async fn store_chunk(&self, chunk: StoreChunk) -> Result<(), StorageError> {
        let StoreChunk { meta, offset, data, done } = chunk;
        let before = self.0.state.borrow_mut().incoming.take();
        let mut incoming = match before {
            Some(incoming) if offset > 0 && incoming.meta == meta => incoming,
            other => {
                if let Some(other) = other {
                    other.state.discard().await;
                }
                if offset > 0 {
                    self.with(|core| core.stored_chunk(meta.last, 0));
                    return Ok(());
                }
                self.new_snapshot(meta).await?
            }
        };
        incoming.state.write(&data).await?;
        if done {
            return self.store_received(incoming).await;
        }
        let last = incoming.meta.last;
        let stored = incoming.kept().len;
        self.0.state.borrow_mut().incoming = Some(incoming);
        self.with(|core| core.stored_chunk(last, stored));
        Ok(())
    }

    /// Installs the leader's snapshot after its last chunk: makes it durable, verifies it, and replaces the state.
    async fn store_received(&self, mut new: NewSnapshot) -> Result<(), StorageError> {
        let kept = new.kept();
        let meta = new.meta.clone();
        let mut is_old = meta.last.index <= self.0.state.borrow().kept.meta.last.index;
        if planted!("raft.stale-snapshot-taken") {
            is_old = false;
        }
        if is_old {
            new.state.discard().await;
            self.with(|core| core.installed(meta));
            return Ok(());
        }
        let store = self.disk(|disk| disk.store())?;
        if planted!("raft.snapshot-acked-before-sync") {
            new.state.finish().await?;
            let snapshot = new.state.reader().await?;
            self.install(kept, snapshot).await?;
            store.commit(new.state).await?;
            return self.truncate_log(meta.last, store.older()).await;
        }
        store.commit(new.state).await?;
        self.disk(|disk| disk.rely_on_snapshots())?.await?;
        let snapshot = store.snapshots().open_verified(meta.last.index).await?;
        self.install(kept, snapshot).await?;
        self.truncate_log(meta.last, store.older()).await
    }

    /// Replaces the state by the leader's snapshot, if the snapshot is newer.
    async fn install(&self, kept: SnapshotFile, mut snapshot: Snapshot) -> Result<(), StorageError> {
        snapshot.seek(kept.start).await?;
        let meta = kept.meta.clone();
        let Position { term, index } = meta.last;
        self.catch_up();
        let is_newer = {
            let state = &mut *self.0.state.borrow_mut();
            state.kept = kept;
            following::installed(&mut state.core, meta)
        };
        if is_newer {
            let core = &self.0.state.borrow().core;
            observe!(group: self.group(), events::Installed { index, term, last: core.log().last().index });
            seedbed::event::note_of(self.group(), SnapshotLoaded(core.log().snapshot().last));
            events::memberships(self.group(), core);
            let _ = self.0.applies.send(Apply::Snapshot { index, term, state: Some(Box::new(snapshot)) });
        }
        self.with(|_| ());
        Ok(())
    }

    /// Compacts the log after a snapshot with the last entry `last`. Entries before `oldest` are not needed any more.
    async fn truncate_log(&self, last: Position, oldest: Option<Index>) -> Result<(), StorageError> {
        let (store, needed) = self.disk(|disk| (disk.store(), disk.has_snapshot(last, oldest)))?;
        let (first, all) = needed?;
        store.wal().sync(all).await?;
        match first {
            Some(first) => store.truncate_prefix(first).await,
            None => Ok(()),
        }
    }

    /// The task that reads the chunks that followers need.
    pub(super) async fn sends_snapshots(self) {
        let mut open: Option<(SnapshotFile, Snapshot)> = None;
        loop {
            let next = self.0.state.borrow_mut().wanted.pop_first();
            let Some((_, wanted)) = next else {
                // The file and its buffer are closed, since the next request may never come.
                open = None;
                self.0.wants.notified().await;
                continue;
            };
            let kept = self.0.state.borrow().kept.clone();
            if let Err(error) = self.read_and_send_chunk(&mut open, kept.clone(), wanted).await {
                // A newer snapshot may have replaced the file.
                if self.0.state.borrow().kept.meta.last == kept.meta.last {
                    return self.fail(error);
                }
                open = None;
                self.0.state.borrow_mut().wanted.entry(wanted.to).or_insert(wanted);
            }
        }
    }

    async fn read_and_send_chunk(
        &self,
        open: &mut Option<(SnapshotFile, Snapshot)>,
        kept: SnapshotFile,
        wanted: ChunkWanted,
    ) -> Result<(), StorageError> {
        let offset = if kept.meta.last == wanted.last { wanted.offset.min(kept.len) } else { 0 };
        let (of, mut snapshot) = match open.take().filter(|(of, _)| of.meta.last == kept.meta.last) {
            Some(open) => open,
            None => {
                let store = self.disk(|disk| disk.store())?;
                let snapshot = store.snapshots().open_at(kept.meta.last.index).await?;
                (kept, snapshot)
            }
        };
        snapshot.seek(of.start + offset).await?;
        let most = if buggify!("raft.tiny-chunk") { TINY } else { self.0.options.config.snapshot_chunk.max(1) };
        let data = snapshot.read_up_to(most).await?;
        let done = offset + data.len() as u64 >= of.len;
        let meta = of.meta.clone();
        *open = Some((of, snapshot));
        self.with(|core| core.send_chunk(wanted.to, meta, offset, data.into(), done));
        Ok(())
    }
}
