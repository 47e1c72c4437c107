//! SQLite, as it comes with `rusqlite`. All calls share one connection.

use std::process::ExitCode;
use std::sync::{Mutex, MutexGuard};

use rusqlite::{Connection, params};
use serde::Deserialize;
use shell::{Batch, Contents, Engine, Result, Snapshot};

#[derive(Clone, Copy, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Settings {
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
}

#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Journal {
    Delete,
    Truncate,
    Persist,
    Wal,
    Memory,
    Off,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Synchronous {
    Normal,
    Full,
    Extra,
}

impl Default for Settings {
    fn default() -> Self {
        Settings {
            journal: Journal::Delete,
            synchronous: Synchronous::Extra,
            cache: 500,
            page: 4096,
            auto_vacuum: false,
        }
    }
}

struct Sqlite {
    connection: Mutex<Connection>,
    settings: Settings,
}

impl Sqlite {
    fn connection(&self) -> MutexGuard<'_, Connection> {
        self.connection.lock().expect("no thread has panicked")
    }
}

impl Engine for Sqlite {
    type Settings = Settings;

    fn open(path: &str, settings: &Settings) -> Result<Sqlite> {
        let Settings { journal, synchronous, cache, page, auto_vacuum } = *settings;
        let database = Connection::open(path)?;
        if journal == Journal::Wal {
            // This keeps the index of the log on the heap. The SQLite server of `systems/apps` maps it instead.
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
        Ok(Sqlite { connection: Mutex::new(database), settings: *settings })
    }

    fn commit(&self, batch: &Batch) -> Result {
        let mut database = self.connection();
        if self.settings.journal == Journal::Wal {
            // Only a write-ahead log guarantees atomicity without a sync.
            let level = if batch.sync { self.settings.synchronous } else { Synchronous::Normal };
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

    fn snapshot(&self, _writer: Option<u64>) -> Result<impl Snapshot> {
        let database = self.connection();
        let mut all = database.prepare("SELECT * FROM entries")?;
        all.query_and_then([], |row| Ok((row.get::<_, i64>(0)? as u64, row.get(1)?)))?.collect::<Result<Contents>>()
    }

    fn maintain(&self, _writer: u64, choice: u64) -> Result {
        let mut database = self.connection();
        match choice % 4 {
            0 => database.execute_batch("VACUUM")?,
            1 => {
                let mode = if choice & 4 == 0 { "passive" } else { "truncate" };
                database.pragma(None, "wal_checkpoint", mode, |_| Ok(()))?;
            }
            // A rollback needs a journal.
            2 if self.settings.journal != Journal::Off => {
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
    shell::main::<Sqlite>()
}
