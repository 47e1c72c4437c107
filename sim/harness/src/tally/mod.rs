//! Judges what only many runs of a scenario can show: whether they have tested what the scenario declares.
//!
//! A [`Tally`] is a table of counts, each with its bounds: the counters of `[expect.sweep]`, the effects of
//! `obligations`, the runs that reach `situations`, and those with a known failure. `dst sweep` and `scenario_tests!`
//! both take their verdict from its [`Shortfall`]s.
//!
//! A sum only grows. So a minimum that is not reached says nothing until the scenario has had the number of runs that
//! the minimum was written for. Only sums decide, so the merge of shards agrees with the whole sweep.

mod bounds;
mod obligations;
mod situations;

use std::collections::BTreeMap;

pub use bounds::{RATED, rated_failures};
pub use obligations::Obligations;
use seedbed_core::base::Counters;
use seedbed_core::fault::Fault;
use serde::{Deserialize, Serialize};

use crate::scenario::{Bounds, DECLARED, Plan};

/// What a scenario expects of the sum of its runs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Expectations {
    /// The bounds on counters.
    pub bounds: BTreeMap<String, Bounds>,
    /// The number of runs that the minimums need, if the scenario states it.
    pub runs_for_minimums: Option<u64>,
    /// The declared failures, which the scenario exists to show. A run with one of them counts as passed.
    pub fails: Vec<String>,
    /// The share of the runs that had each known failure, where the scenario records it.
    pub known_rates: BTreeMap<String, f64>,
    /// The share of the runs that must reach each situation.
    pub situations: BTreeMap<String, f64>,
}

impl Expectations {
    /// The expectations of a scenario, given the plan of any of its seeds.
    pub fn of(plan: &Plan) -> Expectations {
        let expect = &plan.expect;
        // A scenario's own entries precede the inherited ones, and override their rates.
        let known_rates = expect.known.iter().rev().filter_map(|known| Some((known.label().to_owned(), known.rate?)));
        let mut expectations = Expectations {
            bounds: plan.expect_sweep(),
            runs_for_minimums: expect.sweep_seeds,
            fails: expect.fails.clone(),
            known_rates: known_rates.collect(),
            situations: expect.reaches.clone(),
        };
        if plan.replay.as_ref().is_some_and(|replay| replay.is_saved_run()) {
            // The bounds are meant for many runs. But a run that is kept for its failure must still have it.
            expectations.bounds.clear();
            if !expect.fails.is_empty() {
                expectations.bounds.insert(DECLARED.to_owned(), Bounds::at_least(1));
            }
            expectations.runs_for_minimums = Some(1);
        }
        expectations
    }
}

/// What has determined the number of runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// A range of seeds.
    Seeds,
    /// A limit of time, and thus the speed of the host, which must not decide a verdict.
    Time,
    /// The file is a saved run.
    OneRun,
}

/// The sums over some runs of one scenario.
#[derive(Clone, Copy, Debug)]
pub struct Tally<'a> {
    /// What the scenario expects.
    pub expectations: &'a Expectations,
    /// The number of runs.
    pub runs: u64,
    /// The counters, including those of [`rated_failures`].
    pub counters: &'a Counters,
    /// What the scenario declares, and how often that took effect.
    pub obligations: &'a Obligations,
    /// What has determined the number of runs.
    pub extent: Extent,
    /// Whether the minimums of `[expect.sweep]` apply however few the runs are.
    pub is_strict: bool,
    /// Why a low count says nothing in spite of enough runs, such as `failing runs end early`.
    pub why_counts_are_low: Option<&'a str>,
}

/// A count that is outside of its bounds.
#[derive(Clone, Debug, Serialize)]
pub struct Shortfall {
    /// The name of the counter or the obligation.
    pub name: String,
    /// Its bounds.
    pub expected: Bounds,
    /// Its value.
    pub found: u64,
    /// What it means for the verdict.
    #[serde(skip)]
    pub consequence: Consequence,
    /// The number of runs with which a sweep enforces the bounds.
    #[serde(skip)]
    pub runs_to_enforce: u64,
    /// What was expected and found, and what may be the reason, or why it is not enforced.
    pub explanation: String,
}

/// What a [`Shortfall`] means for the verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consequence {
    /// The system has not behaved as its scenario expects.
    Fails,
    /// Too little has been tested.
    Inconclusive,
    /// The verdict is not affected, because with so few runs the shortfall may be bad luck.
    TooFewRuns,
    /// The verdict is not affected, but reports always mention a check that no run has evaluated.
    UnevaluatedCheck,
    /// The verdict is not affected, for a reason that the explanation gives.
    NotEnforced,
}

impl Consequence {
    /// Whether it prevents a pass.
    pub fn is_enforced(self) -> bool {
        matches!(self, Consequence::Fails | Consequence::Inconclusive)
    }
}

impl Tally<'_> {
    /// All counts that are outside of their bounds, whether or not these are enforced.
    pub fn shortfalls(&self) -> Vec<Shortfall> {
        let mut all = self.unmet_bounds();
        all.extend(self.missed_situations());
        all.extend(self.unmet_obligations());
        all.extend(self.exceeded_rates());
        all
    }

    /// The kinds of fault that were injected, with their counts.
    fn faults(&self) -> impl Iterator<Item = (&String, &u64)> {
        self.counters.iter().filter(|(name, _)| Fault::<()>::NAMES.contains(&name.as_str()))
    }
}
