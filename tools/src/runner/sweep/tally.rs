//! The running totals of a sweep. Their size does not grow with the number of runs.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use sim::metric::Metrics;
use sim::scenario::ScenarioError;
use sim::{Counters, Outcome, Report};

use super::bugs::Bugs;
use super::planted::Search;
use super::saturation::Coverage;
use crate::base::text;
use crate::runner::pool::plan::Plan;
use crate::runner::target::Target;
use crate::runner::worker::{Run, RunResult};

/// The number of runs by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counts {
    /// All finished runs.
    pub runs: u64,
    /// Runs without a violation.
    pub passed: u64,
    /// Runs with a violation.
    pub failed: u64,
    /// Runs in which a check gave up.
    pub unknown: u64,
}

impl Counts {
    fn add(&mut self, outcome: Outcome) {
        self.runs += 1;
        match outcome {
            Outcome::Pass => self.passed += 1,
            Outcome::Fail => self.failed += 1,
            Outcome::Unknown => self.unknown += 1,
        }
    }

    /// `N runs, P passed, F failed, U unknown`
    pub(crate) fn line(self) -> String {
        let Counts { runs, passed, failed, unknown } = self;
        format!("{}, {passed} passed, {failed} failed, {unknown} unknown", text::count(runs, "run"))
    }
}

/// The totals of one scenario.
#[derive(Clone, Default)]
pub(crate) struct Row {
    /// The number of runs by outcome.
    pub counts: Counts,
    /// The total virtual time of the runs, in nanoseconds.
    pub virtual_ns: u128,
    /// The total real time of the runs.
    pub took: Duration,
    /// The counters, summed over the runs.
    pub counters: Counters,
    /// The metrics of the system.
    pub metrics: Metrics,
    /// The situations that the runs reached.
    pub coverage: Coverage,
    /// The number of runs in which the harness failed.
    pub harness: u64,
    /// The number of runs that failed by hanging.
    hangs: u64,
}

/// A sweep abandons a scenario after so many hangs, since each costs a whole timeout.
pub(crate) const MAX_HANGS: u64 = 3;

impl Row {
    fn add(&mut self, seed: u64, report: &Report) {
        self.counts.add(report.outcome);
        self.virtual_ns += u128::from(report.virtual_ns);
        self.metrics.add(&report.metrics);
        self.coverage.add_run(seed, report.coverage.as_deref().unwrap_or_default());
        for (name, count) in &report.counters {
            match self.counters.get_mut(name) {
                Some(sum) => *sum += count,
                None => drop(self.counters.insert(name.clone(), *count)),
            }
        }
        self.hangs += u64::from(report.failure.as_ref().is_some_and(|failure| failure.matches("process:hang")));
    }

    /// Whether the scenario gets no further run.
    pub(crate) fn is_abandoned(&self) -> bool {
        self.hangs >= MAX_HANGS
    }
}

/// A run in which the harness failed, so that it has no verdict on the system.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RunError {
    /// The scenario.
    pub scenario: String,
    /// The seed.
    pub seed: u64,
    /// The error.
    pub what: String,
    /// The command that runs it again.
    pub replay: String,
}

/// Harness failures: how many, and the first few.
#[derive(Clone, Default)]
pub(crate) struct RunErrors {
    /// The number of failures.
    pub count: u64,
    /// The first few.
    pub first: Vec<RunError>,
}

/// How many harness failures of a sort are kept.
pub(crate) const KEPT: usize = 5;

impl RunErrors {
    fn add(&mut self, target: &Target<'_>, seed: u64, what: String) {
        self.count += 1;
        if self.first.len() < KEPT {
            self.first.push(run_error(target, seed, what));
        }
    }
}

fn run_error(target: &Target<'_>, seed: u64, what: String) -> RunError {
    RunError { scenario: target.loaded.scenario.path().to_owned(), seed, what, replay: target.replay_line(seed) }
}

