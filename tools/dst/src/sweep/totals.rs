//! The totals of a sweep or of a shard. They add up in any order, and their size is bounded for any number of runs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::AddAssign;
use std::time::Duration;

use check::sort;
use seedbed::Outcome;
use seedbed::host::ReachedCode;
use seedbed::metric::Metrics;
use seedbed::probe::MissedProbe;
use seedbed::system::{Excuse, Excuses};
use seedbed::tally::Obligations;
use serde::{Deserialize, Serialize};

use super::bugs::Bugs;
use super::counters::CounterTable;
use super::definition::Definition;
use super::drift::Drift;
use super::host_files::UsedFiles;
use super::planted::Search;
use super::points::TriedPoints;
use super::scope::Scope;
use super::unexercised::Unexercised;
use super::unmatched::UnmatchedReplies;
use super::vacuous::Vacuous;
use crate::base::command_line::CommandLine;
use crate::base::text;

/// Everything that a sweep adds up. A change of its serialized form needs a new [`FORMAT`].
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Totals {
    /// All runs.
    pub counts: Counts,
    pub cost: Cost,
    /// One row for each scenario, in the order of the definition.
    pub rows: Vec<Row>,
    pub counters: CounterTable,
    /// The blocks of executables that the runs have reached, with `--coverage`.
    pub reached_code: ReachedCode,
    /// The distinct bugs.
    pub bugs: Bugs,
    /// The number of runs in which each `sometimes!` and `reachable!` held.
    pub sometimes: CounterTable,
    /// The probes of native code that some shard missed, and those of programs that some run missed. They may have held
    /// elsewhere, so the summary removes those that are in `sometimes`.
    pub never: BTreeSet<MissedProbe>,
    pub unexercised: Unexercised,
    /// Suspicious behaviour of systems that fails no run.
    pub warnings: BTreeSet<Warning>,
    /// The planted bugs that are on.
    pub searches: Vec<Search>,
    /// The planted bugs that are searched for in runs of their own.
    pub canaries: Vec<Search>,
    /// The corpus entries that have drifted, by scenario.
    pub drifted: BTreeMap<usize, Drift>,
    /// Seeds that ran nondeterministically.
    pub differing: RunErrors,
    /// The nondeterministic runs by scenario and seed, so that none is counted twice.
    pub unrepeated: BTreeSet<(usize, u64)>,
    /// Runs that the harness could not make.
    pub broken: RunErrors,
    /// The scenario that turned out to be wrong, with the seed that showed it. The sweep ends there.
    pub bad_scenario: Option<RunError>,
    /// The files of the host on which the runs depend, if the totals are saved.
    pub host_files: UsedFiles,
}

/// The version of the serialized forms of [`Totals`] and [`Definition`].
pub(crate) const FORMAT: u32 = 13;

impl Totals {
    /// The totals before the first run.
    pub fn new(Definition { request, scenarios, .. }: &Definition) -> Totals {
        let searches = |names: &[String]| names.iter().map(|name| Search::new(name)).collect();
        Totals {
            rows: vec![Row::default(); scenarios.len()],
            searches: searches(&request.planted),
            canaries: searches(&request.canaries),
            ..Totals::default()
        }
    }

    /// The number of runs that were tried.
    pub(crate) fn made(&self) -> u64 {
        self.counts.runs + self.broken.count
    }

    /// Adds the totals of a sweep that has only one of the scenarios.
    pub fn add_scenario(&mut self, scenario: usize, mut other: Totals) {
        assert_eq!(other.rows.len(), 1);
        self.rows[scenario].add(&other.rows.remove(0));
        other.counters.renumber(scenario);
        other.sometimes.renumber(scenario);
        other.bugs.renumber(scenario);
        other.unrepeated = other.unrepeated.iter().map(|(_, seed)| (scenario, *seed)).collect();
        self.add(other);
    }

