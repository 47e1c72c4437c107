//! Finds the anomalies that a single read shows, such as a value that was aborted or never written.
//!
//! The *version order* of a list is the longest result that any read of it has returned. The field `found` of an access
//! is its result, which only committed transactions have.

use super::{Index, KeyId, Read, VersionOrder, Write};
use crate::transactions::anomaly::{Found, Phenomenon};
use crate::transactions::graph::Node;
use crate::transactions::{Access, Key, Value};

impl Index<'_> {
    /// Checks the reads of a committed transaction.
    pub(super) fn check_reads(&mut self, reader: Node) {
        let transaction = &self.history[reader as usize];
        if transaction.status.committed_at().is_none() {
            return;
        }

        // The writes that the transaction has made so far.
        let mut own: Vec<(KeyId, Value)> = Vec::new();
        for (nth, access) in transaction.accesses.iter().enumerate() {
            let later = &transaction.accesses[nth + 1..];
            if let Some((key, value)) = access.written() {
                own.push((self.id(key), value));
            }

            if let Access::Scan { from, to, found: Some(found) } = access
                && let Some(key) = stray_key(*from, *to, found)
            {
                // The explanation of this anomaly names only the key, and ignores the value.
                self.report(Phenomenon::Stray, &[reader], key, 0);
            }
            for Read { key: id, list, .. } in self.lists(access) {
                let written = own.iter().filter(|(key, _)| *key == id).map(|(_, value)| *value);
                self.check_list(reader, id, list, written.collect());
                self.check_future(reader, self.key(id), list, later);
            }
            if let Access::Read { key, found: Some(found) } = access {
                let id = self.id(*key);
                let written = own.iter().rfind(|(key, _)| *key == id).map(|(_, value)| *value);
                self.check_register(reader, id, *found, written);
                self.check_future(reader, *key, found.as_slice(), later);
            }
        }
    }

    /// Finds a read that had ended before the write of its value began. Without real-time order, no cycle shows that.
    pub(in crate::transactions) fn premature_read(&self) -> Option<Found> {
        let latest_writes: Vec<_> = (0..self.orders.len() as KeyId).map(|id| self.latest_write_by_prefix(id)).collect();
        for (reader, transaction) in self.committed() {
            let Some(ended) = transaction.status.committed_at() else { continue };

            // Of all the values in a list, it is enough to check the one whose write began last.
            for Read { key: id, list, .. } in self.lists_of(reader) {
                if self.is_in_order(id, list)
                    && !list.is_empty()
                    && let Some(write) = latest_writes[id as usize][list.len() - 1]
                    && write.first_invoked > ended
                {
                    return Some(Found::plain(Phenomenon::Premature, &[reader, write.by], self.key(id), write.value));
                }
            }

            // The read of a register has at most one value to check.
            for access in &transaction.accesses {
                if let Access::Read { key, found: Some(Some(value)) } = *access
                    && let Some(write) = self.write(self.id(key), value)
                    && write.first_invoked > ended
                {
                    return Some(Found::plain(Phenomenon::Premature, &[reader, write.by], key, value));
                }
            }
        }
        None
    }

    /// For each position in the version order of a key, the write that began last among the values up to there.
    fn latest_write_by_prefix(&self, id: KeyId) -> Vec<Option<&Write>> {
        let rank = |write: &Write| (write.first_invoked, write.by, write.value);
        let mut latest: Option<&Write> = None;
        let mut by_prefix = Vec::new();
        for value in self.orders[id as usize].values {
            if let Some(write) = self.write(id, *value)
                && latest.is_none_or(|latest| rank(write) > rank(latest))
            {
                latest = Some(write);
            }
            by_prefix.push(latest);
        }
        by_prefix
    }

    /// A transaction cannot read what it writes later.
    fn check_future(&mut self, reader: Node, key: Key, found: &[Value], later: &[Access]) {
        let mut writes = later.iter().filter_map(Access::written);
        if let Some((_, value)) = writes.find(|(written_key, value)| *written_key == key && found.contains(value)) {
            self.report(Phenomenon::FutureRead, &[reader], key, value);
        }
    }

    /// Checks the read of a list, to which the reader has itself appended the values `own`.
    fn check_list(&mut self, reader: Node, id: KeyId, list: &[Value], own: Vec<Value>) {
        let VersionOrder { values: longest, reader: longest_reader, written_prefix, .. } = self.orders[id as usize];

        // A transaction must see its own appends, at the end of the list.
        if let Some(&last_own) = own.last()
            && !list.ends_with(&own)
        {
            self.report(Phenomenon::Internal, &[reader], self.key(id), last_own);
        }

        // A list only grows, so each read must be a prefix of the longest one.
        let is_in_order = longest.starts_with(list);
        if !is_in_order {
            self.orders[id as usize].has_divergent_read = true;
            let differs = list.iter().zip(longest).find(|(a, b)| a != b).map_or(0, |(value, _)| *value);
            self.report(Phenomenon::IncompatibleOrder, &[reader, longest_reader], self.key(id), differs);
        }

        // Each value needs a writer. For the longest list, the index of the first value without one is already known.
        let unwritten = if is_in_order {
            list.get(written_prefix)
        } else {
            list.iter().find(|value| self.write(id, **value).is_none())
        };
        if let Some(value) = unwritten {
            self.report(Phenomenon::Unwritten, &[reader], self.key(id), *value);
        }

        if let Some(last) = list.last() {
            self.check_version(reader, id, *last);
        }
    }

    /// Checks the read of a register, to which the reader has itself last written `own`.
    fn check_register(&mut self, reader: Node, id: KeyId, found: Option<Value>, own: Option<Value>) {
        let key = self.key(id);
        if let Some(own) = own
            && found != Some(own)
        {
            self.report(Phenomenon::Internal, &[reader], key, own);
        }
        let Some(value) = found else { return };
        match self.write(id, value) {
            Some(_) => self.check_version(reader, id, value),
            None => self.report(Phenomenon::Unwritten, &[reader], key, value),
        }
    }

    /// A transaction may read only committed writes and its own writes.
    fn check_version(&mut self, reader: Node, id: KeyId, value: Value) {
        let Some(&Write { by, is_final, .. }) = self.write(id, value) else { return };
        if by == reader {
            return;
        }
        if !self.is_committed(by) {
            self.report(Phenomenon::AbortedRead, &[reader, by], self.key(id), value);
        } else if !is_final {
            self.report(Phenomenon::IntermediateRead, &[reader, by], self.key(id), value);
        }
    }
}

/// The first key in the result of a scan that is outside of `from..to`, or else the first that is out of order.
fn stray_key(from: Key, to: Key, found: &[(Key, Vec<Value>)]) -> Option<Key> {
    let keys = || found.iter().map(|(key, _)| *key);
    if let Some(outside) = keys().find(|key| !(from..to).contains(key)) {
        return Some(outside);
    }
    let (_, unordered) = keys().zip(keys().skip(1)).find(|(previous, key)| key <= previous)?;
    Some(unordered)
}
