//! What the examples share: a key/value protocol of lines, and a map that survives a power loss.
//!
//! | request | reply |
//! |---|---|
//! | `get KEY` | `value TEXT`, where the text is empty if the key has none |
//! | `set KEY TEXT`, `append KEY TEXT` | `done` |
//! | anything else | `failed WHY` |
//!
//! A server that cannot tell whether a write has taken effect replies `unknown WHY`.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::sync::Mutex;

/// The port of every server.
pub const PORT: u16 = 7000;

/// Whether the command line has this argument.
pub fn has_flag(flag: &str) -> bool {
    std::env::args().any(|argument| argument == flag)
}

/// Executes a request, given a way to read the value of a key. Returns the reply, and the key with its new value if the
/// request writes.
pub fn execute(request: &str, get: impl Fn(&str) -> String) -> (String, Option<(&str, String)>) {
    match request.split(' ').collect::<Vec<_>>()[..] {
        _ if request.contains('\n') => ("failed a request is one line".into(), None),
        ["get", key] => (format!("value {}", get(key)), None),
        ["set", key, text] => ("done".into(), Some((key, text.into()))),
        ["append", key, text] => ("done".into(), Some((key, get(key) + text))),
        _ => (format!("failed expected get, set or append, found {request:?}"), None),
    }
}

/// A map in memory, and a log of its changes in the file `log` of the working directory.
pub struct Store {
    /// Never held during a system call.
    memory: Mutex<Memory>,
    log: Mutex<File>,
}

#[derive(Default)]
struct Memory {
    values: HashMap<String, String>,
    /// The lines that the log still lacks, each `CHECKSUM KEY VALUE`.
    unlogged: String,
}

impl Store {
    /// Reads the log, and cuts off a tail that a crash has torn.
    pub fn open() -> io::Result<Store> {
        let mut log = File::options().read(true).append(true).create(true).open("log")?;
        let mut bytes = Vec::new();
        let mut memory = Memory::default();
        let mut whole = 0;
        log.read_to_end(&mut bytes)?;
        for (length, key, value) in bytes.split_inclusive(|&byte| byte == b'\n').map_while(record) {
            memory.values.insert(key.into(), value.into());
            whole += length;
        }
        log.set_len(whole as u64)?;
        // A process that was killed may have left lines, or the name of the file, in the page cache only.
        log.sync_all()?;
        File::open(".")?.sync_all()?;
        println!("recovered {whole} of {} bytes", bytes.len());
        Ok(Store { memory: Mutex::new(memory), log: Mutex::new(log) })
    }

    /// Executes a request, and waits until all that it has written or seen is durable.
    pub fn commit(&self, request: &str) -> String {
        let reply = self.apply(request);
        // After a failed write or sync nobody knows what the file holds. The next start finds out.
        if let Err(error) = self.sync() {
            eprintln!("cannot write the log: {error}");
            std::process::exit(1);
        }
        reply
    }

    /// Executes a request in memory. No client may see the reply before the next [`Store::commit`] has returned.
    pub fn apply(&self, request: &str) -> String {
        let mut memory = self.memory.lock().unwrap();
        let (reply, write) = execute(request, |key| memory.values.get(key).cloned().unwrap_or_default());
        if let Some((key, value)) = write {
            let entry = format!("{key} {value}");
            memory.unlogged += &format!("{:08x} {entry}\n", crc32fast::hash(entry.as_bytes()));
            memory.values.insert(key.into(), value);
        }
        reply
    }

    /// A group commit: one sync serves all threads that have waited for the previous one.
    fn sync(&self) -> io::Result<()> {
        let mut log = self.log.lock().unwrap();
        let lines = std::mem::take(&mut self.memory.lock().unwrap().unlogged);
        if lines.is_empty() {
            return Ok(());
        }
        log.write_all(lines.as_bytes())?;
        log.sync_data()
    }
}

/// The length, key and value of a line of the log, if it is whole.
fn record(line: &[u8]) -> Option<(usize, &str, &str)> {
    let (checksum, entry) = str::from_utf8(line).ok()?.strip_suffix('\n')?.split_once(' ')?;
    let (key, value) = entry.split_once(' ')?;
    (u32::from_str_radix(checksum, 16) == Ok(crc32fast::hash(entry.as_bytes()))).then_some((line.len(), key, value))
}
