//! The obligations that have never taken effect. They make a sweep inconclusive, unless that may be bad luck.

use seedbed::Obligation;
use seedbed::scenario::Bounds;
use seedbed::system::ObligationKind;

use super::summary::{ScenarioRow, Summary, Unmet};
use crate::base::text::count;

/// The number of runs, or of futile attempts, after which an obligation is enforced.
const ENOUGH: u64 = 20;

/// The number of runs with a futile attempt that are unlikely to be bad luck.
const SEVERAL: u64 = 5;

impl Summary {
    /// Describes the obligations of a scenario that have never taken effect, each with whether it is enforced.
    pub(super) fn unmet_obligations(&self, row: &ScenarioRow) -> Vec<(Unmet, bool)> {
        // A frozen run or a corpus entry is only a record. In the other cases the sweep has a more important finding.
        if row.frozen_seed.is_some() || self.why_minimums_are_not_enforced(row).is_some() {
            return Vec::new();
        }
        let unmet = row.obligations.0.iter().filter(|it| !it.is_optional && it.effects == 0);
        unmet.map(|obligation| self.describe_obligation(row, obligation)).collect()
    }

    /// Whether so many runs of a scenario suffice to conclude that an obligation does not take effect.
    fn is_enforced(&self, obligation: &Obligation, runs: u64) -> bool {
        let Obligation { kind, line, attempts, .. } = *obligation;
        if attempts == 0 {
            return obligation.runs >= ENOUGH;
        }
        let is_enough = runs.max(attempts) >= ENOUGH;
        // Each seed draws from many alternatives and operations, so one of them is often unlucky.
        if kind == ObligationKind::Alternative || line.is_none() {
            return is_enough && obligation.runs >= SEVERAL;
        }
        // The attempts of one run tend to fail for one reason, so they count once.
        let independent = attempts.min(obligation.runs);
        match self.seeds {
            Some(_) => independent >= SEVERAL.min(runs),
            // The speed of the host decides the number of runs, and should not decide the verdict.
            None => is_enough && independent >= SEVERAL,
        }
    }

    fn describe_obligation(&self, row: &ScenarioRow, obligation: &Obligation) -> (Unmet, bool) {
        let Obligation { kind, name, line, base, attempts, reason, .. } = obligation;
        let runs = row.counts.runs;
        let is_enforced = self.is_enforced(obligation, runs);

        let file = base.as_ref().map_or(String::new(), |base| format!(" of {base}"));
        let place = line.map_or(String::new(), |line| format!(" (line {line}{file})"));
        let what = match attempts {
            0 => format!("never happened in {}", count(obligation.runs, "run")),
            _ => format!("never took effect in {}", count(*attempts, "attempt")),
        };
        let reason = reason.as_ref().map_or(String::new(), |reason| format!("; in one run, {reason}"));
        let next = if is_enforced { remedy(obligation) } else { "not enforced: the sweep is too short".to_owned() };
        let unmet = Unmet {
            scenario: row.path.clone(),
            name: format!("{}:{name}", kind.noun().replace(' ', "-")),
            expected: Bounds::at_least(1),
            found: 0,
            runs,
            too_short: !is_enforced,
            is_inconclusive: true,
            explanation: format!("the {} `{name}`{place} {what}{reason}; {next}", kind.noun()),
            replay: self
                .sweep_line(row, self.first_seed.saturating_add(if is_enforced { runs } else { runs.max(ENOUGH) })),
        };
        (unmet, is_enforced)
    }
}

/// What the user can do about an obligation that has never taken effect.
fn remedy(Obligation { kind, name, line, .. }: &Obligation) -> String {
    match kind {
        ObligationKind::Operation if line.is_none() => {
            format!("if that is intended, add `\"op.{name}.ok\" = {{ max = 0 }}` to [expect.sweep]")
        }
        ObligationKind::RandomFault | ObligationKind::CrashState => "make it more likely, or remove it".to_owned(),
        ObligationKind::Operation
        | ObligationKind::Step
        | ObligationKind::Watch
        | ObligationKind::Comparison
        | ObligationKind::ClientProgram => "correct it, or remove it".to_owned(),
        ObligationKind::Action => "correct it, or start it only from entries with `optional = true`".to_owned(),
        _ => "correct it, or set `optional = true` if it need not take effect".to_owned(),
    }
}
