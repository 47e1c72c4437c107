//! The effect of a request, and how it compares with another.

use std::collections::{BTreeMap, BTreeSet};

use super::difference::Difference;
use super::dump::Table;
use super::rows::Rows;

/// The rows that one table gains and loses. An update counts as both.
#[derive(Clone, Debug, Default)]
pub(super) struct Change {
    pub gained: Rows,
    pub lost: Rows,
}

impl Change {
    /// Sets equal rows off against each other.
    pub(super) fn net(&self) -> Change {
        Change { gained: self.gained.minus(&self.lost), lost: self.lost.minus(&self.gained) }
    }

    /// The rows that a table has after this change, and lacks after another. Both begin with the same rows, so these
    /// include those that only the other change removes.
    pub(super) fn surplus_over(&self, other: &Change) -> Rows {
        self.gained.minus(&other.gained).plus(&other.lost.minus(&self.lost))
    }

    /// Whether both changes only add rows, with the same values in each column, though perhaps in other rows.
    pub(super) fn has_values_of(&self, other: &Change) -> bool {
        self.lost.is_empty()
            && self.counts() == other.counts()
            && self.gained.differing_columns(&other.gained).is_empty()
    }

    /// The numbers of the rows that are gained and lost.
    pub(super) fn counts(&self) -> [usize; 2] {
        [self.gained.len(), self.lost.len()]
    }
}

/// The tables that have changed.
#[derive(Clone, Debug, Default)]
pub(in super::super) struct Effect(BTreeMap<Table, Change>);

/// How the effect of a request compares with its usual one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) enum Comparison {
    Usual,
    Nothing,
    /// Some servers have their usual effect, and the others have none.
    OnSomeServers,
    Different,
}

impl Effect {
    pub(in super::super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Table, &Change)> {
        self.0.iter()
    }

    pub(super) fn change(&self, table: &Table) -> Change {
        self.0.get(table).cloned().unwrap_or_default()
    }

    /// Replaces the change of a table.
    pub(super) fn insert(&mut self, table: Table, change: Change) {
        if change.counts() == [0, 0] {
            self.0.remove(&table);
        } else {
            self.0.insert(table, change);
        }
    }

    pub(in super::super) fn tables(&self) -> impl Iterator<Item = &Table> {
        self.0.keys()
    }

    pub(in super::super) fn retain(&mut self, is_kept: impl Fn(&Table) -> bool) {
        self.0.retain(|table, _| is_kept(table));
    }

    /// Removes the outgoing calls that another effect lacks.
    pub(in super::super) fn drop_calls_missing_from(&mut self, found: &Effect) {
        for (table, change) in self.0.iter_mut().filter(|(table, _)| table.has_calls()) {
            let made = found.change(table).gained;
            change.gained.truncate(|row| made.count(row));
        }
        self.0.retain(|_, change| change.counts() != [0, 0]);
    }

    pub(in super::super) fn differences(&self, usual: &Effect) -> Vec<Difference> {
        let tables = BTreeSet::from_iter(self.tables().chain(usual.tables()));
        tables
            .into_iter()
            .filter_map(|table| Difference::of(table, &self.change(table), &usual.change(table)))
            .collect()
    }

    pub(in super::super) fn compare(&self, usual: &Effect) -> Comparison {
        let is_unchanged = |server: &String| self.tables().all(|table| table.server != *server);
        let differences = self.differences(usual);
        if differences.is_empty() {
            Comparison::Usual
        } else if self.is_empty() {
            Comparison::Nothing
        } else if differences.iter().all(|difference| is_unchanged(&difference.table.server)) {
            Comparison::OnSomeServers
        } else {
            Comparison::Different
        }
    }
}
