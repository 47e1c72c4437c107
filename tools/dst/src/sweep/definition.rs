//! The definition of a sweep, which is everything that determines its runs. It is saved in the results directory, so
//! that other processes can resume and merge the shards.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use seedbed::Scenario;
use seedbed::existing_tests::name_of_tests;
use seedbed::scenario::Bounds;
use seedbed::tally::Expectations;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use twox_hash::XxHash3_64;

use super::seeds::{self, FirstTier};
use crate::base::build::Build;
use crate::base::seeds::SeedSet;
use crate::catalog::executables::Built;
use crate::catalog::programs::{self, TEST};
use crate::catalog::saved::name;
use crate::catalog::{omitted, scenarios};
use crate::exec::batch::Batch;
use crate::exec::pool::plan::Plan;
use crate::exec::pool::sample::Sample;
use crate::exec::pool::shard::Shard;
use crate::exec::subject::RunSubject;
use crate::exec::worker::limits::Limits;
use crate::exec::worker::{Run, Side};

/// The number of seeds that belong to one label.
pub(crate) const SEEDS_PER_LABEL: u64 = 1_000_000_000;
/// The number of ranges for labels. All their seeds are below 2^53, so JavaScript and jq keep them exact.
const LABELS: u64 = 9_000_000;

/// The time of a sweep that is given neither seeds nor a time, except for its test suites.
pub(crate) const DEFAULT_TIME: Duration = Duration::from_secs(60);

/// The approximate number of runs from which the metrics of a sweep are computed.
const MEASURED_RUNS: u64 = 50_000;

/// A build, what it was asked to run, and the scenarios.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Definition {
    pub build: Build,
    /// The executables of the systems, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub executables: BTreeMap<String, Built>,
    pub request: Request,
    pub scenarios: Vec<Swept>,
}

/// The flags that choose the runs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Request {
    /// The seeds of each scenario; none if only time limits the sweep.
    pub seeds: Option<SeedSet>,
    /// The label that the seeds are derived from.
    pub label: Option<String>,
    /// The real time that each shard may take.
    pub budget: Option<Duration>,
    /// Whether the user has chosen the budget. Corpus entries that have drifted then use all of their share.
    pub is_budget_chosen: bool,
    /// The number of shards.
    pub shards: u64,
    /// The planted bugs that are on, sorted.
    pub planted: Vec<String>,
    /// The planted bugs that are searched for in runs of their own, sorted.
    pub canaries: Vec<String>,
    /// Whether each run is made twice, and not only a sample.
    pub verify: bool,
    /// Whether the code coverage of the executables is measured.
    pub measures_code: bool,
    /// Whether the sweep is that of `dst test`, which generates its scenarios and chooses the seeds of each.
    pub is_of_tests: bool,
    pub stop_after: StopAfter,
    pub limits: Limits,
}

/// When a sweep or a shard ends before its last run.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum StopAfter {
    /// The sweep never stops early.
    #[default]
    Never,
    /// After the first run that keeps the sweep from passing. A single vacuous run does not.
    FirstFailure,
    /// When the planted bug is found. Only the search for a canary stops in this way.
    Found,
}

/// The facts about a scenario that a summary needs. They are copied here because a merge does not read scenario files.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Swept {
    /// The file.
    pub path: String,
    /// XXH3-128 of the scenario's text.
    pub hash: String,
    /// The system.
    pub system: String,
    /// The existing test that the scenario runs, if it is of the system `test`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub test: Option<TestName>,
    /// The planted bugs that are on.
    pub planted: Vec<String>,
    /// The seed of the only run of a frozen run or corpus entry, or the first seed of a regression scenario.
    pub frozen_seed: Option<u64>,
    /// The number of seeds of a regression scenario. The budget does not apply to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own_seeds: Option<u64>,
    /// The seeds of a test suite in a sweep without a given extent. The budget does not apply to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_tier: Option<FirstTier>,
    /// The digest that a corpus entry must have.
    pub digest: Option<String>,
    /// The bounds on counters over a whole sweep.
    pub expect: BTreeMap<String, Bounds>,
    /// The number of runs that its minimums need, if the scenario states it.
    pub sweep_seeds: Option<u64>,
    /// The declared failures, which the scenario exists to show. A run with one of them counts as passed.
    pub fails: Vec<String>,
    /// The share of the runs that had each known failure, where the scenario records it.
    pub known_rates: BTreeMap<String, f64>,
    /// The share of the runs that must reach each situation.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub situations: BTreeMap<String, f64>,
}

/// Identifies an existing test, or several that run together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TestName {
    /// The Cargo target, the import path of the Go package, or the name of the command.
    pub target: String,
    pub name: String,
}

