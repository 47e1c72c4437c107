//! Indexes the writes of a history, infers the version order of each key, and finds the anomalies that need no cycle.
//!
//! A list only grows, so the longest read of a key shows the order of its appends, which is its *version order*. For
//! example, a read of `[3, 1, 2]` shows that 3 was appended first, and any other read must return a prefix of it.
//! A transaction is identified by its index in the history, which is also its [`Node`] in the dependency graph.

mod reads;

use super::anomaly::{Found, Phenomenon};
use super::graph::Node;
use super::{Access, Key, Status, Transaction, Value};
use crate::hash::FixedMap;

/// The number of a key. Keys are numbered from 0, in the order in which the history mentions them.
pub(super) type KeyId = u32;

/// A write of a transaction.
pub(super) struct Write {
    value: Value,
    pub by: Node,
    /// Whether the transaction did not write the key again.
    is_final: bool,
    /// What the transaction wrote to the key before.
    previous: Option<Value>,
    /// Whether the value is in the order of its key.
    pub is_seen: bool,
    /// The first invocation of a transaction that writes the value, even if it aborts.
    first_invoked: u64,
}

/// The order of the appends to one key, as the longest read shows it.
#[derive(Clone, Copy, Default)]
pub(super) struct VersionOrder<'h> {
    pub values: &'h [Value],
    /// The transaction that has read `values`.
    reader: Node,
    /// The length of the prefix of `values` in which every value has a writer.
    written_prefix: usize,
    /// Whether some read is not a prefix of `values`. If none is, later checks can skip the comparison.
    has_divergent_read: bool,
    /// Whether `values` has a value twice. It is then no real order, and implies no dependency.
    pub has_duplicate: bool,
}

/// A history with the version order that its reads imply.
pub(super) struct Index<'h> {
    pub history: &'h [Transaction],
    ids: FixedMap<Key, KeyId>,
    /// All keys in order, with their numbers.
    sorted_keys: Vec<(Key, KeyId)>,
    /// All keys by their numbers.
    keys_by_id: Vec<Key>,
    /// The version order of each key, by its number.
    pub orders: Vec<VersionOrder<'h>>,
    /// The writes of each key. After [`Index::sort_writes`], they are sorted by their values.
    writes: Vec<Vec<Write>>,
    /// Whether each transaction is committed, or is inferred to be from reads.
    committed: Vec<bool>,
    /// Whether some access is to a register.
    pub has_registers: bool,
    /// Two transactions that did not abort, and wrote the same value to one key.
    pub ambiguous: Option<[usize; 2]>,
    /// The anomalies that were found, at most one of each kind.
    pub anomalies: Vec<Found>,
}

/// A read of a key's list.
pub(super) struct Read<'a> {
    pub key: KeyId,
    pub list: &'a [Value],
    /// Whether a scan did not find the key.
    pub is_missing: bool,
}

