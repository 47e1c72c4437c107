//! Transactions, and the contents that they leave.

use std::collections::BTreeMap;
use std::ops::Range;

use bincode::Options;
use serde::{Deserialize, Serialize};

use crate::Result;

/// Keys of a database, with their values.
pub type Contents = BTreeMap<u64, Vec<u8>>;

/// The most writers that a database has.
pub const WRITERS: u64 = 4;

/// The keys of the writer `w`, and the numbers of its transactions, begin at `w * STRIDE`.
pub const STRIDE: u64 = 10_000_000_000;

/// The commit record of transaction `n` has the key `RECORDS + n`. The other keys of its writer are smaller.
const RECORDS: u64 = 1 << 32;

/// The place of a writer's counter among its keys. A change of it is an increment: see [`Batch::count`].
pub const COUNTER: u64 = RECORDS - 1;

/// The keys of one writer, or of all.
pub fn keys_of(writer: Option<u64>) -> Range<u64> {
    writer.map_or(0..WRITERS * STRIDE, |writer| writer * STRIDE..(writer + 1) * STRIDE)
}

fn codec() -> impl Options {
    bincode::options().with_fixint_encoding()
}

/// The changes of one transaction.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Batch {
    /// The new value of each key, or none to remove the key. Keys are below 2^63, and all belong to the writer.
    pub changes: BTreeMap<u64, Option<Vec<u8>>>,
    /// Whether this commit and all earlier ones must be durable. An engine may ignore the flag and sync always.
    pub sync: bool,
    /// The thread that commits it, from 0.
    #[serde(skip)]
    pub writer: u64,
    /// Whether the transaction must also [count](Batch::count). Only the argument `counted` of the workload asks so.
    #[serde(skip)]
    pub counts: bool,
}

/// What an engine promises of concurrent transactions.
#[derive(Clone, Copy, Debug)]
pub enum Isolation {
    /// No lost update: all writers increment one key.
    Snapshot,
    /// No write skew either: each writer reads the counters of all, and writes its own.
    Serializable,
}

impl Batch {
    /// The batch as one record of a log.
    pub fn encode(&self) -> Vec<u8> {
        codec().serialize(self).expect("numbers and bytes can be encoded")
    }

    /// Applies a record from [`Batch::encode`] or [`Batch::checkpoint`].
    pub fn apply(record: &[u8], contents: &mut Contents) -> Result {
        for (key, value) in codec().deserialize::<Batch>(record)?.changes {
            match value {
                Some(value) => contents.insert(key, value),
                None => contents.remove(&key),
            };
        }
        Ok(())
    }

    /// A record that can replace all records that have led to these contents.
    pub fn checkpoint(contents: Contents) -> Vec<u8> {
        let changes = contents.into_iter().map(|(key, value)| (key, Some(value))).collect();
        Batch { changes, sync: true, writer: 0, counts: false }.encode()
    }

    /// Increments a counter that all writers share. `get` reads in the transaction, which must then also write the
    /// returned key and value. After a conflict, begin the transaction again.
    pub fn count(
        &self,
        isolation: Isolation,
        mut get: impl FnMut(u64) -> Result<Option<Vec<u8>>>,
    ) -> Result<Option<(u64, Vec<u8>)>> {
        if !self.counts {
            return Ok(None);
        }
        let (read, written) = match isolation {
            Isolation::Snapshot => (0..1, 0),
            Isolation::Serializable => (0..WRITERS, self.writer),
        };
        let values = read.map(|writer| get(writer * STRIDE + COUNTER)).collect::<Result<Vec<_>>>()?;
        Ok(Some((written * STRIDE + COUNTER, (count(values.iter().flatten()) + 1).to_string().into_bytes())))
    }
}

fn count<'a>(counters: impl Iterator<Item = &'a Vec<u8>>) -> usize {
    counters.filter_map(|value| str::from_utf8(value).ok()?.parse().ok()).max().unwrap_or(0)
}

/// A batch in short: the request of the client, and the commit record in the database.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Transaction {
    /// Later transactions of a writer have larger numbers.
    pub number: u64,
    /// The length of the new value of each key, or none to remove the key.
    pub changes: Vec<(u64, Option<u64>)>,
    /// See [`Batch::sync`].
    pub sync: bool,
}

impl Transaction {
    /// The values, and the commit record.
    pub fn batch(&self) -> Batch {
        let record = (RECORDS + self.number, Some(codec().serialize(self).expect("numbers can be encoded")));
        let values = self.values().map(|(key, length)| (key, length.map(|n| value(self.number, key, n))));
        let changes = values.chain([record]).collect();
        Batch { changes, sync: self.sync, writer: self.number / STRIDE, counts: self.counts() }
    }

    fn values(&self) -> impl Iterator<Item = (u64, Option<u64>)> {
        self.changes.iter().copied().filter(|(key, _)| key % STRIDE != COUNTER)
    }

    fn counts(&self) -> bool {
        self.values().count() < self.changes.len()
    }
}