impl TestName {
    fn of(scenario: &Scenario) -> Option<TestName> {
        #[derive(Deserialize)]
        struct System {
            target: String,
            tests: Vec<String>,
        }
        if scenario.system() != TEST {
            return None;
        }
        let mut file: toml::Table = scenario.source().parse().ok()?;
        let System { target, tests } = file.remove("system")?.try_into().ok()?;
        Some(TestName { target, name: name_of_tests(&tests) })
    }
}

impl Swept {
    fn new(RunSubject { loaded, planted }: &RunSubject<'_>) -> Swept {
        Swept {
            planted: planted.clone(),
            frozen_seed: loaded.only_seed(),
            own_seeds: loaded.regression().map(|replay| replay.own_seeds().end() - replay.seed + 1),
            digest: loaded
                .saved_run()
                .filter(|replay| !replay.is_regression())
                .and_then(name::recorded)
                .map(str::to_owned),
            ..Swept::of_scenario(&loaded.scenario, loaded.expectations.clone())
        }
    }

    /// A scenario that is no saved run, without planted bugs.
    pub fn of_scenario(scenario: &Scenario, expectations: Expectations) -> Swept {
        let Expectations { bounds, runs_for_minimums, fails, known_rates, situations } = expectations;
        Swept {
            path: scenario.path().to_owned(),
            hash: scenarios::hash_of(scenario),
            system: scenario.system().to_owned(),
            test: TestName::of(scenario),
            planted: Vec::new(),
            frozen_seed: None,
            own_seeds: None,
            first_tier: None,
            digest: None,
            expect: bounds,
            sweep_seeds: runs_for_minimums,
            fails,
            known_rates,
            situations,
        }
    }

    /// Whether a sweep makes only the one run that the file has saved.
    pub(super) fn is_single_run(&self) -> bool {
        self.frozen_seed.is_some() && self.own_seeds.is_none()
    }

    /// What the scenario expects of the sum of its runs.
    pub(super) fn expectations(&self) -> Expectations {
        Expectations {
            bounds: self.expect.clone(),
            runs_for_minimums: self.sweep_seeds,
            fails: self.fails.clone(),
            known_rates: self.known_rates.clone(),
            situations: self.situations.clone(),
        }
    }
}

/// The first seed of a label. It is above all seeds that a sweep without a label reaches.
pub(crate) fn first_seed_of(label: &str) -> u64 {
    (XxHash3_64::oneshot(label.as_bytes()) % LABELS + 1) * SEEDS_PER_LABEL
}

impl Request {
    /// The kind of worker that makes the runs.
    pub fn side(&self) -> Side {
        if self.measures_code { Side::Measuring } else { Side::First }
    }

    /// The first seed of each scenario.
    pub fn first_seed(&self) -> u64 {
        let first = self.seeds.as_ref().map(|seeds| seeds.bounds().start);
        first.or_else(|| self.label.as_deref().map(first_seed_of)).unwrap_or(0)
    }

    /// The seeds of each scenario, unless they are consecutive and so follow from the first.
    pub(crate) fn seeds_with_gaps(&self) -> Option<&SeedSet> {
        self.seeds.as_ref().filter(|seeds| seeds.has_gaps())
    }
}

