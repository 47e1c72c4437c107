//! The operations of the models that have no transactions.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::Serialize;
use serde_json::json;

use super::model::{Bank, Counter, Kafka, Kv, List, Lock, Log, Queue, Register, Set, Store};
use super::{History, Operation};

/// # Registers
///
/// ```
/// # fn test() {
/// let history = seedbed_test::History::new(seedbed_test::Model::Register);
/// history.write("k", 1).ok(());
/// history.cas("k", 1, 2).ok(true);
/// history.read("k").ok(Some(2));
/// # }
/// ```
impl History<Register> {
    /// Begins a read. The result is `None` if the register has not been written.
    pub fn read<V: Serialize>(self, key: impl Serialize) -> Operation<Option<V>> {
        Operation::on_key("read", key, ())
    }

    /// Begins a write.
    pub fn write(self, key: impl Serialize, value: impl Serialize) -> Operation<()> {
        Operation::on_key("write", key, value)
    }

    /// Begins a compare-and-set. The result is whether it found the old value.
    pub fn cas(self, key: impl Serialize, old: impl Serialize, new: impl Serialize) -> Operation<bool> {
        Operation::on_key("cas", key, (old, new))
    }
}

/// # Key/value stores without deletion
///
/// ```
/// # fn test() {
/// let history = seedbed_test::History::new(seedbed_test::Model::Kv);
/// history.put("colour", "green").ok(());
/// history.append("colour", "ish").ok(());
/// history.get("colour").ok("greenish".to_owned());
/// # }
/// ```
impl History<Kv> {
    /// Begins a read. The result is empty if the key has not been written.
    pub fn get(self, key: &str) -> Operation<String> {
        Operation::on_key("get", key, ())
    }

    /// Begins to replace the string of a key.
    pub fn put(self, key: &str, value: &str) -> Operation<()> {
        Operation::on_key("put", key, value)
    }

    /// Begins to extend the string of a key.
    pub fn append(self, key: &str, suffix: &str) -> Operation<()> {
        Operation::on_key("append", key, suffix)
    }
}

/// # Key/value stores with deletion and scans
///
/// ```
/// # fn test() {
/// let history = seedbed_test::History::new(seedbed_test::Model::Store);
/// history.cas("colour", None, "green").ok(true);
/// history.scan("a".."d").ok(vec![("colour".to_owned(), "green".to_owned())]);
/// history.delete("colour").ok(true);
/// history.get("colour").ok(None);
/// # }
/// ```
impl History<Store> {
    /// Begins a read. The result is `None` if the key is absent.
    pub fn get(self, key: &str) -> Operation<Option<String>> {
        Operation::on_key("get", key, ())
    }

    /// Begins to create or to replace the string of a key.
    pub fn put(self, key: &str, value: &str) -> Operation<()> {
        Operation::on_key("put", key, value)
    }

    /// Begins to extend the string of a key, which is created if it is absent.
    pub fn append(self, key: &str, suffix: &str) -> Operation<()> {
        Operation::on_key("append", key, suffix)
    }

    /// Begins a compare-and-set, in which `None` expects the key to be absent. The result is whether it swapped.
    pub fn cas(self, key: &str, old: Option<&str>, new: &str) -> Operation<bool> {
        Operation::on_key("cas", key, (old, new))
    }

    /// Begins a deletion. The result is whether the key was present.
    pub fn delete(self, key: &str) -> Operation<bool> {
        Operation::on_key("delete", key, ())
    }

    /// Begins to read a range of keys. The result has them in ascending order, with their strings.
    pub fn scan(self, keys: Range<&str>) -> Operation<Vec<(String, String)>> {
        Operation::on_all("scan", json!({ "from": keys.start, "to": keys.end }))
    }

    /// As `scan`, for only the first `limit` keys.
    pub fn scan_first(self, keys: Range<&str>, limit: usize) -> Operation<Vec<(String, String)>> {
        Operation::on_all("scan", json!({ "from": keys.start, "to": keys.end, "limit": limit }))
    }
}