    /// Removes the runs of a scenario, so that they can be made again. What they have added to sets, such as the
    /// warnings, stays, since it is true of any run. `path` is that of the scenario.
    pub(super) fn forget(&mut self, scenario: usize, path: &str) {
        let row = std::mem::take(&mut self.rows[scenario]);
        self.counts = Counts::default();
        for other in &self.rows {
            self.counts += other.counts;
        }
        self.counters.forget(scenario);
        self.sometimes.forget(scenario);
        self.bugs.forget(scenario);
        self.broken.forget(path, row.broken);
        self.differing.forget(path, row.differing);
        self.unrepeated.retain(|(other, _)| *other != scenario);
    }

    /// Adds another shard of the same sweep.
    pub(crate) fn add(&mut self, other: Totals) {
        // The pattern names every field, so that the compiler reports a new one that is not added up.
        let Totals {
            counts,
            cost,
            rows,
            counters,
            reached_code,
            bugs,
            sometimes,
            never,
            unexercised,
            warnings,
            searches,
            canaries,
            drifted,
            differing,
            unrepeated,
            broken,
            bad_scenario,
            host_files,
        } = other;
        self.host_files.add(host_files);
        self.counts += counts;
        self.cost.add(cost);
        for (row, other) in self.rows.iter_mut().zip(rows) {
            row.add(&other);
        }
        self.counters.add(counters);
        self.reached_code.add(reached_code);
        self.bugs.add(bugs);
        self.sometimes.add(sometimes);
        self.never.extend(never);
        self.unexercised.add(unexercised);
        self.warnings.extend(warnings);
        for (search, other) in self.searches.iter_mut().zip(searches) {
            search.add(other);
        }
        for (search, other) in self.canaries.iter_mut().zip(canaries) {
            search.add(other);
        }
        self.drifted.extend(drifted);
        self.differing.add(differing);
        self.unrepeated.extend(unrepeated);
        self.broken.add(broken);
        self.bad_scenario = self.bad_scenario.take().into_iter().chain(bad_scenario).min_by_key(RunError::sort_key);
    }
}

/// The number of runs by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// All finished runs.
    pub runs: u64,
    /// Runs without a violation.
    pub passed: u64,
    /// Runs with a violation.
    pub failed: u64,
    /// Runs in which a check gave up, that tested nothing, or that exceeded a limit.
    pub unknown: u64,
    /// Runs of an existing test that has skipped itself, or of a pair of requests that was not interleaved.
    pub skipped: u64,
}

impl Counts {
    pub fn add_run(&mut self, outcome: Outcome) {
        self.runs += 1;
        match outcome {
            Outcome::Pass => self.passed += 1,
            Outcome::Fail => self.failed += 1,
            Outcome::Unknown => self.unknown += 1,
            Outcome::Skipped => self.skipped += 1,
        }
    }

    /// Whether there are runs, and all of them were skipped.
    pub fn are_all_skipped(self) -> bool {
        self.runs > 0 && self.skipped == self.runs
    }

    /// `N runs, P passed, F failed, U unknown`
    pub fn line(self) -> String {
        let Counts { runs, passed, failed, unknown, skipped } = self;
        let [passed, failed, unknown] = [passed, failed, unknown].map(text::grouped);
        let skipped = if skipped > 0 { format!(", {} skipped", text::grouped(skipped)) } else { String::new() };
        format!("{}, {passed} passed, {failed} failed, {unknown} unknown{skipped}", text::large_count(runs, "run"))
    }
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Counts) {
        self.runs += other.runs;
        self.passed += other.passed;
        self.failed += other.failed;
        self.unknown += other.unknown;
        self.skipped += other.skipped;
    }
}

/// The resources that the runs used.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Cost {
    /// When the first attempt began, in milliseconds since 1970; 0 before that.
    pub began_ms: u64,
    /// The wall-clock time of all attempts of a shard, or of the slowest shard.
    pub wall: Duration,
    /// The CPU time of all processes.
    pub cpu: Duration,
    /// The number of parallel runs.
    pub jobs: usize,
}

impl Cost {
    fn add(&mut self, other: Cost) {
        self.began_ms = if self.began_ms == 0 { other.began_ms } else { self.began_ms.min(other.began_ms) };
        self.wall = self.wall.max(other.wall);
        self.cpu += other.cpu;
        self.jobs += other.jobs;
    }
}

