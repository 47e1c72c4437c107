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
use crate::base::exit::Exit;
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
    /// Distinct bugs, by the scenario and seed that show them best.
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
    /// Sweep-level expectations that are not met, but that this sweep does not fail for: it was not complete, or
    /// runs of the scenario failed anyhow.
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
    /// Draws the conclusions.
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
        let failures = tally.bugs.by_signature.into_iter();
        let failures = failures.map(|((system, signature), bug)| {
            let repeats = !tally.unrepeated.contains(&(bug.best.scenario, bug.best.seed));
            Failure { repeats, ..failure(system, signature, bug, targets) }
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
        let mut summary = Summary {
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
            failures,
            only_later,
            counters,
            never: probes::never(&tally.sometimes, targets, &registry.names().collect()),
            sometimes: tally.sometimes,
            warnings: tally.warnings,
            not_yet: Vec::new(),
            scenarios: targets.iter().zip(tally.rows).map(|(target, row)| scenario_row(target, row)).collect(),
            systems: BTreeMap::new(),
            planted: tally.searches,
            nondeterministic: tally.differing.count,
            harness_failures: tally.broken.count,
            harness: differing.chain(broken).collect(),
            bad_scenario: tally.bad_scenario.map(|(error, _)| error),
        };
        summary.judge();
        summary
    }

    /// Evaluates the expectations on the whole sweep, except in a shard. Sorts the failures by scenario and seed, with
    /// failures of the whole sweep last.
    pub(super) fn judge(&mut self) {
        self.measure();
        for row in self.scenarios.iter().filter(|_| self.shard.is_none()) {
            for unmet in row.unmet() {
                // A failed run ends early, so a low count is no second bug. An exceeded maximum is final.
                let is_final = unmet.expected.is_exceeded(unmet.found) || self.complete && row.counts.failed == 0;
                // A maximum of zero applies to a sweep of any length.
                let made = || (unmet.expected.most == Some(0)).then_some([0, row.counts.runs + row.harness_failures]);
                match self.seeds.or_else(made).filter(|_| is_final) {
                    Some(seeds) => self.failures.push(not_as_expected(unmet, seeds, row)),
                    None => self.not_yet.push(unmet),
                }
            }
        }
        let place = |path: &str| self.scenarios.iter().position(|row| row.path == path);
        self.failures.sort_by(|a, b| {
            let key = |failure: &Failure| (place(&failure.scenario), failure.seed.unwrap_or(u64::MAX));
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

    /// The verdict in a few words, and the number of completed runs.
    pub(crate) fn verdict(&self) -> (String, String) {
        // A sweep may fail without a run that does, so the word does not follow from the counts.
        let word = match self.exit() {
            Exit::Passed => "PASS".to_owned(),
            Exit::BugFound => format!("FAIL, {}", text::count(self.failures.len() as u64, "distinct bug")),
            Exit::BadInput => "BAD SCENARIO".to_owned(),
            Exit::HarnessFailed if self.nondeterministic + self.harness_failures == 0 => "NO VERDICT".to_owned(),
            Exit::HarnessFailed => "HARNESS FAILED".to_owned(),
        };
        let mut ran = self.counts.line();
        if let Some(asked) = self.asked().filter(|_| !self.complete) {
            ran += &format!(", of {asked} asked for");
        }
        (word, if self.interrupted { format!("interrupted: {ran}") } else { ran })
    }

    /// The exit code.
    pub(crate) fn exit(&self) -> Exit {
        if self.nondeterministic + self.harness_failures > 0 {
            Exit::HarnessFailed
        } else if self.bad_scenario.is_some() {
            Exit::BadInput
        } else if !self.failures.is_empty() {
            Exit::BugFound
        } else if self.interrupted {
            // The sweep is incomplete.
            Exit::HarnessFailed
        } else {
            Exit::Passed
        }
    }

    /// The exit code under `--expect-found`, where the failures of planted bugs are expected.
    pub(crate) fn exit_if_found(&self) -> Exit {
        match self.exit() {
            Exit::Passed | Exit::BugFound if self.planted.iter().all(|search| search.found) => Exit::Passed,
            Exit::Passed => Exit::BugFound,
            other => other,
        }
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

    fn unmet(&self) -> impl Iterator<Item = Unmet> {
        let found = |name: &str| self.counters.get(name).copied().unwrap_or(0);
        self.expect.iter().filter(move |(name, bounds)| !bounds.hold(found(name))).map(move |(name, bounds)| Unmet {
            scenario: self.path.clone(),
            name: name.clone(),
            expected: *bounds,
            found: found(name),
        })
    }

    /// The known reasons for a low count.
    fn why(&self) -> String {
        let faults = self.counters.iter().filter(|(name, _)| sim::fault::Fault::<()>::NAMES.contains(&name.as_str()));
        let faults: Vec<String> = faults.map(|(name, times)| format!("{name} {times}")).collect();
        let runs = text::count(self.counts.runs, "run");
        let mut why = match faults.is_empty() {
            true => format!("no fault was injected in {runs}"),
            false => format!("the faults in {runs} were: {}", faults.join(", ")),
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

/// Converts nanoseconds for the summary, saturating at 584 years.
fn nanos(virtual_ns: u128) -> u64 {
    u64::try_from(virtual_ns).unwrap_or(u64::MAX)
}

pub(super) fn seconds(virtual_ns: u64) -> f64 {
    virtual_ns as f64 / 1e9
}

/// The failure of a sweep whose counter is out of bounds. A low count means that the sweep tested too little, and a
/// high count is a bug that no single run shows.
fn not_as_expected(unmet: Unmet, [first, end]: [u64; 2], row: &ScenarioRow) -> Failure {
    let Unmet { scenario, name, expected, found } = unmet;
    let flags = text::planted_flags(&row.planted);
    let why = row.why();
    let what = match name.as_str() {
        DECLARED if expected == Bounds::at_least(1) => {
            let fails = row.fails.join(", ");
            format!("the scenario declares that it fails with {fails}, and no run did: all passed otherwise")
        }
        _ => format!("expected `{name}` {expected} over all seeds, found {found}"),
    };
    Failure {
        signature: format!("expect:{name}"),
        system: row.system.clone(),
        count: 1,
        explanation: format!("{what}; {why}"),
        replay: format!("cargo dst sweep {} --seeds {first}..{end}{flags}", text::quoted(&scenario)),
        scenarios: BTreeMap::from([(scenario.clone(), 1)]),
        scenario,
        repeats: true,
        ..Failure::default()
    }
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
        fails: target.loaded.expect.fails.clone(),
    }
}
