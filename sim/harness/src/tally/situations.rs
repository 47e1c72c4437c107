//! The situations of `[expect.reaches]`, which a share of the runs must reach.

use std::cmp::Reverse;

use check::sort;
use check::text::count;

use super::{Consequence, Extent, Obligations, Shortfall, Tally};
use crate::run::obligations::{Obligation, Stop};
use crate::scenario::Bounds;
use crate::system::ObligationKind;

/// A sweep is inconclusive only if the required share would give so few runs in at most this part of all sweeps.
const BAD_LUCK: f64 = 0.001;

/// Adds the stops of other runs. The result does not depend on their order.
pub(super) fn add_stops(sum: &mut Vec<Stop>, others: &[Stop]) {
    for other in others {
        match sum.binary_search_by(|known| known.step.cmp(&other.step)) {
            Ok(index) => {
                sum[index].runs += other.runs;
                if other.reason > sum[index].reason {
                    sum[index].reason.clone_from(&other.reason);
                }
            }
            Err(index) => sum.insert(index, other.clone()),
        }
    }
}

impl Obligations {
    /// The situations.
    pub fn situations(&self) -> impl Iterator<Item = &Obligation> {
        self.0.iter().filter(|obligation| obligation.kind == ObligationKind::Situation)
    }
}

impl Obligation {
    /// For a situation, says how many runs have reached it, and in further lines where the others have stopped.
    pub fn progress(&self) -> Vec<String> {
        let Obligation { name, effects, runs, .. } = self;
        let mut lines =
            vec![format!("{effects} of {} ({}%) reached `{name}`", count(*runs, "run"), 100 * effects / runs)];
        let mut stops = Vec::from_iter(&self.stops);
        sort::by_key(&mut stops, |stop| Reverse(stop.runs));
        for Stop { step, runs, reason } in stops {
            lines.push(format!("{runs} stopped at `{step}`; in one run, {reason}"));
        }
        lines
    }
}

impl Tally<'_> {
    pub(super) fn missed_situations(&self) -> Vec<Shortfall> {
        let mut missed = Vec::new();
        for situation in self.obligations.situations().filter(|_| self.extent != Extent::OneRun) {
            let Some(&share) = self.expectations.situations.get(&situation.name) else { continue };
            let reached = situation.effects as f64 / situation.runs as f64;
            if reached < share {
                missed.push(self.missed_situation(situation, share, runs_to_tell(reached, share)));
            }
        }
        missed
    }

    /// `needed` is the number of runs from which the share that was reached cannot be bad luck.
    fn missed_situation(&self, situation: &Obligation, share: f64, needed: u64) -> Shortfall {
        let (consequence, remark) = match self.why_counts_are_low {
            Some(why) => (Consequence::NotEnforced, format!("; not enforced: {why}")),
            None if self.is_strict || situation.runs >= needed => (Consequence::Inconclusive, String::new()),
            None => (Consequence::TooFewRuns, "; not enforced: that may be bad luck".to_owned()),
        };
        let percent = (share * 1e4).round() / 100.0;
        Shortfall {
            name: format!("situation:{}", situation.name),
            expected: Bounds::at_least((share * situation.runs as f64).ceil() as u64),
            found: situation.effects,
            consequence,
            runs_to_enforce: if consequence.is_enforced() { self.runs } else { self.runs.max(needed) },
            explanation: format!("expected {percent}%, but {}{remark}", situation.progress().join("; ")),
        }
    }
}

/// The number of runs with which a share of `reached` is too low for runs that succeed with the probability `share`.
/// By the Chernoff bound, its probability falls exponentially with the relative entropy of the two.
fn runs_to_tell(reached: f64, share: f64) -> u64 {
    let term = |found: f64, expected: f64| if found == 0.0 { 0.0 } else { found * (found / expected).ln() };
    let entropy = term(reached, share) + term(1.0 - reached, 1.0 - share);
    (-BAD_LUCK.ln() / entropy).ceil() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_smaller_shortfall_needs_more_runs() {
        // Ten coins all show tails once in 1,024 tries.
        assert_eq!(runs_to_tell(0.0, 0.5), 10);
        assert_eq!(runs_to_tell(0.3, 0.5), 84);
        assert_eq!(runs_to_tell(0.99, 1.0), 0);
    }
}
