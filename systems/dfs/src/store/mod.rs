//! The disk of a chunkserver: a file for each replica, with a checksum for each block.
//!
//! A mutation goes to a write-ahead log first, and is acknowledged when it is durable there. Then it is written to the
//! replica's file. Recovery redoes the logged mutations, which repairs torn writes. A periodic checkpoint syncs the
//! files, saves the list of replicas with their checksums, and truncates the log.
//!
//! A server that cannot redo a mutation does not start, unless the file is corrupt.
//!
//! If the log has lost a record, or is gone altogether, any replica may be stale. The server then drops all of them,
//! and they are re-replicated. It also drops each replica whose file was removed or emptied.

mod blocks;
pub(crate) mod notes;
mod recovery;

use std::cell::{Cell, RefCell};
use std::time::Duration;

use blocks::checksum;
use bytes::Bytes;
use notes::{Metadata, Stored, Storing, Unreadable};
use seedbed::collections::Map;
use seedbed::event::note;
use seedbed::fs::{self, File, OpenOptions};
use seedbed::sync::Mutex;
use seedbed::{codec, observe, planted, time};
use serde::{Deserialize, Serialize};
use storage::checkpointed::Checkpointed;
use storage::error::Context;
use storage::{StorageError, replace};

use crate::events::{Applied, Damaged, Dropped};
use crate::master::ReportedReplica;
use crate::{Handle, Version};

/// The directory of the files.
const DIR: &str = "chunks";

/// A replica of a chunk.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Replica {
    version: Version,
    /// The serial number of the last mutation of that version.
    serial: u64,
    len: u32,
    /// The checksum of each block; the last one may be short.
    sums: Vec<u32>,
    /// The number of the file. No other replica ever has the same.
    file: u64,
    #[serde(skip)]
    volatile: Volatile,
}

/// What is known of a replica in memory.
#[derive(Clone, Debug, Default)]
struct Volatile {
    /// A sequence lock: odd while the file is being written.
    changes: u64,
    is_damaged: bool,
    /// Whether the file was changed since the last snapshot.
    is_dirty: bool,
}

/// A record of the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
enum Record {
    /// There is a replica with this content; the file is durable.
    Insert(Handle, Replica),
    /// The replica accepts only mutations of this version from now on.
    Adopt(Handle, Version),
    /// A mutation: the replica after it, the offset, and the bytes.
    Write(Handle, Replica, u32, Bytes),
    /// The replica is gone.
    Drop(Handle),
}

/// A mutation of a chunk.
#[derive(Clone, Copy, Debug)]
pub struct Mutation<'b> {
    /// The version of the lease.
    pub version: Version,
    /// Its serial number, from 1.
    pub serial: u64,
    /// Where it begins.
    pub offset: u32,
    /// The bytes from there on.
    pub bytes: &'b [u8],
}

/// Why a replica cannot be read or changed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StoreError {
    /// There is no such replica.
    #[error("no replica")]
    Missing,
    /// The replica has this version, and the mutation has another one.
    #[error("the replica has version {0}")]
    Version(Version),
    /// A block is corrupt. True if that is persistent: each read returns the same wrong bytes.
    #[error("a block is damaged")]
    Damaged(bool),
    /// The disk has failed: the store must be opened again.
    #[error(transparent)]
    Disk(#[from] StorageError),
}

seedbed::node_local! {
    /// The number of the next file. A store that has failed may still be at work when the next one is open.
    static NEXT_FILE: Cell<u64> = Cell::new(1);
}

/// Reserves all file numbers up to this one. Returns the next number.
fn reserve(file: u64) -> u64 {
    NEXT_FILE.with(|next| {
        next.set(next.get().max(file + 1));
        next.get()
    })
}

/// See the module.
pub struct Store {
    disk: Checkpointed,
    block: u32,
    /// After so many bytes in the log a snapshot is made.
    log_bytes: usize,
    logged: Cell<usize>,
    replicas: RefCell<Map<Handle, Replica>>,
    /// Changes come one after another.
    changing: Mutex<()>,
    /// Whether a logged mutation is only partly in its file. The next recovery redoes it.
    is_poisoned: Cell<bool>,
}

fn path_of(file: u64) -> String {
    format!("{DIR}/{file:016x}")
}