impl<'h> Index<'h> {
    pub(super) fn new(history: &'h [Transaction]) -> Index<'h> {
        let mut index = Index {
            history,
            ids: FixedMap::default(),
            sorted_keys: Vec::new(),
            keys_by_id: Vec::new(),
            orders: Vec::new(),
            writes: Vec::new(),
            committed: history.iter().map(|t| t.status.committed_at().is_some()).collect(),
            has_registers: false,
            ambiguous: None,
            anomalies: Vec::new(),
        };

        // Collect the writes, so that the later stages can look up the writer of a value.
        index.index_accesses();
        index.sort_writes();

        // Find the version orders. Each value that was read also shows that its writer has committed.
        index.find_orders();
        for (key, id) in index.sorted_keys.clone() {
            index.check_version_order(key, id);
            index.check_dirty_updates(key, id);
        }
        if index.has_registers {
            index.find_committed_by_registers();
        }

        // Reads can be checked only now that it is known which transactions have committed.
        for reader in 0..history.len() as Node {
            index.check_reads(reader);
        }
        index
    }

    /// The transactions that are committed, in the order of the history.
    pub(super) fn committed(&self) -> impl Iterator<Item = (Node, &'h Transaction)> {
        (0..).zip(self.history).filter(|(node, _)| self.is_committed(*node))
    }

    pub(super) fn is_committed(&self, node: Node) -> bool {
        self.committed[node as usize]
    }

    pub(super) fn id(&self, key: Key) -> KeyId {
        self.ids[&key]
    }

    /// The write of a value, if any.
    pub(super) fn write(&self, key: KeyId, value: Value) -> Option<&Write> {
        let writes = &self.writes[key as usize];
        let position = writes.binary_search_by_key(&value, |write| write.value).ok()?;
        Some(&writes[position])
    }

    /// The committed writes to a key whose order no list shows, as values with their writers, in ascending order. Only
    /// the last write of each transaction counts.
    pub(super) fn unordered_writes(&self, key: KeyId) -> impl Iterator<Item = (Value, Node)> {
        let is_unordered = |write: &Write| write.is_final && !write.is_seen && self.is_committed(write.by);
        self.writes[key as usize].iter().filter(move |write| is_unordered(write)).map(|write| (write.value, write.by))
    }

    /// Whether a list that a committed transaction has read is in the order of its key.
    pub(super) fn is_in_order(&self, key: KeyId, list: &[Value]) -> bool {
        let order = &self.orders[key as usize];
        !order.has_divergent_read || order.values.starts_with(list)
    }

    /// The first committed writer in the version order of a key, after its first `length` values.
    pub(super) fn next_writer(&self, key: KeyId, length: usize) -> Option<Node> {
        let later = self.orders[key as usize].values.get(length..)?;
        later.iter().find_map(|value| self.committed_writer(key, *value))
    }

    /// The lists that an access has read, including the empty lists of keys that a scan did not find.
    pub(super) fn lists<'a>(&self, access: &'a Access) -> Vec<Read<'a>> {
        let mut reads = Vec::new();
        match access {
            Access::List { key, found: Some(list) } => reads.push(Read { key: self.id(*key), list, is_missing: false }),
            Access::Scan { from, to, found: Some(found) } => {
                // Walk through all known keys of the range, in step with the scan's result, which is sorted too.
                let mut found = found.iter().peekable();
                let first = self.sorted_keys.partition_point(|(key, _)| key < from);
                for (key, id) in self.sorted_keys[first..].iter().take_while(|(key, _)| key < to) {
                    let list = found.next_if(|(found_key, _)| found_key == key).map(|(_, list)| &list[..]);
                    reads.push(Read { key: *id, list: list.unwrap_or_default(), is_missing: list.is_none() });
                }
            }
            _ => {}
        }
        reads
    }

    /// The lists that a transaction has read.
    pub(super) fn lists_of(&self, node: Node) -> impl Iterator<Item = Read<'h>> {
        self.transaction(node).accesses.iter().flat_map(|access| self.lists(access))
    }

    pub(super) fn transaction(&self, node: Node) -> &'h Transaction {
        &self.history[node as usize]
    }

    /// The writer of a value, if it has committed.
    pub(super) fn committed_writer(&self, key: KeyId, value: Value) -> Option<Node> {
        self.write(key, value).map(|write| write.by).filter(|by| self.is_committed(*by))
    }

    /// Numbers the keys and indexes the writes.
    fn index_accesses(&mut self) {
        for (by, transaction) in (0..).zip(self.history) {
            for access in &transaction.accesses {
                self.has_registers |= matches!(access, Access::Read { .. } | Access::Write { .. });
                match access {
                    Access::Scan { found, .. } => {
                        for (key, _) in found.iter().flatten() {
                            self.add_key(*key);
                        }
                    }
                    Access::List { key, .. } | Access::Read { key, .. } => {
                        self.add_key(*key);
                    }
                    Access::Append { key, value } | Access::Write { key, value } => self.add_write(by, *key, *value),
                }
            }
        }
        self.sorted_keys = (0..).zip(&self.keys_by_id).map(|(id, key)| (*key, id)).collect();
        self.sorted_keys.sort_unstable();
    }

    fn add_write(&mut self, by: Node, key: Key, value: Value) {
        let first_invoked = self.transaction(by).invoked;
        let id = self.add_key(key);
        let writes = &mut self.writes[id as usize];

        // The writes are not sorted yet, so an earlier write of the same transaction is the last one.
        let mut previous = None;
        if let Some(last) = writes.last_mut()
            && last.by == by
        {
            last.is_final = false;
            previous = Some(last.value);
        }
        writes.push(Write { value, by, is_final: true, previous, is_seen: false, first_invoked });
    }

    /// The number of a key, which is the next one if the key is new.
    fn add_key(&mut self, key: Key) -> KeyId {
        *self.ids.entry(key).or_insert_with(|| {
            self.keys_by_id.push(key);
            self.writes.push(Vec::new());
            self.keys_by_id.len() as KeyId - 1
        })
    }

    /// Sorts the writes of each key, and keeps one for each value.
    ///
    /// A value may be written again after an abort. Reads of it then refer to the write that did not abort.
    fn sort_writes(&mut self) {
        let is_aborted = |write: &Write| self.history[write.by as usize].status == Status::Aborted;
        for writes in &mut self.writes {
            // Among equal values, aborted writes sort last, and `dedup_by` keeps the first write.
            writes.sort_by_key(|write| (write.value, is_aborted(write)));
            writes.dedup_by(|next, kept| {
                if next.value != kept.value {
                    return false;
                }
                if !is_aborted(next) && self.ambiguous.is_none() {
                    self.ambiguous = Some([kept.by as usize, next.by as usize]);
                }
                kept.first_invoked = kept.first_invoked.min(next.first_invoked);
                true
            });
        }
    }

    /// Finds the longest list that was read of each key.
    fn find_orders(&mut self) {
        let mut orders = vec![VersionOrder::default(); self.keys_by_id.len()];
        for (reader, _) in self.committed() {
            for read in self.lists_of(reader) {
                let order = &mut orders[read.key as usize];
                if read.list.len() > order.values.len() {
                    order.values = read.list;
                    order.reader = reader;
                }
            }
        }
        self.orders = orders;
    }

    /// Marks the writes in the version order of a key as seen, and reports those that are repeated or out of order.
    fn check_version_order(&mut self, key: Key, id: KeyId) {
        let VersionOrder { values, reader, .. } = self.orders[id as usize];
        let written = values.iter().take_while(|value| self.write(id, **value).is_some()).count();
        self.orders[id as usize].written_prefix = written;

        for value in values {
            let writes = &mut self.writes[id as usize];
            let Ok(position) = writes.binary_search_by_key(value, |write| write.value) else { continue };
            let Write { by, previous, is_seen: is_repeated, .. } = writes[position];
            writes[position].is_seen = true;
            self.infer_commit(by);

            if is_repeated {
                self.orders[id as usize].has_duplicate = true;
                self.report(Phenomenon::Duplicate, &[reader], key, *value);
            }
            // The previous append of the same transaction must have come earlier in the list.
            if let Some(previous) = previous
                && self.is_committed(by)
                && self.write(id, previous).is_some_and(|write| !write.is_seen)
            {
                self.report(Phenomenon::Reordered, &[reader, by], key, previous);
            }
        }
    }

    /// Notes that a write of a transaction was read. If its outcome is unknown, the transaction must have committed.
    fn infer_commit(&mut self, writer: Node) {
        if self.transaction(writer).status == Status::Unknown {
            self.committed[writer as usize] = true;
        }
    }

    /// Infers the commits of the transactions whose writes to registers were read.
    fn find_committed_by_registers(&mut self) {
        for transaction in self.history.iter().filter(|t| t.status.committed_at().is_some()) {
            for access in &transaction.accesses {
                if let Access::Read { key, found: Some(Some(value)) } = access
                    && let Some(by) = self.write(self.ids[key], *value).map(|write| write.by)
                {
                    self.infer_commit(by);
                }
            }
        }
    }

    /// Checks that no committed append follows an aborted one.
    fn check_dirty_updates(&mut self, key: Key, id: KeyId) {
        let values = self.orders[id as usize].values;
        let mut first_aborted = None;
        for &value in values {
            let Some(&Write { by, .. }) = self.write(id, value) else { continue };
            if !self.is_committed(by) {
                first_aborted.get_or_insert(by);
            } else if let Some(aborted) = first_aborted {
                self.report(Phenomenon::DirtyUpdate, &[by, aborted], key, value);
                return;
            }
        }
    }

    /// The key with that number.
    pub(super) fn key(&self, id: KeyId) -> Key {
        self.keys_by_id[id as usize]
    }

    /// Adds an anomaly, unless one of its kind is known.
    fn report(&mut self, phenomenon: Phenomenon, transactions: &[Node], key: Key, value: Value) {
        if self.anomalies.iter().all(|found| found.phenomenon != phenomenon) {
            self.anomalies.push(Found::plain(phenomenon, transactions, key, value));
        }
    }
}
