//! The summary of a sweep: the last line of `--json`, and the source of all reports.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;

use seedbed::Counters;
use seedbed::fault::Fault;
use seedbed::host::ReachedCode;
use seedbed::host::image::image_digests;
use seedbed::metric::Metrics;
use seedbed::probe::MissedProbe;
use seedbed::scenario::{DECLARED, KNOWN, STATES_COMPLETE, STATES_CUT};
use seedbed::system::{Excuse, Excuses, ObligationKind};
use seedbed::tally::{Obligations, Shortfall};
use serde::Serialize;

use super::bugs::Secondary;
use super::code_coverage::ExecutableCoverage;
use super::definition::{Definition, Swept};
use super::drift::Drift;
use super::failure::{Failure, list_failures};
use super::planted::Search;
use super::points::PointCoverage;
use super::scope::Scope;
use super::totals::{Counts, Row, RunError, Totals, Warning, add_excuses};
use super::unexercised::Unexercised;
use super::unmatched::UnmatchedReplies;
use super::vacuous::Vacuous;
use crate::analysis::crash_states::CrashStates;
use crate::analysis::metrics::Figures;
use crate::base::build::Build;
use crate::base::command_line::CommandLine;
use crate::base::lines::Lines;
use crate::base::seeds::SeedSet;
use crate::base::text;
use crate::exec::pool::shard::Shard;
use crate::sweep::trends::Context;
use crate::sweep::trends::bugs::Bug;

/// What the reports say until the final ones replace them.
pub(crate) const NOT_ENDED: &str = "the sweep has not finished: it is still running, or was killed";

/// The result of a sweep or a shard. This is a stable interface: fields may be added, but are never renamed.
#[derive(Debug, Serialize)]
#[serde(tag = "type", rename = "summary")]
pub struct Summary {
    pub(super) version: String,
    /// The build that made the runs.
    pub build: Build,
    /// The digest of each container image, by its name in the scenarios.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub images: BTreeMap<String, String>,
    /// The seeds that were asked for, from the first to before the last; none if only time limits the sweep.
    pub seeds: Option<[u64; 2]>,
    /// Those among them that were asked for, if that is not all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seed_ranges: Option<SeedSet>,
    /// The first seed of each scenario.
    pub first_seed: u64,
    /// The label that the seeds are derived from.
    pub label: Option<String>,
    /// Which part of the sweep this is; none if it is the whole.
    pub shard: Option<Shard>,
    /// How many runs were asked for; none if only time limits the sweep, and for `dst test`.
    pub requested_runs: Option<u64>,
    /// Whether only time limits the sweep.
    #[serde(skip)]
    pub(super) is_timed: bool,
    /// When the sweep began, in milliseconds since 1970.
    #[serde(skip)]
    pub began_ms: u64,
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
    /// Whether all requested seeds were run. It is always false if only time limits the sweep.
    pub complete: bool,
    /// Why runs or results are missing, one line each: shards that ended early, or a sweep that has not ended.
    pub unfinished: Vec<Lines>,
    /// The shards that have not ended. If there are any, the summary is partial.
    pub unfinished_shards: Vec<u64>,
    /// Whether the sweep enforces all minimums, however short it is.
    pub strict: bool,
    /// The distinct failures of runs, by the scenario and seed that show them best.
    pub failures: Vec<Failure>,
    /// What earlier sweeps in the results directory say about the bugs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trends: Option<Context>,
    /// Violations that came only after another one of the same run.
    pub secondary_failures: Vec<Secondary>,
    /// The counters, summed over the runs.
    pub counters: Counters,
    /// How often each excuse was used in all scenarios.
    pub excuses: Excuses,
    /// The crash states that the runs have opened, if a scenario asks for all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crash_states: Option<CrashStates>,
    /// The number of runs in which each `sometimes!` and `reachable!` held.
    pub sometimes: BTreeMap<String, u64>,
    /// The probes that never held.
    pub missed_probes: Vec<MissedProbe>,
    /// For each system, the operations, settings and kinds of fault that no run has exercised.
    pub unexercised: Unexercised,
    /// With `--coverage`, the code coverage of each executable that a run has started. The engine fills it in from
    /// `reached_code` when the sweep has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code_coverage: Option<Vec<ExecutableCoverage>>,
    /// The blocks of these executables that the runs have reached.
    #[serde(skip)]
    pub(super) reached_code: ReachedCode,
    /// Suspicious behaviour of systems that fails no run.
    pub warnings: BTreeSet<Warning>,
    /// The expectations of `[expect.sweep]` and the obligations that are not met, and fail the sweep.
    pub unmet: Vec<Unmet>,
    /// The expectations that are not met so far, and that this sweep does not enforce.
    pub unenforced: Vec<Unmet>,
    /// The corpus entries that pass with another digest.
    pub drifted: Vec<Drift>,
    /// The corpus entries whose new digests `--refresh` has recorded.
    pub refreshed: Vec<Drift>,
    /// One row for each scenario.
    pub scenarios: Vec<ScenarioRow>,
    /// The metrics of each system, by name.
    pub systems: BTreeMap<String, SystemRow>,
    /// Planted bugs that were switched on.
    pub planted: Vec<Search>,
    /// Planted bugs that the sweep must find, in runs that are not counted.
    pub canaries: Vec<Search>,
    /// How many seeds ran nondeterministically.
    pub nondeterministic: u64,
    /// How many runs the harness could not make.
    pub harness_failures: u64,
    /// The first few nondeterministic runs, and the first few runs that could not be made.
    pub harness_examples: Vec<Harness>,
    /// The scenario that turned out to be wrong, with the seed that showed it: the sweep ended there.
    pub bad_scenario: Option<RunError>,
    /// Failures of the harness outside the runs, such as a file that cannot be written.
    pub errors: Vec<String>,
}

