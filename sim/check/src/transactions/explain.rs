//! Anomalies in words.

use std::fmt::Write;

use super::graph::{Kind, Node};
use super::index::Index;
use super::level::{Isolation, Level, Order};
use super::{Access, Key, Status, Value, missed};
use crate::violation::{Cycle, Involved, Printer};

/// The anomalies, from the most severe to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phenomenon {
    Duplicate,
    Unwritten,
    Stray,
    IncompatibleOrder,
    Internal,
    FutureRead,
    Reordered,
    G0,
    AbortedRead,
    IntermediateRead,
    DirtyUpdate,
    G1c,
    Vanished,
    LostUpdate,
    GSingle,
    GNonadjacent,
    G2Item,
    G2,
    /// No level allows this, but it comes last: a cycle through real time explains it if the level has one.
    Premature,
}

impl Phenomenon {
    /// The name in Adya, Elle and Bailis.
    fn name(self) -> &'static str {
        match self {
            Phenomenon::Duplicate => "duplicate-value",
            Phenomenon::Unwritten => "unwritten-value",
            Phenomenon::Stray => "stray-key",
            Phenomenon::IncompatibleOrder => "incompatible-order",
            Phenomenon::Internal => "internal",
            Phenomenon::FutureRead => "future-read",
            Phenomenon::Reordered => "reordered-appends",
            Phenomenon::G0 => "G0",
            Phenomenon::AbortedRead => "G1a",
            Phenomenon::IntermediateRead => "G1b",
            Phenomenon::DirtyUpdate => "dirty-update",
            Phenomenon::G1c => "G1c",
            Phenomenon::Vanished => "observed-transaction-vanishes",
            Phenomenon::LostUpdate => "lost-update",
            Phenomenon::GSingle => "G-single",
            Phenomenon::GNonadjacent => "G-nonadjacent",
            Phenomenon::G2Item => "G2-item",
            Phenomenon::G2 => "G2",
            Phenomenon::Premature => "premature-read",
        }
    }

    /// The meaning of the name.
    fn title(self) -> &'static str {
        match self {
            Phenomenon::Duplicate => "a value appears twice",
            Phenomenon::Unwritten => "a value that nobody wrote",
            Phenomenon::Stray => "a scan finds a key outside of its range, or keys out of order",
            Phenomenon::IncompatibleOrder => "reads that fit no order of writes",
            Phenomenon::Internal => "a transaction does not see its own write",
            Phenomenon::FutureRead => "a transaction sees its own later write",
            Phenomenon::Reordered => "the appends of a transaction are out of order",
            Phenomenon::G0 => "a cycle of writes",
            Phenomenon::AbortedRead => "a read of an aborted write",
            Phenomenon::IntermediateRead => "a read of an intermediate write",
            Phenomenon::DirtyUpdate => "a committed write that is built on an aborted one",
            Phenomenon::G1c => "circular information flow",
            Phenomenon::Vanished => "an observed transaction vanishes",
            Phenomenon::LostUpdate => "a lost update",
            Phenomenon::GSingle => "read skew: a cycle with one anti-dependency",
            Phenomenon::GNonadjacent => "a cycle with non-adjacent anti-dependencies",
            Phenomenon::G2Item => "write skew: a cycle with anti-dependencies",
            Phenomenon::G2 => "a phantom: a cycle with a key that a scan did not find",
            Phenomenon::Premature => "a read of a write that had not begun",
        }
    }

    /// Whether `level` forbids the phenomenon. `is_phantom` means that it involves a key which a scan did not find.
    fn is_forbidden_by(self, level: Isolation, is_phantom: bool) -> bool {
        use Isolation::{MonotonicAtomicView, ReadCommitted, RepeatableRead, Serializable};
        match self {
            Phenomenon::Duplicate
            | Phenomenon::Unwritten
            | Phenomenon::Stray
            | Phenomenon::Internal
            | Phenomenon::FutureRead
            | Phenomenon::Reordered
            | Phenomenon::Premature
            | Phenomenon::G0 => true,
            Phenomenon::IncompatibleOrder
            | Phenomenon::AbortedRead
            | Phenomenon::IntermediateRead
            | Phenomenon::DirtyUpdate
            | Phenomenon::G1c => level >= ReadCommitted,
            Phenomenon::Vanished if is_phantom => level == MonotonicAtomicView || level > RepeatableRead,
            Phenomenon::Vanished => level >= MonotonicAtomicView,
            Phenomenon::LostUpdate | Phenomenon::GSingle | Phenomenon::GNonadjacent => {
                level >= RepeatableRead && !(is_phantom && level == RepeatableRead)
            }
            Phenomenon::G2Item => matches!(level, RepeatableRead | Serializable),
            Phenomenon::G2 => level == Serializable,
        }
    }
}

