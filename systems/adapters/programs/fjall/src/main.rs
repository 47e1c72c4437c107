//! fjall. A commit spans two keyspaces: one that all writers share has the commit records, and the values are in one
//! of the writer's two. The shared one also says in which.

mod settings;

use std::fs::{self, File};
use std::ops::Range;
use std::path::Path;
use std::sync::RwLock;

use fjall::{Database, Keyspace, OptimisticTxDatabase, PersistMode, Readable, SingleWriterTxDatabase};
use settings::{Chore, Commits, Settings, builder};
use shell::transaction::{COUNTER, STRIDE, WRITERS};
use shell::{Batch, Engine, Isolation, Result, Snapshot};

const SHARED: &str = "shared";

enum Transactions {
    None,
    SingleWriter(SingleWriterTxDatabase),
    Optimistic(OptimisticTxDatabase),
}

struct Fjall {
    database: Database,
    transactions: Transactions,
    shared: Keyspace,
    settings: Settings,
    /// A reader must get the handles of its snapshot before a keyspace is deleted.
    handles: RwLock<()>,
}

/// The name of a writer's keyspace, and whether it is the second.
fn home(writer: u64, is_second: bool) -> String {
    format!("{writer}-{}", u8::from(is_second))
}

/// The key that is present while a writer uses its second keyspace.
fn flag(writer: u64) -> String {
    format!("second-{writer}")
}

/// Opens a keyspace, or creates it.
fn open_keyspace(database: &Database, settings: &Settings, name: &str) -> Result<Keyspace> {
    let needs_sync = settings.sync_new_keyspaces && !database.keyspace_exists(name);
    let keyspace = database.keyspace(name, || settings.keyspace())?;
    if needs_sync {
        File::open(keyspace.path().join(".."))?.sync_all()?;
    }
    Ok(keyspace)
}

/// Makes the changes in either kind of transaction, and returns it.
macro_rules! transact {
    ($this:expr, $database:expr, $transaction:expr, $batch:expr, $home:expr) => {{
        let keyspace = |name| $database.keyspace(name, || $this.settings.keyspace());
        let shared = keyspace(SHARED)?;
        let home = keyspace($home)?;
        let mut transaction = $transaction;
        let get = |key: u64| Ok(transaction.get(&shared, key.to_be_bytes())?.map(|value| value.to_vec()));
        let count = $batch.count(Isolation::Serializable, get)?.map(|(key, value)| (key, Some(value)));
        for (key, value) in $batch.changes.clone().into_iter().chain(count) {
            let keyspace = if $this.is_shared(key) { &shared } else { &home };
            match value {
                Some(value) => transaction.insert(keyspace, key.to_be_bytes(), value),
                None => transaction.remove(keyspace, key.to_be_bytes()),
            }
        }
        transaction.durability($this.durability($batch))
    }};
}

impl Fjall {
    fn open_at(path: &str, settings: &Settings) -> Result<Fjall> {
        let (database, transactions) = match settings.commits {
            Commits::Batch => (builder!(Database, path, settings).open()?, Transactions::None),
            Commits::SingleWriter => {
                let database = builder!(SingleWriterTxDatabase, path, settings).open()?;
                (database.inner().clone(), Transactions::SingleWriter(database))
            }
            Commits::Optimistic => {
                let database = builder!(OptimisticTxDatabase, path, settings).open()?;
                (database.inner().clone(), Transactions::Optimistic(database))
            }
        };
        let shared = open_keyspace(&database, settings, SHARED)?;
        if !shared.contains_key("created")? {
            shared.insert("created", "")?;
        }
        Ok(Fjall { database, transactions, shared, settings: settings.clone(), handles: RwLock::new(()) })
    }

    fn keyspace(&self, name: &str) -> Result<Keyspace> {
        open_keyspace(&self.database, &self.settings, name)
    }

    fn is_shared(&self, key: u64) -> bool {
        key % STRIDE >= COUNTER && self.settings.ingest_every.is_none()
    }

    fn sync_mode(&self) -> PersistMode {
        if self.settings.sync_data { PersistMode::SyncData } else { PersistMode::SyncAll }
    }

