//! Counts the results of runs, and decides when a sweep stops.

use std::ops::ControlFlow;
use std::time::Duration;

use seedbed::scenario::{Diagnostic, ScenarioError};
use seedbed::{Failure, FailureKind, Outcome, ProcessEnd, Report};

use super::definition::{Definition, StopAfter};
use super::totals::{RunError, Totals, Warning};
use super::vacuous::Vacuous;
use crate::exec::pool::plan::Plan;
use crate::exec::pool::schedule::Schedule;
use crate::exec::subject::Subject;
use crate::exec::worker::{Run, RunResult, death};

/// The totals of a sweep that goes on.
pub(crate) struct Tally<'a> {
    definition: &'a Definition,
    subjects: &'a [Subject<'a>],
    /// The runs so far, with those of earlier attempts.
    pub totals: Totals,
    /// The error of a scenario that turned out to be wrong.
    pub bad_scenario: Option<Box<ScenarioError>>,
    /// Whether the sweep ended because this host could make no further run.
    pub has_no_worker: bool,
}

impl<'a> Tally<'a> {
    /// Goes on from these totals.
    pub(crate) fn new(definition: &'a Definition, subjects: &'a [Subject<'a>], totals: Totals) -> Tally<'a> {
        Tally { definition, subjects, totals, bad_scenario: None, has_no_worker: false }
    }

    /// The runs of the plan that are not yet counted.
    pub(crate) fn schedule<'p>(&self, plan: &'p Plan) -> Schedule<'p> {
        let rows = self.totals.rows.iter();
        let mut schedule = Schedule::resumed(plan, rows.clone().map(|row| (row.counts.runs + row.broken, row.took)));
        let ended = rows.enumerate().filter(|(_, row)| row.is_abandoned() || self.has_enough());
        ended.for_each(|(scenario, _)| schedule.abandon(scenario));
        schedule
    }

    /// Records a nondeterministic run, once.
    pub(crate) fn add_differing(&mut self, run: Run, how: String) {
        if self.totals.unrepeated.insert((run.scenario, run.seed)) {
            self.totals.differing.add_run(self.error(run, how));
            self.totals.rows[run.scenario].differing += 1;
        }
    }

    /// Records a failure of the harness in a run that is counted already.
    pub(crate) fn add_broken(&mut self, run: Run, what: String) {
        self.totals.broken.add_run(self.error(run, what));
    }

    /// Counts a run and its duration. Calls `failed` for a run that shows a failure, with whether its bug is new.
    /// Returns `Break` if the sweep must end.
    pub(crate) fn add(
        &mut self,
        run: Run,
        ran: RunResult,
        took: Duration,
        failed: impl FnOnce(Box<Report>, bool),
    ) -> ControlFlow<()> {
        let row = &mut self.totals.rows[run.scenario];
        // The number of runs in flight depends on the number of threads, and the summary must not.
        if row.is_abandoned() {
            return ControlFlow::Continue(());
        }
        row.took += took;
        let mut report = match ran {
            RunResult::Ended(report) => report,
            RunResult::Differs { first, how } => {
                self.add_differing(run, how);
                first
            }
            RunResult::Broken(what) => {
                row.broken += 1;
                self.totals.broken.add_run(self.error(run, what));
                return self.flow();
            }
            RunResult::NoWorker(what) | RunResult::NotCopied { why: what, .. } => {
                self.totals.broken.add_run(self.error(run, what));
                self.has_no_worker = true;
                return ControlFlow::Break(());
            }
            RunResult::BadScenario(error) => return self.refuse(run, error),
        };
        self.totals.reached_code.add(std::mem::take(&mut report.reached_code));
        self.add_report(run, &report);
        if let Some(error) = self.start_error(run, &report) {
            return self.refuse(run, Box::new(error));
        }
        if report.failure.is_some() && !report.is_only_vacuous() {
            let is_new = self.totals.bugs.add_run(run.scenario, &self.subjects[run.scenario], &report);
            failed(report, is_new);
        }
        self.flow()
    }

    /// Ends the sweep with an error in the scenario of a run.
    fn refuse(&mut self, run: Run, error: Box<ScenarioError>) -> ControlFlow<()> {
        self.totals.bad_scenario = Some(self.error(run, error.render(false)));
        self.bad_scenario = Some(error);
        ControlFlow::Break(())
    }

