//! Compares the data after two concurrent requests with that after serial ones.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::effect::Change;
use super::references::References;
use super::{Difference, Dump, Effects, Expectation, Kind, Table, Timing};

impl Expectation {
    /// Masks only those identifiers from now on that are new, given the dumps after all serial executions of
    /// a pair. After a fault that would be too strict, since a retry may rightly choose another row.
    pub(in super::super) fn compare_references<'d>(&mut self, serial: impl Iterator<Item = &'d Dump>) {
        let references = Rc::new(References::new(&self.before, serial));
        if let Some(strict) = &mut self.strict {
            strict.mask.narrow(references.clone());
        }
        self.mask.narrow(references);
    }

    /// How the data after concurrent requests differs from that after serial ones.
    pub(in super::super) fn differences_from_serial(&self, serial: &Dump, found: &Dump) -> Vec<Difference> {
        let Effects { usual, found } = self.effects_of([serial, found], Timing::Other);
        let mut differences = found.differences(&usual);
        differences.retain(|Difference { table, .. }| {
            let [found, usual] = [&found, &usual].map(|effect| effect.change(table));
            let has_only_expired = table.kind == Kind::Expiring && found.surplus_over(&usual).is_empty();
            // Two requests may draw from a sequence in one order, and take a lock in the other.
            !has_only_expired && !found.has_values_of(&usual)
        });
        differences
    }

    /// The tables that gain the rows which each request of a pair appends when it comes second, unless these are also
    /// the rows of the first order. Each order is given by the dumps after its first request and after both.
    pub(in super::super) fn tables_as_if_both_were_second(
        &self,
        orders: [(&Dump, &Dump); 2],
        found: &Dump,
    ) -> BTreeSet<Table> {
        let mask = self.mask.widened();
        let effect = |dump: &Dump| mask.apply(&dump.since(&self.before));
        let orders = orders.map(|(first, both)| (effect(first), effect(both)));
        let is_as_if_second = |(table, found): &(&Table, &Change)| {
            let [one, other] =
                orders.each_ref().map(|(first, both)| both.change(table).gained.minus(&first.change(table).gained));
            let serial = orders[0].1.change(table);
            let has_other_values = found.counts() == serial.counts() && !found.surplus_over(&serial).is_empty();
            has_other_values && found.lost.is_empty() && found.gained.minus(&one.plus(&other)).is_empty()
        };
        effect(found).iter().filter(is_as_if_second).map(|(table, _)| table.clone()).collect()
    }
}
