//! Finds stale reads and lost writes by real-time order alone, for single-value and multi-value stores.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::history::{Ended, Line};
use serde_json::Value;

/// The anomalous operations of a history, by their indices.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Anomalies {
    /// Reads that returned only values which an acknowledged write had replaced before the read began.
    pub stale: BTreeSet<usize>,
    /// Acknowledged writes after which the last read of the key returned only older values.
    pub lost: BTreeSet<usize>,
}

/// The invocation and acknowledgement times of a write.
#[derive(Clone, Copy)]
struct Write {
    index: usize,
    invoked: u64,
    ended: Option<u64>,
}

impl Write {
    /// Whether this write was acknowledged before the other one was invoked.
    fn is_older(&self, than: &Write) -> bool {
        self.ended.is_some_and(|ended| ended < than.invoked)
    }
}

/// A successful read.
struct Read {
    index: usize,
    invoked: u64,
    values: Vec<String>,
}

/// The operations on one key.
#[derive(Default)]
struct Key {
    /// The writes, by the value that they wrote.
    writes: BTreeMap<String, Write>,
    reads: Vec<Read>,
}

/// The key of a single-key read or write.
pub(crate) fn key(line: &Line) -> Option<String> {
    line.key.as_ref().map(text)
}

/// The value that an operation writes: its only argument besides the key, or the one that is called `value`.
fn written(line: &Line) -> Option<&Value> {
    match &line.argument {
        Value::Null | Value::Array(_) => None,
        Value::Object(fields) => fields.get("value"),
        value => Some(value),
    }
}

/// Finds the stale reads and lost writes of a history.
pub(crate) fn anomalies(history: &[Line]) -> Anomalies {
    let mut keys: BTreeMap<String, Key> = BTreeMap::new();
    for (index, line) in history.iter().enumerate() {
        let Some(key) = key(line) else { continue };
        let key = keys.entry(key).or_default();
        let ended = line.ended_ns.filter(|_| line.outcome == Some(Ended::Ok));
        if let Some(value) = written(line) {
            key.writes.insert(text(value), Write { index, invoked: line.invoked_ns, ended });
        } else if ended.is_some() {
            key.reads.push(Read { index, invoked: line.invoked_ns, values: values(&line.result) });
        }
    }
    let mut anomalies = Anomalies::default();
    for key in keys.values() {
        key.check(&mut anomalies);
    }
    anomalies
}

impl Key {
    fn check(&self, anomalies: &mut Anomalies) {
        for read in &self.reads {
            if self.writes.values().any(|write| self.has_missed(read, write)) {
                anomalies.stale.insert(read.index);
            }
        }

        let Some(last_read) = self.reads.iter().max_by_key(|read| read.invoked) else { return };
        for write in self.writes.values() {
            if self.has_missed(last_read, write) {
                anomalies.lost.insert(write.index);
            }
        }
    }

    /// Whether a read returned only values that are older than a write, although it began after that write had been
    /// acknowledged.
    fn has_missed(&self, read: &Read, write: &Write) -> bool {
        write.ended.is_some_and(|ended| ended < read.invoked) && self.is_older(&read.values, write)
    }

    /// Whether all the values are older than a write. A value without a known writer is not older.
    fn is_older(&self, values: &[String], than: &Write) -> bool {
        values.iter().all(|value| self.writes.get(value).is_some_and(|write| write.is_older(than)))
    }
}

/// The values that a read returned.
fn values(output: &Value) -> Vec<String> {
    match output {
        Value::Null => Vec::new(),
        Value::Array(all) => all.iter().flat_map(values).collect(),
        one => vec![text(one)],
    }
}

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn line(invoked_ns: u64, argument: Value, result: Value) -> Line {
        let mut line = Line::default();
        line.key = Some(json!("x"));
        line.argument = argument;
        line.result = result;
        line.outcome = Some(Ended::Ok);
        line.invoked_ns = invoked_ns;
        line.ended_ns = Some(invoked_ns + 5);
        line
    }

    #[test]
    fn what_is_older_than_an_acknowledged_write_is_stale() {
        let put = |at, value: u64| line(at, json!({ "value": value }), json!([]));
        let get = |at, found: &[u64]| line(at, Value::Null, json!(found));
        let stale = |history: &[Line]| Vec::from_iter(anomalies(history).stale);
        assert_eq!(stale(&[put(0, 1), put(10, 2), get(20, &[1]), get(30, &[2])]), [2]);
        // A read is fresh if one of its values is new, or was written concurrently.
        assert_eq!(stale(&[put(0, 1), put(10, 2), get(20, &[1, 2]), get(30, &[2])]), [0; 0]);
        assert_eq!(stale(&[put(0, 1), put(3, 2), get(20, &[1])]), [0; 0]);
        assert_eq!(stale(&[put(0, 1), get(3, &[]), get(20, &[])]), [2]);
        let mut unknown = put(10, 2);
        unknown.outcome = Some(Ended::Unknown);
        unknown.result = Value::Null;
        assert_eq!(stale(&[put(0, 1), unknown, get(20, &[1])]), [0; 0]);
        // The format of a single-value store.
        let put = |at, value: &str| line(at, json!(value), json!(value));
        let get = |at, found: &str| line(at, Value::Null, json!(found));
        assert_eq!(stale(&[put(0, "1"), put(10, "2"), get(20, "1"), get(30, "2")]), [2]);
    }

    #[test]
    fn a_write_is_lost_if_the_last_read_is_older() {
        let put = |at, value: u64| line(at, json!({ "value": value }), json!([]));
        let get = |at, found: &[u64]| line(at, Value::Null, json!(found));
        let lost = |history: &[Line]| Vec::from_iter(anomalies(history).lost);
        assert_eq!(lost(&[put(0, 1), put(10, 2), get(20, &[1])]), [1]);
        assert_eq!(lost(&[put(0, 1), put(10, 2), get(20, &[1]), get(30, &[2])]), [0; 0]);
        assert_eq!(lost(&[put(0, 1), get(20, &[])]), [0]);
    }
}