    /// The error for a scenario that is abandoned because a program has hung in every start. These runs then no longer
    /// count as a bug. A run recognizes any other server that does not start by itself, but a hang ends its process.
    fn start_error(&mut self, run: Run, report: &Report) -> Option<ScenarioError> {
        let row = &self.totals.rows[run.scenario];
        let failure =
            report.failure.as_ref().filter(|_| row.is_abandoned() && row.hangs_in_start == row.counts.runs)?;
        let title = format!("the server did not start in any of {} attempts with different seeds", row.counts.runs);
        self.totals.bugs.by_identity.retain(|_, bug| bug.scenarios.keys().any(|other| *other != run.scenario));
        let source = self.subjects[run.scenario].loaded.scenario.draft().source().clone();
        Some(ScenarioError::new(source, vec![Diagnostic::error(title).help(failure.explanation.clone())]))
    }

    fn flow(&self) -> ControlFlow<()> {
        if self.has_enough() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn add_report(&mut self, run: Run, report: &Report) {
        let (totals, position) = (&mut self.totals, self.definition.position(run));
        let row = &mut totals.rows[run.scenario];
        totals.counts.add_run(report.outcome);
        row.counts.add_run(report.outcome);
        row.vacuous = Vacuous::sum(row.vacuous.take(), Vacuous::of_run(&self.subjects[run.scenario], report));
        row.unmatched.add_run(&report.unmatched_replies);
        row.setup_cpu += report.setup_cpu;
        row.virtual_ns += u128::from(report.virtual_ns);
        let is_out_of_time = |failure: &Failure| {
            matches!(failure.kind, death::TIMEOUT | FailureKind::Process(ProcessEnd::Hang { .. } | ProcessEnd::Locked))
        };
        row.hangs += u64::from(report.failure.as_ref().is_some_and(is_out_of_time));
        let is_hang_in_start = |failure: &Failure| {
            matches!(failure.kind, FailureKind::Process(ProcessEnd::Hang { is_in_start: true, .. }))
        };
        row.hangs_in_start += u64::from(report.failure.as_ref().is_some_and(is_hang_in_start));
        if position < self.definition.measured_seeds() {
            row.metrics.add(&report.metrics);
        }
        let expected_digest = self.definition.scenarios[run.scenario].digest.as_ref();
        let has_passed = report.outcome == Outcome::Pass && !death::is_death(report);
        if has_passed && expected_digest.is_some_and(|digest| *digest != report.digest) {
            totals.drifted.insert(run.scenario, report.digest.clone());
        }
        totals.counters.add_run(run.scenario, &report.counters);
        totals.coverage.add_run(run.scenario, report.coverage.as_deref().unwrap_or_default());
        for name in &report.held_probes {
            match totals.sometimes.get_mut(name) {
                Some(runs) => *runs += 1,
                None => drop(totals.sometimes.insert(name.clone(), 1)),
            }
        }
        let expect = &self.subjects[run.scenario].loaded.expect;
        totals.counters.add_run(run.scenario, &super::expect::rated_failures(expect, report));
        totals.never.extend(report.missed_probes.iter().filter(|probe| !expect.is_unreachable(&probe.name)).cloned());
        totals.unexercised.add_run(self.subjects[run.scenario].loaded.entry, report);
        let warning = |text: &String| Warning { system: report.system.clone(), text: text.clone() };
        totals.warnings.extend(report.warnings.iter().map(warning));
        totals.searches.iter_mut().for_each(|search| search.see(&self.subjects[run.scenario], position, report));
    }

    /// Whether the sweep has the results that it was to stop after.
    fn has_enough(&self) -> bool {
        let Totals { bugs, searches, rows, .. } = &self.totals;
        match self.definition.request.stop_after {
            StopAfter::Never => false,
            StopAfter::FirstFailure => {
                !bugs.by_identity.is_empty() || rows.iter().any(|row| row.differing + row.broken > 0)
            }
            StopAfter::Found => searches.iter().all(|search| search.found),
        }
    }

    fn error(&self, Run { scenario, seed }: Run, what: String) -> RunError {
        let subject = &self.subjects[scenario];
        RunError { scenario: subject.loaded.scenario.path().to_owned(), seed, what, replay: subject.replay_line(seed) }
    }
}
