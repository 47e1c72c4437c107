//! Evaluates what only the totals of a scenario's runs can show. That is mainly `[expect.sweep]`, the bounds on the
//! sums of its counters. This module also detects a scenario whose runs are mostly vacuous, and a known failure that
//! has become far more frequent than its `rate`.
//!
//! A sum only grows. So a minimum that is not reached says nothing until the scenario has had the number of runs that
//! the minimum was written for. A maximum that is exceeded counts at once, except that one above 0 needs `--seeds`.
//! Only sums and numbers of runs decide, so the merge of shards agrees with the whole sweep.

use seedbed::scenario::{Bounds, DECLARED, Expect, is_minimum_a_guarantee};
use seedbed::{Counters, Report, is_mostly_vacuous};

use super::summary::{ScenarioRow, Summary, Unmet};
use crate::base::text;

/// The number of runs after which minimums are enforced, unless the scenario sets `sweep_seeds`. If an event occurs in
/// one run of twenty, this many runs all miss it with a probability of 1 in 28,000.
const SWEEP_SEEDS: u64 = 200;

/// The prefix of the counters for known failures that have a `rate`. The signature of the scenario's entry follows it,
/// and the counter is the number of runs with that failure.
pub(crate) const RATED: &str = "rated:";

/// The counters under [`RATED`] of one run.
pub(super) fn rated_failures(expect: &Expect, report: &Report) -> Counters {
    let rated = expect.known.iter().filter(|known| known.rate.is_some());
    let met = rated.filter(|known| report.known.iter().any(|failure| known.names(failure)));
    met.map(|known| (format!("{RATED}{}", known.signature), 1)).collect()
}

/// The largest number of runs, out of `runs`, that may have a known failure with the recorded `rate`. The true rate may
/// well be twice as high, and a Poisson count exceeds its mean by this margin in fewer than one of 10,000 sweeps.
fn most_failures(rate: f64, runs: u64) -> u64 {
    let mean = 2.0 * rate * runs as f64;
    (mean + 4.0 * mean.sqrt() + 3.0) as u64
}

impl Summary {
    /// Finds the scenarios in which most runs have tested nothing.
    pub(super) fn judge_vacuous_runs(&mut self) {
        // A shard may have only a single run of a scenario. So its scenarios are evaluated only if the shard as a whole
        // is mostly vacuous, and are otherwise left to the merge.
        let vacuous_runs: u64 = self.scenarios.iter().map(ScenarioRow::vacuous_runs).sum();
        let is_left_to_merge = self.shard.is_some() && !is_mostly_vacuous(vacuous_runs, self.counts.runs);
        if is_left_to_merge || self.is_cut() {
            return;
        }
        for row in &mut self.scenarios {
            row.is_mostly_vacuous = row.vacuous.as_ref().is_some_and(|it| is_mostly_vacuous(it.runs, row.counts.runs));
        }
    }

    /// Sorts the expectations that are not met into `unmet` and `not_yet`. A shard leaves that to the merge.
    pub(super) fn judge_expectations(&mut self) {
        if self.shard.is_some() {
            return;
        }
        for row in &self.scenarios {
            let counts = row.expect.iter().map(|(name, it)| (name, *it, row.counters.get(name).copied().unwrap_or(0)));
            let unmet = counts.filter(|(_, expected, found)| !expected.hold(*found));
            let mut unmet = Vec::from_iter(unmet.map(|(name, it, found)| self.describe_unmet(row, name, it, found)));
            unmet.extend(self.unmet_obligations(row));
            for (unmet, is_enforced) in unmet {
                if is_enforced {
                    self.unmet.push(unmet);
                } else {
                    self.not_yet.push(unmet);
                }
            }
            for (signature, &rate) in &row.known_rates {
                self.unmet.extend(self.exceeded_rate(row, signature, rate));
            }
        }
    }

    /// The end of the range of seeds of a scenario that has had `runs` runs.
    fn end_of_seeds(&self, runs: u64) -> u64 {
        self.seeds.map_or(self.first_seed.saturating_add(runs), |[_, end]| end)
    }