/// The minimums of `[expect.sweep]` that a sweep enforces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Minimums {
    /// Only the minimums of scenarios that have had enough runs.
    WithEnoughRuns,
    /// All, however short the sweep is.
    All,
}

/// How the harness failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum HarnessKind {
    /// A seed ran nondeterministically.
    Nondeterministic,
    /// A run could not be made.
    Broken,
}

/// A run without a verdict on the system.
#[derive(Clone, Debug, Serialize)]
pub struct Harness {
    /// The kind of problem.
    pub kind: HarnessKind,
    /// The run and the error.
    #[serde(flatten)]
    pub error: RunError,
}

/// An expectation on a whole sweep that was not met.
#[derive(Clone, Debug, Serialize)]
pub struct Unmet {
    /// The scenario.
    pub scenario: String,
    #[serde(flatten)]
    pub shortfall: Shortfall,
    /// The number of runs of the scenario.
    pub runs: u64,
    /// Whether the expectation is not enforced because the scenario has had too few runs.
    pub too_short: bool,
    /// The command for a sweep that enforces the expectation.
    pub replay: CommandLine,
}

/// The totals of one scenario.
#[derive(Clone, Debug, Serialize)]
pub struct ScenarioRow {
    /// The scenario.
    #[serde(flatten)]
    pub swept: Swept,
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
    /// The part of it that went into setup phases which seeds could share.
    #[serde(skip)]
    pub setup_seconds: f64,
    /// The counters, summed over the runs.
    pub counters: Counters,
    /// What the scenario declares, and how often that took effect.
    pub obligations: Obligations,
    /// The releases, what no run has tried, and the known bugs.
    #[serde(flatten)]
    pub scope: Scope,
    /// How often each excuse was used.
    pub excuses: Excuses,
    /// The metrics of the system, in [a sample](Definition::measured_seeds) of the runs.
    pub metrics: Figures,
    /// Whether the sweep left the scenario early, because too many runs hung.
    pub abandoned: bool,
    /// Whether two runs of a seed differed, so that the scenario was restarted with isolated runs.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub isolated: bool,
    /// The runs that tested nothing, if there are any. They are among the unknown ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vacuous: Option<Vacuous>,
    /// The runs of a test that has skipped itself, if there are any.
    #[serde(skip)]
    pub skipped: Option<Vacuous>,
    /// Whether the vacuous runs are so many that the sweep is inconclusive.
    #[serde(rename = "mostly_vacuous")]
    pub is_mostly_vacuous: bool,
    /// The replies that matched no pattern, if there are any.
    #[serde(skip_serializing_if = "UnmatchedReplies::is_empty")]
    pub unmatched_replies: UnmatchedReplies,
    /// The points of its test suite, if any run has tried one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub points: Option<PointCoverage>,
}

/// The totals of all scenarios of a system.
#[derive(Clone, Debug, Serialize)]
pub struct SystemRow {
    /// The metrics of the system.
    pub metrics: Figures,
}

