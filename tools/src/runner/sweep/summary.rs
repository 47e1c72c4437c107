//! The summary of a sweep: the last line of `--json`, and the source of all reports.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sim::Counters;
use sim::metric::Metrics;
use sim::scenario::Bounds;
use sim::scenario::{DECLARED, KNOWN};

use super::failure::{Failure, failure};
use super::planted::Search;
use super::probes::{self, MissedProbe};
use super::saturation::{Coverage, Saturation};
use super::tally::{Counts, Row, RunError, Tally, Warning};
use crate::base::build::Build;
use crate::base::text;
use crate::runner::metrics::Figures;
use crate::runner::pool::plan::Plan;
use crate::runner::pool::shard::Shard;
use crate::runner::registry::Registry;
use crate::runner::target::Target;

/// The tag that identifies this line of JSON.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    /// The line is a summary.
    Summary,
}

/// The machine contract: fields are added, never renamed.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Summary {
    #[serde(rename = "type")]
    pub(super) kind: Kind,
    pub(super) version: String,
    /// The build that made the runs.
    pub build: Build,
    /// The seeds that were asked for, from the first to before the last; none if only time limits the sweep.
    pub seeds: Option<[u64; 2]>,
    /// Which part of the sweep this is; none if it is the whole.
    pub shard: Option<Shard>,
    /// All runs.
    #[serde(flatten)]
    pub counts: Counts,
    /// The total virtual time of the runs.
    pub virtual_seconds: f64,
    /// The total virtual time, in nanoseconds.
    pub virtual_ns: u64,
    /// The wall-clock time of the sweep.
    pub wall_seconds: f64,
    /// How much CPU time the sweep took, with all its processes.
    pub cpu_seconds: f64,
    /// How many runs were made at the same time.
    pub jobs: usize,
    /// Whether a signal ended the sweep.
    pub interrupted: bool,
    /// Whether all seeds that were asked for were run; never so if only time was.
    pub complete: bool,
    /// Why runs or results are missing, one line each: shards that ended early, or a sweep that has not ended.
    #[serde(default)]
    pub unfinished: Vec<String>,
    /// What the sweep must show to pass.
    #[serde(flatten)]
    pub demands: Demands,
    /// The distinct failures of runs, by the scenario and seed that show them best.
    pub failures: Vec<Failure>,
    /// Violations that came only after another one of the same run.
    pub only_later: Vec<Secondary>,
    /// The counters, summed over the runs.
    #[serde(rename = "dose")]
    pub counters: Counters,
    /// In how many runs each `sometimes!` and `reachable!` held.
    pub sometimes: BTreeMap<String, u64>,
    /// The probes that never held.
    pub never: Vec<MissedProbe>,
    /// Suspicious behaviour of systems that fails no run.
    #[serde(default)]
    pub warnings: BTreeSet<Warning>,
    /// The expectations of `[expect.sweep]` that are not met, and fail the sweep.
    #[serde(default)]
    pub unmet: Vec<Unmet>,
    /// Those that are not met so far, and that this sweep cannot judge.
    pub not_yet: Vec<Unmet>,
    /// One row for each scenario.
    pub scenarios: Vec<ScenarioRow>,
    /// The metrics of each system, by name.
    pub systems: BTreeMap<String, SystemRow>,
    /// Planted bugs that were switched on.
    pub planted: Vec<Search>,
    /// How many seeds ran nondeterministically.
    pub nondeterministic: u64,
    /// How many runs the harness could not make.
    pub harness_failures: u64,
    /// The first few of either.
    pub harness: Vec<Harness>,
    /// The scenario that turned out to be wrong, with the seed that showed it: the sweep ended there.
    pub bad_scenario: Option<RunError>,
    /// Failures of the harness outside the runs, such as a file that cannot be written.
    #[serde(default)]
    pub errors: Vec<String>,
}

/// The flags that change the verdict.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Demands {
    /// The sweep passes if it finds all planted bugs, and only then.
    pub expect_found: bool,
    /// The sweep judges all minimums, however short it is.
    pub strict: bool,
}

/// How the harness failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum HarnessKind {
    /// A seed ran nondeterministically.
    Nondeterministic,
    /// A run could not be made.
    Broken,
}

/// A run without a verdict on the system.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Harness {
    /// The kind of problem.
    pub kind: HarnessKind,
    /// The run and the error.
    #[serde(flatten)]
    pub error: RunError,
}

/// The resources that a sweep used.
pub(crate) struct Cost {
    /// The number of parallel runs.
    pub jobs: usize,
    /// The CPU time of all processes.
    pub cpu: Duration,
    /// Whether a signal stopped the sweep.
    pub interrupted: bool,
}