    /// Describes a known failure that has become far more frequent, so that its signature may cover a new bug.
    fn exceeded_rate(&self, row: &ScenarioRow, signature: &str, rate: f64) -> Option<Unmet> {
        let name = format!("{RATED}{signature}");
        let runs = row.counts.runs;
        let expected = Bounds { max: Some(most_failures(rate, runs)), ..Bounds::default() };
        let found = row.counters.get(&name).copied().filter(|found| expected.is_exceeded(*found))?;
        let explanation = format!(
            "the known failure `{signature}` has a `rate` of {rate}, but occurred in {found} of {}: it may hide a new \
             bug, so look at those runs, or record the new rate",
            text::count(runs, "run")
        );
        Some(Unmet {
            scenario: row.path.clone(),
            name,
            expected,
            found,
            runs,
            too_short: false,
            is_inconclusive: false,
            explanation,
            replay: self.sweep_line(row, self.end_of_seeds(runs)),
        })
    }

    /// The command that sweeps a scenario up to a seed.
    pub(super) fn sweep_line(&self, row: &ScenarioRow, end: u64) -> String {
        let flags = text::planted_flags(&row.planted) + if self.strict { " --strict" } else { "" };
        format!("{} sweep {} --seeds {}..{end}{flags}", text::dst(), text::quoted(&row.path), self.first_seed)
    }

    /// Describes an expectation that is not met, and returns whether it is enforced.
    fn describe_unmet(&self, row: &ScenarioRow, name: &str, expected: Bounds, found: u64) -> (Unmet, bool) {
        let runs = row.counts.runs;
        let is_exceeded = expected.is_exceeded(found);
        let needed = if self.strict || is_exceeded { 0 } else { row.sweep_seeds.unwrap_or(SWEEP_SEEDS) };
        let too_short = runs < needed;

        let why_not_enforced = if too_short {
            Some(format!("it needs {}", text::count(needed, "run")))
        } else if is_exceeded {
            // Without `--seeds` the number of runs depends on the speed of the host, and a sum eventually exceeds any
            // maximum above 0. So only `max = 0` is enforced then.
            let depends_on_speed = self.seeds.is_none() && expected.max != Some(0);
            depends_on_speed.then(|| "it needs --seeds".to_owned())
        } else {
            self.why_minimums_are_not_enforced(row).map(str::to_owned)
        };

        let in_runs = text::count(runs, "run");
        let what = match name {
            DECLARED if expected == Bounds::at_least(1) => {
                format!("expected a run that fails with {}, found none in {in_runs}", row.fails.join(", "))
            }
            _ => format!("expected `{name}` {expected}, found {} in {in_runs}", expected.unit.format(found)),
        };
        let explanation = match &why_not_enforced {
            Some(why) => format!("{what}; not enforced: {why}"),
            None if is_exceeded => what,
            None => format!("{what}; {}", row.reasons_for_low_count()),
        };

        let end = match self.seeds {
            Some([_, end]) if is_exceeded => end,
            _ => self.first_seed.saturating_add(runs.max(needed)),
        };
        let replay = self.sweep_line(row, end);
        // Most minimums only say how much must happen for a test to count. But a declared failure, like a maximum, is a
        // claim about the system.
        let is_inconclusive = !is_exceeded && name != DECLARED && !is_minimum_a_guarantee(name);
        let (scenario, name) = (row.path.clone(), name.to_owned());
        let unmet = Unmet { scenario, name, expected, found, runs, too_short, is_inconclusive, explanation, replay };
        (unmet, why_not_enforced.is_none())
    }

    /// The reason, if any, why a low count says nothing about a scenario, even though it has had enough runs.
    pub(super) fn why_minimums_are_not_enforced(&self, row: &ScenarioRow) -> Option<&'static str> {
        if self.is_cut() || row.counts.runs == 0 {
            Some("the sweep is not complete")
        } else if row.is_mostly_vacuous {
            Some("most runs tested nothing")
        } else if row.counts.failed + row.harness_failures > 0 {
            Some("failing runs end early")
        } else if row.counts.unknown > row.vacuous_runs() {
            Some("some runs have no verdict")
        } else {
            None
        }
    }
}

impl ScenarioRow {
    /// Lists the faults that were injected, refused and missed, which may explain why a counter is below its minimum.
    fn reasons_for_low_count(&self) -> String {
        let faults =
            self.counters.iter().filter(|(name, _)| seedbed::fault::Fault::<()>::NAMES.contains(&name.as_str()));
        let faults: Vec<String> = faults.map(|(name, times)| format!("{name} {times}")).collect();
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
}