/// Everything that a sweep adds up.
#[derive(Clone)]
pub(crate) struct Tally<'a> {
    plan: &'a Plan,
    targets: &'a [Target<'a>],
    stop_after: StopAfter,
    /// All runs.
    pub counts: Counts,
    /// By scenario.
    pub rows: Vec<Row>,
    /// The distinct bugs.
    pub bugs: Bugs,
    /// In how many runs each `sometimes!` and `reachable!` held.
    pub sometimes: BTreeMap<String, u64>,
    /// Suspicious behaviour of systems that fails no run.
    pub warnings: BTreeSet<Warning>,
    /// The planted bugs that are on.
    pub searches: Vec<Search>,
    /// Seeds that ran nondeterministically.
    pub differing: RunErrors,
    /// The nondeterministic runs by scenario and seed, so that none is counted twice.
    pub unrepeated: BTreeSet<(usize, u64)>,
    /// Runs that the harness could not make.
    pub broken: RunErrors,
    /// The scenario that turned out to be wrong, with the seed that showed it. The sweep ends there.
    pub bad_scenario: Option<(RunError, Box<ScenarioError>)>,
    /// Whether as many runs failed as were allowed to.
    pub enough_failures: bool,
}

/// When a sweep ends before its last run.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StopAfter {
    /// The sweep never stops early.
    Never,
    /// After this many runs that did not pass.
    Failures(u64),
    /// When every planted bug is found.
    Found,
}

impl<'a> Tally<'a> {
    /// An empty tally.
    pub(crate) fn new(
        plan: &'a Plan,
        targets: &'a [Target<'a>],
        planted: &[String],
        stop_after: StopAfter,
    ) -> Tally<'a> {
        Tally {
            plan,
            targets,
            stop_after,
            counts: Counts::default(),
            rows: targets.iter().map(|_| Row::default()).collect(),
            bugs: Bugs::default(),
            sometimes: BTreeMap::new(),
            warnings: BTreeSet::new(),
            searches: planted.iter().map(|name| Search::new(name)).collect(),
            differing: RunErrors::default(),
            unrepeated: BTreeSet::new(),
            broken: RunErrors::default(),
            bad_scenario: None,
            enough_failures: false,
        }
    }

    /// Records a nondeterministic run, once.
    pub(crate) fn add_differing(&mut self, run: Run, how: String) {
        if self.unrepeated.insert((run.scenario, run.seed)) {
            self.differing.add(&self.targets[run.scenario], run.seed, how);
            self.rows[run.scenario].harness += 1;
        }
    }

    /// Counts a run and its duration. Calls `failed` for a run that did not pass, with whether its bug is new. Returns
    /// `Break` if the sweep must end.
    pub(crate) fn add(
        &mut self,
        run: Run,
        ran: RunResult,
        took: Duration,
        failed: impl FnOnce(&Report, bool),
    ) -> ControlFlow<()> {
        let Run { scenario, seed } = run;
        // The number of runs in flight depends on the number of threads, and the summary must not.
        if self.rows[scenario].is_abandoned() {
            return ControlFlow::Continue(());
        }
        let target = &self.targets[scenario];
        self.rows[scenario].took += took;
        let report = match ran {
            RunResult::Ended(report) => report,
            RunResult::Differs { first, how } => {
                self.add_differing(run, how);
                first
            }
            RunResult::Broken(what) => {
                self.broken.add(target, seed, what);
                self.rows[scenario].harness += 1;
                return ControlFlow::Continue(());
            }
            RunResult::NoWorker(what) => {
                self.broken.add(target, seed, what);
                return ControlFlow::Break(());
            }
            RunResult::BadScenario(error) => {
                self.bad_scenario = Some((run_error(target, seed, error.render(false)), error));
                return ControlFlow::Break(());
            }
        };
        self.counts.add(report.outcome);
        self.rows[scenario].add(seed, &report);
        for name in &report.held_probes {
            match self.sometimes.get_mut(name) {
                Some(runs) => *runs += 1,
                None => drop(self.sometimes.insert(name.clone(), 1)),
            }
        }
        for text in &report.warnings {
            let warning = Warning { system: report.system.clone(), text: text.clone() };
            self.warnings.insert(warning);
        }
        for search in &mut self.searches {
            search.see(self.plan, target, run, &report);
        }
        if report.failure.is_some() {
            let is_new = self.bugs.add(scenario, &report);
            failed(&report, is_new);
        }
        let failures = self.counts.failed + self.counts.unknown;
        self.enough_failures = match self.stop_after {
            StopAfter::Never => false,
            StopAfter::Failures(most) => failures >= most,
            StopAfter::Found => self.searches.iter().all(|search| search.found),
        };
        if self.enough_failures { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }
}

/// Suspicious behaviour of a system.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Warning {
    /// The system.
    pub system: String,
    /// The text of the warning.
    pub text: String,
}
