//! The threaded server, with its data in fjall.

use std::path::Path;
use std::sync::Mutex;
use std::{fs, io};

use fjall::{Database, KeyspaceCreateOptions, PersistMode};

fn main() -> fjall::Result<()> {
    // fjall's recovery relies on names that a killed process may have left in the page cache only.
    if !store::has_flag("--no-sync-at-start") {
        fs::create_dir_all("data")?;
        fs::File::open(".")?.sync_all()?;
        sync_folders(Path::new("data"))?;
    }
    let database = Database::builder("data").open()?;
    // So small that the threads of fjall flush and compact within a short run.
    let values = database.keyspace("values", || KeyspaceCreateOptions::default().max_memtable_size(2_000))?;
    // Held until a write is durable, so that nobody reads what a crash could take back.
    let turn = Mutex::new(());
    Ok(threads::serve(|request| {
        let _turn = turn.lock().unwrap();
        let get = |key: &str| String::from_utf8_lossy(&values.get(key).unwrap().unwrap_or_default()).into_owned();
        let (reply, write) = store::execute(request, get);
        if let Some((key, value)) = write {
            values.insert(key, value).and_then(|()| database.persist(PersistMode::SyncAll)).unwrap();
        }
        reply
    })?)
}

fn sync_folders(path: &Path) -> io::Result<()> {
    if !path.is_dir() {
        return Ok(());
    }
    fs::read_dir(path)?.try_for_each(|entry| sync_folders(&entry?.path()))?;
    fs::File::open(path)?.sync_all()
}
