//! A file with one line of JSON for each entry.

use std::fs::{self, File};
use std::io::{self, Write};

use serde::Serialize;
use serde::de::DeserializeOwned;

pub struct Log(File);

impl Log {
    /// Replays the entries, and cuts off a last one that a power loss has torn.
    pub fn open<T: DeserializeOwned>(path: &str, mut replay: impl FnMut(T)) -> io::Result<Log> {
        let file = File::options().create(true).append(true).open(path)?;
        let mut len = 0;
        for line in fs::read(path)?.split_inclusive(|byte| *byte == b'\n') {
            let Some(Ok(entry)) = line.strip_suffix(b"\n").map(serde_json::from_slice) else { break };
            replay(entry);
            len += line.len() as u64;
        }
        file.set_len(len)?;
        // A killed process may have left its last entry, or the file's name, only in the page cache.
        file.sync_all()?;
        File::open(".")?.sync_all()?;
        Ok(Log(file))
    }

    /// Returns when the entry is durable.
    pub fn append(&mut self, entry: &impl Serialize) -> io::Result<()> {
        self.0.write_all((serde_json::to_string(entry)? + "\n").as_bytes())?;
        self.0.sync_data()
    }
}