/// The value that a transaction gives a key. Each word differs, so a stale or misdirected sector shows.
fn value(number: u64, key: u64, length: u64) -> Vec<u8> {
    let mut word = (number << 32 ^ key).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    let mut bytes = Vec::with_capacity(length as usize + 8);
    while bytes.len() < length as usize {
        word = (word ^ word >> 29).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        bytes.extend_from_slice(&word.to_be_bytes());
    }
    bytes.truncate(length as usize);
    bytes
}

/// The numbers of the transactions whose commit records are present, ascending.
pub fn numbers(contents: &Contents) -> Vec<u64> {
    contents.keys().filter(|&key| key % STRIDE >= RECORDS).map(|key| key - RECORDS).collect()
}

/// The commit records. One that cannot be read is an error with its number.
fn records(contents: &Contents) -> impl Iterator<Item = std::result::Result<Transaction, u64>> {
    numbers(contents).into_iter().map(|number| {
        let found = codec().deserialize::<Transaction>(&contents[&(RECORDS + number)]).ok();
        found.filter(|found| found.number == number).ok_or(number)
    })
}

/// The keys that have been removed at some time.
pub(crate) fn removed(contents: &Contents) -> impl Iterator<Item = u64> {
    records(contents)
        .flatten()
        .flat_map(|record| record.changes)
        .filter(|change| change.1.is_none())
        .map(|(key, _)| key)
}

/// The first disagreement between the commit records and the values.
pub fn mismatch(contents: &Contents) -> Option<String> {
    let mut expected = BTreeMap::new();
    for record in records(contents) {
        match record {
            Ok(record) => expected.extend(record.values().map(|(key, length)| (key, (record.number, length)))),
            Err(number) => return Some(format!("the commit record of transaction {number} cannot be read")),
        }
    }
    for (&key, &(number, length)) in &expected {
        if contents.get(&key) != length.map(|length| value(number, key, length)).as_ref() {
            return Some(format!("key {key} is not as transaction {number} left it"));
        }
    }
    let key = contents.keys().find(|&key| key % STRIDE < COUNTER && !expected.contains_key(key))?;
    Some(format!("key {key} has a value that no commit record mentions"))
}

/// A disagreement between the commit records of all writers and the counter.
pub(crate) fn miscount(contents: &Contents) -> Option<String> {
    let expected = records(contents).flatten().filter(Transaction::counts).count();
    let found = count((0..WRITERS).filter_map(|writer| contents.get(&(writer * STRIDE + COUNTER))));
    (found != expected).then(|| format!("{expected} transactions have incremented the counter, which is {found}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mismatch_after(damage: fn(&mut Contents) -> Option<Vec<u8>>) -> String {
        let mut contents = Contents::new();
        let first = (7, vec![(1, Some(20)), (2, Some(9)), (4, Some(1))]);
        for (number, changes) in [first, (9, vec![(2, None), (3, Some(0)), (1, None), (1, Some(20))])] {
            Batch::apply(&Transaction { number, changes, sync: true }.batch().encode(), &mut contents).unwrap();
        }
        assert_eq!((mismatch(&contents), numbers(&contents)), (None, vec![7, 9]));
        damage(&mut contents);
        mismatch(&contents).unwrap()
    }

    #[test]
    fn a_partial_transaction_is_a_mismatch() {
        assert_eq!(mismatch_after(|all| all.insert(1, value(7, 1, 20))), "key 1 is not as transaction 9 left it");
        assert_eq!(mismatch_after(|all| all.insert(2, value(7, 2, 9))), "key 2 is not as transaction 9 left it");
        assert_eq!(mismatch_after(|all| all.remove(&3)), "key 3 is not as transaction 9 left it");
        assert_eq!(
            mismatch_after(|all| all.remove(&(RECORDS + 7))),
            "key 4 has a value that no commit record mentions"
        );
        assert_eq!(
            mismatch_after(|all| all.insert(RECORDS + 9, vec![9])),
            "the commit record of transaction 9 cannot be read"
        );
    }

    #[test]
    fn two_transactions_that_read_the_same_count_are_an_anomaly() {
        for isolation in [Isolation::Snapshot, Isolation::Serializable] {
            let commit = |writer, seen: &Contents, mut contents: Contents| {
                let changes = vec![(writer * STRIDE + COUNTER, None)];
                let batch = Transaction { number: writer * STRIDE + 1, changes, sync: true }.batch();
                contents.extend(batch.count(isolation, |key| Ok(seen.get(&key).cloned())).unwrap());
                Batch::apply(&batch.encode(), &mut contents).unwrap();
                contents
            };
            let first = commit(0, &Contents::new(), Contents::new());
            let serial = commit(1, &first, first.clone());
            assert_eq!((mismatch(&serial), miscount(&serial)), (None, None));
            let concurrent = commit(1, &Contents::new(), first);
            assert_eq!(miscount(&concurrent).unwrap(), "2 transactions have incremented the counter, which is 1");
        }
    }
}
