//! Raft Engine: the entries and the keys of many Raft groups, in one log that is rewritten and recycled.
//!
//! It promises atomic batches, which are durable if the write asks for a sync. Each writer has two groups: its odd keys
//! are keys of the one, and the changes of its even keys are entries of the other. So a partial batch shows.

use std::process::ExitCode;
use std::sync::Arc;

use protobuf::well_known_types::BytesValue;
use raft_engine::internals::{EventListener, FileBlockHandle, FileId, LogQueue};
use raft_engine::{Command, Config, LogBatch, MessageExt, Version};
use serde::Deserialize;
use shell::transaction::WRITERS;
use shell::{Batch, Contents, Engine, Result, Snapshot};

#[derive(Clone, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Settings {
    /// The crate's own settings. Recycling and prefilling are off where the others do not allow them.
    config: Config,
    /// There is a second directory, for the time when the first is full.
    spill: bool,
    /// A commit calls `Engine::sync` after its write, which does not sync.
    separate_sync: bool,
    /// The directories are synced after each open.
    sync_directories: bool,
    /// The writes of `maintain` do not sync.
    lazy_chores: bool,
    /// A removal deletes its key. Otherwise it writes an empty value: all others begin with a mark.
    delete: bool,
    /// What `maintain` chooses from.
    chores: Vec<Chore>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Chore {
    /// Collects garbage.
    Purge,
    /// Appends a checkpoint, and drops the entries before it.
    Compact,
    /// Removes the group, and begins it again with a checkpoint in the same batch.
    Clean,
    /// Appends empty entries. The next write replaces them, as a new leader would.
    Conflict,
}

/// An entry is its index and a record.
struct Entries;

impl MessageExt for Entries {
    type Entry = BytesValue;

    fn index(entry: &BytesValue) -> u64 {
        entry.value.first_chunk().map_or(0, |index| u64::from_be_bytes(*index))
    }
}

fn entry(index: u64, record: &[u8]) -> BytesValue {
    BytesValue { value: [&index.to_be_bytes(), record].concat(), ..BytesValue::default() }
}

fn record(entry: &BytesValue) -> Option<&[u8]> {
    entry.value.get(8..).filter(|record| !record.is_empty())
}

/// The groups with the entries and with the keys of a writer.
fn groups(writer: u64) -> (u64, u64) {
    (2 * writer + 1, 2 * writer + 2)
}

struct Log {
    engine: raft_engine::Engine,
    settings: Settings,
}

impl Engine for Log {
    type Settings = Settings;

    fn open(path: &str, settings: &Settings) -> Result<Log> {
        let spill_dir = settings.spill.then(|| format!("{path}.spill"));
        let mut config = Config { dir: path.to_owned(), spill_dir, ..settings.config.clone() };
        config.enable_log_recycle &= config.format_version != Version::V1;
        config.prefill_for_recycle &= config.enable_log_recycle;
        let directories =
            Vec::from_iter(config.spill_dir.clone().into_iter().chain([path.into(), format!("{path}/..")]));
        let engine = raft_engine::Engine::open_with_listeners(config, vec![Arc::new(Events)])?;
        for directory in directories.iter().filter(|_| settings.sync_directories) {
            std::fs::File::open(directory)?.sync_all()?;
        }
        Ok(Log { engine, settings: settings.clone() })
    }

    fn commit(&self, batch: &Batch) -> Result {
        let (log, keys) = groups(batch.writer);
        let mut items = LogBatch::default();
        let mut rest = batch.clone();
        for (key, value) in rest.changes.extract_if(.., |key, _| key % 2 == 1) {
            match value {
                Some(value) => items.put(keys, key.to_be_bytes().into(), [b"=", &*value].concat())?,
                None if self.settings.delete => items.delete(keys, key.to_be_bytes().into()),
                None => items.put(keys, key.to_be_bytes().into(), Vec::new())?,
            }
        }
        items.add_entries::<Entries>(log, &[entry(self.next_index(log)?, &rest.encode())])?;
        self.engine.write(&mut items, batch.sync && !self.settings.separate_sync)?;
        if batch.sync && self.settings.separate_sync {
            self.engine.sync()?;
        }
        Ok(())
    }

    fn snapshot(&self, writer: Option<u64>) -> Result<impl Snapshot> {
        let mut contents = Contents::new();
        for (log, keys) in writer.map_or(0..WRITERS, |writer| writer..writer + 1).map(groups) {
            contents.extend(self.replay(log)?);
            self.engine.scan_raw_messages(keys, None, None, false, |key, value| {
                let key = key.try_into().map_or(0, u64::from_be_bytes);
                contents.extend(value.get(1..).map(|value| (key, value.to_vec())));
                true
            })?;
        }
        Ok(contents)
    }

    fn maintain(&self, writer: u64, choice: u64) -> Result {
        let (log, _) = groups(writer);
        let mut items = LogBatch::default();
        let chores = &self.settings.chores;
        let index = self.next_index(log)?;
        let checkpoint = || self.replay(log).map(|contents| [entry(index, &Batch::checkpoint(contents))]);
        match chores.get(choice as usize % chores.len().max(1)).unwrap_or(&Chore::Purge) {
            Chore::Purge => return Ok(self.engine.purge_expired_files().map(drop)?),
            Chore::Compact => {
                items.add_entries::<Entries>(log, &checkpoint()?)?;
                items.add_command(log, Command::Compact { index });
            }
            Chore::Clean => {
                items.add_command(log, Command::Clean);
                items.add_entries::<Entries>(log, &checkpoint()?)?;
            }
            Chore::Conflict => items.add_entries::<Entries>(log, &[0, 1, 2].map(|n| entry(index + n, &[])))?,
        }
        Ok(self.engine.write(&mut items, !self.settings.lazy_chores).map(drop)?)
    }
}

impl Log {
    /// The index after the last entry with a record.
    fn next_index(&self, log: u64) -> Result<u64> {
        let mut last = self.engine.last_index(log).unwrap_or(0);
        while self.engine.get_entry::<Entries>(log, last)?.is_some_and(|entry| record(&entry).is_none()) {
            last -= 1;
        }
        Ok(last + 1)
    }

    fn replay(&self, log: u64) -> Result<Contents> {
        let mut entries = Vec::new();
        let mut contents = Contents::new();
        if let Some((first, last)) = self.engine.first_index(log).zip(self.engine.last_index(log)) {
            self.engine.fetch_entries_to::<Entries>(log, first, last + 1, None, &mut entries)?;
        }
        entries.iter().filter_map(record).try_for_each(|record| Batch::apply(record, &mut contents))?;
        Ok(contents)
    }
}

struct Events;

impl EventListener for Events {
    fn on_append_log_file(&self, block: FileBlockHandle) {
        if block.id.queue == LogQueue::Rewrite {
            shell::event("rewrite");
        }
    }

    fn post_purge(&self, _: FileId) {
        shell::event("purge");
    }
}

fn main() -> ExitCode {
    shell::events_from_log(&[]);
    shell::main::<Log>()
}
