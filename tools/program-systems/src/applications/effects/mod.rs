//! The effect of a request: the rows that each table gains and loses, with their values.
//!
//! Even without a fault, no two executions of a request store the same bytes. So the executions without a fault first
//! show what varies by itself, and the [`Expectation`] leaves that out of each comparison.
//!
//! | file | contents |
//! |---|---|
//! | `dump`, `rows` | the data of the servers as lines; the columns of a line |
//! | `mask`, `references` | the columns and values that are not compared; the identifiers that a race does compare |
//! | `effect`, `difference` | the comparison of two effects, and its words |
//! | `concurrent` | the comparison after a race |
//! | `report` | the evidence and the hints of a comparison |

mod concurrent;
mod difference;
mod dump;
mod effect;
mod mask;
mod references;
mod report;
mod rows;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

pub(super) use difference::Difference;
pub(super) use dump::{Dump, DumpError, Kind, Table};
pub(super) use effect::{Comparison, Effect};
use mask::{Mask, Names};
pub(super) use report::{describe_doubt, exemptions, note_as_witnesses};
pub(super) use rows::parse as parse_row;

use crate::servers::config::events::Pattern;

/// If a table gains more rows than this in one wait without a request, their number depends on the schedule.
const COUNTABLE_ROWS: usize = 12;

/// The dumps without a fault. The first three are taken at the same virtual time.
#[derive(Clone)]
pub(super) struct Baselines {
    /// The data if the request is never made.
    pub before: Dump,
    /// The data after the request.
    pub usual: Dump,
    /// The same with other random draws. It is not needed if the request changes nothing.
    pub second: Option<Dump>,
    /// The data some time after `usual`, without any further request.
    pub later: Dump,
}

/// Whether the rows that background work appends are as many as in the baseline.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Timing {
    /// The dump was taken at the usual time, and the fault has neither stopped nor delayed any node.
    Usual,
    Other,
}

/// The usual effect of a request, and what must be left out when another effect is compared with it.
pub(super) struct Expectation {
    before: Dump,
    usual: Dump,
    later: Dump,
    mask: Mask,
    /// The tables that are not compared at all.
    dropped: BTreeSet<Table>,
    /// The servers on which the names of new tables are random, as the keys of Redis may be.
    with_random_names: BTreeSet<String>,
    /// The columns that change without a request.
    drifting_columns: Vec<(Table, String)>,
    /// The same expectation with [`Names::Doubted`], unless this is that one.
    strict: Option<Box<Expectation>>,
}

/// The two effects that are compared.
pub(super) struct Effects {
    pub usual: Effect,
    pub found: Effect,
}

/// The tables in which two dumps differ in more than times and what the scenario exempts.
pub(super) fn changed_tables(before: &Dump, after: &Dump, exempt: &[Pattern]) -> BTreeSet<Table> {
    Mask::new(exempt, Names::Trusted, before).apply(&after.since(before)).tables().cloned().collect()
}

/// Whether two dumps differ in anything that a [strict](Expectation::strict) comparison sees.
pub(super) fn differ_strictly(before: &Dump, after: &Dump, exempt: &[Pattern]) -> bool {
    !Mask::new(exempt, Names::Doubted, before).apply(&after.since(before)).is_empty()
}

impl Expectation {
    pub(super) fn new(baselines: Baselines, exempt: &[Pattern]) -> Expectation {
        let learn = |names| Expectation::learn(baselines.clone(), Mask::new(exempt, names, &baselines.before));
        Expectation { strict: Some(Box::new(learn(Names::Doubted))), ..learn(Names::Trusted) }
    }

    /// The expectation in which no name of a column excuses a difference. What only it rejects is neither a bug nor a
    /// pass.
    pub(super) fn strict(&self) -> &Expectation {
        self.strict.as_deref().unwrap_or(self)
    }

    fn learn(Baselines { before, usual, second, later }: Baselines, mut mask: Mask) -> Expectation {
        let drift = later.since(&usual);
        let drifting_columns = mask.learn_drift(&usual, &drift);

        // Rows that are appended in the background can be subtracted. It is not known which are deleted next.
        let drift = mask.apply(&drift);
        let shrinking = drift.iter().filter(|(_, change)| !change.lost.is_empty());
        let dropped = BTreeSet::from_iter(shrinking.map(|(table, _)| table.clone()));

        let with_random_names = BTreeSet::new();
        let mut expectation = Expectation {
            before,
            usual: usual.clone(),
            later,
            mask,
            dropped,
            with_random_names,
            drifting_columns,
            strict: None,
        };
        if let Some(second) = &second {
            expectation.learn_chance(&usual, second);
        }
        expectation
    }

    /// Learns from the dumps after two executions that differ only in their random draws.
    pub(super) fn learn_chance(&mut self, first: &Dump, second: &Dump) {
        let [first_delta, second_delta] = [first, second].map(|dump| dump.since(&self.before));
        self.mask.learn_chance(&first_delta, &second_delta);
        let differences = self.mask.apply(&second_delta).differences(&self.mask.apply(&first_delta));
        self.dropped.extend(differences.into_iter().map(|difference| difference.table));
        let unseen = second.tables().filter(|table| !first.has(table) && !self.before.has(table));
        self.with_random_names.extend(unseen.map(|table| table.server.clone()));
        if let Some(strict) = &mut self.strict {
            strict.learn_chance(first, second);
        }
    }

