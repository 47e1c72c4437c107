//! lsm-tree, the core of fjall. It has no write-ahead log, so a commit is durable after a flush of the memtable.

use std::process::ExitCode;
use std::sync::Arc;

use lsm_tree::compaction::Leveled;
use lsm_tree::{AbstractTree, AnyTree, Config, Guard, KvSeparationOptions, SeqNo, SequenceNumberCounter};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use storage_kit::sim::rand;
use storage_kit::{Batch, Contents, Engine, Result, create_once};

const DIRECTORY: &str = "/data";
/// Small tables let a short run reach compactions of several tables.
const TABLE_BYTES: u64 = 8192;

/// The settings of the tree.
#[derive(Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
struct LsmTree {
    /// Whether large values are in blob files.
    blobs: bool,
    /// Whether the adapter syncs the directory before each open. That avoids a bug of the recovery: see `FOUND.md`.
    sync_before_open: bool,
}

struct Database {
    tree: AnyTree,
    sequence: SequenceNumberCounter,
}

impl LsmTree {
    fn open_at(&self, path: &str) -> Result<Database> {
        let sequence = SequenceNumberCounter::default();
        let blobs = self.blobs.then(|| KvSeparationOptions::default().separation_threshold(64).age_cutoff(1.0));
        let config = Config::new(path, sequence.clone(), SequenceNumberCounter::default());
        let tree = config.with_kv_separation(blobs).open()?;
        sequence.fetch_max(tree.get_highest_seqno().map_or(0, |highest| highest + 1));
        Ok(Database { tree, sequence })
    }
}

impl Engine for LsmTree {
    const NAME: &'static str = "lsm_tree";
    type Database = Database;

    fn open(&self) -> Result<Database> {
        // Otherwise the names of temporary files depend on the number of the run's thread.
        fastrand::seed(rand::below(u64::MAX));
        create_once(DIRECTORY, |path| self.open_at(path).map(drop))?;
        if self.sync_before_open {
            std::fs::File::open(DIRECTORY)?.sync_all()?;
        }
        self.open_at(DIRECTORY)
    }

    fn commit(&self, Database { tree, sequence }: &mut Database, batch: &Batch) -> Result {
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

    fn read(&self, database: &mut Database) -> Result<Contents> {
        let mut contents = Contents::new();
        for entry in database.tree.iter(SeqNo::MAX, None) {
            let (key, value) = entry.into_inner()?;
            contents.insert(u64::from_be_bytes((*key).try_into()?), value.to_vec());
        }
        Ok(contents)
    }

    fn maintain(&self, Database { tree, sequence }: &mut Database) -> Result {
        if rand::chance(0.3) {
            return Ok(tree.major_compact(TABLE_BYTES, sequence.get())?);
        }
        let strategy = Leveled::default().with_l0_threshold(2).with_table_target_size(TABLE_BYTES);
        Ok(tree.compact(Arc::new(strategy), sequence.get())?)
    }
}

fn main() -> ExitCode {
    storage_kit::main::<LsmTree>()
}
