//! Isolation of recorded transactions.
//!
//! A transaction reads and writes several keys, and is committed or aborted as a whole. An isolation [`Level`] says
//! which orders of concurrent transactions it allows. [`check`] infers from what transactions read how they depend on
//! each other, and reports the [anomalies](Anomaly) that no allowed order explains (Adya, "Weak Consistency", 1999;
//! Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from Experimental Observations", VLDB 2020).
//!
//! # What the checker can see
//!
//! Each written value must be unique for its key, apart from the writes of aborted transactions. Then a read identifies
//! the transaction it depends on. A key is a list or a register.
//!
//! - Of *lists* ([`Access::Append`], [`Access::List`], [`Access::Scan`]) a read also reveals the version order
//!   up to its last value. Values that no committed transaction has read come after all that were read.
//! - Of *registers* ([`Access::Write`], [`Access::Read`]) a read reveals one version, and no order.
//!
//! Where reads leave the version order open, a search looks for one that the level allows. So each level is judged
//! exactly: it [holds](Report::holds), or there is an [anomaly](Report::worst). Only in four cases neither is true:
//!
//! - The search has spent its budget. Lists that are all read at the end need no search.
//! - No transaction has committed, so nothing was checked.
//! - The values are [not unique](Report::ambiguous).
//! - The level is read uncommitted, and the reads of a list contradict each other. They then show no version order.
//!
//! # Steps
//!
//! 1. The version order of each key is the longest read of it (`index`). Reads that fit no order are anomalies by
//!    themselves.
//! 2. Committed transactions become a direct serialization graph (`graph`, `depend`), in time and space linear in the
//!    history.
//! 3. Each level forbids cycles of a certain form (`cycles`), which strongly connected components reveal. A short one
//!    is explained.
//! 4. For each level without such a cycle, the version order is completed (`search`, `dag`).
//!
//! ```
//! use check::transactions::{Access, Isolation, Order, Status, Transaction, check};
//!
//! let append = |key, value| Access::Append { key, value };
//! let list = |key, found: &[u64]| Access::List { key, found: Some(found.to_vec()) };
//! let committed =
//!     |process, invoked, at, accesses| Transaction { process, invoked, accesses, status: Status::Committed { at } };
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
mod reference;
mod search;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::fmt::{self, Debug, Display};

use serde::{Deserialize, Serialize};

pub use explain::Anomaly;

pub use crate::violation::{Cycle, Involved};
pub use level::{Isolation, Level, Order};

/// A key.
pub type Key = u64;
/// A value, unique among those that are written to its key.
pub type Value = u64;

/// A read or write of a transaction: a micro-operation, in the terms of Elle. The result of a read is `None` if it is
/// unknown.
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Access {
    /// Appends a value to the list of a key.
    Append {
        /// The key of the list.
        key: Key,
        /// The new last value.
        value: Value,
    },
    /// Reads the list of a key: empty at first.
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
    /// Reads a register, which has no value at first.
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
        match self {
            Access::Append { key, value } => write!(f, "append {value} to {key}"),
            Access::Write { key, value } => write!(f, "write {value} to {key}"),
            Access::List { key, found: Some(found) } => write!(f, "read {key}: {found:?}"),
            Access::Read { key, found: Some(Some(value)) } => write!(f, "read {key}: {value}"),
            Access::Read { key, found: Some(None) } => write!(f, "read {key}: no value"),
            Access::List { key, found: None } | Access::Read { key, found: None } => write!(f, "read {key}"),
            Access::Scan { from, to, found: None } => write!(f, "read {from}..{to}"),
            Access::Scan { from, to, found: Some(found) } => {
                let pairs: Vec<String> = found.iter().map(|(key, list)| format!("{key}: {list:?}")).collect();
                write!(f, "read {from}..{to}: {{{}}}", pairs.join(", "))
            }
        }
    }
}

/// A transaction of a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transaction {
    /// The executing process. A process executes one transaction at a time.
    pub process: u32,
    /// The time of the invocation, in nanoseconds.
    pub invoked: u64,
    /// The reads and writes, in order. Results count only if the status is [`Status::Committed`].
    pub accesses: Vec<Access>,
    /// The outcome.
    pub status: Status,
}

/// How a transaction ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The transaction committed.
    Committed {
        /// The time of the completion, in nanoseconds.
        at: u64,
    },
    /// The transaction aborted, and its writes have no effect.
    Aborted,
    /// The outcome is unknown. The transaction counts as committed if a committed transaction has read one of its
    /// writes. It may take effect at any time after its invocation, also after later transactions of its process.
    Unknown,
}

/// The result of [`check`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// The anomalies: the most severe of each kind of order first.
    pub anomalies: Vec<Anomaly>,
    /// The indexes of two transactions that did not abort, and wrote the same value to one key; or of one that wrote it
    /// twice. Such a history cannot be judged: it has no anomalies, and no level holds.
    pub ambiguous: Option<[usize; 2]>,
    /// The levels for which a version order is known.
    witnessed: Vec<Level>,
}

impl Report {
    /// Whether the history is proven to satisfy the level. If not, and [`Report::worst`] is `None`, no violation was
    /// found, but there may be one.
    pub fn holds(&self, level: Level) -> bool {
        self.worst(level).is_none() && self.witnessed.iter().any(|witnessed| witnessed.implies(level))
    }

    /// The most severe anomaly that the level forbids.
    pub fn worst(&self, level: Level) -> Option<&Anomaly> {
        self.anomalies.iter().find(|anomaly| anomaly.is_forbidden_by(level))
    }
}

/// Finds the anomalies of a history: for each level that is violated, at least one that the level forbids.
///
/// Time and space are linear in the size of the history, apart from two searches. That for a version order may take
/// `budget` steps for each level; after that the level is undecided. That for a *short* cycle to explain may take as
/// many for each kind of cycle; after that any cycle is reported, which may be long.
pub fn check(history: &[Transaction], budget: u64) -> Report {
    check_named(history, &|process| format!("process {process}"), budget)
}

/// As [`check`], with a name for each process in explanations.
pub fn check_named(history: &[Transaction], name: &dyn Fn(u32) -> String, budget: u64) -> Report {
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
    crate::sort::by_key(&mut found, explain::Found::rank);
    Report {
        anomalies: found.into_iter().map(|found| found.explain(&index, name)).collect(),
        ambiguous: None,
        witnessed,
    }
}

/// The history without the results of transactions that did not commit, which promise nothing.
fn with_committed_results(history: &[Transaction]) -> Cow<'_, [Transaction]> {
    let mut cleaned = Cow::Borrowed(history);
    for (nth, transaction) in history.iter().enumerate().filter(|(_, t)| !matches!(t.status, Status::Committed { .. }))
    {
        let accesses: Vec<Access> = transaction.accesses.iter().map(Access::as_invoked).collect();
        if accesses != transaction.accesses {
            cleaned.to_mut()[nth].accesses = accesses;
        }
    }
    cleaned
}
