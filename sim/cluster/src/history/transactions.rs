//! The operations of the models with transactions, in Elle's format: a list of steps such as `["r", "k", null]`.
//!
//! The invocation has all steps, so that the writes of a transaction are known even if its client dies. The completion
//! repeats them, with the results in place of the nulls.

use std::ops::Range;

use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::model::{ListAppend, MultiRegister, RwRegister};
use super::{History, Operation};

const READ: &str = "r";
const SCAN: &str = "scan";

/// A step of a transaction on registers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RegisterStep<K, V> {
    /// Reads the register with a key.
    Read(K),
    /// Writes a value to the register with a key.
    Write(K, V),
}

/// A step of a transaction on lists.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ListStep<K, V> {
    /// Reads the list with a key.
    Read(K),
    /// Adds an element to the list with a key.
    Append(K, V),
    /// Reads the lists in a range of keys. All keys of the history must then be unsigned integers.
    Scan(Range<K>),
}

/// What a [`ListStep`] has read.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ListResult<K, V> {
    /// The elements of one list.
    Read(Vec<V>),
    /// The keys and the elements of the lists in the range that are not empty.
    Scan(Vec<(K, Vec<V>)>),
}

impl<K: Serialize, V: Serialize> Serialize for ListResult<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            ListResult::Read(elements) => elements.serialize(serializer),
            ListResult::Scan(lists) => lists.serialize(serializer),
        }
    }
}

/// # Transactions on registers
///
/// ```
/// # use seedbed_test::{History, Model};
/// use seedbed_test::model::RegisterStep::{Read, Write};
///
/// # fn test() {
/// let history = History::new(Model::RwRegister);
/// history.txn(&[Write("x", 1), Read("x"), Read("y")]).ok(vec![Some(1), None]);
/// # }
/// ```
impl History<RwRegister> {
    /// Begins a transaction. The result has one value for each read, which is `None` for an unwritten register.
    pub fn txn<K: Serialize, V: Serialize>(self, steps: &[RegisterStep<K, V>]) -> Operation<Vec<Option<V>>> {
        on_registers(steps)
    }
}

/// # Atomic operations on several registers
impl History<MultiRegister> {
    /// Begins an operation. Its steps and its result are those of a [transaction](#transactions-on-registers).
    pub fn txn<K: Serialize, V: Serialize>(self, steps: &[RegisterStep<K, V>]) -> Operation<Vec<Option<V>>> {
        on_registers(steps)
    }
}

/// # Transactions on lists
///
/// ```
/// # use seedbed_test::{History, Model};
/// use seedbed_test::model::{ListResult, ListStep};
///
/// # fn test() {
/// let history = History::new(Model::ListAppend);
/// history.txn(&[ListStep::Append("x", 1), ListStep::Read("x")]).ok(vec![ListResult::Read(vec![1])]);
/// # }
/// ```
impl History<ListAppend> {
    /// Begins a transaction. The result has one entry for each read and each scan.
    pub fn txn<K: Serialize, V: Serialize>(self, steps: &[ListStep<K, V>]) -> Operation<Vec<ListResult<K, V>>> {
        begin(steps.iter().map(|step| match step {
            ListStep::Read(key) => json!([READ, key, null]),
            ListStep::Append(key, element) => json!(["append", key, element]),
            ListStep::Scan(keys) => json!([SCAN, [keys.start, keys.end], null]),
        }))
    }
}

fn on_registers<K: Serialize, V: Serialize>(steps: &[RegisterStep<K, V>]) -> Operation<Vec<Option<V>>> {
    begin(steps.iter().map(|step| match step {
        RegisterStep::Read(key) => json!([READ, key, null]),
        RegisterStep::Write(key, value) => json!(["w", key, value]),
    }))
}

fn begin<R: Serialize>(steps: impl Iterator<Item = Value>) -> Operation<Vec<R>> {
    Operation::begin(json!({ "f": "txn", "value": Value::from_iter(steps) }), fill_in_reads)
}

fn fill_in_reads(steps: &mut Value, results: Value) -> Result<(), String> {
    let Value::Array(results) = results else { unreachable!("the result of a transaction is a vector") };
    let steps = steps.as_array_mut().expect("a transaction is a list of steps");
    let reads = Vec::from_iter(steps.iter_mut().filter(|step| step[0] == READ || step[0] == SCAN));
    if reads.len() != results.len() {
        return Err(format!("expected {} results, one for each read, found {}", reads.len(), results.len()));
    }
    for (read, result) in reads.into_iter().zip(results) {
        read[2] = result;
    }
    Ok(())
}
