//! Explains an anomaly as text, and as data for diagrams.
//!
//! The text names the anomaly, lists its transactions as T1, T2 and so on, and then says what is wrong with them. For a
//! cycle, that is one line for each dependency, such as `T1 comes before T2: T2 read 7 of key 3, which T1 wrote`.
//! The graph keeps only the kind of each dependency, so this module looks up the key and the value again.

use super::anomaly::{Found, Inferred, Phenomenon, Step};
use super::graph::{Kind, Node};
use super::index::Index;
use super::{Access, Key, Status, Value, missed};
use crate::violation::{Cycle, Involved, Printer};

/// The most transactions of a cycle that are shown.
const TRANSACTIONS_SHOWN: usize = 8;
/// The most characters of a transaction that are shown.
const CHARS_SHOWN: usize = 200;

pub(super) struct Explainer<'a> {
    pub index: &'a Index<'a>,
    pub found: &'a Found,
    pub printer: Printer<'a>,
}

/// Two consecutive transactions of a cycle, with their names in the explanation.
struct Dependency {
    first: Node,
    second: Node,
    first_name: String,
    second_name: String,
    /// See [`Step::assumed`].
    assumed: Option<Key>,
}

/// The name of the transaction at a position of the anomaly.
fn name(position: usize) -> String {
    format!("T{}", position + 1)
}

impl Explainer<'_> {
    /// The whole text. If the anomaly assumes an order of two writes, it also shows the anomaly of the opposite order.
    pub(super) fn explanation(&self) -> String {
        let mut text = self.describe_anomaly();
        let Some(inferred) = self.found.inferred.as_deref() else { return text };

        let Inferred { key, values: [earlier, later], otherwise, is_direct, .. } = inferred;
        let alternative = Explainer { found: otherwise, ..*self }.describe_anomaly();
        text += &format!("\nThis assumes that {earlier} was written to key {key} before {later}.");
        text += &format!(" The other order gives {alternative}");
        if !is_direct {
            text += "\nThe order of further writes is inferred in the same way.";
        }
        text
    }

    fn describe_anomaly(&self) -> String {
        let Found { phenomenon, steps, .. } = self.found;
        let shown = steps.len().min(TRANSACTIONS_SHOWN);

        let mut lines = vec![phenomenon.title().to_owned()];
        for (position, step) in steps[..shown].iter().enumerate() {
            lines.push(format!("{} = {}", name(position), self.describe_transaction(step.node)));
        }
        if steps.len() > shown {
            lines.push(format!("and {} more transactions", steps.len() - shown));
        }

        if self.is_cycle() {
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

    fn is_cycle(&self) -> bool {
        self.found.steps.iter().any(|step| step.kind != Kind::Auxiliary)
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
                why: self.is_cycle().then(|| self.describe_dependency(position)),
            }
        };
        let transactions = self.found.steps.iter().enumerate().take(TRANSACTIONS_SHOWN).map(involved).collect();
        Cycle {
            title: self.found.phenomenon.title().to_owned(),
            transactions,
            missed: missed::of(self.found, self.index),
        }
    }

    /// For example `read 3: [1, 2], append 4 to 7`.
    fn describe_accesses(&self, node: Node) -> String {
        let accesses: Vec<String> = self.index.transaction(node).accesses.iter().map(Access::to_string).collect();
        let mut accesses = accesses.join(", ");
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

    /// Says why the transaction at a position of the cycle comes before the next one.
    fn describe_dependency(&self, position: usize) -> String {
        let steps = &self.found.steps;
        let next = (position + 1) % steps.len();
        let dependency = Dependency {
            first: steps[position].node,
            second: steps[next].node,
            first_name: name(position),
            second_name: name(next),
            assumed: steps[position].assumed,
        };

        match steps[position].kind {
            Kind::Session => {
                let process = (self.printer.process)(self.index.transaction(dependency.first).process);
                format!("{process} executed {} first", dependency.first_name)
            }
            Kind::RealTime => {
                let began = (self.printer.time)(self.index.transaction(dependency.second).invoked);
                format!("{} was committed before {} began at {began}", dependency.first_name, dependency.second_name)
            }
            Kind::WriteRead => self.describe_write_read(dependency),
            Kind::ReadWrite | Kind::Predicate => self.describe_read_write(dependency),
            Kind::WriteWrite | Kind::Auxiliary => self.describe_write_write(dependency),
        }
    }

    /// Names a write of the first transaction that the second has read.
    fn describe_write_read(&self, dependency: Dependency) -> String {
        let Dependency { first, second, first_name, second_name, .. } = dependency;
        for (key, value) in self.versions_read(second) {
            if let Some(value) = value
                && self.values_written(first, key).any(|written| written == value)
            {
                return format!("{second_name} read {value} of key {key}, which {first_name} wrote");
            }
        }
        String::new()
    }

    /// Names a write of the second transaction that the first has not seen.
    fn describe_read_write(&self, dependency: Dependency) -> String {
        let Dependency { first, second, first_name, second_name, assumed } = dependency;
        for access in &self.index.transaction(first).accesses {
            for read in self.index.lists(access) {
                let key = self.index.key(read.key);
                if let Some(value) = self.values_written(second, key).find(|value| !read.list.contains(value)) {
                    return format!("{first_name} read key {key} without {value}, which {second_name} appended");
                }
            }

            let Access::Read { key, found: Some(found) } = *access else { continue };
            let is_overwritten = match assumed {
                Some(assumed) => assumed == key && found.is_some(),
                // A write is known to follow only the initial state, and the versions that its transaction has read.
                None => found.is_none() || self.versions_read(second).contains(&(key, found)),
            };
            if is_overwritten && let Some(value) = self.values_written(second, key).find(|value| Some(*value) != found)
            {
                let found = found.map_or_else(|| "no value".to_owned(), |found| found.to_string());
                return format!("{first_name} read {found} of key {key}, which {second_name} overwrote with {value}");
            }
        }
        String::new()
    }

    /// Names a write of the second transaction that follows a write of the first.
    fn describe_write_write(&self, dependency: Dependency) -> String {
        let Dependency { first, second, first_name, second_name, assumed } = dependency;
        for (key, value) in self.index.transaction(second).writes() {
            let follows = match assumed {
                Some(assumed) => assumed == key && self.values_written(first, key).next().is_some(),
                None => self.follows_write_of(first, key, value),
            };
            if follows {
                return format!("{second_name}'s write {value} of key {key} follows {first_name}'s");
            }
        }
        String::new()
    }

    /// The versions that a transaction has read: the last value of each list or register.
    fn versions_read(&self, node: Node) -> Vec<(Key, Option<Value>)> {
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
