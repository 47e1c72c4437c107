//! What a comparison adds to the report of its run.

use std::collections::BTreeSet;

use seedbed::attempt::Attempt;
use seedbed::existing_tests::suite::EFFECT;
use seedbed::system::{ObligationKind, Witness, note_attempts, note_effects, with_evidence};

use super::{Difference, Expectation, Table};
use crate::servers::config::params::Params;

impl Expectation {
    /// Notes which tables were compared. The check has had no evidence unless there is one.
    pub(in super::super) fn note_comparison(&self, run: &mut Attempt<'_, '_>) {
        let compared = Vec::from_iter(self.compared_tables().map(Table::as_witness));
        note_attempts(ObligationKind::Check, EFFECT, 1);
        note_effects(ObligationKind::Check, EFFECT, u64::from(!compared.is_empty()));
        with_evidence(|evidence| {
            evidence.given.extend(compared);
            evidence.skipped.extend(self.dropped_tables().map(Table::as_witness));
        });
        for warning in self.warnings() {
            run.warn(warning);
        }
        if self.is_blind() {
            run.leave_unjudged();
        }
    }
}

/// Attributes the failure of the run to the comparison of these tables.
pub(in super::super) fn note_as_witnesses(differences: &[Difference]) {
    with_evidence(|evidence| {
        // A table that has rows only because of the bug is missing from all dumps after the fix.
        let tables = differences.iter().map(|difference| difference.table.as_witness());
        evidence.of_failure.extend(tables.filter(|table| evidence.given.contains(table)));
        evidence.of_failure.insert(Witness::Check(EFFECT.to_owned()));
    });
}

/// Describes differences that only the names of their columns excuse, with the line that would settle them. The text
/// continues a sentence after its `but`.
pub(in super::super) fn describe_doubt(differences: &[Difference]) -> String {
    let clauses = Vec::from_iter(differences.iter().map(Difference::describe)).join(", and ");
    let names = differences.iter().flat_map(Difference::excused_names);
    let patterns = Vec::from_iter(BTreeSet::from_iter(names.map(|name| pattern_for(&name)))).join(", ");
    format!(
        "{clauses}\n  only the name of the column or the look of its value excuses that; \
         if it does no harm, add this to the role `client`: tests.exempt = [{patterns}]"
    )
}

/// The regular expression that matches only this name, as a TOML string.
fn pattern_for(name: &str) -> String {
    format!("'^{}$'", regex_lite::escape(name))
}

/// The lines of the scenario that would allow the differences, each with the condition under which that is right.
pub(in super::super) fn exemptions(params: &Params, differences: &[Difference]) -> String {
    let mut exempt = BTreeSet::new();
    let mut reads = BTreeSet::new();
    let mut repeated = BTreeSet::new();
    for difference in differences {
        let patterns = difference.names().into_iter().map(|name| pattern_for(&name));
        if difference.is_count_of_calls() { &mut reads } else { &mut exempt }.extend(patterns);
        if difference.is_count_of_calls() && difference.is_surplus() {
            let services = params.nodes().iter().filter(|node| node.name == difference.table.server);
            repeated.extend(services.map(|node| format!("'{}'", node.role)));
        }
    }

    let keys = [
        ("that does no harm", "exempt", exempt),
        ("the service may get a call twice", "at_least_once", repeated),
        ("the call changes nothing", "reads", reads),
    ];
    let mut text = String::new();
    for (condition, key, items) in keys.into_iter().filter(|(_, _, items)| !items.is_empty()) {
        let items = Vec::from_iter(items).join(", ");
        text += &format!("\n  if {condition}, add this to the role `client`: tests.{key} = [{items}]");
    }
    text
}
