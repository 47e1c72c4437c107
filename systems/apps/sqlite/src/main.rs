//! The threaded server, with its data in SQLite. Its connections share the index of the write-ahead log by a mapping.

use std::time::Duration;

use rusqlite::{Connection, OptionalExtension};

fn connect() -> rusqlite::Result<Connection> {
    let connection = Connection::open("data")?;
    connection.busy_timeout(Duration::from_secs(60))?;
    connection.pragma_update(None, "synchronous", if store::has_flag("--normal") { "NORMAL" } else { "FULL" })?;
    // So small that a short run has checkpoints, and reuses the log.
    connection.pragma_update(None, "wal_autocheckpoint", 20)?;
    Ok(connection)
}

fn execute(request: &str) -> rusqlite::Result<String> {
    let connection = connect()?;
    connection.execute_batch(if request.starts_with("get ") { "BEGIN" } else { "BEGIN IMMEDIATE" })?;
    let get = |key: &str| connection.query_row("SELECT value FROM pairs WHERE key = ?", [key], |row| row.get(0));
    let (reply, write) = store::execute(request, |key| get(key).optional().unwrap().unwrap_or_default());
    if let Some(pair) = write {
        connection.execute("REPLACE INTO pairs VALUES (?, ?)", pair)?;
    }
    connection.execute_batch("COMMIT")?;
    Ok(reply)
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    // It stays open, because the last connection removes the log.
    let connection = connect()?;
    connection.pragma_update(None, "journal_mode", "WAL")?;
    connection.execute_batch("CREATE TABLE IF NOT EXISTS pairs (key TEXT PRIMARY KEY, value TEXT)")?;
    // A process that was killed may have left a commit in the page cache only.
    connection.pragma_update(None, "wal_checkpoint", "FULL")?;
    Ok(threads::serve(|request| execute(request).unwrap())?)
}
