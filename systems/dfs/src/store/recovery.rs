//! Crash recovery of a store, and the checkpoints that bound its work.

use std::cell::{Cell, RefCell};
use std::io;

use bytes::Bytes;
use seedbed::collections::Map;
use seedbed::event::note;
use seedbed::fs::{self, OpenOptions};
use seedbed::sync::Mutex;
use seedbed::{codec, node, observe, planted, reachable, sometimes};
use storage::checkpointed::{Checkpointed, Opened};
use storage::error::Context;
use storage::wal::{Marking, Read};
use storage::{StorageError, TRIES, wal};

use super::notes::{Metadata, Recovered, Recovering};
use super::{DIR, Record, Replica, Store, path_of, reserve, write_file};
use crate::Handle;
use crate::events::Damaged;

/// The directory of the log.
const LOG: &str = "chunk-log";

/// The directory of the snapshots, which list the replicas.
const LISTS: &str = "chunk-lists";

impl Store {
    /// Opens the disk of this node, for chunks of so many bytes with blocks of so many.
    ///
    /// # Errors
    ///
    /// Errors of the disk: another attempt may succeed.
    pub async fn open(chunk: u32, block: u32) -> Result<Store, StorageError> {
        note(Recovering);
        fs::create_dir_all(DIR).await.context("create", DIR)?;
        discard_if_log_is_lost().await?;
        let max_record = chunk as usize + 8 * (chunk / block) as usize + 256;
        let log = wal::Options {
            dir: LOG.to_owned(),
            segment: 2 * max_record as u64,
            max_record,
            // Else a crash alone could leave it open whether a record was acknowledged.
            marking: Marking::AfterBatch,
        };
        let Opened { store: disk, snapshot, skipped, .. } = Checkpointed::open(LISTS, log).await?;
        node::rely_on(LOG).await.context("rely on", LOG)?;
        let mut replicas = Map::new();
        let mut last = 0;
        if let Some(mut snapshot) = snapshot {
            let next: u64;
            (replicas, next) = snapshot.get().await?;
            last = snapshot.index();
            reserve(next);
        }
        // The length that each file had when it was last known to be durable.
        let mut synced: Map<u64, u32> = replicas.values().map(|of: &Replica| (of.file, of.len)).collect();
        let mut is_lost = disk.wal().first() > last + 1;
        let mut changes: Map<u64, Vec<(u32, Bytes)>> = Map::new();
        // A server that crashes often must get to its next snapshot, too.
        let mut logged = 0;
        let mut reader = disk.wal().read(last + 1);
        while let Some(read) = reader.next().await? {
            match read {
                Read::Record { payload, .. } => {
                    logged += payload.len();
                    let record = codec::decode(&payload).expect("a record is what was encoded");
                    if let Record::Insert(_, Replica { file, len, .. }) = &record {
                        reserve(*file);
                        synced.insert(*file, *len);
                    }
                    replay(&mut replicas, &mut changes, record);
                }
                Read::Lost { .. } if planted!("dfs.lost-records-ignored") => is_lost = false,
                Read::Lost { .. } => is_lost = true,
            }
        }
        drop(reader);
        sometimes!(is_lost, "dfs: a chunkserver drops all replicas, since its log has lost a record");
        if is_lost {
            replicas.clear();
        }
        let mut damaged = Vec::new();
        for (handle, replica) in &mut replicas {
            // A redo would fill the place of the missing bytes with zeros.
            if has_shrunk(replica.file, synced.get(&replica.file).copied().unwrap_or(0)).await? {
                reachable!("dfs: a chunkserver drops a replica whose file is missing or emptied");
                damaged.push(*handle);
                continue;
            }
            if let Some(changes) = changes.get(&replica.file) {
                replica.volatile.is_dirty = true;
                if planted!("dfs.replayed-not-synced") {
                    replica.volatile.is_dirty = false;
                }
                if !redo(replica.file, changes).await? {
                    observe!(Damaged { handle: *handle, lasts: true });
                    damaged.push(*handle);
                }
            }
        }
        replicas.retain(|handle, _| !damaged.contains(handle));
        note(Recovering);
        remove_other_files(&replicas).await?;
        let store = Store {
            disk,
            block,
            log_bytes: 4 * max_record,
            logged: Cell::new(logged),
            replicas: RefCell::new(replicas),
            changing: Mutex::new(()),
            is_poisoned: Cell::new(false),
        };
        if is_lost {
            // Without a checkpoint the next start would find the loss again.
            store.checkpoint().await?;
        }
        store.disk.discard(&skipped).await;
        let replicas = store.replicas.borrow().iter().map(|(handle, of)| (*handle, Metadata::of(of))).collect();
        note(Recovered { replicas, block });
        Ok(store)
    }

