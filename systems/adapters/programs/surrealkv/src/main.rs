//! SurrealKV: transactions with snapshot isolation on an LSM tree, with a write-ahead log and a value log.
//!
//! It promises that a transaction is recovered in full or not at all. A commit with `Durability::Immediate` survives
//! any crash, as does one that `flush_wal(true)` follows. Other commits are in the page cache, and so survive a kill.

mod settings;

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process::ExitCode;
use std::sync::{RwLock, RwLockReadGuard};

use shell::transaction::{COUNTER, keys_of};
use shell::{Batch, Engine, Isolation, Result, Snapshot};
use surrealkv::{Durability, Error, LSMIterator, Mode, Transaction, Tree, TreeBuilder};
use tokio::runtime::{Builder, Runtime};

use settings::{Chore, Removal, Settings};

/// A key of no writer, for writes that must be undone.
const STRAY: &[u8; 8] = &[0xFF; 8];

struct Database {
    tree: Tree,
    runtime: Runtime,
    path: String,
    settings: Settings,
    /// A restore takes it for writing, since it would undo the commits of others.
    gate: RwLock<()>,
}

impl Engine for Database {
    type Settings = Settings;

    fn open(path: &str, settings: &Settings) -> Result<Self> {
        // After an interrupted restore the crate asks for a new directory.
        let next = format!("{path}+");
        let start_anew = || {
            shell::create_once(&next, |new| copy(format!("{path}.checkpoint").as_ref(), new.as_ref()))?;
            Database::open(&next, settings)
        };
        if fs::exists(&next)? {
            return start_anew();
        }
        let runtime = Builder::new_multi_thread().worker_threads(settings.workers).enable_time().build()?;
        let tree = match runtime.block_on(async { TreeBuilder::with_options(settings.options(path)).build() }) {
            Err(Error::RestoreInterrupted(_)) => return start_anew(),
            tree => tree?,
        };
        if settings.sync_parent {
            fs::File::open(format!("{path}/.."))?.sync_all()?;
        }
        Ok(Database { tree, runtime, path: path.to_owned(), settings: settings.clone(), gate: RwLock::default() })
    }

    fn commit(&self, batch: &Batch) -> Result {
        let _entered = (self.gate.read(), self.runtime.enter());
        loop {
            match self.runtime.block_on(self.prepare(batch)?.commit()) {
                Err(Error::TransactionWriteConflict | Error::TransactionRetry) => shell::event("conflict"),
                result => break result?,
            }
        }
        if batch.sync && self.settings.flush_wal {
            self.tree.flush_wal(true)?;
        }
        Ok(())
    }

    fn snapshot(&self, _writer: Option<u64>) -> Result<impl Snapshot> {
        let _gate = self.gate.read().expect("no thread has panicked");
        Ok(View { transaction: self.tree.begin_with_mode(Mode::ReadOnly)?, database: self, _gate })
    }

    fn maintain(&self, writer: u64, choice: u64) -> Result {
        let _entered = self.runtime.enter();
        let chores = &self.settings.chores;
        let Some(chore) = chores.get(choice as usize % chores.len().max(1)) else { return Ok(()) };
        let first = keys_of(Some(writer)).start;
        let keys =
            if choice >> 8 & 1 == 0 { first..first + COUNTER } else { first + 1..first + 2 + (choice >> 9) % 20 };
        match chore {
            Chore::Flush => Ok(self.tree.flush_wal(choice >> 8 & 1 == 0)?),
            Chore::Compact => self.compact(keys, choice >> 16),
            Chore::Rewrite => self.rewrite(keys),
            Chore::Checkpoint => self.checkpoint(writer),
            Chore::Restore => self.restore(),
        }
    }

    fn close(self) -> Result {
        Ok(self.runtime.block_on(self.tree.close())?)
    }
}