/// The totals of one scenario.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Row {
    /// The number of runs by outcome.
    pub counts: Counts,
    /// The total virtual time of the runs, in nanoseconds.
    pub virtual_ns: u128,
    /// The total real time of the runs.
    pub took: Duration,
    /// The part of it that went into setup phases which seeds could share.
    pub setup_cpu: Duration,
    /// The metrics of the system.
    pub metrics: Metrics,
    /// The number of runs that the harness could not make.
    pub broken: u64,
    /// The number of runs that were nondeterministic.
    pub differing: u64,
    /// Whether its runs have turned out to need isolation.
    pub is_isolated: bool,
    /// The runs that it gets regardless of the time budget, so that a restart reaches its failures again.
    pub guaranteed_runs: u64,
    /// The number of runs that hung or ran out of time.
    pub hangs: u64,
    /// The number of runs in which a program hung before the setup was complete.
    pub hangs_in_start: u64,
    /// The runs that tested nothing.
    pub vacuous: Option<Vacuous>,
    /// The runs of a test that has skipped itself.
    pub skipped: Option<Vacuous>,
    /// The replies that matched no pattern.
    pub unmatched: UnmatchedReplies,
    pub points: TriedPoints,
    pub scope: Scope,
    pub obligations: Obligations,
    pub excuses: Excuses,
}

/// Adds further uses of excuses to a sum.
pub fn add_excuses(sum: &mut Excuses, more: impl IntoIterator<Item = (Excuse, u64)>) {
    for (excuse, uses) in more.into_iter().filter(|(_, uses)| *uses > 0) {
        *sum.entry(excuse).or_default() += uses;
    }
}

/// A sweep abandons a scenario after this many hangs, since each costs a whole timeout.
pub(crate) const MAX_HANGS: u64 = 3;

impl Row {
    fn add(&mut self, other: &Row) {
        self.counts += other.counts;
        self.virtual_ns += other.virtual_ns;
        self.took += other.took;
        self.setup_cpu += other.setup_cpu;
        self.metrics.add(&other.metrics);
        self.broken += other.broken;
        self.differing += other.differing;
        self.is_isolated |= other.is_isolated;
        self.vacuous = Vacuous::sum(self.vacuous.take(), other.vacuous.clone());
        self.skipped = Vacuous::sum(self.skipped.take(), other.skipped.clone());
        self.unmatched.add(&other.unmatched);
        self.points.add(&other.points);
        self.scope.add(other.scope.clone());
        self.obligations.add(&other.obligations.0);
        add_excuses(&mut self.excuses, other.excuses.clone());
        // Each shard abandons a scenario on its own.
        self.hangs = self.hangs.max(other.hangs);
        self.hangs_in_start += other.hangs_in_start;
    }

    /// Whether the scenario gets no further run.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.hangs >= MAX_HANGS
    }
}

/// A run in which the harness failed, so that it has no verdict on the system.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RunError {
    /// The scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The error.
    pub what: String,
    /// The command that runs it again.
    pub replay: CommandLine,
}

impl RunError {
    /// Orders errors by seed and scenario, so that the ones that are kept do not depend on the order of the shards.
    fn sort_key(&self) -> (u64, String) {
        (self.seed, self.scenario.clone())
    }
}

/// Harness failures: how many, and the first few.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct RunErrors {
    /// The number of failures.
    pub count: u64,
    /// The first few.
    pub first: Vec<RunError>,
}

/// The number of harness failures of each kind whose details are kept.
const KEPT: usize = 5;

impl RunErrors {
    pub(super) fn add_run(&mut self, error: RunError) {
        self.add(RunErrors { count: 1, first: vec![error] });
    }

    /// Removes the errors of a scenario, which are `count` in all.
    fn forget(&mut self, scenario: &str, count: u64) {
        self.count -= count;
        self.first.retain(|error| error.scenario != scenario);
    }

    fn add(&mut self, other: RunErrors) {
        self.count += other.count;
        self.first.extend(other.first);
        sort::by_key(&mut self.first, RunError::sort_key);
        self.first.truncate(KEPT);
    }
}

/// Suspicious behaviour of a system.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Warning {
    /// The system, or for a warning of `dst test` the scenario of the test.
    pub system: String,
    /// The text of the warning.
    pub text: String,
}