/// A transaction of an anomaly, and why it comes before the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub node: Node,
    pub kind: Kind,
    /// The key, if the dependency follows from an order of its versions that no read shows.
    pub assumed: Option<Key>,
}

/// An anomaly that was found.
#[derive(Clone, Debug)]
pub(super) struct Found {
    pub phenomenon: Phenomenon,
    /// The weakest order under which the anomaly exists.
    pub order: Order,
    /// The transactions; of a cycle, each comes before the next, and the last before the first.
    pub steps: Vec<Step>,
    /// The key of an anomaly without a cycle.
    pub key: Key,
    pub value: Value,
    /// Whether the anomaly involves a key that a scan did not find.
    pub is_phantom: bool,
    /// What the anomaly assumes of the version order, if reads do not show enough of it.
    pub inferred: Option<Box<Inferred>>,
}

/// An order of two versions that an anomaly assumes, and why the other order does not help.
#[derive(Clone, Debug)]
pub(super) struct Inferred {
    /// The levels that every version order violates. A weaker one may hold with another order, whatever the anomaly.
    pub violates: Vec<Level>,
    pub key: Key,
    /// The earlier and the later value.
    pub values: [Value; 2],
    /// The anomaly of the other order.
    pub otherwise: Found,
    /// Whether the two anomalies need no inferred order of other versions.
    pub is_direct: bool,
}

impl Found {
    /// An anomaly that is not a cycle.
    pub(super) fn plain(phenomenon: Phenomenon, nodes: &[Node], key: Key, value: Value) -> Found {
        let steps = nodes.iter().map(|node| Step { node: *node, kind: Kind::Auxiliary, assumed: None }).collect();
        Found { phenomenon, order: Order::Any, steps, key, value, is_phantom: false, inferred: None }
    }

    /// The most severe first.
    pub(super) fn rank(&self) -> (Order, Phenomenon) {
        (self.order, self.phenomenon)
    }

    pub(super) fn is_forbidden_by(&self, level: Level) -> bool {
        self.class().is_forbidden_by(level)
    }

    fn class(&self) -> Class {
        let Found { phenomenon, order, is_phantom, .. } = *self;
        Class { phenomenon, order, is_phantom, violates: self.inferred.as_ref().map(|it| it.violates.clone()) }
    }

    pub(super) fn explain(self, index: &Index, printer: Printer<'_>) -> Anomaly {
        let commits = self.steps.iter().filter_map(|step| index.transaction(step.node).status.committed_at());
        let at = commits.max().unwrap_or_default();
        let words = Explainer { index, found: &self, printer };
        let explanation = words.all() + &words.inference();
        let cycle = words.cycle();
        let transactions = self.steps.iter().map(|step| step.node as usize).collect();
        Anomaly { at, transactions, explanation, cycle, class: self.class() }
    }
}

/// The parts of an anomaly that decide which levels forbid it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Class {
    phenomenon: Phenomenon,
    order: Order,
    is_phantom: bool,
    /// [`Inferred::violates`], if the version order is inferred.
    violates: Option<Vec<Level>>,
}

impl Class {
    fn is_forbidden_by(&self, level: Level) -> bool {
        match &self.violates {
            Some(violated) => violated.iter().any(|violated| level.implies(*violated)),
            None => level.order >= self.order && self.phenomenon.is_forbidden_by(level.isolation, self.is_phantom),
        }
    }
}

/// A pattern of transactions that some isolation levels forbid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anomaly {
    /// The time at which the last of the anomaly's transactions committed, in nanoseconds.
    pub at: u64,
    /// The indexes of the transactions in the history.
    pub transactions: Vec<usize>,
    /// An explanation of the anomaly in a few lines of text.
    pub explanation: String,
    /// The explanation as data, for diagrams.
    pub cycle: Cycle,
    class: Class,
}

impl Anomaly {
    /// Returns the conventional name of the anomaly, such as `G-single`, `lost-update` or `G2-item-realtime`.
    pub fn name(&self) -> String {
        let order = match self.class.order {
            Order::Any => "",
            Order::Session => "-process",
            Order::RealTime => "-realtime",
        };
        format!("{}{order}", self.class.phenomenon.name())
    }

