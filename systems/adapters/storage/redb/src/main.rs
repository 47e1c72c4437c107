//! redb, an embedded key/value store: on its own files, and through its trait `StorageBackend`.

use std::process::ExitCode;

use redb::{Builder, Database, Durability, ReadableDatabase, ReadableTable, TableDefinition, TableError};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use storage_kit::sim::fs::{OpenOptions, blocking::File};
use storage_kit::sim::rand;
use storage_kit::{Batch, Contents, Engine, Result, create_once};

const FILE: &str = "data.redb";
const TABLE: TableDefinition<u64, &[u8]> = TableDefinition::new("values");

/// The settings of redb.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Redb {
    /// Whether redb reaches the disk through `StorageBackend`, and not through `std::fs`.
    backend: bool,
    /// The size of the cache, in bytes.
    cache: usize,
    /// Whether a commit takes two syncs.
    two_phase: bool,
    /// Whether a commit saves the state of the allocator.
    quick_repair: bool,
    /// Whether the adapter creates the file under a temporary name.
    create_atomically: bool,
}

impl Default for Redb {
    fn default() -> Self {
        Redb { backend: false, cache: 1 << 20, two_phase: false, quick_repair: false, create_atomically: true }
    }
}

impl Redb {
    fn open_at(&self, path: &str) -> Result<Database> {
        let mut builder = Builder::new();
        builder.set_cache_size(self.cache);
        if self.backend {
            let file = File::open(path, OpenOptions::new().read(true).write(true).create(true))?;
            return Ok(builder.create_with_backend(Backend(file))?);
        }
        Ok(builder.create(path)?)
    }
}

impl Engine for Redb {
    const NAME: &'static str = "redb";
    type Database = Database;

    fn open(&self) -> Result<Database> {
        if self.create_atomically {
            create_once(FILE, |path| Ok(self.open_at(path)?.close()?))?;
        }
        self.open_at(FILE)
    }

    fn commit(&self, database: &mut Database, batch: &Batch) -> Result {
        let mut write = database.begin_write()?;
        write.set_two_phase_commit(self.two_phase);
        write.set_quick_repair(self.quick_repair);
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

    fn read(&self, database: &mut Database) -> Result<Contents> {
        let read = database.begin_read()?;
        let table = match read.open_table(TABLE) {
            Err(TableError::TableDoesNotExist(_)) => return Ok(Contents::new()),
            table => table?,
        };
        table.iter()?.map(|entry| Ok(entry.map(|(key, value)| (key.value(), value.value().to_vec()))?)).collect()
    }

    fn maintain(&self, database: &mut Database) -> Result {
        match rand::below(3) {
            0 => {
                let mode = if rand::chance(0.5) { redb::CompactionMode::Maximum } else { Default::default() };
                database.compact(mode)?;
            }
            1 => {
                let write = database.begin_write()?;
                write.open_table(TABLE)?.insert(0, vec![1; 1 << rand::below(18)].as_slice())?;
                write.abort()?;
            }
            _ if database.check_integrity()? => {}
            _ => return Err("the integrity check has repaired the database".into()),
        }
        Ok(())
    }
}

#[derive(Debug)]
struct Backend(File);

type Answer<T = ()> = std::result::Result<T, redb::BackendError>;

impl redb::StorageBackend for Backend {
    fn len(&self) -> Answer<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Answer {
        Ok(self.0.read_exact_at(out, offset)?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Answer {
        Ok(self.0.write_all_at(data, offset)?)
    }

    fn set_len(&self, len: u64) -> Answer {
        Ok(self.0.set_len(len)?)
    }

    fn sync_data(&self) -> Answer {
        Ok(self.0.sync_data()?)
    }
}

fn main() -> ExitCode {
    storage_kit::main::<Redb>()
}
