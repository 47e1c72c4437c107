//! Transactions, and the contents that they leave.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sim::codec;

/// All keys of a database, with their values.
pub type Contents = BTreeMap<u64, Vec<u8>>;

/// The commit record of transaction `n` has the key `RECORDS + n`. Other keys are smaller.
const RECORDS: u64 = 1 << 32;

/// The changes of one transaction.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Batch {
    /// The new value of each key, or none to remove the key. Keys are below 2^63.
    pub changes: BTreeMap<u64, Option<Vec<u8>>>,
    /// Whether this commit and all earlier ones must be durable. An engine may ignore the flag and sync always.
    pub sync: bool,
}

impl Batch {
    /// The batch as one record of a log.
    pub fn encode(&self) -> Vec<u8> {
        codec::encode(self).expect("numbers and bytes can be encoded")
    }

    /// Applies a record from [`Batch::encode`].
    pub fn apply(record: &[u8], contents: &mut Contents) -> crate::Result {
        for (key, value) in codec::decode::<Batch>(record)?.changes {
            match value {
                Some(value) => contents.insert(key, value),
                None => contents.remove(&key),
            };
        }
        Ok(())
    }
}

/// A batch in short: the request of the client, and the commit record in the database.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Transaction {
    /// Later transactions have larger numbers.
    pub number: u64,
    /// The length of the new value of each key, or none to remove the key.
    pub changes: Vec<(u64, Option<u64>)>,
    pub sync: bool,
}

impl Transaction {
    pub fn batch(&self) -> Batch {
        let record = (RECORDS + self.number, Some(codec::encode(self).expect("numbers can be encoded")));
        let values = self.changes.iter().map(|&(key, length)| (key, length.map(|n| value(self.number, key, n))));
        Batch { changes: values.chain([record]).collect(), sync: self.sync }
    }
}

/// The value that a transaction gives a key. Each word differs, so a stale or misdirected sector shows.
fn value(number: u64, key: u64, length: u64) -> Vec<u8> {
    let mut word = (number << 32 | key).wrapping_mul(0x9E37_79B9_7F4A_7C15);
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
    contents.range(RECORDS..).map(|(key, _)| key - RECORDS).collect()
}

/// The first disagreement between the commit records and the values.
pub fn mismatch(contents: &Contents) -> Option<String> {
    let mut expected = BTreeMap::new();
    for (key, record) in contents.range(RECORDS..) {
        let number = key - RECORDS;
        let Some(transaction) = codec::decode::<Transaction>(record).ok().filter(|found| found.number == number) else {
            return Some(format!("the commit record of transaction {number} cannot be read"));
        };
        expected.extend(transaction.changes.into_iter().map(|(key, length)| (key, (number, length))));
    }
    for (&key, &(number, length)) in &expected {
        if contents.get(&key) != length.map(|length| value(number, key, length)).as_ref() {
            return Some(format!("key {key} is not as transaction {number} left it"));
        }
    }
    let (key, _) = contents.range(..RECORDS).find(|(key, _)| !expected.contains_key(key))?;
    Some(format!("key {key} has a value that no commit record mentions"))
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
}
