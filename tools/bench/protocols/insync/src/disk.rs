//! Durable state. The calls block, which is tolerable because a server can do nothing else until they return.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tracing::{error, warn};

use crate::codec::{Codec, frame, unframe};
use crate::store::{Entry, Store};

/// Exits after a disk error. A failed sync may have dropped data, so only recovery can tell what the file holds.
pub fn or_exit<T>(result: io::Result<T>) -> T {
    result.unwrap_or_else(|error| {
        error!(%error, "disk failure, exiting");
        std::process::exit(1)
    })
}

/// Returns the first frame of a file and the bytes after it, or `None` if there is no such file.
pub fn load<T: Codec>(path: &Path) -> io::Result<Option<(T, Vec<u8>)>> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        result => result?,
    };
    let mut rest = &bytes[..];
    let first = unframe(&mut rest).ok_or(io::ErrorKind::InvalidData)?;
    Ok(Some((first, rest.to_vec())))
}

/// Atomically replaces a file by one frame, and returns it for further writes.
pub fn replace(path: &Path, value: &impl Codec) -> io::Result<File> {
    let temporary = path.with_extension("new");
    let mut file = File::create(&temporary)?;
    file.write_all(&frame(value))?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    File::open(path.parent().ok_or(io::ErrorKind::InvalidInput)?)?.sync_all()?;
    Ok(file)
}

/// A replica's file: a snapshot, and the entries that follow it.
pub struct Journal {
    path: PathBuf,
    file: File,
}

impl Journal {
    pub fn recover(path: PathBuf) -> io::Result<(Journal, Store)> {
        let (mut store, entries) = load::<Store>(&path)?.unwrap_or_default();
        let mut rest = &entries[..];
        while !rest.is_empty() {
            let bytes = rest.len();
            let Some(entry) = unframe(&mut rest).filter(|entry| store.is_next(entry)) else {
                warn!(bytes, "discarding the torn end of the journal");
                break;
            };
            store.apply(&entry);
        }
        // A new file has no torn end, and makes durable what we may have read only from the page cache.
        let file = replace(&path, &store)?;
        Ok((Journal { path, file }, store))
    }

    pub fn checkpoint(&mut self, store: &Store) {
        self.file = or_exit(replace(&self.path, store));
    }

    pub fn append(&mut self, entry: &Entry) {
        or_exit(self.file.write_all(&frame(entry)));
    }

    pub fn sync(&mut self) {
        or_exit(self.file.sync_data());
    }
}