/// # Counters
///
/// ```
/// # fn test() {
/// let history = seedbed_test::History::new(seedbed_test::Model::Counter);
/// history.add("visits", 2).ok(());
/// history.fetch_add("visits", 1).ok(2);
/// history.read("visits").ok(3);
/// # }
/// ```
impl History<Counter> {
    /// Begins a read.
    pub fn read(self, key: impl Serialize) -> Operation<i64> {
        Operation::on_key("read", key, ())
    }

    /// Begins an addition, whose amount may be negative.
    pub fn add(self, key: impl Serialize, amount: i64) -> Operation<()> {
        Operation::on_key("add", key, amount)
    }

    /// Begins an addition whose result is the previous count.
    pub fn fetch_add(self, key: impl Serialize, amount: i64) -> Operation<i64> {
        Operation::on_key("fetch-add", key, amount)
    }
}

/// # Sets
///
/// ```
/// # fn test() {
/// let history = seedbed_test::History::new(seedbed_test::Model::Set);
/// history.add("basket", "apple").ok(());
/// history.contains("basket", "pear").ok(false);
/// history.read("basket").ok(vec!["apple"]);
/// # }
/// ```
impl History<Set> {
    /// Begins to read all elements, in any order.
    pub fn read<V: Serialize>(self, key: impl Serialize) -> Operation<Vec<V>> {
        Operation::on_key("read", key, ())
    }

    /// Begins to add an element.
    pub fn add(self, key: impl Serialize, element: impl Serialize) -> Operation<()> {
        Operation::on_key("add", key, element)
    }

    /// Begins to remove an element, which may be absent.
    pub fn remove(self, key: impl Serialize, element: impl Serialize) -> Operation<()> {
        Operation::on_key("remove", key, element)
    }

    /// Begins to ask whether an element is present.
    pub fn contains(self, key: impl Serialize, element: impl Serialize) -> Operation<bool> {
        Operation::on_key("contains", key, element)
    }
}

/// # Lists
///
/// ```
/// # fn test() {
/// let history = seedbed_test::History::new(seedbed_test::Model::List);
/// history.append("steps", "stir").ok(());
/// history.insert("steps", 0, "pour").ok(());
/// history.read("steps").ok(vec!["pour", "stir"]);
/// # }
/// ```
impl History<List> {
    /// Begins to read all elements.
    pub fn read<V: Serialize>(self, key: impl Serialize) -> Operation<Vec<V>> {
        Operation::on_key("read", key, ())
    }

    /// Begins to add an element at the end.
    pub fn append(self, key: impl Serialize, element: impl Serialize) -> Operation<()> {
        Operation::on_key("append", key, element)
    }

    /// Begins to add an element before the one with an index, which counts from 0.
    pub fn insert(self, key: impl Serialize, index: usize, element: impl Serialize) -> Operation<()> {
        Operation::on_key("insert", key, (index, element))
    }

    /// Begins to remove the last element. The result is `None` if the list was empty.
    pub fn pop<V: Serialize>(self, key: impl Serialize) -> Operation<Option<V>> {
        Operation::on_key("pop", key, ())
    }
}

/// # Queues
///
/// ```
/// # fn test() {
/// let history = seedbed_test::History::new(seedbed_test::Model::Queue);
/// history.enqueue("jobs", 1).ok(());
/// history.enqueue("jobs", 2).ok(());
/// history.dequeue("jobs").ok(Some(1));
/// history.drain("jobs").ok(vec![2]);
/// # }
/// ```
impl History<Queue> {
    /// Begins to add an element.
    pub fn enqueue(self, key: impl Serialize, element: impl Serialize) -> Operation<()> {
        Operation::on_key("enqueue", key, element)
    }

    /// Begins to take the oldest element. The result is `None` if the queue was empty.
    pub fn dequeue<V: Serialize>(self, key: impl Serialize) -> Operation<Option<V>> {
        Operation::on_key("dequeue", key, ())
    }

    /// Begins to take all elements.
    pub fn drain<V: Serialize>(self, key: impl Serialize) -> Operation<Vec<V>> {
        Operation::on_key("drain", key, ())
    }

    /// Begins to acknowledge an element. In a history with acknowledgements, only these remove an element, and the
    /// model needs the level `eventual`, `ordered` or `strict`.
    pub fn ack(self, key: impl Serialize, element: impl Serialize) -> Operation<()> {
        Operation::on_key("ack", key, element)
    }
}