impl Definition {
    /// Defines a sweep of these subjects by the current build. The field `executables` is left empty.
    pub fn new(request: Request, subjects: &[RunSubject<'_>]) -> Definition {
        Definition {
            build: Build::this(),
            executables: BTreeMap::new(),
            request,
            scenarios: subjects.iter().map(Swept::new).collect(),
        }
    }

    /// Passes the command to another `dst`, if the sweep may belong to that one.
    ///
    /// # Errors
    ///
    /// If that executable cannot be built or started.
    pub(crate) fn prefer_its_executable(&self) -> Result<()> {
        if !self.executables.is_empty() {
            programs::prefer("this sweep")?;
        }
        // With uncommitted changes, an executable with further systems counts as another build.
        let is_of_other_executable = self.build.difference(&Build::this()).is_some();
        if is_of_other_executable && self.build.commit == Build::this().commit {
            omitted::prefer_all("this sweep")?;
        }
        Ok(self.scenarios.iter().try_for_each(|swept| omitted::prefer(&swept.system))?)
    }

    /// Lets each test suite of an application end after the first tier of its points, unless the user has chosen the
    /// seeds or the time. This makes one run of each, which lists the points.
    ///
    /// # Errors
    ///
    /// If a run cannot be made.
    pub(crate) fn end_suites_after_first_tier(&mut self, subjects: &[RunSubject<'_>], batch: &Batch) -> Result<()> {
        let Request { seeds, label, is_budget_chosen, .. } = &self.request;
        if seeds.is_some() || label.is_some() || *is_budget_chosen {
            return Ok(());
        }
        for (swept, subject) in self.scenarios.iter_mut().zip(subjects).filter(|(swept, _)| swept.frozen_seed.is_none())
        {
            swept.first_tier = seeds::first_tier(subject, batch)?;
        }
        if self.scenarios.iter().all(|swept| swept.first_tier.is_some()) {
            self.request.budget = None;
        }
        Ok(())
    }

    /// The runs of a shard, beginning now.
    pub(crate) fn plan(&self, shard: Shard) -> Plan {
        self.resumed_plan(shard, Duration::ZERO)
    }

    /// The runs of a shard that has spent a part of its time.
    pub(crate) fn resumed_plan(&self, shard: Shard, spent: Duration) -> Plan {
        let first = self.request.first_seed();
        let count = self.request.seeds.as_ref().map_or(u64::MAX - first, SeedSet::len);
        let seeds = self.scenarios.iter().map(|swept| match swept.frozen_seed {
            Some(seed) => (seed, swept.own_seeds.unwrap_or(1)),
            None => (first, swept.first_tier.map_or(count, |tier| tier.runs)),
        });
        let mut plan = Plan::new(seeds, shard, self.request.budget, spent);
        for (scenario, swept) in self.scenarios.iter().enumerate() {
            if let Some(FirstTier { runs, last_seed }) = swept.first_tier {
                plan.fix_runs(scenario, runs, last_seed);
            }
            if let Some((first, runs)) = swept.frozen_seed.zip(swept.own_seeds) {
                plan.fix_runs(scenario, runs, first + (runs - 1));
            }
            if let Some(seeds) = self.request.seeds_with_gaps().filter(|_| swept.frozen_seed.is_none()) {
                plan.list_seeds(scenario, seeds.clone());
            }
        }
        plan
    }

    /// The runs that are repeated without `--verify`.
    pub(super) fn sample(&self) -> Sample {
        Sample::new(self.scenarios.iter().map(|swept| swept.hash.as_str()), &self.plan(Shard::WHOLE))
    }

    /// The position of a run among the seeds of its scenario, from 0.
    pub(super) fn position(&self, run: Run) -> u64 {
        match (self.scenarios[run.scenario].frozen_seed, &self.request.seeds) {
            (Some(only), _) => run.seed - only,
            (None, Some(seeds)) => seeds.position(run.seed),
            (None, None) => run.seed - self.request.first_seed(),
        }
    }

    /// The number of seeds of each scenario, from the first one, that count for the metrics. More would hardly move a
    /// percentile, but would fill all buckets of all histograms in every shard.
    pub(super) fn measured_seeds(&self) -> u64 {
        MEASURED_RUNS.div_ceil(self.scenarios.len() as u64)
    }

    /// Identifies the runs that the sweep asks for, regardless of its build. The map has a value for each flag,
    /// scenario and executable. Its keys are worded for error messages that say how two sweeps differ.
    pub(crate) fn runs_identity(&self) -> BTreeMap<String, Value> {
        let Request {
            seeds,
            label,
            budget,
            shards,
            planted,
            canaries,
            verify,
            measures_code,
            stop_after,
            limits,
            is_of_tests: _,
            is_budget_chosen: _,
        } = &self.request;
        let mut flags = vec![
            ("--seeds", json!(seeds)),
            ("--label", json!(label)),
            ("--for", json!(budget)),
            ("the number of shards", json!(shards)),
            ("--planted", json!(planted)),
            ("--canary", json!(canaries)),
            ("--verify", json!(verify)),
            ("when they stop", json!(stop_after)),
            ("--timeout", json!(limits.run_time())),
            ("--memory", json!(limits.memory_bytes())),
        ];
        if *measures_code {
            flags.push(("--coverage", json!(true)));
        }
        let flags = flags.into_iter().map(|(flag, value)| (flag.to_owned(), value));
        let scenarios = self.scenarios.iter().map(|swept| (swept.path.clone(), json!(swept.hash)));
        let executables =
            self.executables.iter().map(|(name, built)| (format!("the executable `{name}`"), json!(built.hash)));
        flags.chain(scenarios).chain(executables).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_have_their_own_seeds_which_a_double_holds() {
        let mut firsts: Vec<u64> = (1..=31).map(|day| first_seed_of(&format!("2026-12-{day:02}"))).collect();
        firsts.sort_unstable();
        assert!(firsts.windows(2).all(|pair| pair[0] + SEEDS_PER_LABEL <= pair[1]), "{firsts:?}");
        const { assert!((LABELS + 1) * SEEDS_PER_LABEL < 1 << f64::MANTISSA_DIGITS) };
    }
}
