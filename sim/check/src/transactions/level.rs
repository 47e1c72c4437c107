//! Isolation levels.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};

/// An isolation level. Each level is stronger than the preceding levels, except that repeatable read and snapshot
/// isolation are incomparable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Isolation {
    /// Writes of different transactions are not interleaved (Adya, PL-1).
    ReadUncommitted,
    /// Transactions read only the final writes of committed transactions (PL-2).
    ReadCommitted,
    /// Once a transaction has seen one write of another transaction, it sees all of that transaction's writes (Bailis
    /// et al., "Highly Available Transactions", VLDB 2014).
    MonotonicAtomicView,
    /// Like serializable, except that phantoms are allowed: keys that a scan did not find are not protected (PL-2.99).
    RepeatableRead,
    /// Each transaction reads from a single snapshot of the database, and no transaction that committed since that
    /// snapshot has written the same keys (PL-SI; Cerone and Gotsman, "Analysing Snapshot Isolation", 2018).
    SnapshotIsolation,
    /// The transactions are equivalent to some serial execution (PL-3).
    Serializable,
}

impl Isolation {
    /// Combines this isolation level with an order that the transactions must respect.
    pub fn with(self, order: Order) -> Level {
        Level { isolation: self, order }
    }

    /// Whether this level is at least as strong as `other`.
    fn implies(self, other: Isolation) -> bool {
        self >= other && (self, other) != (Isolation::SnapshotIsolation, Isolation::RepeatableRead)
    }

    const ALL: [Isolation; 6] = [
        Isolation::ReadUncommitted,
        Isolation::ReadCommitted,
        Isolation::MonotonicAtomicView,
        Isolation::RepeatableRead,
        Isolation::SnapshotIsolation,
        Isolation::Serializable,
    ];
}

/// The order that the effects of transactions must respect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Order {
    /// No order is required.
    Any,
    /// Process order: a transaction sees the earlier transactions of its process ("strong session").
    Session,
    /// Real-time order: a transaction sees everything that was committed before it began ("strong", or "strict"
    /// serializability).
    RealTime,
}

/// An isolation level, with the order that it respects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Level {
    /// The isolation of concurrent transactions.
    pub isolation: Isolation,
    /// The order that transactions must respect.
    pub order: Order,
}

impl Level {
    /// All levels.
    pub fn all() -> impl Iterator<Item = Level> {
        let orders = [Order::Any, Order::Session, Order::RealTime];
        Isolation::ALL.into_iter().flat_map(move |isolation| orders.map(|order| isolation.with(order)))
    }

    /// Whether this level is at least as strong as `other`.
    pub fn implies(self, other: Level) -> bool {
        self.isolation.implies(other.isolation) && self.order >= other.order
    }

    /// Returns the level's name in Elle, such as `strict-serializable` or `strong-session-snapshot-isolation`.
    pub fn name(self) -> String {
        self.to_string().replace("strictly", "strict").replace(' ', "-")
    }

    /// Returns the level with this [name](Level::name), or with one of Elle's aliases such as `strong-serializable` or
    /// `PL-2`. Case and the leading colon of a keyword are ignored.
    pub fn named(name: &str) -> Option<Level> {
        let name = name.trim_start_matches(':').to_ascii_lowercase();
        let prefixes = [("strong-session-", Order::Session), ("strong-", Order::RealTime), ("", Order::Any)];
        let (rest, order) = match &*name {
            "strict-serializable" | "strictly-serializable" | "strict-1sr" | "pl-ss" => ("pl-3", Order::RealTime),
            _ => prefixes.into_iter().find_map(|(prefix, order)| Some((name.strip_prefix(prefix)?, order)))?,
        };
        let isolation = match rest {
            "pl-1" => Isolation::ReadUncommitted,
            "pl-2" => Isolation::ReadCommitted,
            "pl-2.99" => Isolation::RepeatableRead,
            "pl-si" => Isolation::SnapshotIsolation,
            "pl-3" | "1sr" | "conflict-serializable" => Isolation::Serializable,
            _ => Isolation::ALL.into_iter().find(|isolation| isolation.with(Order::Any).name() == rest)?,
        };
        Some(isolation.with(order))
    }

    /// Returns the strongest level that both levels imply.
    #[must_use]
    pub fn common(self, other: Level) -> Level {
        let both = |level: &Isolation| self.isolation.implies(*level) && other.isolation.implies(*level);
        let isolation = Isolation::ALL.into_iter().rfind(both).expect("every level implies the first");
        isolation.with(self.order.min(other.order))
    }
}

impl Display for Level {
    /// The level's usual name.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.isolation {
            Isolation::ReadUncommitted => "read uncommitted",
            Isolation::ReadCommitted => "read committed",
            Isolation::MonotonicAtomicView => "monotonic atomic view",
            Isolation::RepeatableRead => "repeatable read",
            Isolation::SnapshotIsolation => "snapshot isolation",
            Isolation::Serializable => "serializable",
        };
        let order = match (self.order, self.isolation) {
            (Order::Any, _) => "",
            (Order::Session, _) => "strong session ",
            (Order::RealTime, Isolation::Serializable) => "strictly ",
            (Order::RealTime, _) => "strong ",
        };
        write!(f, "{order}{name}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_common_level_is_implied_by_both() {
        let level = |isolation: Isolation| isolation.with(Order::Session);
        let repeatable = level(Isolation::RepeatableRead);
        let snapshot = level(Isolation::SnapshotIsolation);
        assert_eq!(repeatable.common(snapshot), level(Isolation::MonotonicAtomicView));
        assert_eq!(
            snapshot.common(Isolation::Serializable.with(Order::Any)),
            Isolation::SnapshotIsolation.with(Order::Any)
        );
        assert!(Level::all().all(|level| level.common(level) == level));
    }

    #[test]
    fn levels_have_their_usual_names() {
        let name = |isolation: Isolation, order| isolation.with(order).to_string();
        assert_eq!(name(Isolation::Serializable, Order::RealTime), "strictly serializable");
        assert_eq!(name(Isolation::Serializable, Order::Session), "strong session serializable");
        assert_eq!(name(Isolation::SnapshotIsolation, Order::RealTime), "strong snapshot isolation");
        assert_eq!(name(Isolation::ReadCommitted, Order::Any), "read committed");
        assert!(Level::all().all(|level| Level::named(&level.name()) == Some(level)));
        assert_eq!(Level::named(":strong-serializable").map(Level::name).as_deref(), Some("strict-serializable"));
        assert_eq!(Level::named("strong-session-PL-2"), Some(Isolation::ReadCommitted.with(Order::Session)));
        assert_eq!(Level::named("strong-"), None);
    }
}