impl Database {
    fn prepare(&self, batch: &Batch) -> Result<Transaction> {
        let mut transaction = self.tree.begin()?;
        if batch.sync && !self.settings.flush_wal {
            transaction.set_durability(Durability::Immediate);
        }
        // Locked reads are validated at the commit, which rules out write skew.
        let counter = if self.settings.locked_reads {
            batch.count(Isolation::Serializable, |key| Ok(transaction.get_for_update(&key.to_be_bytes())?))?
        } else {
            batch.count(Isolation::Snapshot, |key| Ok(transaction.get(&key.to_be_bytes())?))?
        };
        let counter = counter.as_ref().map(|(key, value)| (key, Some(value)));
        for (number, value) in batch.changes.iter().map(|(key, value)| (key, value.as_ref())).chain(counter) {
            let key = &number.to_be_bytes();
            match (value, self.settings.removal) {
                (Some(value), _) if self.settings.replace => transaction.replace(key, value)?,
                (Some(value), _) => transaction.set(key, value)?,
                (None, Removal::Hard) => transaction.delete(key)?,
                (None, Removal::Soft) => transaction.soft_delete(key)?,
                (None, Removal::Range) => transaction.delete_range(key, &(number + 1).to_be_bytes())?,
            }
            if self.settings.savepoints {
                transaction.set_savepoint()?;
                transaction.set(key, "undone")?;
                transaction.delete_range(key, STRAY)?;
                transaction.rollback_to_savepoint()?;
            }
        }
        Ok(transaction)
    }

    /// Compacts a range or all keys. Without a period of retention, their history must stay as it is.
    fn compact(&self, keys: Range<u64>, choice: u64) -> Result {
        let _gate = self.gate.read();
        let start = &keys.start.to_be_bytes();
        let end = &keys.end.to_be_bytes();
        let history = || match (self.settings.versioning, self.settings.retention_ns) {
            (true, 0) => walk(self.tree.begin()?.history(start, end)?, false, false),
            _ => Ok(Vec::new()),
        };
        let before = history()?;
        let options = surrealkv::CompactRangeOptions {
            flush_memtable: choice & 3 != 0,
            target_level: (choice & 4 == 0).then_some(1),
            rewrite_bottommost: choice & 8 == 0,
        };
        let bounded = choice & 16 == 0;
        self.tree.compact_range(bounded.then_some(start), bounded.then_some(end), &options)?;
        if history()? == before { Ok(()) } else { Err("a compaction has changed the history".into()) }
    }

    /// Deletes a range, and writes its entries again in the same transaction.
    fn rewrite(&self, keys: Range<u64>) -> Result {
        let _gate = self.gate.read();
        let start = &keys.start.to_be_bytes();
        let end = &keys.end.to_be_bytes();
        let mut transaction = self.tree.begin()?;
        let entries = walk(transaction.range(start, end)?, false, false)?;
        transaction.delete_range(start, end)?;
        entries.iter().try_for_each(|(key, value)| transaction.set(&key.to_be_bytes(), value))?;
        if walk(transaction.range(start, end)?, false, self.settings.zigzag)? != entries {
            return Err("a transaction does not read its own writes".into());
        }
        match self.runtime.block_on(transaction.commit()) {
            Err(Error::TransactionWriteConflict | Error::TransactionRetry) => Ok(()),
            result => Ok(result?),
        }
    }

    /// Opens a copy of a checkpoint, which must have the writer's keys, and only whole transactions.
    fn checkpoint(&self, writer: u64) -> Result {
        let _gate = self.gate.read();
        let [checkpoint, path] = ["checkpoint", "copy"].map(|name| format!("{}.{name}-{writer}", self.path));
        self.tree.create_checkpoint(&checkpoint)?;
        if fs::exists(&path)? {
            fs::remove_dir_all(&path)?;
        }
        copy(checkpoint.as_ref(), path.as_ref())?;
        let copy = TreeBuilder::with_options(self.settings.options(&path)).build()?;
        let restored = contents(&copy);
        self.runtime.block_on(copy.close())?;
        let restored = restored?;
        let live = contents(&self.tree)?;
        shell::event("checkpoint");
        let own = |(key, _): &(&u64, _)| keys_of(Some(writer)).contains(key) && **key != COUNTER;
        if !restored.iter().filter(own).eq(live.iter().filter(own)) {
            return Err("a checkpoint differs from the database".into());
        }
        shell::transaction::mismatch(&restored).map_or(Ok(()), |found| Err(format!("in a checkpoint, {found}").into()))
    }

