//! Evaluates `[expect.sweep]`: bounds on the sums of a scenario's counters.
//!
//! A sum only grows. So a maximum that is exceeded is final, but a minimum that is not reached says nothing until the
//! scenario has had the number of runs that the minimum was written for. Only sums and numbers of runs decide, so the
//! merge of shards agrees with the whole sweep.

use seedbed::scenario::{Bounds, DECLARED, Expect, is_minimum_a_guarantee};
use seedbed::{Counters, Report, is_mostly_vacuous};

use super::summary::{ScenarioRow, Summary, Unmet};
use crate::base::text;

/// The number of runs that minimums need, unless their scenario has `sweep_seeds`. They all miss an event of one run in
/// twenty with a probability of 1 in 28,000.
const SWEEP_SEEDS: u64 = 200;

/// The counter of the faults that the fault budget has refused.
const REFUSED: &str = "fault.refused";

/// The runs with a known failure whose entry has a rate are counted under this prefix and the text of the entry.
pub(crate) const RATED: &str = "rated:";

/// The counters under [`RATED`] of one run.
pub(super) fn rated_failures(expect: &Expect, report: &Report) -> Counters {
    let rated = expect.known.iter().filter(|known| known.rate.is_some());
    let met = rated.filter(|known| report.known.iter().any(|failure| known.names(failure)));
    met.map(|known| (format!("{RATED}{}", known.signature), 1)).collect()
}

/// The most of so many runs that may have a known failure with this recorded rate. The true rate may well be twice
/// that, and a Poisson count exceeds its mean by this margin in fewer than one of 10,000 sweeps.
fn most_failures(rate: f64, runs: u64) -> u64 {
    let mean = 2.0 * rate * runs as f64;
    (mean + 4.0 * mean.sqrt() + 3.0) as u64
}

impl Summary {
    /// Finds the scenarios in which most runs have tested nothing.
    pub(super) fn judge_vacuous_runs(&mut self) {
        // A shard may have a single run of a scenario. It is judged only if it is vacuous as a whole, and leaves the
        // rest to the merge.
        let all: u64 = self.scenarios.iter().map(ScenarioRow::vacuous_runs).sum();
        let is_judged = (self.shard.is_none() || is_mostly_vacuous(all, self.counts.runs)) && !self.is_cut();
        for row in self.scenarios.iter_mut().filter(|_| is_judged) {
            row.is_mostly_vacuous = row.vacuous.as_ref().is_some_and(|it| is_mostly_vacuous(it.runs, row.counts.runs));
        }
    }

    /// Sorts the expectations that are not met into `unmet` and `not_yet`. A shard leaves that to the merge.
    pub(super) fn judge_expectations(&mut self) {
        for row in self.scenarios.iter().filter(|_| self.shard.is_none()) {
            for (name, &expected) in &row.expect {
                let found = row.counters.get(name).copied().unwrap_or(0);
                if !expected.hold(found) {
                    let (unmet, fails) = self.unmet(row, name, expected, found);
                    if fails { &mut self.unmet } else { &mut self.not_yet }.push(unmet);
                }
            }
            let risen = row.known_rates.iter().filter_map(|(signature, rate)| self.risen(row, signature, *rate));
            self.unmet.append(&mut risen.chain(self.all_refused(row)).collect());
        }
    }

    /// Describes a scenario in which no fault has happened because the budget has refused them all. Its runs would
    /// otherwise pass without having tested what the scenario describes.
    fn all_refused(&self, row: &ScenarioRow) -> Option<Unmet> {
        let (runs, found) = (row.counts.runs, *row.counters.get(REFUSED)?);
        let is_conclusive = row.counts.failed == 0 && !self.is_cut();
        if found < runs || row.faults() > 0 || row.expect.contains_key(REFUSED) || !is_conclusive {
            return None;
        }
        let explanation = format!(
            "no fault was injected in {}, because the fault budget refused all {found}: raise `max_down` in [run], \
             add nodes, or target other nodes; `dst replay` shows why each fault was refused",
            text::count(runs, "run")
        );
        let (name, expected) = (REFUSED.to_owned(), Bounds { max: Some(0), ..Bounds::default() });
        let replay = self.sweep_line(row, self.end_of_seeds(runs));
        let (scenario, is_inconclusive) = (row.path.clone(), true);
        Some(Unmet { scenario, name, expected, found, runs, too_short: false, is_inconclusive, explanation, replay })
    }