/// A violation that was never a run's earliest.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Secondary {
    /// The system.
    pub system: String,
    /// The violation.
    pub signature: String,
    /// In how many runs.
    pub count: u64,
}

/// An expectation on a whole sweep that was not met.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Unmet {
    /// The scenario.
    pub scenario: String,
    /// The name of the counter.
    pub name: String,
    /// The bounds on the counter.
    pub expected: Bounds,
    /// The value of the counter.
    pub found: u64,
    /// The number of runs of the scenario.
    pub runs: u64,
    /// Whether it is not judged because these are too few.
    pub too_short: bool,
    /// What was expected and found, and what may be the reason, or why it is not judged.
    pub explanation: String,
    /// The sweep that judges it.
    pub replay: String,
}

/// The totals of one scenario.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ScenarioRow {
    /// The file.
    pub path: String,
    /// XXH3-128 of the scenario's text.
    pub hash: String,
    /// The system.
    pub system: String,
    /// The planted bugs that were on.
    pub planted: Vec<String>,
    /// The number of runs by outcome.
    #[serde(flatten)]
    pub counts: Counts,
    /// The number of runs in which the harness failed.
    pub harness_failures: u64,
    /// The total virtual time of the runs.
    pub virtual_seconds: f64,
    /// The total virtual time, in nanoseconds.
    pub virtual_ns: u64,
    /// The total real time of the runs.
    pub run_seconds: f64,
    /// The counters, summed over the runs.
    #[serde(rename = "dose")]
    pub counters: Counters,
    /// The metrics of the system.
    pub metrics: Figures,
    /// The metrics in mergeable form. A finished summary has them only if it is a shard.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub histograms: Option<Metrics>,
    /// Whether the last seeds still reached new situations. Absent for a shard, and for a hundred runs or fewer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub saturation: Option<Saturation>,
    /// The coverage in mergeable form. A finished summary has it only if it is a shard.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Coverage>,
    /// The bounds on counters over a whole sweep.
    pub expect: BTreeMap<String, Bounds>,
    /// The number of runs that its minimums need, if the scenario states it.
    pub sweep_seeds: Option<u64>,
    /// Failures that the scenario is there to show: a run that fails so has passed.
    pub fails: Vec<String>,
    /// Whether the sweep left the scenario early, because too many runs hung.
    #[serde(default)]
    pub abandoned: bool,
}

/// The totals of all scenarios of a system.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SystemRow {
    /// The metrics of the system.
    pub metrics: Figures,
}