async fn write_file(file: u64, changes: &[(u32, Bytes)]) -> Result<(), StorageError> {
    let path = path_of(file);
    let open = OpenOptions::new().write(true).create(true).open(&path).await.context("open", &path)?;
    for (offset, bytes) in changes {
        open.write_all_at(bytes, u64::from(*offset)).await.context("write", &path)?;
    }
    Ok(())
}

impl Store {
    /// All replicas.
    pub fn list(&self) -> Vec<ReportedReplica> {
        let listed = |(handle, replica): (&Handle, &Replica)| ReportedReplica {
            handle: *handle,
            version: replica.version,
            len: replica.len,
            is_damaged: replica.volatile.is_damaged,
        };
        self.replicas.borrow().iter().map(listed).collect()
    }

    /// The length of a replica.
    pub fn len_of(&self, handle: Handle) -> Option<u32> {
        self.replicas.borrow().get(&handle).map(|replica| replica.len)
    }

    fn usable(&self) -> Result<(), StorageError> {
        if self.is_poisoned.get() { Err(StorageError::Poisoned) } else { Ok(()) }
    }

    fn get(&self, handle: Handle) -> Result<Replica, StoreError> {
        self.usable()?;
        self.replicas.borrow().get(&handle).cloned().ok_or(StoreError::Missing)
    }

    /// Writes a record durably.
    async fn log(&self, record: &Record) -> Result<(), StorageError> {
        self.usable()?;
        let bytes = codec::encode(record).expect("a record can be encoded");
        self.logged.set(self.logged.get() + bytes.len());
        let index = self.disk.wal().append(&bytes)?;
        if matches!(record, Record::Write(..)) && planted!("dfs.acked-before-sync") {
            return Ok(());
        }
        self.disk.wal().sync(index).await
    }

    /// Creates or replaces a replica, with the bytes that the chunk had when it got this version.
    ///
    /// # Errors
    ///
    /// `Version` if the existing replica has later mutations; `Disk`.
    pub async fn insert(&self, handle: Handle, version: Version, bytes: &[u8]) -> Result<(), StoreError> {
        let _guard = self.changing.lock().await;
        if let Ok(has) = self.get(handle)
            && (has.version, has.serial) > (version, 0)
        {
            return Err(StoreError::Version(has.version));
        }
        let file = reserve(0);
        reserve(file);
        if !bytes.is_empty() {
            let path = path_of(file);
            let draft = format!("{DIR}/{file:x}.draft");
            let open = File::create(&draft).await.context("create", &draft)?;
            open.write_all_at(bytes, 0).await.context("write", &draft)?;
            replace(&open, &draft, &path).await?;
        }
        let blocks = bytes.chunks(self.block as usize).enumerate();
        let sums = blocks.map(|(at, block)| checksum(file, at, block)).collect();
        let replica =
            Replica { version, serial: 0, len: bytes.len() as u32, sums, file, volatile: Volatile::default() };
        note(Storing(handle, Some(Metadata::of(&replica))));
        self.log(&Record::Insert(handle, replica.clone())).await?;
        let before = self.replicas.borrow_mut().insert(handle, replica);
        self.note_stored(handle);
        if let Some(before) = before {
            let _ = fs::remove_file(path_of(before.file)).await;
        }
        Ok(())
    }

    /// From now on the replica accepts only mutations of this version, or of later ones.
    ///
    /// # Errors
    ///
    /// Each [`StoreError`] but `Damaged`.
    pub async fn adopt(&self, handle: Handle, version: Version) -> Result<(), StoreError> {
        let _guard = self.changing.lock().await;
        let replica = self.get(handle)?;
        let has = replica.version;
        if has >= version {
            return if has == version { Ok(()) } else { Err(StoreError::Version(has)) };
        }
        note(Storing(handle, Some(Metadata { version, serial: 0, ..Metadata::of(&replica) })));
        if !planted!("dfs.version-not-logged") {
            self.log(&Record::Adopt(handle, version)).await?;
        }
        let is_present = self.update(handle, |replica| {
            replica.version = version;
            replica.serial = 0;
        });
        // A drop does not wait for the lock. The primary must not count on a replica that has been dropped meanwhile.
        if !is_present {
            return Err(StoreError::Missing);
        }
        self.note_stored(handle);
        Ok(())
    }

