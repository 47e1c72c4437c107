//! SQLite, as it comes with `rusqlite`. Its C code calls the C library, and the simulated disk answers.

use std::process::ExitCode;

use rusqlite::{Connection, ffi, params};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use storage_kit::sim::rand;
use storage_kit::{Batch, Contents, Engine, Result};

/// The settings of SQLite.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct Sqlite {
    /// `PRAGMA journal_mode`.
    journal: Journal,
    /// `PRAGMA synchronous`.
    synchronous: Synchronous,
    /// The size of the cache, in pages.
    cache: u32,
    /// The size of a page, in bytes.
    page: u32,
    /// Whether each commit returns free pages to the file system.
    auto_vacuum: bool,
    /// Whether SQLite locks its files. Each crash then leaves an entry in a static list, and long sweeps get slower and
    /// slower.
    locks: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum Journal {
    Delete,
    Truncate,
    Persist,
    Wal,
    Memory,
    Off,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum Synchronous {
    Normal,
    Full,
    Extra,
}

impl Default for Sqlite {
    fn default() -> Self {
        Sqlite {
            journal: Journal::Delete,
            synchronous: Synchronous::Extra,
            cache: 500,
            page: 4096,
            auto_vacuum: false,
            locks: true,
        }
    }
}

/// SQLite keeps the state of its PRNG for the life of the process. Nothing of an earlier run may reach this
/// one.
#[allow(unsafe_code)]
fn reset_prng() {
    // SAFETY: a call without a buffer only resets the state, and SQLite takes its own lock for that.
    unsafe { ffi::sqlite3_randomness(0, std::ptr::null_mut()) };
}

impl Engine for Sqlite {
    const NAME: &'static str = "sqlite";
    type Database = Connection;

    fn open(&self) -> Result<Connection> {
        reset_prng();
        let Sqlite { journal, synchronous, cache, page, auto_vacuum, locks } = *self;
        let vfs = if locks { "unix" } else { "unix-none" };
        let database = Connection::open_with_flags_and_vfs("/data.sqlite", Default::default(), vfs)?;
        if journal == Journal::Wal {
            // Otherwise SQLite maps a file that processes share.
            database.pragma_update(None, "locking_mode", "exclusive")?;
        }
        database.pragma_update(None, "page_size", page)?;
        database.pragma_update(None, "synchronous", format!("{synchronous:?}"))?;
        database.pragma_update(None, "cache_size", cache)?;
        if auto_vacuum && database.pragma_query_value(None, "page_count", |row| row.get::<_, i64>(0))? == 0 {
            database.pragma_update(None, "auto_vacuum", "full")?;
        }
        // The change commits after its row, so only the end of the rows reports an error.
        database.pragma(None, "journal_mode", format!("{journal:?}"), |_| Ok(()))?;
        database.execute_batch("CREATE TABLE IF NOT EXISTS entries (key INTEGER PRIMARY KEY, value BLOB NOT NULL)")?;
        Ok(database)
    }

    fn commit(&self, database: &mut Connection, batch: &Batch) -> Result {
        if self.journal == Journal::Wal {
            // Only a write-ahead log guarantees atomicity without a sync.
            let level = if batch.sync { self.synchronous } else { Synchronous::Normal };
            database.pragma_update(None, "synchronous", format!("{level:?}"))?;
        }
        let write = database.transaction()?;
        for (&key, value) in &batch.changes {
            match value {
                Some(value) => write.execute("REPLACE INTO entries VALUES (?, ?)", params![key as i64, value])?,
                None => write.execute("DELETE FROM entries WHERE key = ?", [key as i64])?,
            };
        }
        Ok(write.commit()?)
    }

    fn read(&self, database: &mut Connection) -> Result<Contents> {
        let mut all = database.prepare("SELECT * FROM entries")?;
        all.query_and_then([], |row| Ok((row.get::<_, i64>(0)? as u64, row.get(1)?)))?.collect()
    }

    fn maintain(&self, database: &mut Connection) -> Result {
        match rand::below(4) {
            0 => database.execute_batch("VACUUM")?,
            1 => {
                let mode = if rand::chance(0.5) { "passive" } else { "truncate" };
                database.pragma(None, "wal_checkpoint", mode, |_| Ok(()))?;
            }
            // A rollback needs a journal.
            2 if self.journal != Journal::Off => {
                let write = database.transaction()?;
                write.execute("UPDATE entries SET value = zeroblob(2000)", [])?;
                write.rollback()?;
            }
            _ => {
                let verdict: String = database.pragma_query_value(None, "integrity_check", |row| row.get(0))?;
                if verdict != "ok" {
                    return Err(verdict.into());
                }
            }
        }
        Ok(())
    }
}

fn main() -> ExitCode {
    storage_kit::main::<Sqlite>()
}
