//! The first rule of an attempt: a request that gets its usual status must have its usual effect on the data, and any
//! other request must have that effect or none.
//!
//! The fault is first tried in a lookahead, which leaves the run as it was. Only if the rule is broken does the run
//! itself repeat the experiment, so that its trace shows the damage.
//!
//! *Usual* means as in the baseline, which has no fault.

use std::collections::BTreeSet;

use seedbed::attempt::{Attempt, RunOver};
use seedbed::system::{Excuse, ObligationKind, Witness, note_attempts, note_effects, note_excuse, with_evidence};
use toolchains::test::suite::{EFFECT, WRONG_EFFECT};

use super::Judge;
use crate::programs::clients::suite::effects::{self, Comparison, Difference, Dump, DumpError, Effect, Table};
use crate::programs::clients::suite::experiment::{Dumped, Observation};
use crate::programs::clients::suite::points::Fault;
use crate::programs::clients::suite::status::Status;
use crate::programs::clients::suite::suite;
use crate::violations::report_violation_at;

impl Judge<'_> {
    /// Checks the rule, given the dumps before the request and after its undisturbed execution. The check is skipped if
    /// any dump fails.
    pub(in super::super) fn check_effect(&self, run: &mut Attempt<'_, '_>, dumps: [Dumped; 2]) -> Result<(), RunOver> {
        let Some([before, after]) = self.dumps_or_warn(run, dumps) else { return Ok(()) };
        let usual = after.since(&before);
        let Observation { status, dump } = run.look_ahead(|run| self.experiment.with_fault(run, self.point).ok())?;
        let Some([found]) = self.dumps_or_warn(run, [dump]) else { return Ok(()) };
        if self.is_allowed(&status, found.since(&before).compare(&usual)) {
            note_comparison([&before, &after], &BTreeSet::new());
            return Ok(());
        }

        // The difference may have nothing to do with the fault. A second baseline shows which tables vary anyway.
        let dumps = run.look_ahead(|run| self.experiment.second_baseline(run).ok())?;
        let Some([second, later]) = self.dumps_or_warn(run, dumps) else { return Ok(()) };
        let ignored = effects::varying_tables(&before, [&after, &second, &later], &found);
        for table in ignored.iter().filter(|table| before.has(table)) {
            run.warn(format!(
                "`{}` is not compared, since it also varies without faults; see `tests.exempt`",
                table.name
            ));
        }
        note_comparison([&before, &after], &ignored);
        let expected = usual.without(&ignored);
        let found = found.since(&before).without(&ignored);
        self.compare_effects(run, &status, &found, &expected)
    }

    /// Accepts an effect, warns of it, or reports it as a violation.
    fn compare_effects(
        &self,
        run: &mut Attempt<'_, '_>,
        status: &Status,
        found: &Effect,
        expected: &Effect,
    ) -> Result<(), RunOver> {
        let comparison = found.compare(expected);
        if self.is_allowed(status, comparison) {
            return Ok(());
        }

        let differences = found.differences(expected);
        // By default, a failed request need not be atomic across a kill of its caller, or across several servers.
        let is_hard_to_avoid = self.point.fault == Fault::KilledCaller || comparison == Comparison::OnSomeServers;
        if !self.is_usual(status) && is_hard_to_avoid && !suite(self.params).atomic {
            note_excuse(Excuse::PartialEffect);
            run.warn(format!(
                "a failed `{}` can have a partial effect, in which {}; `tests.atomic` forbids that",
                self.request_name(),
                differences[0].describe()
            ));
            return Ok(());
        }

        // So far the fault has occurred only in a fork. Repeat it in the run itself, so that the trace shows it.
        self.experiment.disturb(run, self.point)?;
        self.report_effect(run, status, &differences)
    }

    /// Returns the dumps, or else warns that one has failed, as it may if the held suite has locked a table.
    fn dumps_or_warn<const N: usize>(&self, run: &mut Attempt<'_, '_>, dumps: [Dumped; N]) -> Option<[Dump; N]> {
        if let Some(Err(DumpError { role, .. })) = dumps.iter().find(|dump| dump.is_err()) {
            with_evidence(|evidence| evidence.skipped.insert(Witness::Check(EFFECT.to_owned())));
            run.warn(format!(
                "the effect of `{}` was not compared, since a dump of {role} failed",
                self.request_name()
            ));
            return None;
        }
        Some(dumps.map(Result::unwrap_or_default))
    }

    fn report_effect(&self, run: &Attempt<'_, '_>, status: &Status, differences: &[Difference]) -> Result<(), RunOver> {
        let mut descriptions = Vec::new();
        let mut patterns = Vec::new();
        let mut kinds = Vec::new();
        for difference in differences {
            descriptions.push(difference.describe());
            patterns.push(format!("'^{}$'", regex_lite::escape(&difference.table.name)));
            kinds.push(difference.kind());
        }

        let conjunction = if self.is_usual(status) { "but" } else { "and has neither its usual effect nor none:" };
        let text = format!(
            "{}, {conjunction} {}\n  if that does no harm, add this to the role `client`: tests.exempt = [{}]",
            self.describe(status),
            descriptions.join(", and "),
            patterns.join(", "),
        );
        let about = format!("{WRONG_EFFECT}{}:{}", self.request_name(), differences[0].table.name);
        with_evidence(|evidence| {
            // A table that has rows only because of the bug is missing from all dumps after the fix.
            let tables = differences.iter().map(|difference| difference.table.as_witness());
            evidence.of_failure.extend(tables.filter(|table| evidence.given.contains(table)));
            evidence.of_failure.insert(Witness::Check(EFFECT.to_owned()));
        });
        let place = kinds.join(",");
        self.report(run, move || report_violation_at(&about, Some(&place), text))
    }

    fn is_allowed(&self, status: &Status, comparison: Comparison) -> bool {
        comparison == Comparison::Usual || (comparison == Comparison::Nothing && !self.is_usual(status))
    }
}

/// Notes which tables of the baseline's dumps were compared. The check has had no evidence unless there is one.
fn note_comparison(baseline: [&Dump; 2], ignored: &BTreeSet<Table>) {
    let tables = baseline.into_iter().flat_map(Dump::tables);
    let compared = Vec::from_iter(tables.filter(|table| !ignored.contains(table)).map(Table::as_witness));
    note_attempts(ObligationKind::Check, EFFECT, 1);
    note_effects(ObligationKind::Check, EFFECT, u64::from(!compared.is_empty()));
    with_evidence(|evidence| {
        evidence.given.extend(compared);
        evidence.skipped.extend(ignored.iter().map(Table::as_witness));
    });
}