    /// Applies a mutation, durably. Does nothing for a duplicate.
    ///
    /// # Errors
    ///
    /// Each [`StoreError`]: nothing was changed.
    pub async fn write(&self, handle: Handle, change: Mutation<'_>) -> Result<(), StoreError> {
        let _guard = self.changing.lock().await;
        let mut replica = self.get(handle)?;
        if replica.version != change.version {
            return Err(StoreError::Version(replica.version));
        }
        let Mutation { version, serial, offset, bytes } = change;
        let applied = Applied { handle, version, serial, offset, hash: kit::hash::of(bytes) };
        if serial <= replica.serial {
            observe!(applied);
            return Ok(());
        }
        // What is between the end and the change becomes zeros.
        let gap = offset.saturating_sub(replica.len);
        let offset = offset - gap;
        let bytes = Bytes::from([&vec![0; gap as usize], bytes].concat());
        self.update_checksums(&mut replica, offset, &bytes)
            .await
            .inspect_err(|error| self.mark_damaged(handle, error))?;
        replica.serial = serial;
        note(Storing(handle, Some(Metadata::of(&replica))));
        self.log(&Record::Write(handle, replica.clone(), offset, bytes.clone())).await?;
        observe!(applied);
        if !self.update(handle, |of| of.volatile.changes += 1) {
            return Err(StoreError::Missing);
        }
        if let Err(error) = write_file(replica.file, &[(offset, bytes)]).await {
            self.is_poisoned.set(true);
            return Err(error.into());
        }
        self.update(handle, |of| {
            let Volatile { changes, is_damaged, .. } = of.volatile;
            *of = Replica { volatile: Volatile { changes: changes + 1, is_damaged, is_dirty: true }, ..replica };
        });
        self.note_stored(handle);
        if self.logged.get() > self.log_bytes {
            self.checkpoint().await?;
        }
        Ok(())
    }

    fn update(&self, handle: Handle, change: impl FnOnce(&mut Replica)) -> bool {
        self.replicas.borrow_mut().get_mut(&handle).map(change).is_some()
    }

    /// Tells the checks the state of a replica, unless it is being dropped.
    fn note_stored(&self, handle: Handle) {
        if let Some(replica) = self.replicas.borrow().get(&handle) {
            note(Stored(handle, Some(Metadata::of(replica))));
        }
    }

    /// Marks a replica as corrupt, for the next heartbeat.
    fn mark_damaged(&self, handle: Handle, error: &StoreError) {
        if let StoreError::Damaged(lasts) = *error
            && self.update(handle, |of| of.volatile.is_damaged = true)
        {
            observe!(Damaged { handle, lasts });
            if let Ok(replica) = self.get(handle) {
                note(Unreadable { handle, metadata: Metadata::of(&replica), sums: replica.sums, block: self.block });
            }
        }
    }

    /// Reads up to `len` bytes of a replica from an offset on; fewer only at the end.
    ///
    /// # Errors
    ///
    /// `Missing`; `Damaged` if a block cannot be read, which the list says from then on; `Disk` after a failed change.
    pub async fn read(&self, handle: Handle, offset: u32, len: u32) -> Result<Bytes, StoreError> {
        loop {
            let replica = self.get(handle)?;
            let changes = replica.volatile.changes;
            let read = match changes.is_multiple_of(2) {
                true => self.read_range(&replica, offset, offset.saturating_add(len).min(replica.len)).await,
                // A mutation is being written to the file.
                false => {
                    time::sleep(Duration::from_micros(10)).await;
                    continue;
                }
            };
            let now = self.get(handle)?;
            if (now.file, now.volatile.changes) != (replica.file, changes) {
                continue;
            }
            return read.inspect_err(|error| self.mark_damaged(handle, error));
        }
    }

    /// Drops a replica: from the call on nobody reads it.
    ///
    /// # Errors
    ///
    /// Errors of the disk.
    pub async fn drop(&self, handle: Handle) -> Result<(), StorageError> {
        let Some(replica) = self.replicas.borrow_mut().remove(&handle) else { return Ok(()) };
        note(Storing(handle, None));
        observe!(Dropped { handle });
        let _guard = self.changing.lock().await;
        // A copy that was under way may have taken its place.
        if self.len_of(handle).is_none() {
            self.log(&Record::Drop(handle)).await?;
            note(Stored(handle, None));
        }
        let _ = fs::remove_file(path_of(replica.file)).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
