//! Checks the isolation of recorded transactions.
//!
//! A transaction reads and writes several keys, and commits or aborts as a whole. An isolation [`Level`] specifies
//! which interleavings of concurrent transactions are allowed. [`check`] infers the dependencies between transactions
//! from the values that they read, and reports the [anomalies](Anomaly) that no allowed order can explain (Adya, "Weak
//! Consistency", 1999; Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from Experimental Observations", VLDB
//! 2020).
//!
//! # What the checker can see
//!
//! Each written value must be unique for its key, except in aborted transactions, so that a read identifies the
//! transaction on which it depends. A key holds either a list or a register.
//!
//! - A read of a *list* ([`Access::Append`], [`Access::List`], [`Access::Scan`]) also reveals the version order up to
//!   its last value. Values that no committed transaction has read are ordered after all values that were read.
//! - A read of a *register* ([`Access::Write`], [`Access::Read`]) reveals one version, but nothing about the order.
//!
//! If the reads do not determine the version order, the checker searches for an order that the level allows. Each level
//! is therefore decided exactly: either it [holds](Report::holds), or there is an [anomaly](Report::worst). A level
//! remains undecided only in these four cases:
//!
//! - The search exhausted its budget. No search is needed for lists that are all read at the end.
//! - No transaction committed, so nothing was checked.
//! - The values are [not unique](Report::ambiguous).
//! - The level is read uncommitted, and the reads of a list contradict each other, so they do not reveal a version
//!   order.
//!
//! # Steps
//!
//! 1. The longest read of each key determines its version order (`index`). A read that fits no order is itself an
//!    anomaly.
//! 2. A direct serialization graph is built from the committed transactions (`graph`, `depend`), in time and space
//!    linear in the size of the history.
//! 3. Each level forbids cycles of a certain form (`cycles`). These are found through strongly connected components,
//!    and a short cycle is chosen for the explanation.
//! 4. For each level that has no such cycle, the version order is completed (`search`, `dag`).
//!
//! ```
//! use seedbed_check::transactions::{Access, Isolation, Order, Status, Transaction, check};
//!
//! let append = |key, value| Access::Append { key, value };
//! let list = |key, found: &[u64]| Access::List { key, found: Some(found.to_vec()) };
//! let committed = |process, invoked, at, all| Transaction::new(process, invoked, all, Status::Committed { at });
//! // Write skew: each of two transactions reads the key that the other one writes.
//! let history = [
//!     committed(1, 0, 10, vec![list(1, &[]), append(2, 7)]),
//!     committed(2, 0, 10, vec![list(2, &[]), append(1, 8)]),
//!     committed(3, 20, 30, vec![list(1, &[8]), list(2, &[7])]),
//! ];
//! let report = check(&history, 1_000);
//! assert!(report.holds(Isolation::SnapshotIsolation.with(Order::RealTime)));
//! assert!(!report.holds(Isolation::Serializable.with(Order::Any)));
//! assert_eq!(report.anomalies[0].name(), "G2-item");
//! ```

mod anomaly;
mod cycles;
mod dag;
mod depend;
mod explain;
mod graph;
mod index;
mod level;
mod missed;
mod pairs;
#[cfg(test)]
pub(crate) mod reference;
mod search;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::fmt::{self, Debug, Display};

use serde::{Deserialize, Serialize};

pub(crate) use self::explain::Notation;
use crate::violation::{Printer, seconds};
use crate::{Details, Violation, Violations};

pub use anomaly::Anomaly;

pub use crate::violation::{Cycle, Involved};
pub use level::{Isolation, Level, Order};

/// A key.
pub type Key = u64;

/// A cycle can be as long as the history, and its violation names at most this many of its writes.
const MAX_NAMED_WRITES: usize = 100;
/// A value, unique among those that are written to its key.
pub type Value = u64;

