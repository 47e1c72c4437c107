//! Explains an anomaly as text, and as data for diagrams.
//!
//! The text names the anomaly, lists its transactions as T1, T2 and so on, and then says what is wrong with them. For a
//! cycle, that is one line for each dependency, such as `T1 comes before T2: T2 read 7 of key 3, which T1 wrote`.
//! The graph keeps only the kind of each dependency, so this module looks up the key and the value again.

use super::anomaly::{Found, Inferred, Phenomenon, Step};
use super::graph::{Kind, Node};
use super::index::Index;
use super::{Access, Key, Status, Value, missed};
use crate::values::Values;
use crate::violation::{Cycle, Involved, Printer};

/// The most transactions of a cycle that are shown.
const TRANSACTIONS_SHOWN: usize = 8;
/// The most characters of a transaction that are shown.
const CHARS_SHOWN: usize = 200;

/// A state of a list or a register, identified by the last value that was written to it. The initial state has none.
type Version = Option<Value>;

pub(super) struct Explainer<'a> {
    pub index: &'a Index<'a>,
    pub anomaly: &'a Found,
    pub printer: Printer<'a>,
    pub notation: Notation<'a>,
}

/// How an explanation shows keys and values.
#[derive(Clone, Copy)]
pub(crate) struct Notation<'a> {
    pub keys: Values<'a>,
    pub values: Values<'a>,
}

impl Notation<'_> {
    pub(crate) const DECIMAL: Notation<'static> = Notation { keys: Values::DECIMAL, values: Values::DECIMAL };

    /// For example `read 3: [1, 2]`.
    pub(super) fn access(self, access: &Access) -> String {
        let Notation { keys, values } = self;
        match *access {
            Access::Append { key, value } => format!("append {} to {}", values.one(value), keys.one(key)),
            Access::Write { key, value } => format!("write {} to {}", values.one(value), keys.one(key)),
            Access::List { key, found: Some(ref found) } => format!("read {}: {}", keys.one(key), values.list(found)),
            Access::Read { key, found: Some(version) } => format!("read {}: {}", keys.one(key), self.version(version)),
            Access::List { key, found: None } | Access::Read { key, found: None } => format!("read {}", keys.one(key)),
            Access::Scan { from, to, ref found } => {
                let range = format!("read {}..{}", keys.one(from), keys.one(to));
                let Some(found) = found else { return range };
                let pairs = found.iter().map(|(key, list)| format!("{}: {}", keys.one(*key), values.list(list)));
                format!("{range}: {{{}}}", pairs.collect::<Vec<_>>().join(", "))
            }
        }
    }

    fn version(self, version: Version) -> String {
        version.map_or_else(|| "no value".to_owned(), |value| self.values.one(value))
    }

    /// For example `7 of key 3`.
    fn value_of_key(self, key: Key, value: Value) -> String {
        format!("{} of key {}", self.values.one(value), self.keys.one(key))
    }
}

/// Two consecutive transactions of a cycle, with their names in the explanation.
struct Dependency {
    first: Node,
    second: Node,
    first_name: String,
    second_name: String,
    /// The key on which the two conflict, if no read shows the order of its writes and the checker has assumed
    /// one. If this is `None`, the dependency follows from the reads alone.
    assumed_key: Option<Key>,
}

/// The name of the transaction at a position of the anomaly.
fn name(position: usize) -> String {
    format!("T{}", position + 1)
}

/// The write that orders two transactions, and a phrase that says how.
struct Conflict {
    key: Key,
    value: Value,
    text: String,
}