    /// The end of the range of seeds of a scenario that has had so many runs.
    fn end_of_seeds(&self, runs: u64) -> u64 {
        self.seeds.map_or(self.first_seed.saturating_add(runs), |[_, end]| end)
    }

    /// Describes a known failure that has become far more frequent, so that its signature may cover a new bug.
    fn risen(&self, row: &ScenarioRow, signature: &str, rate: f64) -> Option<Unmet> {
        let (name, runs) = (format!("{RATED}{signature}"), row.counts.runs);
        let expected = Bounds { max: Some(most_failures(rate, runs)), ..Bounds::default() };
        let found = row.counters.get(&name).copied().filter(|found| expected.is_exceeded(*found))?;
        let explanation = format!(
            "the known failure `{signature}` has a `rate` of {rate}, but occurred in {found} of {}: it may hide a new \
             bug, so look at those runs, or record the new rate",
            text::count(runs, "run")
        );
        let replay = self.sweep_line(row, self.end_of_seeds(runs));
        let (scenario, is_inconclusive) = (row.path.clone(), false);
        Some(Unmet { scenario, name, expected, found, runs, too_short: false, is_inconclusive, explanation, replay })
    }

    /// The command that sweeps a scenario up to a seed.
    fn sweep_line(&self, row: &ScenarioRow, end: u64) -> String {
        let flags = text::planted_flags(&row.planted) + if self.strict { " --strict" } else { "" };
        format!("{} sweep {} --seeds {}..{end}{flags}", text::dst(), text::quoted(&row.path), self.first_seed)
    }

    /// Describes an expectation that is not met, and returns whether it is enforced.
    fn unmet(&self, row: &ScenarioRow, name: &str, expected: Bounds, found: u64) -> (Unmet, bool) {
        let (runs, is_exceeded) = (row.counts.runs, expected.is_exceeded(found));
        let needed = if self.strict || is_exceeded { 0 } else { row.sweep_seeds.unwrap_or(SWEEP_SEEDS) };
        let too_short = runs < needed;
        let excuse = match is_exceeded {
            _ if too_short => Some(format!("it needs {}", text::count(needed, "run"))),
            // Any other maximum is exceeded in the end, and sooner on a faster host.
            true if self.seeds.is_none() && expected.max != Some(0) => Some("it needs --seeds".to_owned()),
            true => None,
            false if self.is_cut() || runs == 0 => Some("the sweep is not complete".to_owned()),
            false if row.is_mostly_vacuous => Some("most runs tested nothing".to_owned()),
            false if row.counts.failed + row.harness_failures > 0 => Some("failing runs end early".to_owned()),
            false if row.counts.unknown > row.vacuous_runs() => Some("some runs have no verdict".to_owned()),
            false => None,
        };
        let in_runs = text::count(runs, "run");
        let what = match name {
            DECLARED if expected == Bounds::at_least(1) => {
                format!("expected a run that fails with {}, found none in {in_runs}", row.fails.join(", "))
            }
            _ => format!("expected `{name}` {expected}, found {} in {in_runs}", expected.unit.format(found)),
        };
        let explanation = match &excuse {
            Some(excuse) => format!("{what}; not enforced: {excuse}"),
            None if is_exceeded => what,
            None => format!("{what}; {}", row.why()),
        };
        let end = match self.seeds {
            Some([_, end]) if is_exceeded => end,
            _ => self.first_seed.saturating_add(runs.max(needed)),
        };
        let replay = self.sweep_line(row, end);
        // A declared failure is a claim about the system, as a maximum is.
        let is_inconclusive = !is_exceeded && name != DECLARED && !is_minimum_a_guarantee(name);
        let (scenario, name) = (row.path.clone(), name.to_owned());
        (
            Unmet { scenario, name, expected, found, runs, too_short, is_inconclusive, explanation, replay },
            excuse.is_none(),
        )
    }
}

impl ScenarioRow {
    /// The known reasons for a low count.
    fn why(&self) -> String {
        let faults =
            self.counters.iter().filter(|(name, _)| seedbed::fault::Fault::<()>::NAMES.contains(&name.as_str()));
        let faults: Vec<String> = faults.map(|(name, times)| format!("{name} {times}")).collect();
        let mut why = match faults.is_empty() {
            true => "no fault was injected".to_owned(),
            false => format!("the faults were: {}", faults.join(", ")),
        };
        for (name, what) in [(REFUSED, "were refused by the fault budget"), ("fault.missed", "matched no node")] {
            if let Some(times) = self.counters.get(name) {
                why += &format!("; {times} {what}");
            }
        }
        why
    }
}