impl Summary {
    /// Summarises the totals of a shard or of the whole sweep. The result is not yet [evaluated](Summary::judge).
    pub fn new(definition: &Definition, shard: Option<Shard>, totals: Totals) -> Summary {
        let Definition { build, request, scenarios: swept, .. } = definition;
        let (scenarios, systems) = rows(swept, &totals);
        let secondary_failures = totals.bugs.secondary_failures();
        let sometimes = totals.sometimes.sums();
        let failures = list_failures(&totals, swept);
        let is_planned = request.seeds.is_some() && !request.is_of_tests;
        let asked = is_planned.then(|| definition.plan(shard.unwrap_or(Shard::WHOLE)).total());
        let complete = asked == Some(totals.made());

        let virtual_ns = nanos(totals.rows.iter().map(|row| row.virtual_ns).sum());
        let mut harness = Vec::new();
        for error in totals.differing.first {
            harness.push(Harness { kind: HarnessKind::Nondeterministic, error });
        }
        for error in totals.broken.first {
            harness.push(Harness { kind: HarnessKind::Broken, error });
        }

        Summary {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            build: build.clone(),
            images: image_digests(definition.executables.iter().map(|(name, built)| (name, &built.path))),
            seeds: request.seeds.as_ref().map(|seeds| [seeds.bounds().start, seeds.bounds().end]),
            seed_ranges: request.seeds_with_gaps().cloned(),
            first_seed: request.first_seed(),
            label: request.label.clone(),
            shard,
            requested_runs: asked,
            is_timed: request.seeds.is_none() && request.budget.is_some(),
            began_ms: totals.cost.began_ms,
            counts: totals.counts,
            virtual_seconds: seconds(virtual_ns),
            virtual_ns,
            wall_seconds: totals.cost.wall.as_secs_f64(),
            cpu_seconds: totals.cost.cpu.as_secs_f64(),
            jobs: totals.cost.jobs,
            interrupted: false,
            complete,
            unfinished: Vec::new(),
            unfinished_shards: Vec::new(),
            strict: false,
            failures,
            trends: None,
            secondary_failures,
            counters: totals.counters.sums(),
            excuses: Excuses::new(),
            crash_states: CrashStates::of(scenarios.iter().map(|row| (&row.counters, row.runs_with_crash_states()))),
            missed_probes: totals.never.into_iter().filter(|probe| !sometimes.contains_key(&probe.name)).collect(),
            sometimes,
            unexercised: totals.unexercised,
            code_coverage: request.measures_code.then(Vec::new),
            reached_code: totals.reached_code,
            warnings: totals.warnings,
            unmet: Vec::new(),
            unenforced: Vec::new(),
            drifted: totals.drifted.into_values().collect(),
            refreshed: Vec::new(),
            scenarios,
            systems,
            planted: totals.searches,
            canaries: totals.canaries,
            nondeterministic: totals.differing.count,
            harness_failures: totals.broken.count,
            harness_examples: harness,
            bad_scenario: totals.bad_scenario,
            errors: Vec::new(),
        }
    }

    /// Evaluates the vacuous runs and the expectations, once it is known whether the sweep was [cut](Summary::is_cut).
    pub fn judge(&mut self, minimums: Minimums) {
        self.strict = minimums == Minimums::All;
        self.judge_vacuous_runs();
        self.judge_expectations();

        // Count the shortfalls that were tolerated, so that the reports can show them.
        for row in &mut self.scenarios {
            let too_short =
                self.unenforced.iter().filter(|unmet| unmet.too_short && unmet.scenario == row.path).count();
            let vacuous = if row.is_mostly_vacuous { 0 } else { row.vacuous_runs() };
            add_excuses(&mut row.excuses, [(Excuse::ShortSweep, too_short as u64), (Excuse::VacuousRun, vacuous)]);
            add_excuses(&mut self.excuses, row.excuses.clone());
        }
    }

    /// The scenarios that fail the sweep because most of their runs have tested nothing, each with these runs.
    pub(crate) fn mostly_vacuous(&self) -> impl Iterator<Item = (&ScenarioRow, &Vacuous)> {
        self.scenarios.iter().filter(|row| row.is_mostly_vacuous).filter_map(|row| Some((row, row.vacuous.as_ref()?)))
    }

    /// The state of a failure's bug across commits, if the sweep has a results directory.
    pub(crate) fn trend_of(&self, failure: &Failure) -> Option<&Bug> {
        self.trends.as_ref()?.bug(&failure.system, &failure.lasting_name())
    }

    /// Whether the sweep ended before it had done what was asked, and not by a limit of its own. A sweep without a run
    /// counts as cut, because it has tested nothing.
    pub(crate) fn is_cut(&self) -> bool {
        self.interrupted || !self.unfinished.is_empty() || self.counts.runs == 0
    }
}

