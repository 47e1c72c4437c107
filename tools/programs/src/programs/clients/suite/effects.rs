//! The effect of a request: the numbers of rows that each table gains and loses. An update counts as both.
//!
//! A request that gets its usual status must have its usual effect. Any other must have that effect or none.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use check::recording::replicas;
use seedbed::system::Witness;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use super::suite;
use crate::programs::config::params::Params;
use crate::programs::setup;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Table {
    pub server: String,
    pub name: String,
}

impl Table {
    pub(super) fn as_witness(&self) -> Witness {
        Witness::Table(self.name.clone())
    }
}

/// How often each table has each row, by the hash of the row.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Dump(BTreeMap<Table, BTreeMap<u64, u64>>);

/// The numbers of rows that one table gains and loses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Change {
    pub gained: u64,
    pub lost: u64,
}

/// The tables that have changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Effect(BTreeMap<Table, Change>);

/// How the effect of a request compares with its usual one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    Usual,
    Nothing,
    /// Some servers have their usual effect, and the others have none.
    OnSomeServers,
    Different,
}

/// A table whose change is not the usual one.
pub(super) struct Difference {
    pub table: Table,
    pub usual: Change,
    pub found: Change,
}

/// Why a server has no dump.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct DumpError {
    pub role: String,
    pub why: String,
}

/// Dumps all servers that have a `dump`.
pub(super) async fn dump(params: Rc<Params>) -> Result<Dump, DumpError> {
    let mut dump = Dump::default();
    for server in params.replicas() {
        let error = |why| DumpError { role: server.role.clone(), why };
        let lines = match setup::dump(&params, server).await {
            replicas::Dump::Lines(lines) => lines,
            replicas::Dump::NotReplica => Vec::new(),
            replicas::Dump::Failed(why) => return Err(error(why)),
        };
        for line in lines.iter().filter(|line| !line.is_empty()) {
            let parts = line.split_once([' ', '\t']);
            let (name, row) = parts.ok_or_else(|| error(format!("expected a table and a row, found {line:?}")))?;
            dump.add(Table { server: server.name.clone(), name: name.to_owned() }, row);
        }
    }
    dump.0.retain(|table, _| !suite(&params).is_exempt(&table.name));
    Ok(dump)
}

/// Returns the tables that cannot be compared, because they change by chance or with time. The dumps are taken:
///
/// - `before` the request;
/// - after its `first` and its `second` execution without a fault, which differ only in their random draws;
/// - `later` in the second execution, without any further request;
/// - after its execution with the fault (`found`).
pub(super) fn varying_tables(before: &Dump, [first, second, later]: [&Dump; 3], found: &Dump) -> BTreeSet<Table> {
    let between_baselines = second.since(before).differences(&first.since(before));
    let mut varying = BTreeSet::from_iter(between_baselines.into_iter().map(|difference| difference.table));
    varying.extend(later.since(second).0.into_keys());

    // In a key-value store, each key is a table. A key such as `session:8f3a` has another name in each execution, so
    // the comparisons above cannot find the name that it has after the fault. If the second execution has created an
    // unseen name on a server, all unseen names on that server are therefore ignored.
    let is_new = |table: &Table| !first.has(table) && !before.has(table);
    for table in found.0.keys().filter(|table| is_new(table)) {
        let has_random_names = second.0.keys().any(|other| other.server == table.server && is_new(other));
        if has_random_names {
            varying.insert(table.clone());
        }
    }
    varying
}

impl Dump {
    fn add(&mut self, table: Table, row: &str) {
        let rows = self.0.entry(table).or_default();
        *rows.entry(XxHash3_64::oneshot(row.as_bytes())).or_default() += 1;
    }

    pub(super) fn tables(&self) -> impl Iterator<Item = &Table> {
        self.0.keys()
    }

    pub(super) fn has(&self, table: &Table) -> bool {
        self.0.contains_key(table)
    }

    /// The number of rows that a table has here and lacks in another dump.
    fn surplus(&self, other: &Dump, table: &Table) -> u64 {
        let Some(rows) = self.0.get(table) else { return 0 };
        rows.iter().map(|(row, count)| count.saturating_sub(other.count(table, *row))).sum()
    }

    /// How often a table has the row with this hash.
    fn count(&self, table: &Table, row: u64) -> u64 {
        let Some(rows) = self.0.get(table) else { return 0 };
        rows.get(&row).copied().unwrap_or(0)
    }

    /// What has changed since an earlier dump.
    pub(super) fn since(&self, before: &Dump) -> Effect {
        let mut changes = BTreeMap::new();
        for table in self.0.keys().chain(before.0.keys()) {
            let change = Change { gained: self.surplus(before, table), lost: before.surplus(self, table) };
            if change != Change::default() {
                changes.insert(table.clone(), change);
            }
        }
        Effect(changes)
    }
}

