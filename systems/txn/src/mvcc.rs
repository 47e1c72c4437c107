//! Multi-version storage (MVCC) of the committed values: a reader sees those of its timestamp.

use std::hash::{Hash, Hasher};

use seedbed::check::transactions::{Access, Key, Value};
use seedbed::collections::Map;
use seedbed::{always, planted};
use serde::{Deserialize, Serialize};

use crate::Ts;

/// What a transaction does to one key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Change {
    /// Whether the old values go.
    replaces: bool,
    /// The new values.
    values: Vec<Value>,
}

impl Change {
    /// Adds an [`Access::Append`].
    pub fn append(&mut self, value: Value) {
        self.values.push(value);
    }

    /// Adds an [`Access::Write`].
    pub fn write(&mut self, value: Value) {
        *self = Change { replaces: true, values: vec![value] };
    }

    fn apply(&self, values: &[Value]) -> Vec<Value> {
        let old = if self.replaces { &[][..] } else { values };
        [old, &self.values].concat()
    }
}

/// What a transaction does to each key.
pub type Changes = Map<Key, Change>;

/// All keys, each with its versions in the order of their timestamps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions(Map<Key, Vec<(Ts, Vec<Value>)>>);

/// Of older versions only the number and the first timestamp count, so the cost does not grow with the history.
impl Hash for Versions {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        for (key, versions) in &self.0 {
            (key, versions.len(), versions.first().map(|(ts, _)| ts), versions.last()).hash(hasher);
        }
    }
}

impl Versions {
    /// The values of a key at a timestamp; none if it has none.
    fn at(&self, key: Key, ts: Ts) -> &[Value] {
        let versions = self.0.get(&key).map_or(&[][..], |versions| versions);
        versions.iter().rfind(|(of, _)| *of <= ts).map_or(&[], |(_, values)| values)
    }

    /// The timestamp of the newest version of a key, 0 if it has none.
    pub fn newest(&self, key: Key) -> Ts {
        self.0.get(&key).and_then(|versions| versions.last()).map_or(0, |(ts, _)| *ts)
    }

    /// The result of a read at a timestamp by a transaction with these changes. Writes return themselves.
    pub fn read(&self, access: &Access, ts: Ts, own: &Changes) -> Access {
        let values = |key: Key| match own.get(&key) {
            Some(_) if planted!("txn.own-writes-not-read") => self.at(key, ts).to_vec(),
            Some(change) => change.apply(self.at(key, ts)),
            None => self.at(key, ts).to_vec(),
        };
        match access {
            Access::List { key, .. } => Access::List { key: *key, found: Some(values(*key)) },
            Access::Read { key, .. } => Access::Read { key: *key, found: Some(values(*key).last().copied()) },
            Access::Scan { from, to, .. } => {
                let range = *from..*to.max(from);
                let committed = self.0.range(range.clone()).map(|(key, _)| *key);
                let keys = committed.chain(own.range(range).map(|(key, _)| *key));
                let found: Map<Key, Vec<Value>> =
                    keys.map(|key| (key, values(key))).filter(|(_, list)| !list.is_empty()).collect();
                Access::Scan { from: *from, to: *to, found: Some(found.into_iter().collect()) }
            }
            Access::Append { .. } | Access::Write { .. } => access.clone(),
        }
    }

    /// Adds the versions of a commit.
    pub fn install(&mut self, ts: Ts, changes: &Changes) {
        for (key, change) in changes {
            let versions = self.0.entry(*key).or_default();
            let values = change.apply(versions.last().map_or(&[], |(_, values)| values));
            versions.push((ts, values));
        }
    }

    /// Whether each key has at most one version at or before the horizon.
    pub fn is_pruned(&self, horizon: Ts) -> bool {
        self.0.values().all(|versions| versions.get(1).is_none_or(|(ts, _)| *ts > horizon))
    }

    /// Garbage-collects the versions that no reader at or after the horizon needs.
    pub fn prune(&mut self, horizon: Ts) {
        for (key, versions) in &mut self.0 {
            let mut needed = versions.iter().rposition(|(ts, _)| *ts <= horizon).unwrap_or(0);
            if planted!("txn.needed-version-forgotten") {
                needed = versions.len() - 1;
            }
            versions.drain(..needed);
            let oldest = versions.first().map_or(0, |(ts, _)| *ts);
            always!(
                needed == 0 || oldest <= horizon,
                "txn.needed-versions-stay",
                key,
                horizon,
                "the oldest remaining version of key {key}, {oldest}, is after the horizon {horizon}"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn versions() -> Versions {
        let mut versions = Versions::default();
        for (ts, key, value) in [(10, 1, 7), (20, 1, 8), (20, 3, 9)] {
            let mut change = Change::default();
            change.append(value);
            versions.install(ts, &Changes::from([(key, change)]));
        }
        versions
    }

    fn list(versions: &Versions, key: Key, ts: Ts, own: &Changes) -> Vec<Value> {
        match versions.read(&Access::List { key, found: None }, ts, own) {
            Access::List { found: Some(found), .. } => found,
            other => panic!("{other}"),
        }
    }

    #[test]
    fn a_reader_sees_the_versions_of_its_timestamp_and_its_own_writes() {
        let versions = versions();
        let none = Changes::new();
        assert_eq!([9, 10, 19, 20].map(|ts| list(&versions, 1, ts, &none).len()), [0, 1, 1, 2]);
        let mut change = Change::default();
        change.append(5);
        assert_eq!(list(&versions, 1, 10, &Changes::from([(1, change.clone())])), [7, 5]);
        change.write(6);
        let own = Changes::from([(2, change)]);
        let scan = versions.read(&Access::Scan { from: 1, to: 3, found: None }, 20, &own);
        assert_eq!(scan, Access::Scan { from: 1, to: 3, found: Some(vec![(1, vec![7, 8]), (2, vec![6])]) });
        assert_eq!(
            versions.read(&Access::Read { key: 3, found: None }, 19, &none),
            Access::Read { key: 3, found: Some(None) }
        );
    }

    #[test]
    fn the_versions_that_readers_need_stay() {
        let mut versions = versions();
        versions.prune(15);
        assert_eq!(list(&versions, 1, 15, &Changes::new()), [7]);
        assert_eq!([15, 20].map(|horizon| versions.is_pruned(horizon)), [true, false]);
        versions.prune(20);
        assert_eq!((list(&versions, 1, 20, &Changes::new()).len(), versions.newest(1)), (2, 20));
        assert_eq!(versions.0[&1].len(), 1);
    }
}
