//! heed, and LMDB below it: a copy-on-write B+ tree in a mapped file, with one writer at a time.
//!
//! It promises serializable, atomic and durable transactions, and snapshots for readers. `NO_META_SYNC` may cost the
//! last commit in a loss of power. `NO_SYNC` and `MAP_ASYNC` may then corrupt the file, so they are only for kills.

use std::ops::Range;
use std::process::ExitCode;
use std::sync::{RwLock, RwLockReadGuard};

use heed::byteorder::BigEndian;
use heed::types::{Bytes, U64};
use heed::{CommitOrAbort, CompactionOption, Env, EnvFlags, EnvOpenOptions, Error, MdbError, RoTxn, RwTxn, WithoutTls};
use serde::Deserialize;
use shell::transaction::{COUNTER, keys_of};
use shell::{Batch, Engine, Isolation, Result, Snapshot};

type Table = heed::Database<'static, U64<BigEndian>, Bytes>;

#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    /// Names of `EnvFlags`.
    flags: Vec<String>,
    /// The first size of the map, in pages. It doubles when it is full.
    pages: usize,
    /// A named database, in place of the main one.
    named: bool,
    /// Each change is a nested transaction, and an aborted one follows it. Not with `WRITE_MAP`, which has none.
    nested: bool,
    /// The file is created under another name, synced and renamed.
    create_once: bool,
}

struct Database {
    env: Env<WithoutTls>,
    table: Table,
    path: String,
    settings: Settings,
    /// Transactions take it for reading: none may be active in a resize.
    gate: RwLock<()>,
}

impl Engine for Database {
    type Settings = Settings;

    fn open(path: &str, settings: &Settings) -> Result<Self> {
        if settings.create_once {
            shell::create_once(path, |path| Ok(Database::at(path, settings)?.env.force_sync()?))?;
        }
        Database::at(path, settings)
    }

    fn commit(&self, batch: &Batch) -> Result {
        self.write(|transaction| {
            let get = |key| Ok(self.table.get(transaction, &key)?.map(<[u8]>::to_vec));
            if let Some((key, value)) = batch.count(Isolation::Serializable, get)? {
                self.table.put(transaction, &key, &value)?;
            }
            batch.changes.iter().try_for_each(|(key, value)| self.change(transaction, key, value.as_deref()))
        })?;
        let lazy = EnvFlags::NO_SYNC | EnvFlags::NO_META_SYNC | EnvFlags::MAP_ASYNC;
        if batch.sync && self.env.get_flags()? & lazy.bits() != 0 {
            let _gate = self.gate.read();
            self.env.force_sync()?;
        }
        Ok(())
    }

    fn snapshot(&self, _writer: Option<u64>) -> Result<impl Snapshot> {
        self.view()
    }

    fn maintain(&self, writer: u64, choice: u64) -> Result {
        let first = keys_of(Some(writer)).start;
        let keys = first..first + COUNTER;
        let entries = self.view()?.scan(keys.clone(), false)?;
        match choice % 3 {
            0 => self.write(|transaction| {
                self.table.delete_range(transaction, &keys)?;
                Ok(entries.iter().try_for_each(|(key, value)| self.table.put(transaction, key, value))?)
            }),
            1 => {
                let path = format!("{}.copy-{writer}", self.path);
                let gate = self.gate.read();
                let option = if choice & 8 == 0 { CompactionOption::Enabled } else { CompactionOption::Disabled };
                self.env.copy_to_path(&path, option)?;
                drop(gate);
                let copy = Database::at(&path, &self.settings)?;
                let contents = shell::Contents::from_iter(copy.view()?.scan(keys_of(None), false)?);
                shell::event("copy");
                if !contents.range(keys).eq(entries.iter().map(|(key, value)| (key, value))) {
                    return Err("a copy differs from the database".into());
                }
                shell::transaction::mismatch(&contents)
                    .map_or(Ok(()), |found| Err(format!("in a copy, {found}").into()))
            }
            _ => {
                let _gate = self.gate.read();
                self.env.clear_stale_readers()?;
                // It is aborted.
                match self.table.clear(&mut self.env.write_txn()?) {
                    Err(Error::Mdb(MdbError::MapFull)) => Ok(()),
                    result => Ok(result?),
                }
            }
        }
    }
}