/// # Locks
///
/// Only the owner of a lock can release it. If anybody may, give all operations the owner `()`.
///
/// ```
/// # fn test() {
/// let history = seedbed_test::History::new(seedbed_test::Model::Lock);
/// history.acquire("printer", "a").ok(());
/// history.try_acquire("printer", "b").ok(false);
/// history.release("printer", "a").ok(true);
/// # }
/// ```
impl History<Lock> {
    /// Begins to wait for a lock.
    pub fn acquire(self, key: impl Serialize, owner: impl Serialize) -> Operation<()> {
        Operation::on_key("acquire", key, owner)
    }

    /// Begins to take a lock if it is free. The result is whether it was.
    pub fn try_acquire(self, key: impl Serialize, owner: impl Serialize) -> Operation<bool> {
        Operation::on_key("try-acquire", key, owner)
    }

    /// Begins to release a lock. The result is whether this owner held it.
    pub fn release(self, key: impl Serialize, owner: impl Serialize) -> Operation<bool> {
        Operation::on_key("release", key, owner)
    }
}

/// # Logs
///
/// ```
/// # fn test() {
/// let history = seedbed_test::History::new(seedbed_test::Model::Log);
/// history.append("ledger").ok(7);
/// history.read("ledger").ok(7);
/// # }
/// ```
impl History<Log> {
    /// Begins to add an entry. The result is its index. Indexes must grow, and may have gaps.
    pub fn append(self, key: impl Serialize) -> Operation<u64> {
        Operation::on_key("append", key, ())
    }

    /// Begins to read the index of the last entry.
    pub fn read(self, key: impl Serialize) -> Operation<u64> {
        Operation::on_key("read", key, ())
    }
}

/// # Logs with offsets
///
/// ```
/// # use std::collections::BTreeMap;
/// # fn test() {
/// let history = seedbed_test::History::new(seedbed_test::Model::Kafka);
/// history.send("orders", "apple").ok(0);
/// history.poll([("orders", 0)]).ok(BTreeMap::from([("orders".to_owned(), vec![(0, "apple")])]));
/// history.commit_offsets([("orders", 0)]).ok(());
/// # }
/// ```
impl History<Kafka> {
    /// Begins to add a message, which must be new in its log. The result is its offset.
    pub fn send(self, key: &str, message: impl Serialize) -> Operation<u64> {
        Operation::on_key("send", key, message)
    }

    /// Begins to read logs, each from an offset on. The result has their offsets and messages by key.
    pub fn poll<'a, V: Serialize>(
        self,
        offsets: impl IntoIterator<Item = (&'a str, u64)>,
    ) -> Operation<BTreeMap<String, Vec<(u64, V)>>> {
        Operation::on_all("poll", BTreeMap::from_iter(offsets))
    }

    /// Begins to commit the offsets up to which the logs have been processed.
    pub fn commit_offsets<'a>(self, offsets: impl IntoIterator<Item = (&'a str, u64)>) -> Operation<()> {
        Operation::on_all("commit-offsets", BTreeMap::from_iter(offsets))
    }

    /// Begins to read the committed offsets of some logs.
    pub fn committed_offsets(self, keys: &[&str]) -> Operation<BTreeMap<String, u64>> {
        Operation::on_all("list-committed-offsets", keys)
    }
}

/// # Banks
///
/// ```
/// # use std::collections::BTreeMap;
/// # use seedbed_test::{History, Model};
/// # fn test() {
/// let history = History::new(Model::Bank.balances([("cash", 10), ("savings", 0)]));
/// history.transfer("cash", "savings", 3).ok(());
/// history.read().ok(BTreeMap::from([("cash", 7), ("savings", 3)]));
/// # }
/// ```
impl History<Bank> {
    /// Begins to move an amount between two accounts.
    pub fn transfer<K: Serialize>(self, from: K, to: K, amount: i64) -> Operation<()> {
        Operation::on_all("transfer", json!({ "from": from, "to": to, "amount": amount }))
    }

    /// Begins to read the balances of all accounts.
    pub fn read<K: Serialize>(self) -> Operation<BTreeMap<K, i64>> {
        Operation::on_all("read", ())
    }
}
