//! The replicated state.

use std::collections::BTreeMap;

use crate::codec::struct_codec;

/// A client's request to extend the string of a key. A retry has the same `client` and `number`.
#[derive(Clone, Debug)]
pub struct Append {
    pub client: u64,
    pub number: u64,
    pub key: String,
    pub suffix: String,
}
struct_codec!(Append { client, number, key, suffix });

/// A write with its position. An epoch has one primary, so no two entries have the same `epoch` and `index`.
#[derive(Clone, Debug)]
pub struct Entry {
    pub epoch: u64,
    pub index: u64,
    pub append: Append,
}
struct_codec!(Entry { epoch, index, append });

#[derive(Clone, Debug, Default)]
pub struct Store {
    /// The latest epoch that this replica has entered. It refuses the primaries of earlier ones.
    pub epoch: u64,
    /// The index of the last entry that has been applied.
    pub index: u64,
    pub values: BTreeMap<String, String>,
    /// The number of each client's last write.
    pub sessions: BTreeMap<u64, u64>,
}
struct_codec!(Store { epoch, index, values, sessions });

impl Store {
    pub fn is_next(&self, entry: &Entry) -> bool {
        entry.epoch == self.epoch && entry.index == self.index + 1
    }

    /// Returns whether this write, or a later one of its client, has been applied.
    pub fn has_seen(&self, append: &Append) -> bool {
        self.sessions.get(&append.client).is_some_and(|&last| append.number <= last)
    }

    pub fn apply(&mut self, Entry { index, append, .. }: &Entry) {
        self.index = *index;
        self.sessions.insert(append.client, append.number);
        self.values.entry(append.key.clone()).or_default().push_str(&append.suffix);
    }
}