impl Explainer<'_> {
    /// The whole text. If the anomaly assumes an order of two writes, it also shows the anomaly of the opposite order.
    pub(super) fn explanation(&self) -> String {
        let mut text = self.describe_anomaly();
        let Some(inferred) = self.anomaly.inferred.as_deref() else { return text };

        let Inferred { key, values, otherwise, is_direct, .. } = inferred;
        let key = self.notation.keys.one(*key);
        let [earlier, later] = values.map(|value| self.notation.values.one(value));
        let alternative = Explainer { anomaly: otherwise, ..*self }.describe_anomaly();
        text += &format!("\nThis assumes that {earlier} was written to key {key} before {later}.");
        text += &format!(" The other order gives {alternative}");
        if !is_direct {
            text += "\nThe order of further writes is inferred in the same way.";
        }
        text
    }

    fn describe_anomaly(&self) -> String {
        let Found { phenomenon, steps, .. } = self.anomaly;
        let shown = steps.len().min(TRANSACTIONS_SHOWN);

        let mut lines = vec![phenomenon.title().to_owned()];
        for (position, step) in steps[..shown].iter().enumerate() {
            lines.push(format!("{} = {}", name(position), self.describe_transaction(step.node)));
        }
        if steps.len() > shown {
            lines.push(format!("and {} more transactions", steps.len() - shown));
        }

        if self.anomaly.phenomenon.is_cycle() {
            for position in 0..shown {
                let next = (position + 1) % steps.len();
                let reason = self.describe_dependency(position);
                lines.push(format!("{} comes before {}: {reason}", name(position), name(next)));
            }
        } else {
            lines.push(self.describe_without_cycle());
        }
        lines.join("\n  ")
    }

    /// The anomaly as data.
    pub(super) fn cycle(&self) -> Cycle {
        let involved = |(position, step): (usize, &Step)| {
            let transaction = self.index.transaction(step.node);
            Involved {
                process: transaction.process,
                client: (self.printer.process)(transaction.process),
                invoked_ns: transaction.invoked,
                ended_ns: transaction.status.committed_at(),
                accesses: self.describe_accesses(step.node),
                why: self.anomaly.phenomenon.is_cycle().then(|| self.describe_dependency(position)),
            }
        };
        let transactions = self.anomaly.steps.iter().enumerate().take(TRANSACTIONS_SHOWN).map(involved).collect();
        Cycle {
            title: self.anomaly.phenomenon.title().to_owned(),
            transactions,
            missed: missed::of(self.anomaly, self.index),
        }
    }

    /// For example `read 3: [1, 2], append 4 to 7`.
    fn describe_accesses(&self, node: Node) -> String {
        let accesses = self.index.transaction(node).accesses.iter().map(|access| self.notation.access(access));
        let mut accesses = accesses.collect::<Vec<_>>().join(", ");
        if let Some((cut, _)) = accesses.char_indices().nth(CHARS_SHOWN) {
            // Do not cut within a number, since the rest would look like another number.
            accesses.truncate(accesses[..cut].trim_end_matches(|c: char| c.is_ascii_digit()).len());
            accesses.push_str(" ...");
        }
        accesses
    }

    /// For example `client-1, 1.2s to 1.3s: read 3: [1, 2], append 4 to 7`.
    fn describe_transaction(&self, node: Node) -> String {
        let transaction = self.index.transaction(node);
        let accesses = self.describe_accesses(node);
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
    fn describe_without_cycle(&self) -> String {
        let key = self.notation.keys.one(self.anomaly.key);
        let value = self.notation.values.one(self.anomaly.value);
        match self.anomaly.phenomenon {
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
            Phenomenon::Vanished => {
                format!("T1 read a write of T2, and later read key {key} without T2's write {value}")
            }
            cycle => unreachable!("{cycle:?} is a cycle"),
        }
    }

    /// Says why the transaction at a position of the cycle comes before the next one.
    fn describe_dependency(&self, position: usize) -> String {
        let dependency = self.dependency(position);
        match self.anomaly.steps[position].kind {
            Kind::Session => self.describe_session(&dependency),
            Kind::RealTime => self.describe_real_time(&dependency),
            // The graph has proved the dependency, so the anomaly stands even if its accesses cannot be named.
            _ => self.conflict(position).map_or_else(|| "their accesses conflict".to_owned(), |conflict| conflict.text),
        }
    }

    /// The keys that the anomaly is about, each with the written value that shows it.
    pub(super) fn writes(&self) -> Vec<(Key, Value)> {
        let Found { phenomenon, steps, key, value, .. } = self.anomaly;
        if !phenomenon.is_cycle() {
            return vec![(*key, *value)];
        }
        let conflicts = (0..steps.len()).filter_map(|position| self.conflict(position));
        conflicts.map(|conflict| (conflict.key, conflict.value)).collect()
    }

    fn dependency(&self, position: usize) -> Dependency {
        let steps = &self.anomaly.steps;
        let next = (position + 1) % steps.len();
        Dependency {
            first: steps[position].node,
            second: steps[next].node,
            first_name: name(position),
            second_name: name(next),
            assumed_key: steps[position].assumed,
        }
    }

    fn conflict(&self, position: usize) -> Option<Conflict> {
        let dependency = self.dependency(position);
        match self.anomaly.steps[position].kind {
            Kind::Session | Kind::RealTime => None,
            Kind::WriteRead => self.describe_write_read(&dependency),
            Kind::ReadWrite | Kind::Predicate => self.describe_read_write(&dependency),
            Kind::WriteWrite => self.describe_write_write(&dependency),
            Kind::Auxiliary => unreachable!("the searches omit auxiliary edges from the cycles that they return"),
        }
    }

    fn describe_session(&self, dependency: &Dependency) -> String {
        let process = (self.printer.process)(self.index.transaction(dependency.first).process);
        format!("{process} executed {} first", dependency.first_name)
    }

    fn describe_real_time(&self, dependency: &Dependency) -> String {
        let began = (self.printer.time)(self.index.transaction(dependency.second).invoked);
        format!("{} was committed before {} began at {began}", dependency.first_name, dependency.second_name)
    }

    /// Names a write of the first transaction that the second has read.
    fn describe_write_read(&self, dependency: &Dependency) -> Option<Conflict> {
        let Dependency { first, second, first_name, second_name, .. } = dependency;
        for (key, version) in self.versions_read(*second) {
            if let Some(value) = version
                && self.values_written(*first, key).any(|written| written == value)
            {
                let write = self.notation.value_of_key(key, value);
                let text = format!("{second_name} read {write}, which {first_name} wrote");
                return Some(Conflict { key, value, text });
            }
        }
        None
    }

    /// Names a write of the second transaction that the first has not seen.
    fn describe_read_write(&self, dependency: &Dependency) -> Option<Conflict> {
        let accesses = &self.index.transaction(dependency.first).accesses;
        accesses.iter().find_map(|access| match *access {
            Access::Read { key, found: Some(version) } => self.describe_overwritten_read(dependency, key, version),
            Access::List { .. } | Access::Scan { .. } => self.describe_missed_append(dependency, access),
            Access::Read { found: None, .. } | Access::Append { .. } | Access::Write { .. } => None,
        })
    }

    /// Names a value that the second transaction has appended, and that `access` of the first has not returned.
    fn describe_missed_append(&self, dependency: &Dependency, access: &Access) -> Option<Conflict> {
        let Dependency { second, first_name, second_name, .. } = dependency;
        for read in self.index.lists(access) {
            let key = self.index.key(read.key);
            if let Some(value) = self.values_written(*second, key).find(|value| !read.list.contains(value)) {
                let text = format!(
                    "{first_name} read key {} without {}, which {second_name} appended",
                    self.notation.keys.one(key),
                    self.notation.values.one(value)
                );
                return Some(Conflict { key, value, text });
            }
        }
        None
    }

    /// Names the write with which the second transaction has replaced a version of a register that the first has read.
    fn describe_overwritten_read(&self, dependency: &Dependency, key: Key, version: Version) -> Option<Conflict> {
        if !self.second_writes_after(dependency, key, version) {
            return None;
        }

        let Dependency { second, first_name, second_name, .. } = dependency;
        let new = self.values_written(*second, key).find(|value| Some(*value) != version)?;
        let text = format!(
            "{first_name} read {} of key {}, which {second_name} overwrote with {}",
            self.notation.version(version),
            self.notation.keys.one(key),
            self.notation.values.one(new)
        );
        Some(Conflict { key, value: new, text })
    }

    /// Whether a dependency places the second transaction's writes to a register after a version of that register.
    fn second_writes_after(&self, dependency: &Dependency, key: Key, version: Version) -> bool {
        let is_initial = version.is_none();
        match dependency.assumed_key {
            // The checker has assumed an order of two writes to this key, so the version must come from a write.
            Some(assumed_key) => assumed_key == key && !is_initial,
            // A write is known to follow only the initial state, and the versions that its transaction has read.
            None => is_initial || self.versions_read(dependency.second).contains(&(key, version)),
        }
    }

    /// Names a write of the second transaction that follows a write of the first.
    fn describe_write_write(&self, dependency: &Dependency) -> Option<Conflict> {
        let Dependency { first, second, first_name, second_name, .. } = dependency;
        for (key, value) in self.index.transaction(*second).writes() {
            let follows = match dependency.assumed_key {
                // The order of the two is the assumption itself, so it is enough that both have written the key.
                Some(assumed_key) => assumed_key == key && self.values_written(*first, key).next().is_some(),
                None => self.follows_write_of(*first, key, value),
            };
            if follows {
                let write = self.notation.value_of_key(key, value);
                let text = format!("{second_name}'s write {write} follows {first_name}'s");
                return Some(Conflict { key, value, text });
            }
        }
        None
    }

    /// The versions that a transaction has read, with their keys.
    fn versions_read(&self, node: Node) -> Vec<(Key, Version)> {
        let mut versions = Vec::new();
        for access in &self.index.transaction(node).accesses {
            for read in self.index.lists(access) {
                versions.push((self.index.key(read.key), read.list.last().copied()));
            }
            if let Access::Read { key, found: Some(version) } = access {
                versions.push((*key, *version));
            }
        }
        versions
    }

    fn values_written(&self, node: Node, key: Key) -> impl Iterator<Item = Value> {
        self.index.transaction(node).writes().filter(move |(other, _)| *other == key).map(|(_, value)| value)
    }

    /// Whether a value comes after some write of `writer` in the version order of its key.
    fn follows_write_of(&self, writer: Node, key: Key, value: Value) -> bool {
        let id = self.index.id(key);
        let mut earlier = self.index.orders[id as usize].values.iter().take_while(|other| **other != value);
        earlier.any(|other| self.index.write(id, *other).is_some_and(|write| write.by == writer))
    }
}