/// A read or write within a transaction, which Elle calls a micro-operation. The result of a read is `None` if it is
/// unknown.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(clippy::exhaustive_enums, reason = "a system must implement every operation")]
pub enum Access {
    /// Appends a value to the list of a key.
    Append {
        /// The key of the list.
        key: Key,
        /// The new last value.
        value: Value,
    },
    /// Reads the list of a key. Lists are initially empty.
    List {
        /// The key of the list.
        key: Key,
        /// All values, oldest first.
        found: Option<Vec<Value>>,
    },
    /// Reads all non-empty lists in a range of keys.
    Scan {
        /// The first key of the range.
        from: Key,
        /// The first key after the range.
        to: Key,
        /// The keys in order, each with its non-empty list.
        found: Option<Vec<(Key, Vec<Value>)>>,
    },
    /// Replaces the value of a register.
    Write {
        /// The key of the register.
        key: Key,
        /// The new value.
        value: Value,
    },
    /// Reads a register. Registers initially have no value.
    Read {
        /// The key of the register.
        key: Key,
        /// The value.
        found: Option<Option<Value>>,
    },
}

impl Access {
    /// The key and the value, if it writes.
    fn written(&self) -> Option<(Key, Value)> {
        match *self {
            Access::Append { key, value } | Access::Write { key, value } => Some((key, value)),
            Access::List { .. } | Access::Scan { .. } | Access::Read { .. } => None,
        }
    }

    /// The access without its result.
    fn as_invoked(&self) -> Access {
        match *self {
            Access::List { key, .. } => Access::List { key, found: None },
            Access::Scan { from, to, .. } => Access::Scan { from, to, found: None },
            Access::Read { key, .. } => Access::Read { key, found: None },
            Access::Append { .. } | Access::Write { .. } => self.clone(),
        }
    }
}

/// Jepsen's notation, with strings for keywords: `["append", 3, 1]`, `["r", 3, [1, 2]]`, `["w", 4, 5]`.
impl Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut list = f.debug_list();
        match self {
            Access::Append { key, value } => list.entry(&"append").entry(key).entry(value),
            Access::Write { key, value } => list.entry(&"w").entry(key).entry(value),
            Access::List { key, found } => list.entry(&"r").entry(key).entry(found),
            Access::Read { key, found } => list.entry(&"r").entry(key).entry(found),
            Access::Scan { from, to, found } => list.entry(&"scan").entry(&[from, to]).entry(found),
        };
        list.finish()
    }
}

impl Display for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Notation::DECIMAL.access(self))
    }
}

/// A transaction of a history.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Transaction {
    /// The executing process. A process executes one transaction at a time.
    pub process: u32,
    /// The time of the invocation, in nanoseconds.
    pub invoked: u64,
    /// The reads and writes, in order. Their results are used only if the status is [`Status::Committed`].
    pub accesses: Vec<Access>,
    /// The outcome.
    pub status: Status,
}

impl Transaction {
    /// A transaction that a process invoked at a time in nanoseconds.
    pub fn new(process: u32, invoked: u64, accesses: Vec<Access>, status: Status) -> Transaction {
        Transaction { process, invoked, accesses, status }
    }

    /// The key and the value of each write, in order.
    fn writes(&self) -> impl DoubleEndedIterator<Item = (Key, Value)> {
        self.accesses.iter().filter_map(Access::written)
    }
}

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(clippy::exhaustive_enums, reason = "a transaction has no fourth outcome")]
pub enum Status {
    /// The transaction committed.
    Committed {
        /// The time of the completion, in nanoseconds.
        at: u64,
    },
    /// The transaction aborted, and its writes have no effect.
    Aborted,
    /// The outcome is unknown. The transaction is treated as committed if a committed transaction has read one of its
    /// writes. It may take effect at any time after its invocation, even after later transactions of the same process.
    Unknown,
}

impl Status {
    /// The time of the commit, if the transaction is known to have committed.
    fn committed_at(self) -> Option<u64> {
        if let Status::Committed { at } = self { Some(at) } else { None }
    }
}

/// The result of [`check`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The anomalies. For each kind of order, the most severe anomaly comes first.
    pub anomalies: Vec<Anomaly>,
    /// The indexes of two transactions that wrote the same value to the same key and did not abort. The indexes are
    /// equal if one transaction wrote the value twice. Such a history cannot be checked, so it has no anomalies and no
    /// level holds.
    pub ambiguous: Option<[usize; 2]>,
    /// The levels for which a version order is known.
    witnessed: Vec<Level>,
}

impl Report {
    /// Returns whether the history is proven to satisfy the level. If this is false and [`Report::worst`] returns
    /// `None`, no violation was found, but one may exist.
    pub fn holds(&self, level: Level) -> bool {
        self.worst(level).is_none() && self.witnessed.iter().any(|witnessed| witnessed.implies(level))
    }

