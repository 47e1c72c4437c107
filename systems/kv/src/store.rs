//! The replicated state machine: a map with size limits.
//!
//! Logs and snapshots store the variants of commands, queries and replies by their positions, so new ones come last.

use std::collections::BTreeMap;
use std::ops::Bound;

use rsm::{At, StateMachine};
use seedbed::models::{StoreOp, StoreRet};
use seedbed::{OpError, always, planted, reachable, sometimes};
use serde::{Deserialize, Serialize};

/// The size limits of a store. They must be the same at all replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// The most bytes of one value.
    pub value: usize,
    /// The most bytes of all keys and values, plus 16 for each pair: the size of a snapshot.
    pub total: usize,
}

/// The overhead of a pair in bytes: two lengths.
pub const PAIR: usize = 16;

/// A page of keys ends once it has this many bytes, which is far below the size limit of a reply.
const PAGE_BYTES: usize = 256 << 10;

/// A write.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Sets the value of a key.
    Put(String, String),
    /// Appends to the value of a key, or sets it if the key is absent.
    Append(String, String),
    /// Compare-and-swap: the key, the expected value (`None` if absent), and the new value.
    Cas(String, Option<String>, String),
    /// Deletes a key.
    Delete(String),
}

impl Command {
    /// The command of an operation; none if the operation only reads.
    pub fn of(op: &StoreOp) -> Option<Command> {
        Some(match op.clone() {
            StoreOp::Put { key, value } => Command::Put(key, value),
            StoreOp::Append { key, value } => Command::Append(key, value),
            StoreOp::Cas { key, expected, new } => Command::Cas(key, expected, new),
            StoreOp::Delete { key } => Command::Delete(key),
            StoreOp::Get { .. } | StoreOp::Scan { .. } => return None,
        })
    }

    /// Whether `reply` is a possible reply to this command.
    pub fn is_answered_by(&self, reply: Reply) -> bool {
        match self {
            Command::Put(..) | Command::Append(..) => matches!(reply, Reply::Done | Reply::Full | Reply::TooLong),
            Command::Cas(..) => matches!(reply, Reply::Swapped(_) | Reply::Full | Reply::TooLong),
            Command::Delete(_) => matches!(reply, Reply::Deleted(_)),
        }
    }

    /// The key of the command.
    pub fn key(&self) -> &str {
        match self {
            Command::Put(key, _) | Command::Append(key, _) | Command::Cas(key, ..) | Command::Delete(key) => key,
        }
    }
}

/// The reply to a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// A put or an append has succeeded.
    Done,
    /// A compare-and-swap: whether the key had the expected value.
    Swapped(bool),
    /// A delete: whether the key was there.
    Deleted(bool),
    /// The command has no effect, because it would exceed [`Limits::total`].
    Full,
    /// The command has no effect, because it would exceed [`Limits::value`].
    TooLong,
}

impl Reply {
    /// The result of the client's operation.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] if the command was refused, and did nothing.
    pub fn result(self) -> Result<StoreRet, OpError> {
        match self {
            Reply::Done => Ok(StoreRet::Done),
            Reply::Swapped(swapped) => Ok(StoreRet::Swapped(swapped)),
            Reply::Deleted(deleted) => Ok(StoreRet::Deleted(deleted)),
            Reply::Full | Reply::TooLong => Err(OpError::Failed),
        }
    }
}

/// A read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Query {
    /// A key's value.
    Get(String),
    /// A range scan: the first key, the end (exclusive), and the most pairs to return.
    Scan(String, String, usize),
    /// One page of the keys that begin with a prefix.
    Keys {
        /// The prefix.
        prefix: String,
        /// The last key of the previous page.
        after: Option<String>,
    },
}

/// The answer to a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// The value, none if the key is not there.
    Value(Option<String>),
    /// Keys in ascending order, with their values.
    Pairs(Vec<(String, String)>),
    /// Keys in ascending order. The page after the last key is empty.
    Keys(Vec<String>),
}

/// The map.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Store {
    limits: Limits,
    map: BTreeMap<String, String>,
    /// The size of all pairs.
    bytes: usize,
    /// A hash of all pairs that does not depend on their order.
    hash: u64,
}