impl Deref for ScenarioRow {
    type Target = Swept;

    fn deref(&self) -> &Swept {
        &self.swept
    }
}

/// The counters of client operations, by outcome.
pub(crate) const OPERATIONS: [&str; 3] = ["ops_ok", "ops_failed", "ops_unknown"];

impl ScenarioRow {
    /// Whether the scenario tests a release of a server. Its summary must then suffice for a reader of the log of CI.
    pub(crate) fn tests_a_release(&self) -> bool {
        !self.scope.releases.is_empty()
    }

    /// The number of injected faults.
    pub fn faults(&self) -> u64 {
        Fault::<()>::NAMES.iter().filter_map(|name| self.counters.get(*name)).sum()
    }

    /// The number of runs that were to open crash states. A swarm does so only in some.
    fn runs_with_crash_states(&self) -> u64 {
        let is_required_of_all_runs =
            self.obligations.0.iter().any(|obligation| obligation.kind == ObligationKind::CrashState);
        if is_required_of_all_runs {
            return self.counts.runs;
        }
        [STATES_COMPLETE, STATES_CUT].iter().filter_map(|name| self.counters.get(*name)).sum()
    }

    /// The number of runs that tested nothing.
    pub(crate) fn vacuous_runs(&self) -> u64 {
        self.vacuous.as_ref().map_or(0, |vacuous| vacuous.runs)
    }

    /// The number of runs that were neither vacuous nor skipped.
    pub(crate) fn testing_runs(&self) -> u64 {
        self.counts.runs - self.counts.skipped - self.vacuous_runs()
    }

    /// The number of client operations, with any outcome.
    pub fn operations(&self) -> u64 {
        OPERATIONS.iter().filter_map(|name| self.counters.get(*name)).sum()
    }

    /// Describes the runs with a declared or known failure, if there are any. Such a run can still fail in another way.
    pub fn declared(&self) -> Option<String> {
        let mut clauses = Vec::new();
        if !self.fails.is_empty() {
            let runs = text::count(self.counters.get(DECLARED).copied().unwrap_or(0), "run");
            clauses.push(format!("{runs} failed as expected: {}", self.fails.join(", ")));
        }
        for (name, &runs) in &self.counters {
            if let Some(signature) = name.strip_prefix(KNOWN) {
                clauses.push(format!("{} with the known {signature}", text::count(runs, "run")));
            }
        }
        if clauses.is_empty() { None } else { Some(clauses.join("; ")) }
    }
}

/// Converts nanoseconds for the summary, saturating at 584 years.
fn nanos(virtual_ns: u128) -> u64 {
    u64::try_from(virtual_ns).unwrap_or(u64::MAX)
}

fn seconds(virtual_ns: u64) -> f64 {
    virtual_ns as f64 / 1e9
}

/// The rows of the scenarios, and those of their systems.
fn rows(scenarios: &[Swept], totals: &Totals) -> (Vec<ScenarioRow>, BTreeMap<String, SystemRow>) {
    let mut systems: BTreeMap<&str, Metrics> = BTreeMap::new();
    let mut rows = Vec::new();
    let counters = totals.counters.by_scenario(scenarios.len());
    for ((swept, row), counters) in scenarios.iter().zip(&totals.rows).zip(counters) {
        let Row { counts, took, metrics, .. } = row;
        systems.entry(&swept.system).or_default().add(metrics);
        let virtual_ns = nanos(row.virtual_ns);
        rows.push(ScenarioRow {
            swept: swept.clone(),
            counts: *counts,
            harness_failures: row.broken + row.differing,
            virtual_seconds: seconds(virtual_ns),
            virtual_ns,
            run_seconds: took.as_secs_f64(),
            setup_seconds: row.setup_cpu.as_secs_f64(),
            counters,
            obligations: row.obligations.clone(),
            scope: row.scope.clone(),
            excuses: row.excuses.clone(),
            metrics: metrics.into(),
            abandoned: row.is_abandoned(),
            isolated: row.is_isolated,
            vacuous: row.vacuous.clone(),
            skipped: row.skipped.clone(),
            is_mostly_vacuous: false,
            unmatched_replies: row.unmatched.clone(),
            points: row.points.coverage(),
        });
    }

    let system = |(name, sum): (&str, Metrics)| (name.to_owned(), SystemRow { metrics: Figures::from(&sum) });
    (rows, systems.into_iter().map(system).collect())
}