    /// Returns the most severe anomaly that the level forbids.
    pub fn worst(&self, level: Level) -> Option<&Anomaly> {
        self.anomalies.iter().find(|anomaly| anomaly.is_forbidden_by(level))
    }

    /// Returns a violation for each kind of anomaly that the level forbids. The explanations call the level `name`.
    ///
    /// The [worst](Report::worst) anomaly comes first, so no violation has an earlier time than it. A milder cycle
    /// is reported beside a more severe one only if none of its transactions is on a severe cycle.
    pub fn violations(&self, level: Level, name: &str) -> Violations {
        let mention = |violation: Violation, key: Key, value: Value| violation.with("key", &key).with("value", &value);
        self.violations_where(&|anomaly| anomaly.is_forbidden_by(level), name, &mention)
    }

    /// As [`Report::violations`], for a level that is defined by the anomalies which it forbids.
    /// `mention` adds a key and a value that a violation is about.
    pub(crate) fn violations_where(
        &self,
        is_forbidden: &dyn Fn(&Anomaly) -> bool,
        name: &str,
        mention: &dyn Fn(Violation, Key, Value) -> Violation,
    ) -> Violations {
        let forbidden = || self.anomalies.iter().filter(|anomaly| is_forbidden(anomaly));
        let first = forbidden().next().map_or(0, |worst| worst.at);
        let violation = |anomaly: &Anomaly| {
            let text = format!("the transactions are not {name}\n{}", anomaly.explanation);
            let details = Some(Box::new(Details::Cycle(anomaly.cycle.clone())));
            let mut violation = Violation::about(anomaly.name(), text).at(anomaly.at.max(first));
            for (key, value) in anomaly.writes.iter().take(MAX_NAMED_WRITES) {
                violation = mention(violation, *key, *value);
            }
            Violation { details, ..violation }
        };
        forbidden().map(violation).collect()
    }
}

/// Finds the anomalies in a history. For each violated level, the report contains at least one anomaly that the level
/// forbids.
///
/// Apart from two searches, the check takes time and space linear in the size of the history. The search for a version
/// order may take `budget` steps for each level, after which the level is undecided. The search for a *short* cycle to
/// explain may take `budget` steps for each kind of cycle, after which a possibly long cycle is reported instead.
pub fn check(history: &[Transaction], budget: u64) -> Report {
    check_named(history, &|process| format!("process {process}"), budget)
}

/// Like [`check`], but takes a function that provides the name of each process for explanations.
pub fn check_named(history: &[Transaction], name: &dyn Fn(u32) -> String, budget: u64) -> Report {
    check_with(history, Printer { process: name, time: &seconds }, Notation::DECIMAL, budget)
}

pub(crate) fn check_with(history: &[Transaction], printer: Printer<'_>, notation: Notation<'_>, budget: u64) -> Report {
    let history = with_committed_results(history);
    let index = index::Index::new(&history);
    if index.ambiguous.is_some() || index.committed().next().is_none() {
        return Report { anomalies: Vec::new(), ambiguous: index.ambiguous, witnessed: Vec::new() };
    }
    let graph = depend::dependencies(&index);
    let mut found = index.anomalies.clone();
    found.extend(cycles::find(&index, &graph, budget));
    let (witnessed, inferred) = search::decide_all(&index, &graph, &found, budget);
    found.extend(inferred);
    // The sort is stable, so anomalies of equal rank stay in order of discovery.
    crate::sort::by_key(&mut found, anomaly::Found::rank);
    found.extend(index.premature_read());
    Report {
        anomalies: found.into_iter().map(|found| found.explain(&index, printer, notation)).collect(),
        ambiguous: None,
        witnessed,
    }
}

/// The history without the results of transactions that did not commit, which promise nothing.
fn with_committed_results(history: &[Transaction]) -> Cow<'_, [Transaction]> {
    let mut cleaned = Cow::Borrowed(history);
    for (nth, transaction) in history.iter().enumerate().filter(|(_, t)| t.status.committed_at().is_none()) {
        let accesses: Vec<Access> = transaction.accesses.iter().map(Access::as_invoked).collect();
        if accesses != transaction.accesses {
            cleaned.to_mut()[nth].accesses = accesses;
        }
    }
    cleaned
}
