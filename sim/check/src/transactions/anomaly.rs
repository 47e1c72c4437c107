//! The kinds of anomaly, and the isolation levels that forbid each.
//!
//! The checks produce a [`Found`], which refers to transactions by their numbers. [`Found::explain`] turns it into the
//! public [`Anomaly`]. Most names are those of Adya's thesis, "Weak Consistency" (1999), and of Elle.

use super::explain::{Explainer, Notation};
use super::graph::{Kind, Node};
use super::index::Index;
use super::level::{Isolation, Level, Order};
use super::{Key, Value};
use crate::violation::{Cycle, Printer};

/// The kinds of anomaly, from the most severe to the least. [`Phenomenon::title`] describes each.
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
    /// No level allows this anomaly. It comes last nevertheless, because a level with real-time order finds a cycle
    /// for the same read, and that cycle is to be reported first.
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
    pub(super) fn title(self) -> &'static str {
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

    /// Whether the transactions of the anomaly form a cycle of dependencies.
    pub(super) fn is_cycle(self) -> bool {
        use Phenomenon::{G0, G1c, G2, G2Item, GNonadjacent, GSingle};
        matches!(self, G0 | G1c | GSingle | GNonadjacent | G2Item | G2)
    }

    /// Whether `level` forbids the phenomenon. `is_phantom` means that it involves a key which a scan did not find.
    fn is_forbidden_by(self, level: Isolation, is_phantom: bool) -> bool {
        use Isolation::{MonotonicAtomicView, ReadCommitted, RepeatableRead, Serializable};
        let is_allowed_phantom = is_phantom && level == RepeatableRead;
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
            // Repeatable read protects only the keys that a transaction has found, so it allows phantoms.
            Phenomenon::Vanished => level >= MonotonicAtomicView && !is_allowed_phantom,
            Phenomenon::LostUpdate | Phenomenon::GSingle | Phenomenon::GNonadjacent => {
                level >= RepeatableRead && !is_allowed_phantom
            }
            // Snapshot isolation, which lies between these two levels, allows write skew.
            Phenomenon::G2Item => matches!(level, RepeatableRead | Serializable),
            Phenomenon::G2 => level == Serializable,
        }
    }
}

/// A transaction of an anomaly, and why it comes before the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub node: Node,
    /// The kind of the dependency. It has no meaning unless the anomaly [is a cycle](Phenomenon::is_cycle).
    pub kind: Kind,
    /// The key, if the dependency follows from an order of its versions that no read shows.
    pub assumed: Option<Key>,
}

/// An anomaly that was found.
#[derive(Clone, Debug)]
pub(super) struct Found {
    pub phenomenon: Phenomenon,
    /// Whether the anomaly relies on the order within sessions, on real time, or on neither.
    pub order: Order,
    /// The transactions; of a cycle, each comes before the next, and the last before the first.
    pub steps: Vec<Step>,
    /// The key of an anomaly without a cycle.
    pub key: Key,
    /// The value of an anomaly without a cycle.
    pub value: Value,
    /// Whether the anomaly involves a key that a scan did not find.
    pub is_phantom: bool,
    /// What the anomaly assumes of the version order, if reads do not show enough of it.
    pub inferred: Option<Box<Inferred>>,
}

/// An order of two writes that an anomaly assumes.
///
/// The reads of a register may not show which of two writes came first. The checker then tries both orders, and reports
/// an anomaly only if each order leads to one.
#[derive(Clone, Debug)]
pub(super) struct Inferred {
    /// The levels that every order of the writes violates. A weaker level may hold with another order, even if it
    /// forbids the phenomenon that this order shows.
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

    /// A sort key that puts the most severe anomaly first.
    pub(super) fn rank(&self) -> (Order, Phenomenon) {
        (self.order, self.phenomenon)
    }

    pub(super) fn is_forbidden_by(&self, level: Level) -> bool {
        self.class().is_forbidden_by(level)
    }

    fn class(&self) -> Class {
        let Found { phenomenon, order, is_phantom, .. } = *self;
        Class {
            phenomenon,
            order,
            is_phantom,
            violates: self.inferred.as_ref().map(|inferred| inferred.violates.clone()),
        }
    }

    pub(super) fn explain(self, index: &Index, printer: Printer<'_>, notation: Notation<'_>) -> Anomaly {
        let commits = self.steps.iter().filter_map(|step| index.transaction(step.node).status.committed_at());
        let at = commits.max().unwrap_or_default();
        let explainer = Explainer { index, anomaly: &self, printer, notation };
        let explanation = explainer.explanation();
        let cycle = explainer.cycle();
        let transactions = self.steps.iter().map(|step| step.node as usize).collect();
        Anomaly { at, transactions, explanation, cycle, writes: explainer.writes(), class: self.class() }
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
    /// The keys that it is about, each with the written value that shows it.
    pub(super) writes: Vec<(Key, Value)>,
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

    /// Whether two transactions have read the same version of a key, and both have written it.
    pub(crate) fn is_lost_update(&self) -> bool {
        self.class.phenomenon == Phenomenon::LostUpdate && !self.class.is_phantom && self.class.violates.is_none()
    }

    /// Returns whether the level forbids every history that contains this anomaly.
    pub fn is_forbidden_by(&self, level: Level) -> bool {
        self.class.is_forbidden_by(level)
    }
}