    /// Syncs the files, and replaces the log by a snapshot. To be called by whoever changes the store.
    pub(super) async fn checkpoint(&self) -> Result<(), StorageError> {
        let dirty: Vec<(Handle, u64)> = {
            let replicas = self.replicas.borrow();
            let dirty = replicas.iter().filter(|(_, replica)| replica.volatile.is_dirty);
            dirty.map(|(handle, replica)| (*handle, replica.file)).collect()
        };
        for (handle, file) in dirty {
            let path = path_of(file);
            match OpenOptions::new().write(true).open(&path).await {
                // It was dropped in the meantime.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                open => open.context("open", &path)?.sync_all().await.context("sync", &path)?,
            }
            self.update(handle, |of| of.volatile.is_dirty = false);
        }
        fs::sync_dir(DIR).await.context("sync the directory", DIR)?;
        let mut writer = self.disk.begin(self.disk.wal().last()).await?;
        let list = (self.replicas.borrow().clone(), reserve(0));
        writer.put(&list).await?;
        self.disk.commit(writer).await?;
        if let Some(older) = self.disk.older() {
            self.disk.truncate_prefix(older + 1).await?;
        }
        self.logged.set(0);
        Ok(())
    }
}

/// Makes the store an empty one if its whole log is gone. Without the later mutations, a list of replicas is stale.
async fn discard_if_log_is_lost() -> Result<(), StorageError> {
    if planted!("dfs.lost-log-ignored") {
        return Ok(());
    }
    if node::has_lost(LOG).await.context("examine", LOG)? {
        storage::clear_dir(LISTS).await?;
        storage::clear_dir(LOG).await?;
    }
    Ok(())
}

/// Whether the file of a replica has fewer bytes than were synced.
async fn has_shrunk(file: u64, synced: u32) -> Result<bool, StorageError> {
    if planted!("dfs.lost-files-ignored") {
        return Ok(false);
    }
    let path = path_of(file);
    let len = match fs::metadata(&path).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
        metadata => metadata.context("examine", &path)?.len(),
    };
    Ok(len < u64::from(synced))
}

/// Removes the files that belong to none of these replicas.
async fn remove_other_files(replicas: &Map<Handle, Replica>) -> Result<(), StorageError> {
    for name in fs::read_dir(DIR).await.context("list", DIR)? {
        let path = format!("{DIR}/{name}");
        if !replicas.values().any(|replica| path_of(replica.file) == path) {
            fs::remove_file(&path).await.context("remove", &path)?;
        }
        reserve(u64::from_str_radix(&name, 16).unwrap_or(0));
    }
    Ok(())
}

/// Applies a record to the list of replicas, and notes what is to be written to files.
fn replay(replicas: &mut Map<Handle, Replica>, changes: &mut Map<u64, Vec<(u32, Bytes)>>, record: Record) {
    match record {
        Record::Insert(handle, replica) => drop(replicas.insert(handle, replica)),
        Record::Adopt(handle, version) => {
            if let Some(replica) = replicas.get_mut(&handle) {
                replica.version = version;
                replica.serial = 0;
            }
        }
        Record::Write(handle, replica, offset, bytes) => {
            changes.entry(replica.file).or_default().push((offset, bytes));
            replicas.insert(handle, replica);
        }
        Record::Drop(handle) => drop(replicas.remove(&handle)),
    }
}

/// Redoes the logged mutations of a file. Returns `false` if the file is corrupt: a part of a sector cannot be written
/// if the rest cannot be read.
///
/// # Errors
///
/// Other errors may be transient. A full disk may also hit all members of a chunk at once, so the replica must not be
/// dropped.
async fn redo(file: u64, changes: &[(u32, Bytes)]) -> Result<bool, StorageError> {
    let Err(error) = write_file(file, changes).await else { return Ok(true) };
    if planted!("dfs.write-error-is-damage") {
        return Ok(false);
    }
    for _ in 0..TRIES {
        if !fs::read(path_of(file)).await.is_err_and(|error| error.raw_os_error() == Some(libc::EIO)) {
            reachable!("dfs: a chunkserver cannot redo a logged mutation");
            return Err(error);
        }
    }
    Ok(false)
}