impl Summary {
    /// The totals, before they are [judged](Summary::judge).
    pub(crate) fn new(
        tally: Tally<'_>,
        plan: &Plan,
        targets: &[Target<'_>],
        registry: &Registry<'_>,
        cost: &Cost,
    ) -> Summary {
        let only_later = tally.bugs.only_later().map(|((system, signature), count)| Secondary {
            system: system.clone(),
            signature: signature.clone(),
            count,
        });
        let only_later = only_later.collect();
        let failures = tally.bugs.by_identity.into_iter();
        let failures = failures.map(|((system, identity), bug)| {
            let repeats = !tally.unrepeated.contains(&(bug.best.scenario, bug.best.seed));
            Failure { repeats, ..failure(system, identity, bug, targets) }
        });
        let failures = failures.collect();
        let mut counters = Counters::new();
        for (name, count) in tally.rows.iter().flat_map(|row| &row.counters) {
            *counters.entry(name.clone()).or_default() += count;
        }
        let virtual_ns = nanos(tally.rows.iter().map(|row| row.virtual_ns).sum());
        let harness = |kind| move |error| Harness { kind, error };
        let differing = tally.differing.first.into_iter().map(harness(HarnessKind::Nondeterministic));
        let broken = tally.broken.first.into_iter().map(harness(HarnessKind::Broken));
        Summary {
            kind: Kind::Summary,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            build: Build::this(),
            seeds: plan.seeds().map(|seeds| [seeds.start, seeds.end]),
            shard: plan.shard(),
            counts: tally.counts,
            virtual_seconds: seconds(virtual_ns),
            virtual_ns,
            wall_seconds: plan.elapsed().as_secs_f64(),
            cpu_seconds: cost.cpu.as_secs_f64(),
            jobs: cost.jobs,
            interrupted: cost.interrupted,
            complete: plan.seeds().is_some()
                && !cost.interrupted
                && tally.counts.runs + tally.broken.count == plan.total(),
            unfinished: Vec::new(),
            demands: Demands::default(),
            failures,
            only_later,
            counters,
            never: probes::never(&tally.sometimes, targets, &registry.names().collect()),
            sometimes: tally.sometimes,
            warnings: tally.warnings,
            unmet: Vec::new(),
            not_yet: Vec::new(),
            scenarios: targets.iter().zip(tally.rows).map(|(target, row)| scenario_row(target, row)).collect(),
            systems: BTreeMap::new(),
            planted: tally.searches,
            nondeterministic: tally.differing.count,
            harness_failures: tally.broken.count,
            harness: differing.chain(broken).collect(),
            bad_scenario: tally.bad_scenario.map(|(error, _)| error),
            errors: Vec::new(),
        }
    }

    /// Completes the totals, once: computes the percentiles, judges the expectations, and sorts the failures by
    /// scenario and seed.
    pub(crate) fn judge(&mut self, demands: Demands) {
        self.demands = demands;
        self.measure();
        self.judge_expectations();
        let place = |path: &str| self.scenarios.iter().position(|row| row.path == path);
        self.failures.sort_by(|a, b| {
            let key = |failure: &Failure| (place(&failure.scenario), failure.seed);
            key(a).cmp(&key(b)).then_with(|| (&a.system, &a.signature).cmp(&(&b.system, &b.signature)))
        });
    }

    /// Computes percentiles and saturation. Only a shard keeps their sources, for the merge.
    fn measure(&mut self) {
        let mut systems: BTreeMap<&str, Metrics> = BTreeMap::new();
        for row in &mut self.scenarios {
            let histograms = row.histograms.get_or_insert_default();
            row.metrics = Figures::from(&*histograms);
            systems.entry(&row.system).or_default().add(histograms);
        }
        let systems = systems.into_iter();
        self.systems =
            systems.map(|(name, sum)| (name.to_owned(), SystemRow { metrics: Figures::from(&sum) })).collect();
        if self.shard.is_none() {
            for row in &mut self.scenarios {
                row.histograms = None;
                row.saturation = row.coverage.take().and_then(|coverage| coverage.saturation(row.counts.runs));
            }
        }
    }

    /// How many runs were asked for; none if only time limits the sweep.
    pub(crate) fn asked(&self) -> Option<u64> {
        let [first, end] = self.seeds?;
        let all = (end - first).saturating_mul(self.scenarios.len() as u64);
        Some(self.shard.map_or(all, |shard| shard.part_of(all)))
    }

    /// Whether the sweep ended before it had done what was asked, and not by a limit of its own. A sweep without a run
    /// counts as cut, because it has tested nothing.
    pub(crate) fn is_cut(&self) -> bool {
        self.interrupted || !self.unfinished.is_empty() || self.counts.runs == 0
    }
}

impl ScenarioRow {
    /// The runs that passed in spite of a declared or known failure.
    pub(crate) fn declared(&self) -> Option<String> {
        let runs = text::count(self.counters.get(DECLARED).copied().unwrap_or(0), "run");
        let declared =
            (!self.fails.is_empty()).then(|| format!("{runs} failed as declared: {}", self.fails.join(", ")));
        let known = self.counters.iter().filter_map(|(name, &runs)| Some((name.strip_prefix(KNOWN)?, runs)));
        let known = known.map(|(signature, runs)| format!("{} with the known {signature}", text::count(runs, "run")));
        declared.into_iter().chain(known).reduce(|all, next| format!("{all}; {next}"))
    }
}

/// Converts nanoseconds for the summary, saturating at 584 years.
fn nanos(virtual_ns: u128) -> u64 {
    u64::try_from(virtual_ns).unwrap_or(u64::MAX)
}

pub(super) fn seconds(virtual_ns: u64) -> f64 {
    virtual_ns as f64 / 1e9
}

fn scenario_row(target: &Target<'_>, row: Row) -> ScenarioRow {
    let virtual_ns = nanos(row.virtual_ns);
    ScenarioRow {
        path: target.loaded.scenario.path().to_owned(),
        hash: target.loaded.hash(),
        system: target.loaded.scenario.system().to_owned(),
        planted: target.planted.clone(),
        abandoned: row.is_abandoned(),
        counts: row.counts,
        harness_failures: row.harness,
        virtual_seconds: seconds(virtual_ns),
        virtual_ns,
        run_seconds: row.took.as_secs_f64(),
        counters: row.counters,
        metrics: Figures::default(),
        histograms: Some(row.metrics),
        saturation: None,
        coverage: Some(row.coverage),
        expect: target.loaded.expect.sweep.clone(),
        sweep_seeds: target.loaded.expect.sweep_seeds,
        fails: target.loaded.expect.fails.clone(),
    }
}
