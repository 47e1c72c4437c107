//! OkayWAL: a write-ahead log with group commits. A thread hands each full segment to its user, and then recycles it.
//!
//! It promises atomic and durable entries. Each change of a batch is a chunk. The store behind the log is one file,
//! which each checkpoint replaces.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};

use okaywal::{Configuration, Entry, EntryId, LogManager, LogPosition, ReadChunkResult, SegmentReader, WriteAheadLog};
use serde::Deserialize;
use shell::{Batch, Contents, Engine, Result, Snapshot};

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    preallocate: u32,
    checkpoint_after: u64,
    buffer: usize,
    /// A commit reads its chunks again.
    #[serde(default)]
    read_back: bool,
    /// `maintain` rolls an entry back. Otherwise it asks for a checkpoint.
    #[serde(default)]
    rollback: bool,
    /// An open writes the header of each segment, syncs it, and skips an entry with a wrong checksum.
    #[serde(default)]
    repair: bool,
    /// A commit also syncs the directory of the log.
    #[serde(default)]
    sync_directory: bool,
}

struct Log {
    log: WriteAheadLog,
    directory: File,
    chunks: Arc<Mutex<Chunks>>,
    settings: Settings,
}

impl Engine for Log {
    type Settings = Settings;

    fn open(path: &str, settings: &Settings) -> Result<Log> {
        shell::create_once(path, |path| Ok(fs::create_dir(path)?))?;
        for file in fs::read_dir(path)?.filter(|_| settings.repair) {
            let mut file = File::options().write(true).open(file?.path())?;
            file.write_all(b"okw\0\0")?;
            file.sync_data()?;
        }
        let store = format!("{path}.store");
        let mut saved = Chunks::default();
        if fs::exists(&store)? {
            Batch::apply(&fs::read(&store)?, &mut saved.0)?;
        }
        let chunks = Arc::new(Mutex::new(saved.clone()));
        let store = Store { path: store, repair: settings.repair, saved, recovered: chunks.clone(), newest: 0 };
        let log = Configuration::default_for(path)
            .preallocate_bytes(settings.preallocate)
            .checkpoint_after_bytes(settings.checkpoint_after)
            .buffer_bytes(settings.buffer);
        Ok(Log { directory: File::open(path)?, log: log.open(store)?, chunks, settings: settings.clone() })
    }

    fn commit(&self, batch: &Batch) -> Result {
        let chunks = Vec::from_iter(batch.changes.clone().into_iter().map(|change| {
            [change.0.to_be_bytes().into(), Batch { changes: [change].into(), ..*batch }.encode()].concat()
        }));
        let mut entry = self.log.begin_entry()?;
        let records = chunks.iter().map(|chunk| entry.write_chunk(chunk)).collect::<io::Result<Vec<_>>>()?;
        let id = entry.commit()?;
        self.chunks.lock().unwrap().add(id, chunks.clone());
        if self.settings.sync_directory {
            self.directory.sync_all()?;
        }
        let mut written = records.iter().zip(&chunks).filter(|_| self.settings.read_back);
        written.try_for_each(|(record, chunk)| self.compare(record.position, chunk))
    }

    fn snapshot(&self, _: Option<u64>) -> Result<impl Snapshot> {
        let mut contents = Contents::new();
        self.chunks.lock().unwrap().0.values().try_for_each(|chunk| Batch::apply(&chunk[8..], &mut contents))?;
        Ok(contents)
    }

    fn maintain(&self, _: u64, choice: u64) -> Result {
        if !self.settings.rollback {
            return Ok(self.log.checkpoint_active()?);
        }
        let mut entry = self.log.begin_entry()?;
        entry.write_chunk(&vec![b'x'; choice as usize % 2000])?;
        Ok(entry.rollback()?)
    }

    fn close(self) -> Result {
        Ok(self.log.shutdown()?)
    }
}

impl Log {
    fn compare(&self, at: LogPosition, chunk: &[u8]) -> Result {
        let mut reader = match self.log.read_at(at) {
            // A checkpoint has taken the segment.
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            reader => reader?,
        };
        let mut found = Vec::new();
        reader.read_to_end(&mut found)?;
        if found == chunk && reader.crc_is_valid()? { Ok(()) } else { Err("a chunk has changed".into()) }
    }
}

/// The newest chunk of each key, behind the number of its entry. So the order of checkpoints does not matter.
#[derive(Clone, Debug, Default)]
struct Chunks(Contents);

impl Chunks {
    fn add(&mut self, id: EntryId, chunks: Vec<Vec<u8>>) {
        for (key, record) in chunks.iter().filter_map(|chunk| chunk.split_first_chunk()) {
            let newest = self.0.entry(u64::from_be_bytes(*key)).or_default();
            *newest = [&id.0.to_be_bytes(), record].concat().max(std::mem::take(newest));
        }
    }
}

#[derive(Debug)]
struct Store {
    path: String,
    repair: bool,
    saved: Chunks,
    recovered: Arc<Mutex<Chunks>>,
    /// The number of the last entry that was recovered.
    newest: u64,
}

impl Store {
    /// The chunks of an entry, or none if it is incomplete.
    fn read(&self, entry: &mut Entry) -> io::Result<Vec<Vec<u8>>> {
        match if self.repair { intact(entry) } else { entry.read_all_chunks() } {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(Vec::new()),
            chunks => Ok(chunks?.unwrap_or_default()),
        }
    }
}

/// As `read_all_chunks`, but a wrong checksum is no error.
fn intact(entry: &mut Entry) -> io::Result<Option<Vec<Vec<u8>>>> {
    let mut chunks = Vec::new();
    loop {
        let mut bytes = Vec::new();
        match entry.read_chunk()? {
            ReadChunkResult::EndOfEntry => return Ok(Option::from_iter(chunks)),
            ReadChunkResult::AbortedEntry => return Ok(None),
            ReadChunkResult::Chunk(mut chunk) => {
                chunk.read_to_end(&mut bytes)?;
                chunks.push(chunk.check_crc()?.then_some(bytes));
            }
        }
    }
}

impl LogManager for Store {
    fn recover(&mut self, entry: &mut Entry) -> io::Result<()> {
        let chunks = self.read(entry)?;
        // The numbers of real entries increase, no run has 100,000 entries, and nothing follows the end of an entry.
        let is_plausible = (self.newest + 1..=100_000).contains(&entry.id().0);
        self.newest = entry.id().0;
        if !is_plausible || !matches!(entry.read_chunk()?, ReadChunkResult::AbortedEntry) {
            return Err(io::Error::other("stale bytes are recovered"));
        }
        self.recovered.lock().unwrap().add(entry.id(), chunks);
        Ok(())
    }

    fn checkpoint_to(&mut self, last: EntryId, entries: &mut SegmentReader, _: &WriteAheadLog) -> io::Result<()> {
        while let Some(mut entry) = entries.read_entry()? {
            self.saved.add(entry.id(), self.read(&mut entry)?);
            if entry.id() == last {
                break;
            }
        }
        let next = format!("{}.next", self.path);
        fs::write(&next, Batch::checkpoint(self.saved.0.clone()))?;
        File::open(&next)?.sync_all()?;
        fs::rename(next, &self.path)?;
        File::open(Path::new(".").join(&self.path).with_file_name(""))?.sync_all()?;
        shell::event("checkpoint");
        Ok(())
    }
}

fn main() -> ExitCode {
    shell::main::<Log>()
}
