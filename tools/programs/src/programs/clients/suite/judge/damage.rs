//! The report of an effect that breaks the first rule, with the lines of the scenario that would allow it.

use std::collections::BTreeSet;
use std::time::Duration;

use seedbed::attempt::{Attempt, RunOver};
use seedbed::system::{Witness, with_evidence};
use serde::{Deserialize, Serialize};
use toolchains::test::suite::{EFFECT, WRONG_EFFECT};

use super::Judge;
use crate::programs::clients::suite::effects::{Difference, Table};
use crate::programs::clients::suite::experiment::Reply;
use crate::violations::report_violation_at;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Damage {
    /// There is at least one.
    pub differences: Vec<Difference>,
    /// Whether a request that was refused has its usual effect. The differences are then those from no effect.
    pub is_despite_refusal: bool,
    /// The time from the beginning of the request to the dump.
    pub waited: Duration,
    /// The tables that the request has changed, with or without the fault.
    pub tables: BTreeSet<Table>,
}

impl Judge<'_> {
    pub(super) fn report_damage(&self, run: &Attempt<'_, '_>, reply: &Reply, damage: &Damage) -> Result<(), RunOver> {
        let differences = &damage.differences;
        let conjunction = if damage.is_despite_refusal {
            "but has the effect of a request that succeeds:"
        } else if self.is_usual(reply) {
            "but"
        } else {
            "and has neither its usual effect nor none:"
        };
        let clauses = Vec::from_iter(differences.iter().map(Difference::describe));
        let mut text = format!("{}, {conjunction} {}", self.describe(reply), clauses.join(", and "));
        text += &format!("\n  after a wait of {}: {}", describe_wait(damage.waited), differences[0].row());
        for (condition, line) in self.exemptions(differences) {
            text += &format!("\n  if {condition}, add this to the role `client`: tests.{line}");
        }

        let about = format!("{WRONG_EFFECT}{}:{}", self.request_name(), differences[0].table.name);
        with_evidence(|evidence| {
            // A table that has rows only because of the bug is missing from all dumps after the fix.
            let tables = differences.iter().map(|difference| difference.table.as_witness());
            evidence.of_failure.extend(tables.filter(|table| evidence.given.contains(table)));
            evidence.of_failure.insert(Witness::Check(EFFECT.to_owned()));
        });
        let place = Vec::from_iter(differences.iter().map(Difference::kind)).join(",");
        self.report(run, move || report_violation_at(&about, Some(&place), text))
    }

    /// The lines of the scenario that would allow the differences, each with the condition under which that is right.
    fn exemptions(&self, differences: &[Difference]) -> Vec<(&'static str, String)> {
        let mut exempt = BTreeSet::new();
        let mut reads = BTreeSet::new();
        let mut repeated = BTreeSet::new();
        for difference in differences {
            let patterns = difference.names().into_iter().map(|name| format!("'^{}$'", regex_lite::escape(&name)));
            if difference.is_count_of_calls() { &mut reads } else { &mut exempt }.extend(patterns);
            if difference.is_count_of_calls() && difference.is_surplus() {
                let services = self.params.nodes().iter().filter(|node| node.name == difference.table.server);
                repeated.extend(services.map(|node| format!("'{}'", node.role)));
            }
        }

        let keys = [
            ("that does no harm", "exempt", exempt),
            ("the service may get a call twice", "at_least_once", repeated),
            ("the call changes nothing", "reads", reads),
        ];
        let needed = keys.into_iter().filter(|(_, _, items)| !items.is_empty());
        needed
            .map(|(condition, key, items)| (condition, format!("{key} = [{}]", Vec::from_iter(items).join(", "))))
            .collect()
    }
}

pub(super) fn describe_wait(waited: Duration) -> String {
    match waited.as_secs() {
        seconds @ ..120 => format!("{seconds} seconds"),
        seconds => format!("{} minutes", seconds / 60),
    }
}
