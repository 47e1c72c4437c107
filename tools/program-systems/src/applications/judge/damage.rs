//! The report of an effect that breaks the first rule, with the lines of the scenario that would allow it.

use std::collections::BTreeSet;
use std::time::Duration;

use seedbed::attempt::{Attempt, RunOver};
use seedbed::existing_tests::suite::WRONG_EFFECT;
use serde::{Deserialize, Serialize};

use super::Judge;
use crate::applications::effects::{self, Difference, Table};
use crate::applications::experiment::Reply;
use crate::violations::report_violation_at;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Damage {
    /// There is at least one.
    pub differences: Vec<Difference>,
    /// Whether a request that was refused has its usual effect. The differences are then those from no effect.
    pub is_despite_refusal: bool,
    /// The time from the beginning of the request to the dump.
    pub waited: Duration,
    /// Whether a service or its dump has failed in the wait after that.
    pub is_wait_interrupted: bool,
    /// The tables that the request has changed, with or without the fault.
    pub tables: BTreeSet<Table>,
}

impl Judge<'_> {
    pub(super) fn report_damage(&self, run: &Attempt<'_, '_>, reply: &Reply, damage: &Damage) -> Result<(), RunOver> {
        let differences = &damage.differences;
        let conjunction = if damage.is_despite_refusal {
            "but has the effect of a request that succeeds:"
        } else if reply.promises_effect() {
            "but"
        } else {
            "and has neither its usual effect nor none:"
        };
        let clauses = Vec::from_iter(differences.iter().map(Difference::describe));
        let mut text = format!("{}, {conjunction} {}", self.describe(reply), clauses.join(", and "));
        text += &format!("\n  after a wait of {}, {}", describe_wait(damage.waited), differences[0].row());
        if damage.is_wait_interrupted {
            text += "\n  a longer wait was not possible, since a service or its dump failed in it";
        }
        text += &effects::exemptions(self.params, differences);

        let about = format!("{WRONG_EFFECT}{}:{}", self.request_name(), differences[0].table.name);
        effects::note_as_witnesses(differences);
        let place = Vec::from_iter(differences.iter().map(Difference::kind)).join(",");
        self.report(run, move || report_violation_at(&about, Some(&place), text))
    }
}

pub(super) fn describe_wait(waited: Duration) -> String {
    match waited.as_secs() {
        seconds @ ..120 => format!("{seconds} seconds"),
        seconds => format!("{} minutes", seconds / 60),
    }
}
