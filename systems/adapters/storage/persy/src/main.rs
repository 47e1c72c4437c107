//! Persy, a transactional store in one file. Each value is a record of a segment, or an entry of an index.

use std::collections::BTreeMap;
use std::process::ExitCode;

use persy::{ByteVec, Config, Persy, PersyId, Transaction, ValueMode};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use storage_kit::{Batch, Contents, Engine, Result, create_once};

const FILE: &str = "/data.persy";
const VALUES: &str = "values";

/// The settings of Persy.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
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

impl Settings {
    fn write(&self, database: &Persy, batch: &Batch) -> Result<Transaction> {
        let records = if self.index { BTreeMap::new() } else { records(database)? };
        let mut write = database.begin()?;
        for (&key, value) in &batch.changes {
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

impl Engine for Settings {
    const NAME: &'static str = "persy";
    type Database = Persy;

    fn open(&self) -> Result<Persy> {
        let mut config = Config::new();
        config.change_cache_size(self.cache);
        create_once(FILE, |path| {
            Persy::create(path)?;
            let database = Persy::open(path, config.clone())?;
            let mut write = database.begin()?;
            match self.index {
                true => write.create_index::<u64, ByteVec>(VALUES, ValueMode::Replace)?,
                false => _ = write.create_segment(VALUES)?,
            }
            Ok(write.prepare()?.commit()?)
        })?;
        Ok(Persy::open(FILE, config)?)
    }

    fn commit(&self, database: &mut Persy, batch: &Batch) -> Result {
        Ok(self.write(database, batch)?.prepare()?.commit()?)
    }

    fn read(&self, database: &mut Persy) -> Result<Contents> {
        if !self.index {
            return Ok(records(database)?.into_iter().map(|(key, (_, value))| (key, value)).collect());
        }
        let entries = database.range::<u64, ByteVec, _>(VALUES, ..)?;
        entries.map(|(key, mut values)| Ok((key, values.next().ok_or("a key has no value")?.to_vec()))).collect()
    }

    fn maintain(&self, database: &mut Persy) -> Result {
        let batch = Batch { changes: [(0, Some(vec![1; 2000])), (1, None)].into(), sync: true };
        Ok(self.write(database, &batch)?.rollback()?)
    }
}

fn main() -> ExitCode {
    storage_kit::main::<Settings>()
}