impl Store {
    /// An empty store.
    pub fn new(limits: Limits) -> Store {
        Store { limits, map: BTreeMap::new(), bytes: 0, hash: 0 }
    }

    /// The bytes of all pairs, as [`Limits::total`] counts them.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The pairs after `key` in ascending order; all pairs for `None`.
    pub fn pairs_after(&self, key: Option<&str>) -> impl Iterator<Item = (&str, &str)> {
        let after = key.map_or(Bound::Unbounded, Bound::Excluded);
        self.map.range::<str, _>((after, Bound::Unbounded)).map(|(key, value)| (&**key, &**value))
    }

    /// Sets a value and returns `done`, or the reply that names the limit which this would exceed.
    pub fn set(&mut self, key: String, value: String, done: Reply) -> Reply {
        let before = self.map.get(&key).map_or(0, |value| PAIR + key.len() + value.len());
        let after = self.bytes - before + PAIR + key.len() + value.len();
        if value.len() > self.limits.value || after > self.limits.total {
            self.check_size("refusing", &key);
            return if value.len() > self.limits.value { Reply::TooLong } else { Reply::Full };
        }
        self.bytes = after;
        self.hash ^= hash(&key, &value);
        if let Some(old) = self.map.get_mut(&key) {
            self.hash ^= hash(&key, old);
            *old = value;
        } else {
            self.map.insert(key.clone(), value);
        }
        self.check_size("setting", &key);
        done
    }

    fn page_of_keys(&self, prefix: &str, after: Option<&str>) -> Vec<String> {
        let start = after.map_or(Bound::Included(prefix), Bound::Excluded);
        let mut page = Vec::new();
        let mut bytes = 0;
        for (key, _) in self.map.range::<str, _>((start, Bound::Unbounded)) {
            if bytes >= PAGE_BYTES || !key.starts_with(prefix) {
                break;
            }
            bytes += PAIR + key.len();
            page.push(key.clone());
        }
        page
    }

    /// Checks the size after a change of `key`, since a wrong size has a symptom only at the limit. The sum is cheap
    /// only in a small store.
    fn check_size(&self, change: &str, key: &str) {
        if self.map.len() <= 32 {
            let sum: usize = self.map.iter().map(|(key, value)| PAIR + key.len() + value.len()).sum();
            always!(
                self.bytes == sum,
                "kv.size-is-exact",
                key,
                expected = sum,
                actual = self.bytes,
                "miscounts the bytes of the store after {change} `{key}`"
            );
        }
    }
}

fn hash(key: &str, value: &str) -> u64 {
    kit::hash::with_seed(kit::hash::of(key.as_bytes()), value.as_bytes())
}

impl StateMachine for Store {
    type Command = Command;
    type Reply = Reply;
    type Query = Query;
    type Answer = Answer;

    fn apply(&mut self, _: &At, command: Command) -> Reply {
        match command {
            Command::Put(key, value) => self.set(key, value, Reply::Done),
            Command::Append(key, value) => {
                let before = self.map.get(&key).map_or("", |before| before);
                if before.len() + value.len() > self.limits.value {
                    return Reply::TooLong;
                }
                let whole = [before, &value].concat();
                self.set(key, whole, Reply::Done)
            }
            Command::Cas(key, expected, new) => match self.map.get(&key) == expected.as_ref() {
                true => self.set(key, new, Reply::Swapped(true)),
                false => {
                    reachable!("kv: a compare-and-swap finds another value");
                    Reply::Swapped(false)
                }
            },
            Command::Delete(key) => {
                let removed = self.map.remove(&key);
                if let Some(value) = &removed {
                    self.bytes -= key.len() + value.len() + PAIR;
                    if planted!("kv.delete-keeps-overhead") {
                        self.bytes += PAIR;
                    }
                    self.hash ^= hash(&key, value);
                    self.check_size("deleting", &key);
                }
                Reply::Deleted(removed.is_some())
            }
        }
    }

    fn query(&self, query: &Query) -> Answer {
        match query {
            Query::Get(key) => Answer::Value(self.map.get(key).cloned()),
            Query::Scan(from, to, limit) => {
                let mut range = if from < to { self.map.range(from.clone()..to.clone()) } else { Default::default() };
                let pairs = range.by_ref().take(*limit).map(|(key, value)| (key.clone(), value.clone()));
                let pairs = pairs.collect();
                sometimes!(range.next().is_some(), "kv: a scan ends at its limit");
                Answer::Pairs(pairs)
            }
            Query::Keys { prefix, after } => Answer::Keys(self.page_of_keys(prefix, after.as_deref())),
        }
    }

