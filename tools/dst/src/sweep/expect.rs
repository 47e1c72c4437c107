//! Evaluates the conditions that apply to all runs of a scenario together: the bounds of `[expect.sweep]`, the
//! obligations, and the rule that most runs must test something. The harness's [`Tally`] compares the counts.
//!
//! An *obligation* is something that a scenario declares, such as a fault, and that must take effect in some run. A run
//! is *vacuous* if it has tested nothing. A shard has only a part of the runs, so most conditions are evaluated when
//! the shards are merged.

use seedbed::is_mostly_vacuous;
use seedbed::tally::{Consequence, Extent, Tally};

use super::summary::{ScenarioRow, Summary, Unmet};
use crate::base::command_line::CommandLine;
use crate::base::seeds::SeedSet;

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
            row.is_mostly_vacuous = is_mostly_vacuous(row.vacuous_runs(), row.counts.runs - row.counts.skipped);
        }
    }

    /// Sorts the expectations that are not met into `unmet` and `unenforced`. A shard leaves that to the merge.
    pub(super) fn judge_expectations(&mut self) {
        if self.shard.is_some() {
            return;
        }
        for row in &self.scenarios {
            let extent = if row.is_single_run() {
                Extent::OneRun
            } else if self.is_timed && row.own_seeds.is_none() {
                Extent::Time
            } else {
                Extent::Seeds
            };
            let runs = row.counts.runs;
            let tally = Tally {
                expectations: &row.expectations(),
                runs,
                counters: &row.counters,
                obligations: &row.obligations,
                extent,
                is_strict: self.strict,
                why_counts_are_low: self.why_minimums_are_not_enforced(row),
            };

            for shortfall in tally.shortfalls() {
                let consequence = shortfall.consequence;
                let replay = self.sweep_line(row, shortfall.runs_to_enforce);
                let unmet = Unmet {
                    scenario: row.path.clone(),
                    shortfall,
                    runs,
                    too_short: consequence == Consequence::TooFewRuns,
                    replay,
                };
                if consequence.is_enforced() {
                    self.unmet.push(unmet);
                } else {
                    self.unenforced.push(unmet);
                }
            }
        }
    }

    /// The command that sweeps a scenario with so many seeds, beginning with those of this sweep.
    fn sweep_line(&self, row: &ScenarioRow, runs: u64) -> CommandLine {
        let seeds = SeedSet::first(runs, self.first_seed, self.seed_ranges.as_ref());
        let command = CommandLine::new("sweep", &row.path).flag("--seeds", seeds).planted(&row.planted);
        command.words(self.strict.then_some("--strict"))
    }

    /// The reason, if any, why a low count says nothing about a scenario, even though it has had enough runs.
    fn why_minimums_are_not_enforced(&self, row: &ScenarioRow) -> Option<&'static str> {
        if self.is_cut() || row.counts.runs == 0 {
            Some("the sweep is not complete")
        } else if row.counts.are_all_skipped() {
            Some("the test was skipped")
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