impl Database {
    fn at(path: &str, settings: &Settings) -> Result<Self> {
        let mut options = EnvOpenOptions::new().read_txn_without_tls();
        options.map_size(settings.pages * 4096).max_dbs(1);
        for name in settings.flags.iter().map(String::as_str).chain(["NO_SUB_DIR"]) {
            // SAFETY: no scenario asks for `NO_LOCK`.
            unsafe { options.flags(EnvFlags::from_name(name).ok_or(format!("`{name}` is no flag of heed"))?) };
        }
        // SAFETY: only LMDB changes the file while it is open.
        let env = unsafe { options.open(path)? };
        let table = env.create_databases_and_commit(env.write_txn()?, |opener, transaction| {
            opener.create_database(transaction, settings.named.then_some("table")).map(CommitOrAbort::<_, ()>::Commit)
        });
        let table = table?.unwrap_commit();
        Ok(Database { env, table, path: path.to_owned(), settings: settings.clone(), gate: RwLock::default() })
    }

    fn view(&self) -> Result<View<'_>> {
        let _gate = self.gate.read().expect("no thread has panicked");
        Ok(View { transaction: self.env.read_txn()?, table: self.table, _gate })
    }

    /// Commits a transaction, and begins it again in a larger map if it does not fit.
    fn write(&self, fill: impl Fn(&mut RwTxn) -> Result) -> Result {
        loop {
            let gate = self.gate.read();
            let mut transaction = self.env.write_txn()?;
            match fill(&mut transaction).and_then(|()| Ok(transaction.commit()?)) {
                Err(error) if matches!(error.downcast_ref(), Some(Error::Mdb(MdbError::MapFull))) => drop(gate),
                result => return result,
            }
            let _gate = self.gate.write();
            // SAFETY: the gate keeps all transactions out.
            unsafe { self.env.resize(2 * self.env.info().map_size)? };
            shell::event("resize");
        }
    }

    fn change(&self, transaction: &mut RwTxn, key: &u64, value: Option<&[u8]>) -> Result {
        let apply = |transaction: &mut RwTxn, value| match value {
            Some(value) => self.table.put(transaction, key, value),
            None => self.table.delete(transaction, key).map(drop),
        };
        if !self.settings.nested || self.env.get_flags()? & EnvFlags::WRITE_MAP.bits() != 0 {
            return Ok(apply(transaction, value)?);
        }
        let mut kept = self.env.nested_write_txn(transaction)?;
        apply(&mut kept, value)?;
        kept.commit()?;
        Ok(apply(&mut self.env.nested_write_txn(transaction)?, Some(b"aborted"))?)
    }
}

struct View<'a> {
    transaction: RoTxn<'a, WithoutTls>,
    table: Table,
    _gate: RwLockReadGuard<'a, ()>,
}

impl Snapshot for View<'_> {
    fn scan(&mut self, keys: Range<u64>, backward: bool) -> Result<Vec<(u64, Vec<u8>)>> {
        let own = |entry: heed::Result<(u64, &[u8])>| Ok(entry.map(|(key, value)| (key, value.to_vec()))?);
        if backward {
            self.table.rev_range(&self.transaction, &keys)?.map(own).collect()
        } else {
            self.table.range(&self.transaction, &keys)?.map(own).collect()
        }
    }

    fn get(&mut self, key: u64) -> Result<Option<Vec<u8>>> {
        Ok(self.table.get(&self.transaction, &key)?.map(<[u8]>::to_vec))
    }
}

fn main() -> ExitCode {
    shell::main::<Database>()
}
