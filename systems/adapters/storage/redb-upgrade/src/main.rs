//! Two major releases of redb take turns on one file. The fault `restart_as` kills the process and changes `version`,
//! so each release also has to repair the other's interrupted commits.

use std::process::ExitCode;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use storage_kit::{Batch, Contents, Engine, Result, create_once};

const FILE: &str = "/data.redb";

/// The release and the schema of the program.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Program {
    /// The major version of redb.
    version: Version,
    /// Whether a commit saves the state of the allocator.
    quick_repair: bool,
    /// Whether each commit also writes a table of `Option<&str>`. redb 5 has changed the encoding of that type.
    options: bool,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum Version {
    #[default]
    V4,
    V5,
}

/// An open database of either release.
trait Release {
    fn commit(&self, program: &Program, batch: &Batch) -> Result;
    fn read(&self) -> Result<Contents>;
    fn passes_integrity_check(&mut self) -> Result<bool>;
}

/// The program's source is the same for both releases.
macro_rules! release {
    ($redb:ident) => {
        impl Release for $redb::Database {
            fn commit(&self, program: &Program, batch: &Batch) -> Result {
                use $redb::{Durability, TableDefinition};
                let mut write = self.begin_write()?;
                write.set_quick_repair(program.quick_repair);
                write.set_durability(if batch.sync { Durability::Immediate } else { Durability::None })?;
                if program.options {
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

impl Program {
    fn open_at(&self, path: &str) -> Result<Box<dyn Release>> {
        Ok(match self.version {
            Version::V4 => Box::new(redb4::Database::create(path)?),
            Version::V5 => Box::new(redb5::Database::create(path)?),
        })
    }
}

impl Engine for Program {
    const NAME: &'static str = "redb_upgrade";
    type Database = Box<dyn Release>;

    fn open(&self) -> Result<Self::Database> {
        create_once(FILE, |path| self.open_at(path).map(drop))?;
        self.open_at(FILE)
    }

    fn commit(&self, database: &mut Self::Database, batch: &Batch) -> Result {
        database.commit(self, batch)
    }

    fn read(&self, database: &mut Self::Database) -> Result<Contents> {
        database.read()
    }

    fn maintain(&self, database: &mut Self::Database) -> Result {
        if database.passes_integrity_check()? {
            Ok(())
        } else {
            Err("the integrity check has repaired the database".into())
        }
    }
}

fn main() -> ExitCode {
    storage_kit::main::<Program>()
}