    /// Goes back to a checkpoint that lacks only a stray write.
    fn restore(&self) -> Result {
        let _gate = self.gate.write();
        let checkpoint = format!("{}.checkpoint", self.path);
        self.tree.create_checkpoint(&checkpoint)?;
        let mut transaction = self.tree.begin()?;
        let before = transaction.get(STRAY)?;
        transaction.set(STRAY, vec![0; before.as_ref().map_or(0, Vec::len) + 1])?;
        self.runtime.block_on(transaction.commit())?;
        drop(transaction);
        self.tree.restore_from_checkpoint(&checkpoint)?;
        shell::event("restore");
        if self.tree.begin()?.get(STRAY)? == before { Ok(()) } else { Err("a restore has kept a later write".into()) }
    }
}

/// Copies a file or a directory durably.
fn copy(from: &Path, to: &Path) -> Result {
    if fs::metadata(from)?.is_dir() {
        fs::create_dir(to)?;
        fs::read_dir(from)?
            .try_for_each(|entry| entry.map(|entry| copy(&entry.path(), &to.join(entry.file_name())))?)?;
    } else {
        fs::write(to, fs::read(from)?)?;
    }
    Ok(fs::File::open(to)?.sync_all()?)
}

fn contents(tree: &Tree) -> Result<shell::Contents> {
    Ok(walk(tree.begin()?.range(&[0; 8], STRAY)?, false, false)?.into_iter().collect())
}

/// All entries of a cursor. With `zigzag` it turns round twice at each but the first.
fn walk(mut cursor: impl LSMIterator, backward: bool, zigzag: bool) -> Result<Vec<(u64, Vec<u8>)>> {
    let step = |cursor: &mut dyn LSMIterator, backward| if backward { cursor.prev() } else { cursor.next() };
    let mut entries = Vec::new();
    let mut valid = if backward { cursor.seek_last()? } else { cursor.seek_first()? };
    while valid {
        let key = u64::from_be_bytes(cursor.key().user_key().try_into()?);
        if zigzag && let Some((previous, _)) = entries.last() {
            for (direction, expected) in [(!backward, *previous), (backward, key)] {
                if !step(&mut cursor, direction)? || cursor.key().user_key() != u64::to_be_bytes(expected) {
                    return Err(format!("a cursor that turns round misses key {expected}").into());
                }
            }
        }
        entries.push((key, cursor.value()?));
        valid = step(&mut cursor, backward)?;
    }
    Ok(entries)
}

struct View<'a> {
    transaction: Transaction,
    database: &'a Database,
    _gate: RwLockReadGuard<'a, ()>,
}

impl Snapshot for View<'_> {
    fn scan(&mut self, keys: Range<u64>, backward: bool) -> Result<Vec<(u64, Vec<u8>)>> {
        let start = &keys.start.to_be_bytes();
        let end = &keys.end.to_be_bytes();
        walk(self.transaction.range(start, end)?, backward, self.database.settings.zigzag)
    }

    fn get(&mut self, number: u64) -> Result<Option<Vec<u8>>> {
        let key = &number.to_be_bytes();
        let Database { runtime, settings, .. } = self.database;
        Ok(match number % 3 {
            0 => runtime.block_on(self.transaction.get_async(key))?,
            1 if settings.versioning && number != COUNTER => self.transaction.get_at(key, u64::MAX)?,
            _ => self.transaction.get(key)?,
        })
    }
}

fn main() -> ExitCode {
    shell::events_from_log(&[
        ("flush_oldest_immutable_to_sst: flushed", "flush"),
        ("Compaction finished output table", "compaction"),
        ("Deleted obsolete VLog file", "collection"),
        ("Write stall cleared", "stall"),
    ]);
    shell::main::<Database>()
}
