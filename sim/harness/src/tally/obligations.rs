//! The obligations that have never taken effect. They make a sweep inconclusive, unless that may be bad luck.
//!
//! An *obligation* is something that a scenario declares, such as a fault or a kind of operation. An attempt at it is
//! *futile* if it has no effect, like a partition that blocks no message. An obligation has no `line` if the scenario's
//! file does not name it, as for an action that only a swarm starts.

use std::cmp::Ordering;

use check::text::count;
use seedbed_core::observation::assertion::PREFIX;
use serde::{Deserialize, Serialize};

use super::situations::add_stops;
use super::{Consequence, Extent, Shortfall, Tally};
use crate::run::obligations::{DRAWN, Obligation};
use crate::scenario::Bounds;
use crate::system::{INVARIANT, LEADER_EVENT, ObligationKind};

/// The number of runs, or of futile attempts, after which an obligation is enforced.
const MIN_SAMPLES: u64 = 20;

/// The number of runs with a futile attempt that are unlikely to be bad luck.
const MIN_FUTILE_RUNS: u64 = 5;

/// The obligations of some runs of one scenario, sorted.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Obligations(pub Vec<Obligation>);

impl Obligations {
    /// Adds the obligations of other runs. The result does not depend on their order.
    pub fn add(&mut self, others: &[Obligation]) {
        for other in others {
            match self.0.binary_search_by(|known| compare(known, other)) {
                Ok(index) => add_counts(&mut self.0[index], other),
                Err(index) => self.0.insert(index, other.clone()),
            }
        }
    }
}

/// Orders obligations by their kind, name and place. Those that compare as equal are the same one in different runs.
fn compare(a: &Obligation, b: &Obligation) -> Ordering {
    (a.kind, &a.name, a.line, &a.base).cmp(&(b.kind, &b.name, b.line, &b.base))
}

fn add_counts(sum: &mut Obligation, other: &Obligation) {
    sum.is_optional &= other.is_optional;
    sum.is_skipped &= other.is_skipped;
    sum.runs += other.runs;
    sum.attempts += other.attempts;
    sum.effects += other.effects;
    sum.effective_runs += other.effective_runs;
    add_stops(&mut sum.stops, &other.stops);

    // Any reason will do. The greatest is kept, so that the choice does not depend on the order of the runs.
    if sum.effects > 0 {
        sum.reason = None;
    } else if other.reason > sum.reason {
        sum.reason.clone_from(&other.reason);
    }
}