    fn durability(&self, batch: &Batch) -> Option<PersistMode> {
        let unsynced = (!self.settings.manual_persist).then_some(PersistMode::Buffer);
        if batch.sync && !self.settings.persist_after { Some(self.sync_mode()) } else { unsynced }
    }

    /// Commits the changes, or drops them after they were made.
    fn write(&self, batch: &Batch, name: &str, commits: bool) -> Result {
        // Also for a transaction, which would create the keyspace without `sync_new_keyspaces`.
        let home = self.keyspace(name)?;
        match &self.transactions {
            Transactions::None => {
                let mut write = self.database.batch();
                for (&key, value) in &batch.changes {
                    let keyspace = if self.is_shared(key) { &self.shared } else { &home };
                    match value {
                        Some(value) if batch.changes.len() == 1 && commits => {
                            keyspace.insert(key.to_be_bytes(), value)?;
                            return Ok(self.durability(batch).map_or(Ok(()), |mode| self.database.persist(mode))?);
                        }
                        Some(value) => write.insert(keyspace, key.to_be_bytes(), value),
                        None => write.remove(keyspace, key.to_be_bytes()),
                    }
                }
                commits.then(|| write.durability(self.durability(batch)).commit()).transpose()?;
            }
            Transactions::SingleWriter(database) => {
                let transaction = transact!(self, database, database.write_tx(), batch, name);
                commits.then(|| transaction.commit()).transpose()?;
            }
            Transactions::Optimistic(database) => loop {
                let transaction = transact!(self, database, database.write_tx()?, batch, name);
                if !commits || transaction.commit()?.is_ok() {
                    break;
                }
                shell::event("conflict");
            },
        }
        Ok(())
    }

    fn ingest(&self, batch: &Batch, home: &Keyspace) -> Result {
        let mut ingestion = home.start_ingestion()?;
        for (key, value) in &batch.changes {
            match value {
                Some(value) => ingestion.write(key.to_be_bytes(), value)?,
                None => ingestion.write_tombstone(key.to_be_bytes())?,
            }
        }
        ingestion.finish()?;
        shell::event("ingestion");
        Ok(())
    }

    /// Empties the writer's spare keyspace, and moves its values there.
    fn relocate(&self, writer: u64, is_second: bool, deletes: bool) -> Result {
        let old = self.keyspace(&home(writer, is_second))?;
        let name = home(writer, !is_second);
        // The last move must be durable before its source is destroyed.
        self.database.persist(PersistMode::SyncAll)?;
        if deletes {
            let _alone = self.handles.write().unwrap();
            self.database.delete_keyspace(self.keyspace(&name)?)?;
        } else {
            self.keyspace(&name)?.clear()?;
        }
        let new = self.keyspace(&name)?;
        let mut batch = self.database.batch();
        for entry in old.iter() {
            let (key, value) = entry.into_inner()?;
            batch.insert(&new, key, value);
        }
        if is_second {
            batch.remove(&self.shared, flag(writer))
        } else {
            batch.insert(&self.shared, flag(writer), "")
        }
        batch.durability(Some(PersistMode::SyncAll)).commit()?;
        shell::event("move");
        Ok(())
    }
}

fn sync_directories(path: &Path) -> Result {
    if path.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| sync_directories(&entry?.path()))?;
        File::open(path)?.sync_all()?;
    }
    Ok(())
}

impl Engine for Fjall {
    type Settings = Settings;

    fn open(path: &str, settings: &Settings) -> Result<Fjall> {
        if settings.create_once {
            shell::create_once(path, |path| Fjall::open_at(path, settings).map(drop))?;
        }
        if settings.sync_before_open {
            sync_directories(Path::new(path))?;
        }
        Fjall::open_at(path, settings)
    }

    fn commit(&self, batch: &Batch) -> Result {
        let name = home(batch.writer, self.shared.contains_key(flag(batch.writer))?);
        let record = batch.changes.keys().last().expect("a batch has its commit record");
        match self.settings.ingest_every {
            Some(every) if record.is_multiple_of(every) => self.ingest(batch, &self.keyspace(&name)?)?,
            _ => self.write(batch, &name, true)?,
        }
        if batch.sync && self.settings.persist_after {
            self.database.persist(self.sync_mode())?;
        }
        Ok(())
    }

