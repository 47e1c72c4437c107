//! The effect of a request: the numbers of rows that each table gains and loses. An update counts as both.
//!
//! A request that gets its usual status must have its usual effect. Any other must have that effect or none.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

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

/// How often each table has each row, by the hash of the row.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Dump(BTreeMap<Table, BTreeMap<u64, u64>>);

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
        let lines = setup::dump(&params, server).await.map_err(error)?;
        for line in lines.iter().flatten().filter(|line| !line.is_empty()) {
            let parts = line.split_once([' ', '\t']);
            let (name, row) = parts.ok_or_else(|| error(format!("expected a table and a row, found {line:?}")))?;
            dump.add(Table { server: server.name.clone(), name: name.to_owned() }, row);
        }
    }
    dump.0.retain(|table, _| !suite(&params).is_exempt(&table.name));
    Ok(dump)
}

/// The tables whose change depends on more than the request. `first` and `second` are two baselines, `later` is the
/// second one after more time, and `found` is the dump after the fault.
pub(super) fn varying_tables(before: &Dump, [first, second, later]: [&Dump; 3], found: &Dump) -> BTreeSet<Table> {
    let between_baselines = second.since(before).differences(&first.since(before));
    let mut varying = BTreeSet::from_iter(between_baselines.into_iter().map(|difference| difference.table));
    varying.extend(later.since(second).0.into_keys());
    // A key with a random name is a table of its own, which has yet another name after the fault.
    let is_new = |table: &&Table| !first.has(table) && !before.has(table);
    let has_random_names = |server: &String| second.0.keys().filter(is_new).any(|table| table.server == *server);
    varying.extend(found.0.keys().filter(is_new).filter(|table| has_random_names(&table.server)).cloned());
    varying
}

impl Dump {
    fn add(&mut self, table: Table, row: &str) {
        *self.0.entry(table).or_default().entry(XxHash3_64::oneshot(row.as_bytes())).or_default() += 1;
    }

    pub(super) fn has(&self, table: &Table) -> bool {
        self.0.contains_key(table)
    }

    /// The number of rows that a table has here and lacks in another dump.
    fn surplus(&self, other: &Dump, table: &Table) -> u64 {
        let count_in_other = |row| other.0.get(table).and_then(|rows| rows.get(row)).copied().unwrap_or(0);
        self.0.get(table).into_iter().flatten().map(|(row, count)| count.saturating_sub(count_in_other(row))).sum()
    }

    /// What has changed since an earlier dump.
    pub(super) fn since(&self, before: &Dump) -> Effect {
        let change = |table| Change { gained: self.surplus(before, table), lost: before.surplus(self, table) };
        let all = self.0.keys().chain(before.0.keys()).map(|table| (table.clone(), change(table)));
        Effect(all.filter(|(_, change)| *change != Change::default()).collect())
    }
}

impl Effect {
    pub(super) fn without(mut self, ignored: &BTreeSet<Table>) -> Effect {
        self.0.retain(|table, _| !ignored.contains(table));
        self
    }

    pub(super) fn differences(&self, usual: &Effect) -> Vec<Difference> {
        let change = |effect: &Effect, table| effect.0.get(table).copied().unwrap_or_default();
        let tables = BTreeSet::from_iter(self.0.keys().chain(usual.0.keys()));
        let all = tables.into_iter().map(|table| Difference {
            table: table.clone(),
            usual: change(usual, table),
            found: change(self, table),
        });
        all.filter(|it| it.usual != it.found).collect()
    }

    pub(super) fn compare(&self, usual: &Effect) -> Comparison {
        let is_unchanged = |server: &String| self.0.keys().all(|table| table.server != *server);
        if self == usual {
            Comparison::Usual
        } else if self.0.is_empty() {
            Comparison::Nothing
        } else if self.differences(usual).iter().all(|it| is_unchanged(&it.table.server)) {
            Comparison::OnSomeServers
        } else {
            Comparison::Different
        }
    }
}

impl Difference {
    /// "`orders` gains 2 rows instead of 1"
    pub(super) fn describe(&self) -> String {
        let clauses = self.counts().map(|(verb, found, usual)| {
            format!("{verb} {found} {} instead of {usual}", if found == 1 { "row" } else { "rows" })
        });
        format!("`{}` {}", self.table.name, Vec::from_iter(clauses).join(" and "))
    }

    /// What is the same for all differences with one cause: the table and the directions.
    pub(super) fn kind(&self) -> String {
        let directions = self
            .counts()
            .map(|(verb, found, usual)| format!(" {verb} {}", if found > usual { "more" } else { "fewer" }));
        self.table.name.clone() + &String::from_iter(directions)
    }

    /// The numbers that differ, each after its verb and before the usual one.
    fn counts(&self) -> impl Iterator<Item = (&str, u64, u64)> {
        let counts = [("gains", self.found.gained, self.usual.gained), ("loses", self.found.lost, self.usual.lost)];
        counts.into_iter().filter(|(_, found, usual)| found != usual)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The servers, tables and rows of which the states are the subsets. One row can occur twice.
    const ROWS: [[&str; 3]; 5] = [["a", "t", "1"], ["a", "t", "1"], ["a", "t", "2"], ["a", "u", "1"], ["b", "t", "1"]];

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
        let mut lost = rows(before);
        lost.retain(|row| gained.iter().position(|it| it == row).map(|at| gained.remove(at)).is_none());
        [gained, lost].map(|rows| rows.iter().filter(|row| row[0] == server).map(|row| row[1]).collect())
    }

    #[test]
    fn the_comparison_agrees_with_a_reference_for_all_small_states() {
        let dumps = Vec::from_iter((0..32).map(dump_of));
        for states in 0..32 * 32 * 32 {
            let [before, usual, found] = [states % 32, states / 32 % 32, states / 1024];
            let is_like = |other, server| crossed_out(before, found, server) == crossed_out(before, other, server);
            let each_server_is_like = |others: &[usize]| {
                ["a", "b"].into_iter().all(|server| others.iter().any(|other| is_like(*other, server)))
            };
            let expected = if each_server_is_like(&[usual]) {
                Comparison::Usual
            } else if each_server_is_like(&[before]) {
                Comparison::Nothing
            } else if each_server_is_like(&[usual, before]) {
                Comparison::OnSomeServers
            } else {
                Comparison::Different
            };
            assert_eq!(dumps[found].since(&dumps[before]).compare(&dumps[usual].since(&dumps[before])), expected);
        }
    }
}