impl Tally<'_> {
    pub(super) fn unmet_obligations(&self) -> Vec<Shortfall> {
        // A saved run repeats one seed, which need not exercise all of its scenario.
        if self.extent == Extent::OneRun {
            return Vec::new();
        }

        let mut unmet = Vec::new();
        let is_unmet = |it: &&Obligation| it.effects == 0 && it.kind != ObligationKind::Situation;
        for obligation in self.obligations.0.iter().filter(is_unmet) {
            // If the counts are low for another reason, the sweep has a more important finding.
            let is_required = !obligation.is_optional && self.why_counts_are_low.is_none();
            let is_unevaluated = obligation.kind == ObligationKind::Check && obligation.attempts == 0;
            if is_required || is_unevaluated {
                unmet.push(self.unmet_obligation(obligation, is_required));
            }
        }
        unmet
    }

    /// Whether the runs suffice to conclude that an obligation, which has had no effect so far, never has one.
    fn has_enough_runs_for(&self, obligation: &Obligation) -> bool {
        // `obligation.runs` counts only the runs whose draws have enabled the obligation, and `self.runs` counts all.
        if obligation.attempts == 0 {
            return obligation.runs >= MIN_SAMPLES;
        }
        let has_enough_samples = self.runs >= MIN_SAMPLES || obligation.attempts >= MIN_SAMPLES;

        // Each seed draws from many alternatives and operations, so one of them is often unlucky in a short sweep.
        let is_one_of_many = match obligation.kind {
            ObligationKind::Alternative => true,
            ObligationKind::Fault => false,
            _ => obligation.line.is_none(),
        };
        if is_one_of_many {
            return has_enough_samples && obligation.runs >= MIN_FUTILE_RUNS;
        }

        // The attempts of one run tend to fail for the same reason, so at most one is counted for each run.
        let futile_runs = obligation.attempts.min(obligation.runs);

        // A sweep with a time limit may be short only because its host is slow, which must not decide the verdict.
        if self.extent == Extent::Time {
            return has_enough_samples && futile_runs >= MIN_FUTILE_RUNS;
        }

        // A cluster test always has the same seeds, so an entry of its file that they all skip will never happen.
        if obligation.is_skipped && obligation.line.is_none() {
            return true;
        }

        // Faults can spoil the attempts of a few runs. Without faults, even a sweep of a single seed is conclusive.
        let has_faults = self.faults().any(|(name, times)| name != "action" && *times > 0);
        let needed = if has_faults { MIN_FUTILE_RUNS } else { MIN_FUTILE_RUNS.min(self.runs) };
        futile_runs >= needed
    }

    fn unmet_obligation(&self, obligation: &Obligation, is_required: bool) -> Shortfall {
        let Obligation { kind, name, line, base, attempts, reason, .. } = obligation;
        let is_check = *kind == ObligationKind::Check;
        let file = base.as_ref().map_or(String::new(), |base| format!(" of {base}"));
        let place = line.map_or(String::new(), |line| format!(" (line {line}{file})"));
        let what = if is_check && obligation.runs == 0 {
            "was not evaluated, since no run had what it needs".to_owned()
        } else if is_check {
            format!("was never evaluated in {}", count(obligation.runs, "run"))
        } else if *kind == ObligationKind::Probe {
            format!("never held in {}", count(obligation.runs, "run"))
        } else if *attempts == 0 {
            format!("never happened in {}", count(obligation.runs, "run"))
        } else {
            format!("never took effect in {}", count(*attempts, "attempt"))
        };
        let reason = reason.as_ref().map_or(String::new(), |reason| format!("; in one run, {reason}"));

        let (consequence, next) = if is_required && self.has_enough_runs_for(obligation) {
            (Consequence::Inconclusive, format!("; {}", remedy(obligation)))
        } else if is_check {
            (Consequence::UnevaluatedCheck, String::new())
        } else {
            (Consequence::TooFewRuns, "; not enforced: the sweep is too short".to_owned())
        };
        Shortfall {
            name: format!("{}:{name}", kind.noun().replace(' ', "-")),
            expected: Bounds::at_least(1),
            found: 0,
            consequence,
            runs_to_enforce: if consequence.is_enforced() { self.runs } else { self.runs.max(MIN_SAMPLES) },
            explanation: format!("the {} `{name}`{place} {what}{reason}{next}", kind.noun()),
        }
    }
}

/// What the user can do about an obligation that has never taken effect.
fn remedy(Obligation { kind, name, line, reason, .. }: &Obligation) -> String {
    match kind {
        // Its answers count as successes, so a maximum of 0 would be broken.
        ObligationKind::Operation if line.is_none() && reason.is_some() => {
            format!("if that is intended, add `\"op.{name}.ok\" = 1` to [expect.sweep]")
        }
        ObligationKind::Operation if line.is_none() => {
            format!("if that is intended, add `\"op.{name}.ok\" = {{ max = 0 }}` to [expect.sweep]")
        }
        ObligationKind::RandomFault | ObligationKind::CrashState | ObligationKind::Probe => {
            "make it more likely, or remove it".to_owned()
        }
        ObligationKind::Operation
        | ObligationKind::Step
        | ObligationKind::Watch
        | ObligationKind::Comparison
        | ObligationKind::ClientProgram => "correct it, or remove it".to_owned(),
        // Only a cluster test requires the faults of a swarm.
        ObligationKind::Fault if line.is_none() && name == DRAWN && reason.is_some() => {
            "the test's swarm or scenario injected no fault, so remove the reason for which they were skipped"
                .to_owned()
        }
        ObligationKind::Fault if line.is_none() && name == DRAWN => {
            "the test's swarm or scenario injected no fault, so give it more time or more seeds".to_owned()
        }
        ObligationKind::Trigger if name.starts_with(LEADER_EVENT) => {
            "emit that event on a node that becomes the leader, or remove `Swarm::leader`".to_owned()
        }
        ObligationKind::Check if line.is_none() && !name.starts_with(INVARIANT) => {
            format!("correct it, or add \"{PREFIX}{name}\" to `unreachable` in [expect]")
        }
        ObligationKind::Check => "correct its event, or remove it".to_owned(),
        ObligationKind::Action => "correct it, or start it only from entries with `optional = true`".to_owned(),
        _ => "correct it, or set `optional = true` if it need not take effect".to_owned(),
    }
}
