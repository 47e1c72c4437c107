//! sled: a lock-free B+ tree on a log of segments, which threads of its own write and clean.
//!
//! It promises atomic batches, serializable transactions over several trees, and that all writes before a `flush` are
//! recovered. It has no snapshots, so a writer reads only its own keys.

use std::ops::Range;
use std::process::ExitCode;

use serde::Deserialize;
use shell::{Batch, Engine, Isolation, Result, Snapshot};
use sled::transaction::{ConflictableTransactionError, Transactional, UnabortableTransactionError};
use sled::{Db, IVec, Mode, Tree};

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    /// Bytes of a segment, and of the cache.
    segment: usize,
    cache: u64,
    /// The period of the background flush, or `"0s"` for none.
    flush_every: String,
    high_throughput: bool,
    /// Commits are transactions over so many trees. With 0 they are batches on one tree, unless they count.
    trees: u64,
    /// An open waits until the threads of a closed database have released its lock.
    wait_for_lock: bool,
}

struct Database {
    db: Db,
    /// Keys go to the trees in turn.
    trees: Vec<Tree>,
    transactions: bool,
}

impl Engine for Database {
    type Settings = Settings;

    fn open(path: &str, settings: &Settings) -> Result<Self> {
        if settings.wait_for_lock
            && let Ok(file) = std::fs::File::open(format!("{path}/db"))
        {
            file.lock()?;
        }
        let flush_every = humantime::parse_duration(&settings.flush_every)?;
        let db = (sled::Config::new().path(path).segment_size(settings.segment).cache_capacity(settings.cache))
            .flush_every_ms(Some(flush_every.as_millis() as u64).filter(|&period| period > 0))
            .mode(if settings.high_throughput { Mode::HighThroughput } else { Mode::LowSpace })
            .idgen_persist_interval(2)
            .open()?;
        let trees = (0..settings.trees.max(1)).map(|tree| db.open_tree([tree as u8])).collect::<sled::Result<_>>()?;
        Ok(Database { db, trees, transactions: settings.trees > 0 })
    }

    fn commit(&self, batch: &Batch) -> Result {
        let mut batches = vec![sled::Batch::default(); self.trees.len()];
        for (&key, value) in &batch.changes {
            match value {
                Some(value) => batches[self.place(key)].insert(&key.to_be_bytes(), &value[..]),
                None => batches[self.place(key)].remove(&key.to_be_bytes()),
            }
        }
        if self.transactions || batch.counts {
            self.transact(batch, &batches)?;
        } else {
            self.trees[0].apply_batch(batches.remove(0))?;
        }
        if batch.sync {
            self.db.flush()?;
        }
        Ok(())
    }

    fn snapshot(&self, _writer: Option<u64>) -> Result<impl Snapshot> {
        Ok(self)
    }

    fn maintain(&self, writer: u64, choice: u64) -> Result {
        let name = format!("writer-{writer}");
        match choice % 4 {
            0 => _ = self.db.flush()?,
            1 => {
                self.db.open_tree(&name)?.insert(choice.to_be_bytes(), vec![7; (choice >> 8) as usize % 2000])?;
                if choice & 4 == 0 {
                    self.db.drop_tree(&name)?;
                }
            }
            2 => {
                let id = self.db.generate_id()?.to_be_bytes();
                if self.db.insert(name, &id)?.is_some_and(|earlier| earlier[..] >= id[..]) {
                    return Err("`generate_id` has gone back".into());
                }
            }
            // Writes of single keys, which do not take the lock of batches.
            _ => {
                let first = shell::transaction::keys_of(Some(writer)).start;
                for (key, value) in { self }.scan(first..first + 8, false)? {
                    let tree = &self.trees[self.place(key)];
                    let value = Some(IVec::from(value));
                    tree.compare_and_swap(key.to_be_bytes(), value.clone(), value)??;
                }
            }
        }
        Ok(())
    }
}

impl Database {
    fn place(&self, key: u64) -> usize {
        key as usize % self.trees.len()
    }

    fn transact(&self, batch: &Batch, batches: &[sled::Batch]) -> Result {
        Ok(self.trees[..].transaction(|trees| {
            let get = |key: u64| Ok(trees[self.place(key)].get(key.to_be_bytes())?.map(|value| value.to_vec()));
            let counter = batch.count(Isolation::Serializable, get);
            let unbox = |error: Box<dyn std::error::Error>| error.downcast::<UnabortableTransactionError>();
            if let Some((key, value)) = counter.map_err(|error| *unbox(error).expect("it is the error of `get`"))? {
                trees[self.place(key)].insert(&key.to_be_bytes(), value)?;
            }
            trees.iter().zip(batches).try_for_each(|(tree, batch)| tree.apply_batch(batch))?;
            Ok::<_, ConflictableTransactionError>(())
        })?)
    }
}

impl Snapshot for &Database {
    fn scan(&mut self, keys: Range<u64>, backward: bool) -> Result<Vec<(u64, Vec<u8>)>> {
        let mut entries = Vec::new();
        for tree in &self.trees {
            let mut range = tree.range(keys.start.to_be_bytes()..keys.end.to_be_bytes());
            while let Some((key, value)) = if backward { range.next_back() } else { range.next() }.transpose()? {
                entries.push((u64::from_be_bytes(key[..].try_into()?), value.to_vec()));
            }
        }
        if self.trees.len() > 1 {
            entries.sort_by_key(|&(key, _)| if backward { !key } else { key });
        }
        Ok(entries)
    }

    fn get(&mut self, key: u64) -> Result<Option<Vec<u8>>> {
        Ok(self.trees[self.place(key)].get(key.to_be_bytes())?.map(|value| value.to_vec()))
    }
}

fn main() -> ExitCode {
    shell::events_from_log(&[
        ("rolling to new segment", "rotation"),
        ("freeing segment", "collection"),
        ("root hoist from", "split"),
    ]);
    shell::main::<Database>()
}
