//! redb, an embedded key/value store: a copy-on-write B-tree in one file.

use std::process::ExitCode;
use std::sync::{Mutex, MutexGuard};

use redb::{Builder, Database, Durability, ReadableDatabase, ReadableTable, TableDefinition, TableError};
use serde::Deserialize;
use shell::{Batch, Contents, Engine, Result, Snapshot, create_once};

const TABLE: TableDefinition<u64, &[u8]> = TableDefinition::new("values");

#[derive(Clone, Copy, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Settings {
    /// The size of the cache, in bytes.
    cache: usize,
    /// Whether a commit takes two syncs.
    two_phase: bool,
    /// Whether a commit saves the state of the allocator.
    quick_repair: bool,
    /// Whether the adapter creates the file under a temporary name.
    create_atomically: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Settings { cache: 1 << 20, two_phase: false, quick_repair: false, create_atomically: true }
    }
}

struct Redb {
    /// Compactions and integrity checks need exclusive access.
    database: Mutex<Database>,
    settings: Settings,
}

impl Redb {
    fn database(&self) -> MutexGuard<'_, Database> {
        self.database.lock().expect("no thread has panicked")
    }
}

impl Engine for Redb {
    type Settings = Settings;

    fn open(path: &str, settings: &Settings) -> Result<Redb> {
        let open = |path: &str| Builder::new().set_cache_size(settings.cache).create(path);
        if settings.create_atomically {
            create_once(path, |path| Ok(open(path)?.close()?))?;
        }
        Ok(Redb { database: Mutex::new(open(path)?), settings: *settings })
    }

    fn commit(&self, batch: &Batch) -> Result {
        let database = self.database();
        let mut write = database.begin_write()?;
        write.set_two_phase_commit(self.settings.two_phase);
        write.set_quick_repair(self.settings.quick_repair);
        if !batch.sync {
            write.set_durability(Durability::None)?;
        }
        let mut table = write.open_table(TABLE)?;
        for (key, value) in &batch.changes {
            match value {
                Some(value) => table.insert(key, value.as_slice())?,
                None => table.remove(key)?,
            };
        }
        drop(table);
        Ok(write.commit()?)
    }

    fn snapshot(&self, _writer: Option<u64>) -> Result<impl Snapshot> {
        let database = self.database();
        let read = database.begin_read()?;
        let table = match read.open_table(TABLE) {
            Err(TableError::TableDoesNotExist(_)) => return Ok(Contents::new()),
            table => table?,
        };
        let mut contents = Contents::new();
        for entry in table.iter()? {
            let (key, value) = entry?;
            contents.insert(key.value(), value.value().to_vec());
        }
        Ok(contents)
    }

    fn maintain(&self, _writer: u64, choice: u64) -> Result {
        let mut database = self.database();
        let variant = choice / 3;
        match choice % 3 {
            0 => {
                let mode = if variant & 1 == 0 { redb::CompactionMode::Maximum } else { Default::default() };
                database.compact(mode)?;
            }
            1 => {
                let write = database.begin_write()?;
                write.open_table(TABLE)?.insert(0, vec![1; 1 << (variant % 18)].as_slice())?;
                write.abort()?;
            }
            _ if database.check_integrity()? => {}
            _ => return Err("the integrity check has repaired the database".into()),
        }
        Ok(())
    }
}

fn main() -> ExitCode {
    shell::main::<Redb>()
}