    /// Returns whether the level forbids every history that contains this anomaly.
    pub fn is_forbidden_by(&self, level: Level) -> bool {
        self.class.is_forbidden_by(level)
    }
}

/// The most transactions of a cycle that are shown.
const SHOWN: usize = 8;
/// The most characters of a transaction that are shown.
const CHARS: usize = 200;

struct Explainer<'a> {
    index: &'a Index<'a>,
    found: &'a Found,
    printer: Printer<'a>,
}

impl Explainer<'_> {
    fn all(&self) -> String {
        let Found { phenomenon, steps, .. } = self.found;
        let mut text = phenomenon.title().to_owned();
        for (n, step) in steps.iter().enumerate().take(SHOWN) {
            let _ = write!(text, "\n  T{} = {}", n + 1, self.transaction(step.node));
        }
        if steps.len() > SHOWN {
            let _ = write!(text, "\n  and {} more transactions", steps.len() - SHOWN);
        }
        if steps.iter().all(|step| step.kind == Kind::Auxiliary) {
            let _ = write!(text, "\n  {}", self.plain());
            return text;
        }
        for n in 0..steps.len().min(SHOWN) {
            let _ = write!(text, "\n  T{} comes before T{}: {}", n + 1, (n + 1) % steps.len() + 1, self.why(n));
        }
        text
    }

    /// What the anomaly assumes, and the anomaly of the opposite.
    fn inference(&self) -> String {
        let Some(inferred) = &self.found.inferred else { return String::new() };
        let Inferred { key, values: [earlier, later], otherwise, is_direct, .. } = &**inferred;
        let assumption = format!("This assumes that {earlier} was written to key {key} before {later}");
        let otherwise = Explainer { found: otherwise, ..*self }.all();
        let further = if *is_direct { "" } else { "\nThe order of further writes is inferred in the same way." };
        format!("\n{assumption}. The other order gives {otherwise}{further}")
    }

    fn cycle(&self) -> Cycle {
        let steps = &self.found.steps;
        let is_cycle = steps.iter().any(|step| step.kind != Kind::Auxiliary);
        let involved = |(n, step): (usize, &Step)| {
            let transaction = self.index.transaction(step.node);
            Involved {
                process: transaction.process,
                client: (self.printer.process)(transaction.process),
                invoked_ns: transaction.invoked,
                ended_ns: transaction.status.committed_at(),
                accesses: self.accesses(step.node),
                why: is_cycle.then(|| self.why(n)),
            }
        };
        let transactions = steps.iter().enumerate().take(SHOWN).map(involved).collect();
        Cycle {
            title: self.found.phenomenon.title().to_owned(),
            transactions,
            missed: missed::of(self.found, self.index),
        }
    }

    /// `read 3: [1, 2], append 4 to 7`.
    fn accesses(&self, node: Node) -> String {
        let accesses: Vec<String> = self.index.transaction(node).accesses.iter().map(Access::to_string).collect();
        let mut accesses = accesses.join(", ");
        if let Some((cut, _)) = accesses.char_indices().nth(CHARS) {
            // A part of a number would be another number.
            accesses.truncate(accesses[..cut].trim_end_matches(|c: char| c.is_ascii_digit()).len());
            accesses.push_str(" ...");
        }
        accesses
    }

    /// `client-1, 1.2s to 1.3s: read 3: [1, 2], append 4 to 7`.
    fn transaction(&self, node: Node) -> String {
        let transaction = self.index.transaction(node);
        let accesses = self.accesses(node);
        let end = match transaction.status {
            Status::Committed { at } => format!("to {}", (self.printer.time)(at)),
            Status::Aborted => "aborted".to_owned(),
            Status::Unknown => "outcome unknown".to_owned(),
        };
        format!(
            "{}, {} {end}: {accesses}",
            (self.printer.process)(transaction.process),
            (self.printer.time)(transaction.invoked)
        )
    }

    /// Describes an anomaly without a cycle.
    fn plain(&self) -> String {
        let key = self.found.key;
        let value = self.found.value;
        match self.found.phenomenon {
            Phenomenon::Duplicate => format!("the value {value} of key {key} appears twice"),
            Phenomenon::Unwritten => format!("T1 read {value} of key {key}, which nobody wrote"),
            Phenomenon::Stray => format!("T1 scanned, and found key {key} where it does not belong"),
            Phenomenon::IncompatibleOrder => {
                format!(
                    "T1 and T2 read lists of key {key}, and neither is a prefix of the other: they differ at {value}"
                )
            }
            Phenomenon::Internal => format!("T1 read key {key} without its own write {value}"),
            Phenomenon::FutureRead => format!("T1 read {value} of key {key} before it wrote it"),
            Phenomenon::Premature => format!("T1 read {value} of key {key}, and ended before T2 began"),
            Phenomenon::Reordered => {
                format!("T1 read key {key}, and a later append of T2 does not follow T2's append of {value}")
            }
            Phenomenon::AbortedRead => format!("T1 read {value} of key {key}, which T2 wrote"),
            Phenomenon::IntermediateRead => format!("T1 read {value} of key {key}, which T2 later overwrote itself"),
            Phenomenon::DirtyUpdate => format!("T1's write {value} of key {key} follows a write of T2"),
            Phenomenon::LostUpdate => format!("T1 and T2 read the same version of key {key}, and both wrote it"),
            _ => format!("T1 read a write of T2, and later read key {key} without T2's write {value}"),
        }
    }

    /// Why the `n`-th transaction of a cycle, from 0, comes before the next one.
    fn why(&self, n: usize) -> String {
        let steps = &self.found.steps;
        let after = (n + 1) % steps.len();
        let step = steps[n];
        let next = steps[after].node;
        let a = format!("T{}", n + 1);
        let b = format!("T{}", after + 1);
        let first = self.index.transaction(step.node);
        let second = self.index.transaction(next);
        match step.kind {
            Kind::Session => format!("{} executed {a} first", (self.printer.process)(first.process)),
            Kind::RealTime => format!("{a} was committed before {b} began at {}", (self.printer.time)(second.invoked)),
            Kind::WriteRead => {
                let mut reads = self.versions(next).into_iter().filter_map(|(key, value)| value.map(|it| (key, it)));
                let read = reads.find(|read| first.writes().any(|write| write == *read));
                read.map_or_else(String::new, |(key, value)| format!("{b} read {value} of key {key}, which {a} wrote"))
            }
            Kind::ReadWrite | Kind::Predicate => self.missed(step, next, &a, &b),
            Kind::WriteWrite | Kind::Auxiliary => {
                let mut later = second.writes().filter(|(key, _)| first.writes().any(|(other, _)| other == *key));
                let write = later.find(|&(key, value)| match step.assumed {
                    Some(assumed) => assumed == key,
                    None => self.follows(step.node, (key, value)),
                });
                write.map_or_else(String::new, |(key, value)| format!("{b}'s write {value} of key {key} follows {a}'s"))
            }
        }
    }

    /// The versions that a transaction has read: the last value of each list or register.
    fn versions(&self, node: Node) -> Vec<(Key, Option<Value>)> {
        let mut versions = Vec::new();
        for access in &self.index.transaction(node).accesses {
            for read in self.index.lists(access) {
                versions.push((self.index.key(read.key), read.list.last().copied()));
            }
            if let Access::Read { key, found: Some(found) } = access {
                versions.push((*key, *found));
            }
        }
        versions
    }

    /// Which write of `writer` the transaction did not see.
    fn missed(&self, Step { node: reader, assumed, .. }: Step, writer: Node, a: &str, b: &str) -> String {
        // Without an assumption, a write is known to follow only the initial state and what its transaction has read.
        let is_overwritten = |key, found: Option<Value>| match assumed {
            Some(assumed) => assumed == key && found.is_some(),
            None => found.is_none() || self.versions(writer).contains(&(key, found)),
        };
        let writes = || self.index.transaction(writer).writes();
        for access in &self.index.transaction(reader).accesses {
            for read in self.index.lists(access) {
                let key = self.index.key(read.key);
                if let Some((_, value)) = writes().find(|(of, value)| *of == key && !read.list.contains(value)) {
                    return format!("{a} read key {key} without {value}, which {b} appended");
                }
            }
            if let Access::Read { key, found: Some(found) } = access
                && is_overwritten(*key, *found)
                && let Some((_, value)) = writes().find(|(of, value)| of == key && Some(*value) != *found)
            {
                let found = found.map_or_else(|| "no value".to_owned(), |found| found.to_string());
                return format!("{a} read {found} of key {key}, which {b} overwrote with {value}");
            }
        }
        String::new()
    }

    /// Whether a write comes after one of `earlier` in the order of its key.
    fn follows(&self, earlier: Node, (key, value): (Key, Value)) -> bool {
        let id = self.index.id(key);
        let order = self.index.orders[id as usize].0;
        let end = order.iter().position(|other| *other == value).unwrap_or(order.len());
        order[..end].iter().any(|other| self.index.write(id, *other).is_some_and(|write| write.by == earlier))
    }
}
