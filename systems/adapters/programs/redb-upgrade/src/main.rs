//! Two major releases of redb take turns on one file. The fault `reconfigure` kills the process and changes `version`,
//! so each release also has to repair the other's interrupted commits.

use std::process::ExitCode;
use std::sync::{Mutex, MutexGuard};

use serde::Deserialize;
use shell::{Batch, Contents, Engine, Result, Snapshot, create_once};

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Settings {
    /// The major version of redb. It comes from the key `version` of `[system]`.
    version: Version,
    /// Whether a commit saves the state of the allocator.
    quick_repair: bool,
    /// Whether each commit also writes a table of `Option<&str>`. redb 5 has changed the encoding of that type.
    options: bool,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Version {
    #[default]
    V4,
    V5,
}

/// An open database of either release.
trait Release: Send {
    fn commit(&self, settings: &Settings, batch: &Batch) -> Result;
    fn read(&self) -> Result<Contents>;
    fn passes_integrity_check(&mut self) -> Result<bool>;
}

/// The program's source is the same for both releases.
macro_rules! release {
    ($redb:ident) => {
        impl Release for $redb::Database {
            fn commit(&self, settings: &Settings, batch: &Batch) -> Result {
                use $redb::{Durability, TableDefinition};
                let mut write = self.begin_write()?;
                write.set_quick_repair(settings.quick_repair);
                write.set_durability(if batch.sync { Durability::Immediate } else { Durability::None })?;
                if settings.options {
                    write.open_table(TableDefinition::<u64, Option<&str>>::new("options"))?.insert(0, Some("set"))?;
                }
                let mut table = write.open_table(TableDefinition::<u64, &[u8]>::new("values"))?;
                for (key, value) in &batch.changes {
                    match value {
                        Some(value) => table.insert(key, value.as_slice())?,
                        None => table.remove(key)?,
                    };
                }
                drop(table);
                Ok(write.commit()?)
            }

            fn read(&self) -> Result<Contents> {
                use $redb::{ReadableDatabase, ReadableTable, TableDefinition, TableError};
                let table = match self.begin_read()?.open_table(TableDefinition::<u64, &[u8]>::new("values")) {
                    Err(TableError::TableDoesNotExist(_)) => return Ok(Contents::new()),
                    table => table?,
                };
                let entries = table.iter()?;
                entries.map(|entry| Ok(entry.map(|(key, value)| (key.value(), value.value().to_vec()))?)).collect()
            }

            fn passes_integrity_check(&mut self) -> Result<bool> {
                Ok(self.check_integrity()?)
            }
        }
    };
}

release!(redb4);
release!(redb5);

fn open_release(version: Version, path: &str) -> Result<Box<dyn Release>> {
    Ok(match version {
        Version::V4 => Box::new(redb4::Database::create(path)?),
        Version::V5 => Box::new(redb5::Database::create(path)?),
    })
}

struct Redb {
    /// An integrity check needs exclusive access.
    database: Mutex<Box<dyn Release>>,
    settings: Settings,
}

impl Redb {
    fn database(&self) -> MutexGuard<'_, Box<dyn Release>> {
        self.database.lock().expect("no thread has panicked")
    }
}

impl Engine for Redb {
    type Settings = Settings;

    fn open(path: &str, settings: &Settings) -> Result<Redb> {
        create_once(path, |path| open_release(settings.version, path).map(drop))?;
        Ok(Redb { database: Mutex::new(open_release(settings.version, path)?), settings: *settings })
    }

    fn commit(&self, batch: &Batch) -> Result {
        self.database().commit(&self.settings, batch)
    }

    fn snapshot(&self, _writer: Option<u64>) -> Result<impl Snapshot> {
        self.database().read()
    }

    fn maintain(&self, _writer: u64, _choice: u64) -> Result {
        if self.database().passes_integrity_check()? {
            Ok(())
        } else {
            Err("the integrity check has repaired the database".into())
        }
    }
}

fn main() -> ExitCode {
    shell::main::<Redb>()
}