    fn snapshot(&self, writer: Option<u64>) -> Result<impl Snapshot> {
        let _handles = self.handles.read().unwrap();
        let snapshot = self.database.snapshot();
        let mut parts = Vec::new();
        for writer in writer.map_or(0..WRITERS, |writer| writer..writer + 1) {
            let name = home(writer, snapshot.contains_key(&self.shared, flag(writer))?);
            let first = writer * STRIDE;
            let end = (writer + 1) * STRIDE;
            let split = if self.is_shared(COUNTER) { first + COUNTER } else { end };
            if self.database.keyspace_exists(&name) {
                parts.push((first..split, self.keyspace(&name)?));
            }
            parts.push((split..end, self.shared.clone()));
        }
        Ok(View { snapshot: Some(snapshot).filter(|_| writer.is_none() || !self.settings.live_reads), parts })
    }

    fn maintain(&self, writer: u64, choice: u64) -> Result {
        let Some(chore) = self.settings.chores.get(choice as usize % self.settings.chores.len().max(1)) else {
            return Ok(());
        };
        let is_second = self.shared.contains_key(flag(writer))?;
        let name = home(writer, is_second);
        let own = self.keyspace(&name)?;
        let either = if choice >> 32 & 1 == 0 { &own } else { &self.shared };
        let key = writer * STRIDE + (choice >> 61);
        match chore {
            Chore::Flush => _ = either.rotate_memtable()?,
            Chore::MajorCompaction => either.major_compact()?,
            Chore::Rewrite => match own.get(key.to_be_bytes())? {
                Some(value) => own.insert(key.to_be_bytes(), value)?,
                None => own.remove(key.to_be_bytes())?,
            },
            Chore::Rollback => {
                let batch = Batch { changes: [(key, Some(vec![1]))].into(), sync: false, writer, counts: false };
                self.write(&batch, &name, false)?;
            }
            Chore::Clear | Chore::Delete => self.relocate(writer, is_second, matches!(chore, Chore::Delete))?,
            Chore::Ballast => {
                let options = || fjall::KeyspaceCreateOptions::default().max_memtable_size(u64::MAX);
                let ballast = self.database.keyspace(&format!("ballast-{writer}"), options)?;
                let value = fjall::Slice::from(vec![0; 1 << 20]);
                (0..62).try_for_each(|_| ballast.insert("key", value.clone()))?;
                self.database.delete_keyspace(ballast)?;
            }
        }
        Ok(())
    }
}

struct View {
    snapshot: Option<fjall::Snapshot>,
    /// The keyspace of each range of keys, ascending.
    parts: Vec<(Range<u64>, Keyspace)>,
}

impl Snapshot for View {
    fn scan(&mut self, keys: Range<u64>, backward: bool) -> Result<Vec<(u64, Vec<u8>)>> {
        let of_part = |(part, keyspace): &(Range<u64>, Keyspace)| {
            let range = keys.start.max(part.start).to_be_bytes()..keys.end.min(part.end).to_be_bytes();
            (range.start < range.end).then(|| match &self.snapshot {
                Some(snapshot) => snapshot.range(keyspace, range),
                None => keyspace.range(range),
            })
        };
        let read = |entry: fjall::Guard| {
            let (key, value) = entry.into_inner()?;
            Ok((u64::from_be_bytes((*key).try_into()?), value.to_vec()))
        };
        let entries = self.parts.iter().filter_map(of_part).flatten();
        if backward { entries.rev().map(read).collect() } else { entries.map(read).collect() }
    }

    fn get(&mut self, key: u64) -> Result<Option<Vec<u8>>> {
        let Some((_, keyspace)) = self.parts.iter().find(|(part, _)| part.contains(&key)) else { return Ok(None) };
        let value = match &self.snapshot {
            Some(snapshot) => snapshot.get(keyspace, key.to_be_bytes())?,
            None => keyspace.get(key.to_be_bytes())?,
        };
        Ok(value.map(|value| value.to_vec()))
    }
}

fn main() -> std::process::ExitCode {
    shell::events_from_log(&[
        ("Flush completed", "flush"),
        ("Compaction done", "compaction"),
        ("Relocating compaction done", "relocation"),
        ("Rotating active journal", "rotation"),
    ]);
    shell::main::<Fjall>()
}