impl Effect {
    pub(super) fn without(mut self, ignored: &BTreeSet<Table>) -> Effect {
        self.0.retain(|table, _| !ignored.contains(table));
        self
    }

    pub(super) fn differences(&self, usual: &Effect) -> Vec<Difference> {
        let tables = BTreeSet::from_iter(self.0.keys().chain(usual.0.keys()));
        let mut differences = Vec::new();
        for table in tables {
            let found = self.0.get(table).copied().unwrap_or_default();
            let usual = usual.0.get(table).copied().unwrap_or_default();
            if found != usual {
                differences.push(Difference { table: table.clone(), usual, found });
            }
        }
        differences
    }

    pub(super) fn compare(&self, usual: &Effect) -> Comparison {
        let is_unchanged = |server: &String| self.0.keys().all(|table| table.server != *server);
        if self == usual {
            Comparison::Usual
        } else if self.0.is_empty() {
            Comparison::Nothing
        } else if self.differences(usual).iter().all(|difference| is_unchanged(&difference.table.server)) {
            Comparison::OnSomeServers
        } else {
            Comparison::Different
        }
    }
}

/// One of the two numbers of a [`Difference`].
struct Count {
    /// "gains" or "loses".
    verb: &'static str,
    found: u64,
    usual: u64,
}

impl Difference {
    /// Returns a clause such as "`orders` gains 2 rows instead of 1".
    pub(super) fn describe(&self) -> String {
        let mut clauses = Vec::new();
        for Count { verb, found, usual } in self.unusual_counts() {
            let noun = if found == 1 { "row" } else { "rows" };
            clauses.push(format!("{verb} {found} {noun} instead of {usual}"));
        }
        format!("`{}` {}", self.table.name, clauses.join(" and "))
    }

    /// Returns a text such as "orders gains more". It has no numbers, so it is equal for differences with one cause.
    pub(super) fn kind(&self) -> String {
        let mut kind = self.table.name.clone();
        for Count { verb, found, usual } in self.unusual_counts() {
            let direction = if found > usual { "more" } else { "fewer" };
            kind += &format!(" {verb} {direction}");
        }
        kind
    }

    fn unusual_counts(&self) -> impl Iterator<Item = Count> {
        let gained = Count { verb: "gains", found: self.found.gained, usual: self.usual.gained };
        let lost = Count { verb: "loses", found: self.found.lost, usual: self.usual.lost };
        [gained, lost].into_iter().filter(|count| count.found != count.usual)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rows as `[server, table, contents]`, of which one occurs twice. A *state* is a subset of them, as a bit mask.
    const ROWS: [[&str; 3]; 5] = [["a", "t", "1"], ["a", "t", "1"], ["a", "t", "2"], ["a", "u", "1"], ["b", "t", "1"]];

    const STATES: usize = 1 << ROWS.len();

    fn rows(state: usize) -> Vec<[&'static str; 3]> {
        (0..ROWS.len()).filter(|bit| state >> bit & 1 == 1).map(|bit| ROWS[bit]).collect()
    }

    fn dump_of(state: usize) -> Dump {
        let mut dump = Dump::default();
        for [server, name, row] in rows(state) {
            dump.add(Table { server: server.to_owned(), name: name.to_owned() }, row);
        }
        dump
    }

    /// The tables of the rows that one server gains and loses, found by crossing out the others one by one.
    fn crossed_out(before: usize, after: usize, server: &str) -> [Vec<&'static str>; 2] {
        let mut gained = rows(after);
        let mut lost = Vec::new();
        for row in rows(before) {
            match gained.iter().position(|other| *other == row) {
                Some(index) => _ = gained.remove(index),
                None => lost.push(row),
            }
        }
        [gained, lost].map(|rows| rows.iter().filter(|row| row[0] == server).map(|row| row[1]).collect())
    }

    /// Compares the effects that lead from the state `before` to the states `usual` and `found`, server by server.
    fn reference(before: usize, usual: usize, found: usize) -> Comparison {
        let servers = ["a", "b"];
        let is_like =
            |other: usize, server: &str| crossed_out(before, found, server) == crossed_out(before, other, server);
        if servers.iter().all(|server| is_like(usual, server)) {
            Comparison::Usual
        } else if servers.iter().all(|server| is_like(before, server)) {
            Comparison::Nothing
        } else if servers.iter().all(|server| is_like(usual, server) || is_like(before, server)) {
            Comparison::OnSomeServers
        } else {
            Comparison::Different
        }
    }

    #[test]
    fn the_comparison_agrees_with_a_reference_for_all_small_states() {
        for before in 0..STATES {
            let effects = Vec::from_iter((0..STATES).map(|after| dump_of(after).since(&dump_of(before))));
            for (usual, usual_effect) in effects.iter().enumerate() {
                for (found, found_effect) in effects.iter().enumerate() {
                    assert_eq!(found_effect.compare(usual_effect), reference(before, usual, found));
                }
            }
        }
    }
}
