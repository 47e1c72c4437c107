//! Persy, a transactional store in one file. Each value is a record of a segment, or an entry of an index.

use std::collections::BTreeMap;
use std::process::ExitCode;

use persy::{ByteVec, Config, Persy, PersyId, Transaction, ValueMode};
use serde::Deserialize;
use shell::{Batch, Contents, Engine, Result, Snapshot, create_once};

const VALUES: &str = "values";

#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Settings {
    /// Whether the values are in an index. Otherwise they are records, which begin with their keys.
    index: bool,
    /// The size of the cache, in bytes.
    cache: u64,
}

impl Default for Settings {
    fn default() -> Self {
        Settings { index: false, cache: 1 << 20 }
    }
}

/// All records by key, with their addresses and values.
fn records(database: &Persy) -> Result<BTreeMap<u64, (PersyId, Vec<u8>)>> {
    let mut records = BTreeMap::new();
    for (id, record) in database.scan(VALUES)? {
        let (key, value) = record.split_first_chunk().ok_or("a record has no key")?;
        if records.insert(u64::from_be_bytes(*key), (id, value.to_vec())).is_some() {
            return Err("two records have the same key".into());
        }
    }
    Ok(records)
}

struct Store {
    database: Persy,
    /// See [`Settings::index`].
    index: bool,
}

impl Store {
    /// Begins a transaction that makes these changes.
    fn write(&self, changes: &BTreeMap<u64, Option<Vec<u8>>>) -> Result<Transaction> {
        let records = if self.index { BTreeMap::new() } else { records(&self.database)? };
        let mut write = self.database.begin()?;
        for (&key, value) in changes {
            let record = |value: &[u8]| [&key.to_be_bytes(), value].concat();
            match (value, records.get(&key)) {
                (Some(value), _) if self.index => write.put(VALUES, key, ByteVec::from(value.clone()))?,
                (None, _) if self.index => write.remove::<u64, ByteVec>(VALUES, key, None)?,
                (Some(value), Some((id, _))) => write.update(VALUES, id, &record(value))?,
                (Some(value), None) => _ = write.insert(VALUES, &record(value))?,
                (None, Some((id, _))) => write.delete(VALUES, id)?,
                (None, None) => {}
            }
        }
        Ok(write)
    }
}

impl Engine for Store {
    type Settings = Settings;

    fn open(path: &str, settings: &Settings) -> Result<Store> {
        let mut config = Config::new();
        config.change_cache_size(settings.cache);
        create_once(path, |path| {
            Persy::create(path)?;
            let database = Persy::open(path, config.clone())?;
            let mut write = database.begin()?;
            if settings.index {
                write.create_index::<u64, ByteVec>(VALUES, ValueMode::Replace)?;
            } else {
                write.create_segment(VALUES)?;
            }
            Ok(write.prepare()?.commit()?)
        })?;
        Ok(Store { database: Persy::open(path, config)?, index: settings.index })
    }

    fn commit(&self, batch: &Batch) -> Result {
        Ok(self.write(&batch.changes)?.prepare()?.commit()?)
    }

    fn snapshot(&self, _writer: Option<u64>) -> Result<impl Snapshot> {
        let mut contents = Contents::new();
        if self.index {
            for (key, mut values) in self.database.range::<u64, ByteVec, _>(VALUES, ..)? {
                contents.insert(key, values.next().ok_or("a key has no value")?.to_vec());
            }
        } else {
            contents.extend(records(&self.database)?.into_iter().map(|(key, (_, value))| (key, value)));
        }
        Ok(contents)
    }

    fn maintain(&self, _writer: u64, _choice: u64) -> Result {
        let changes = [(0, Some(vec![1; 2000])), (1, None)].into();
        Ok(self.write(&changes)?.rollback()?)
    }
}

fn main() -> ExitCode {
    shell::main::<Store>()
}