    fn digest(&self) -> u64 {
        self.hash
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn store() -> Store {
        Store::new(Limits { value: 8, total: 2 * PAIR + 20 })
    }

    fn apply(store: &mut Store, command: Command) -> Reply {
        store.apply(&At { index: 1, now: Duration::ZERO }, command)
    }

    fn put(store: &mut Store, key: &str, value: &str) -> Reply {
        apply(store, Command::Put(key.into(), value.into()))
    }

    fn get(store: &Store, key: &str) -> Option<String> {
        match store.query(&Query::Get(key.into())) {
            Answer::Value(value) => value,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn values_are_put_extended_swapped_and_deleted() {
        let mut store = store();
        assert_eq!(put(&mut store, "a", "1"), Reply::Done);
        assert_eq!(apply(&mut store, Command::Append("a".into(), "2".into())), Reply::Done);
        assert_eq!(get(&store, "a").as_deref(), Some("12"));
        let cas = |expected: Option<&str>, new: &str| Command::Cas("a".into(), expected.map(str::to_owned), new.into());
        assert_eq!(apply(&mut store, cas(None, "x")), Reply::Swapped(false));
        assert_eq!(apply(&mut store, cas(Some("12"), "x")), Reply::Swapped(true));
        assert_eq!(apply(&mut store, Command::Delete("a".into())), Reply::Deleted(true));
        assert_eq!(apply(&mut store, Command::Delete("a".into())), Reply::Deleted(false));
        assert_eq!(apply(&mut store, cas(None, "y")), Reply::Swapped(true));
        assert_eq!(get(&store, "a").as_deref(), Some("y"));
    }

    #[test]
    fn a_scan_is_in_order_within_its_bounds() {
        let mut store = Store::new(Limits { value: 8, total: 100 });
        for key in ["c", "a", "d", "b"] {
            put(&mut store, key, "1");
        }
        let scan = |from: &str, to: &str, limit| match store.query(&Query::Scan(from.into(), to.into(), limit)) {
            Answer::Pairs(pairs) => pairs.into_iter().map(|(key, _)| key).collect::<String>(),
            other => panic!("{other:?}"),
        };
        assert_eq!(scan("a", "d", 9), "abc");
        assert_eq!(scan("b", "z", 2), "bc");
        assert_eq!(scan("d", "a", 9), "");
        assert_eq!(scan("a", "a", 9), "");
    }

    #[test]
    fn what_does_not_fit_is_refused_and_changes_nothing() {
        let mut store = store();
        assert_eq!(put(&mut store, "a", "123456789"), Reply::TooLong);
        assert_eq!(put(&mut store, "a", "12345678"), Reply::Done);
        assert_eq!(apply(&mut store, Command::Append("a".into(), "9".into())), Reply::TooLong);
        assert_eq!(put(&mut store, "b", "12345678"), Reply::Done);
        assert_eq!(store.bytes(), 2 * PAIR + 18);
        let full = store.clone();
        assert_eq!(put(&mut store, "c", "12"), Reply::Full);
        assert_eq!(store, full);
        // What takes another's place needs no room of its own.
        assert_eq!(put(&mut store, "b", "87654321"), Reply::Done);
        apply(&mut store, Command::Delete("a".into()));
        assert_eq!(put(&mut store, "c", "12"), Reply::Done);
        assert_eq!(store.bytes(), 2 * PAIR + 12);
    }

    #[test]
    fn the_digest_is_that_of_the_contents() {
        let mut one = store();
        let mut other = store();
        put(&mut one, "a", "1");
        put(&mut one, "b", "2");
        put(&mut other, "b", "1");
        put(&mut other, "b", "2");
        assert_ne!(one.digest(), other.digest());
        put(&mut other, "a", "1");
        assert_eq!(one.digest(), other.digest());
        apply(&mut one, Command::Delete("a".into()));
        apply(&mut one, Command::Delete("b".into()));
        assert_eq!(one.digest(), store().digest());
    }
}