    /// What is not compared, as sentences for the user. It is no news that rows which expire vary.
    fn warnings(&self) -> Vec<String> {
        let is_lasting = |table: &Table| table.kind != Kind::Expiring;
        let has_own_name = |table: &Table| self.before.has(table) || !self.with_random_names.contains(&table.server);
        let columns = self.drifting_columns.iter().filter(|(table, _)| is_lasting(table));
        let mut varying = Vec::from_iter(columns.map(|(table, column)| format!("{}.{column}", table.name)));
        let tables = self.dropped.iter().filter(|table| is_lasting(table) && has_own_name(table));
        varying.extend(tables.map(|table| table.name.clone()));
        let warn = |name| format!("`{name}` is not compared, since it also varies without faults; see `tests.exempt`");
        varying.into_iter().map(warn).collect()
    }

    /// The usual effect and that which has led to a dump, both without what cannot be compared.
    pub(super) fn effects(&self, found: &Dump, timing: Timing) -> Effects {
        self.effects_of([&self.usual, found], timing)
    }

    fn effects_of(&self, usual_and_found: [&Dump; 2], timing: Timing) -> Effects {
        let [usual_delta, found_delta] = usual_and_found.map(|dump| dump.since(&self.before));
        let mut mask = self.mask.clone();
        mask.learn_sequences(&usual_delta, &found_delta);
        mask.learn_renumbering(&usual_delta, &found_delta);
        let mut effects = Effects { usual: mask.apply(&usual_delta), found: mask.apply(&found_delta) };

        for effect in [&mut effects.usual, &mut effects.found] {
            effect.retain(|table| self.is_compared(table));
        }
        effects.subtract_background(&mask.apply(&self.later.since(&self.usual)), timing);
        effects.merge_repeated_calls();
        effects
    }

    fn is_compared(&self, table: &Table) -> bool {
        let is_unseen = !self.before.has(table) && !self.usual.has(table);
        let has_random_name = is_unseen && self.with_random_names.contains(&table.server);
        !self.dropped.contains(table) && !has_random_name
    }

    /// Whether waiting can undo these differences. A call cannot be taken back, and a surplus among the rows of
    /// background work cannot be seen at any later time.
    pub(super) fn can_heal(&self, differences: &[Difference]) -> bool {
        let drift = self.mask.apply(&self.later.since(&self.usual));
        let is_final = |difference: &Difference| {
            let grows_by_itself = !drift.change(&difference.table).gained.is_empty();
            match difference.table.kind {
                Kind::Stored | Kind::Expiring => difference.is_surplus() && grows_by_itself,
                Kind::Calls | Kind::RepeatableCalls => difference.is_surplus() || !difference.is_count_of_calls(),
            }
        };
        !differences.iter().any(is_final)
    }

    /// The tables of the baselines that are compared.
    fn compared_tables(&self) -> impl Iterator<Item = &Table> {
        self.before.tables().chain(self.usual.tables()).filter(|table| self.is_compared(table))
    }

    fn dropped_tables(&self) -> impl Iterator<Item = &Table> {
        self.dropped.iter()
    }

    /// The tables that the request changes, and that are compared in full.
    pub(super) fn usual_tables(&self) -> BTreeSet<Table> {
        self.effects(&self.usual, Timing::Other).usual.tables().cloned().collect()
    }

    /// Whether the request changes tables, but none that can be compared.
    fn is_blind(&self) -> bool {
        let usual = self.mask.apply(&self.usual.since(&self.before));
        let drift = self.mask.apply(&self.later.since(&self.usual));
        let is_visible = |table: &Table| self.is_compared(table) && drift.change(table).gained.len() <= COUNTABLE_ROWS;
        !usual.is_empty() && !usual.tables().any(is_visible)
    }
}

impl Effects {
    /// Removes the rows that look like those which background work appends, unless there are too many of them.
    ///
    /// The dump without the request has the same background rows if it was taken at the same time, so a surplus is then
    /// the request's. A lack proves nothing, since the fault may have hit a connection that the background work shares.
    fn subtract_background(&mut self, background: &Effect, timing: Timing) {
        for (table, appended) in background.iter() {
            let is_countable = timing == Timing::Usual && appended.gained.len() <= COUNTABLE_ROWS;
            let [usual, found] = [&self.usual, &self.found].map(|effect| effect.change(table));
            let limit = |row: &rows::Row| {
                let is_surplus = is_countable && found.gained.count(row) > usual.gained.count(row);
                if appended.gained.count(row) == 0 || (is_surplus && usual.lost.count(row) == 0) {
                    usize::MAX
                } else {
                    0
                }
            };
            for effect in [&mut self.usual, &mut self.found] {
                let mut change = effect.change(table);
                change.gained.truncate(limit);
                change.lost.truncate(limit);
                effect.insert(table.clone(), change);
            }
        }
    }

    /// Removes the further copies of a usual call to a service that expects each at least once.
    fn merge_repeated_calls(&mut self) {
        for (table, usual) in self.usual.iter().filter(|(table, _)| table.kind == Kind::RepeatableCalls) {
            let mut found = self.found.change(table);
            found.gained.truncate(|row| usual.gained.count(row).max(1));
            self.found.insert(table.clone(), found);
        }
    }
}
