//! The bounds of `[expect.sweep]`, and the rates of known failures.

use check::text::count;
use seedbed_core::base::Counters;

use super::{Consequence, Extent, Shortfall, Tally};
use crate::run::report::Report;
use crate::scenario::{Bounds, DECLARED, Expect, Known, is_minimum_a_guarantee};

/// The number of runs after which minimums are enforced, unless the scenario sets `sweep_seeds`. If an event occurs in
/// one run of twenty, this many runs all miss it with a probability of 1 in 28,000.
const SWEEP_SEEDS: u64 = 200;

/// The prefix of the counters for known failures that have a `rate`. The description of the scenario's entry follows
/// it, or else its signature. The counter is the number of runs with that failure.
pub const RATED: &str = "rated:";

/// The counters under [`RATED`] of one run.
pub fn rated_failures(expect: &Expect, report: &Report) -> Counters {
    let has_occurred = |known: &&Known| match known.described_bug() {
        Some(bug) => report.known_bugs.iter().any(|occurred| occurred.description == bug.description),
        None => report.known.iter().any(|failure| known.names(failure)),
    };
    let rated = expect.known.iter().filter(|known| known.rate.is_some());
    rated.filter(has_occurred).map(|known| (format!("{RATED}{}", known.label()), 1)).collect()
}

/// The largest number of runs, out of `runs`, that may have a known failure with the recorded `rate`. The true rate may
/// well be twice as high, and a Poisson count exceeds its mean by this margin in fewer than one of 10,000 sweeps.
fn most_failures(rate: f64, runs: u64) -> u64 {
    // The margin is four standard deviations, plus three runs for the case of a small mean.
    let mean = 2.0 * rate * runs as f64;
    (mean + 4.0 * mean.sqrt() + 3.0) as u64
}

impl Tally<'_> {
    pub(super) fn unmet_bounds(&self) -> Vec<Shortfall> {
        let mut all = Vec::new();
        for (name, expected) in &self.expectations.bounds {
            let found = self.counters.get(name).copied().unwrap_or(0);
            if !expected.hold(found) {
                all.push(self.unmet_bound(name, *expected, found));
            }
        }
        all
    }

    fn unmet_bound(&self, name: &str, expected: Bounds, found: u64) -> Shortfall {
        let is_exceeded = expected.is_exceeded(found);
        // Further runs may still reach a minimum, but cannot undo an exceeded maximum.
        let needed =
            if self.is_strict || is_exceeded { 0 } else { self.expectations.runs_for_minimums.unwrap_or(SWEEP_SEEDS) };
        let (consequence, remark) = self.consequence_of_bound(name, expected, is_exceeded, needed);

        let in_runs = count(self.runs, "run");
        let what = if name == DECLARED && expected == Bounds::at_least(1) {
            format!("expected a run that fails with {}, found none in {in_runs}", self.expectations.fails.join(", "))
        } else {
            format!("expected `{name}` {expected}, found {} in {in_runs}", expected.unit.format(found))
        };
        Shortfall {
            name: name.to_owned(),
            expected,
            found,
            consequence,
            runs_to_enforce: self.runs.max(needed),
            explanation: what + &remark,
        }
    }

    /// Decides what an unmet bound means for the verdict, and returns that with a remark for the explanation. `needed`
    /// is the number of runs from which the bound is enforced.
    fn consequence_of_bound(
        &self,
        name: &str,
        expected: Bounds,
        is_exceeded: bool,
        needed: u64,
    ) -> (Consequence, String) {
        if self.runs < needed {
            (Consequence::TooFewRuns, format!("; not enforced: it needs {}", count(needed, "run")))
        } else if is_exceeded && self.extent == Extent::Time && expected.max != Some(0) {
            // On a host that is fast enough, a sum exceeds any maximum above 0.
            (Consequence::NotEnforced, "; not enforced: it needs --seeds".to_owned())
        } else if is_exceeded {
            (Consequence::Fails, String::new())
        } else if let Some(why) = self.why_counts_are_low {
            (Consequence::NotEnforced, format!("; not enforced: {why}"))
        } else if name == DECLARED || is_minimum_a_guarantee(name) {
            // Most minimums only say how much must happen for a test to count, but these are claims about the system.
            (Consequence::Fails, format!("; {}", self.reasons_for_low_count()))
        } else {
            (Consequence::Inconclusive, format!("; {}", self.reasons_for_low_count()))
        }
    }

    /// Lists the faults that were injected, refused and missed, which may explain why a counter is below its minimum.
    fn reasons_for_low_count(&self) -> String {
        let faults: Vec<String> = self.faults().map(|(name, times)| format!("{name} {times}")).collect();
        let mut why = if faults.is_empty() {
            "no fault was injected".to_owned()
        } else {
            format!("the faults were: {}", faults.join(", "))
        };
        for (name, what) in [("fault.refused", "were refused by the fault budget"), ("fault.missed", "matched no node")]
        {
            if let Some(times) = self.counters.get(name) {
                why += &format!("; {times} {what}");
            }
        }
        why
    }

    /// The known failures that have become far more frequent, so that their signatures may cover a new bug.
    pub(super) fn exceeded_rates(&self) -> Vec<Shortfall> {
        let mut all = Vec::new();
        for (label, &rate) in &self.expectations.known_rates {
            let name = format!("{RATED}{label}");
            let expected = Bounds { max: Some(most_failures(rate, self.runs)), ..Bounds::default() };
            let found = self.counters.get(&name).copied().unwrap_or(0);
            if !expected.is_exceeded(found) {
                continue;
            }
            let explanation = format!(
                "the known failure `{label}` has a `rate` of {rate}, but occurred in {found} of {}: it may hide a \
                 new bug, so look at those runs, or record the new rate",
                count(self.runs, "run")
            );
            all.push(Shortfall {
                name,
                expected,
                found,
                consequence: Consequence::Fails,
                runs_to_enforce: self.runs,
                explanation,
            });
        }
        all
    }
}
