//! lsm-tree, the core of fjall. It has no write-ahead log, so a commit is durable after a flush of the memtable.

use std::ops::Range;
use std::process::ExitCode;
use std::sync::Arc;

use lsm_tree::compaction::Leveled;
use lsm_tree::{AbstractTree, AnyTree, Config, Guard, KvSeparationOptions, SeqNo, SequenceNumberCounter};
use serde::Deserialize;
use shell::{Batch, Engine, Result, Snapshot, create_once};

/// Small tables let a short run reach compactions of several tables.
const TABLE_BYTES: u64 = 8192;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Settings {
    /// Whether large values are in blob files.
    blobs: bool,
    /// Whether the adapter syncs the directory before each open. That avoids a bug that the book lists.
    sync_before_open: bool,
}

struct Database {
    tree: AnyTree,
    sequence: SequenceNumberCounter,
}

impl Database {
    fn at(path: &str, settings: &Settings) -> Result<Database> {
        let sequence = SequenceNumberCounter::default();
        let blobs = settings.blobs.then(|| KvSeparationOptions::default().separation_threshold(64).age_cutoff(1.0));
        let config = Config::new(path, sequence.clone(), SequenceNumberCounter::default());
        let tree = config.with_kv_separation(blobs).open()?;
        sequence.fetch_max(tree.get_highest_seqno().map_or(0, |highest| highest + 1));
        Ok(Database { tree, sequence })
    }
}

impl Engine for Database {
    type Settings = Settings;

    fn open(path: &str, settings: &Settings) -> Result<Database> {
        create_once(path, |path| Database::at(path, settings).map(drop))?;
        if settings.sync_before_open {
            std::fs::File::open(path)?.sync_all()?;
        }
        Database::at(path, settings)
    }

    fn commit(&self, batch: &Batch) -> Result {
        let Database { tree, sequence } = self;
        let number = sequence.next();
        for (key, value) in &batch.changes {
            match value {
                Some(value) => tree.insert(key.to_be_bytes(), value.as_slice(), number),
                None => tree.remove(key.to_be_bytes(), number),
            };
        }
        if batch.sync {
            tree.rotate_memtable();
            tree.flush(&tree.get_flush_lock(), number)?;
        }
        Ok(())
    }

    fn snapshot(&self, _writer: Option<u64>) -> Result<impl Snapshot> {
        Ok(self)
    }

    fn maintain(&self, _writer: u64, choice: u64) -> Result {
        let Database { tree, sequence } = self;
        if choice % 10 < 3 {
            return Ok(tree.major_compact(TABLE_BYTES, sequence.get())?);
        }
        let strategy = Leveled::default().with_l0_threshold(2).with_table_target_size(TABLE_BYTES);
        Ok(tree.compact(Arc::new(strategy), sequence.get())?)
    }
}

/// The scenarios have a single writer, so a view of the latest versions does not change while it is read.
impl Snapshot for &Database {
    fn scan(&mut self, keys: Range<u64>, backward: bool) -> Result<Vec<(u64, Vec<u8>)>> {
        let entries =
            self.tree.range(keys.start.to_be_bytes()..keys.end.to_be_bytes(), SeqNo::MAX, None).map(|entry| {
                let (key, value) = entry.into_inner()?;
                Ok((u64::from_be_bytes((*key).try_into()?), value.to_vec()))
            });
        if backward { entries.rev().collect() } else { entries.collect() }
    }

    fn get(&mut self, key: u64) -> Result<Option<Vec<u8>>> {
        Ok(self.tree.get(key.to_be_bytes(), SeqNo::MAX)?.map(|value| value.to_vec()))
    }
}

fn main() -> ExitCode {
    shell::main::<Database>()
}
