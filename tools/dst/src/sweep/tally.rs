//! Counts the results of runs, and decides when a sweep stops.
//!
//! The [`Totals`] have one *row* for each scenario, and sums that all scenarios share. A scenario is *abandoned*, and
//! gets no further runs, once too many of its runs have hung. An *excuse* counts the cases in which something was
//! retried or tolerated, so that the summary can show them.

use std::ops::ControlFlow;
use std::time::Duration;

use anyhow::Result;
use seedbed::scenario::{Diagnostic, ScenarioError};
use seedbed::system::Excuse;
use seedbed::tally::rated_failures;
use seedbed::{Failure, FailureKind, Outcome, ProcessEnd, Report};

use super::announcement::Announcement;
use super::bugs::{BugKey, Example};
use super::definition::{Definition, StopAfter};
use super::drift::Drift;
use super::summary::{Minimums, Summary};
use super::totals::{Row, RunError, Totals, Warning, add_excuses};
use super::vacuous::Vacuous;
use crate::base::command_line::CommandLine;
use crate::base::observer::Observer;
use crate::base::stop::Stop;
use crate::exec::pool::Done;
use crate::exec::pool::plan::Plan;
use crate::exec::pool::schedule::Schedule;
use crate::exec::subject::RunSubject;
use crate::exec::worker::{Run, RunResult, death};

/// The totals of a sweep that is in progress.
#[derive(Clone)]
pub struct Tally<'a> {
    pub definition: &'a Definition,
    pub(super) subjects: &'a [RunSubject<'a>],
    /// The runs so far, with those of earlier attempts.
    pub totals: Totals,
    /// The error of a scenario that turned out to be wrong.
    pub bad_scenario: Option<Box<ScenarioError>>,
    /// Whether the sweep ended because this host could make no further run.
    pub has_no_worker: bool,
}

impl<'a> Tally<'a> {
    /// Continues counting from `totals`, which may come from an earlier attempt.
    pub fn new(definition: &'a Definition, subjects: &'a [RunSubject<'a>], totals: Totals) -> Tally<'a> {
        Tally { definition, subjects, totals, bad_scenario: None, has_no_worker: false }
    }

    /// The runs of the plan that are not yet counted.
    pub(crate) fn schedule<'p>(&self, plan: &'p Plan) -> Schedule<'p> {
        let rows = &self.totals.rows;
        let made = rows.iter().map(|row| (row.counts.runs + row.broken, row.took));
        let mut schedule = Schedule::resumed(plan, made);
        for (scenario, row) in rows.iter().enumerate() {
            if row.is_abandoned() || self.should_stop() {
                schedule.abandon(scenario);
            }
            schedule.guarantee(scenario, row.guaranteed_runs);
        }
        schedule
    }

    /// Saves the best run of a bug with its inputs, given the report of its repetition.
    pub(super) fn save(
        &self,
        key: &BugKey,
        scenario: usize,
        subject: &RunSubject<'_>,
        report: &Report,
        observer: &dyn Observer,
    ) {
        let Totals { bugs, rows, .. } = &self.totals;
        let bug = &bugs.by_identity[key];
        let record =
            bugs.record_of(bug.example_in(scenario), bug, &self.definition.scenarios, |index| rows[index].counts.runs);
        subject.task().save(record, report, observer);
    }

    /// Saves an announced run again, now that the rate of its bug and the other failures of its scenario are known.
    pub fn save_again(&self, announced: &Announcement<'_>, observer: &dyn Observer) {
        let Announcement { subject, scenario, report } = announced;
        let Totals { bugs, rows, .. } = &self.totals;
        let swept = &self.definition.scenarios[*scenario];
        let Some(bug) = bugs.by_identity.get(&BugKey::new(swept, announced.failure())) else { return };
        let record = announced.record();
        // The confirmation saves the best run.
        if bug.scenarios.contains_key(scenario) && bug.example_in(*scenario).record != record {
            let record =
                bugs.complete(record, bug, *scenario, &self.definition.scenarios, |index| rows[index].counts.runs);
            subject.task().save(record, report, observer);
        }
    }

    /// Makes an announced run the example of its bug. Any other run would have to be repeated before it is saved.
    pub fn prefer_announced(&mut self, announced: &Announcement<'_>) {
        let Announcement { subject, scenario, report } = announced;
        let key = BugKey::new(&self.definition.scenarios[*scenario], announced.failure());
        if let Some(bug) = self.totals.bugs.by_identity.get_mut(&key) {
            bug.elsewhere.clear();
            bug.best = Example::new(*scenario, subject, report, announced.failure());
        }
    }

    /// Records a nondeterministic run, once.
    pub(crate) fn add_differing(&mut self, run: Run, how: String) {
        let is_new = self.totals.unrepeated.insert((run.scenario, run.seed));
        if is_new {
            // No command replays such a run, but this one shows the difference again.
            let RunSubject { loaded, planted } = &self.subjects[run.scenario];
            let seeds = format!("{}..{}", run.seed, run.seed.saturating_add(1));
            let sweep = CommandLine::new("sweep", loaded.scenario.path());
            let replay = sweep.flag("--seeds", seeds).word("--verify").planted(planted);
            self.totals.differing.add_run(RunError { replay, ..self.run_error(run, how) });
            self.totals.rows[run.scenario].differing += 1;
        }
    }

    /// Discards the runs of a scenario that needs isolation, so that it starts again. `has_failed` says whether the
    /// isolated run that has shown this has failed.
    pub(crate) fn restart_isolated(&mut self, scenario: usize, has_failed: bool) {
        let row = &self.totals.rows[scenario];
        let has_failure = has_failed || row.counts.failed > 0;
        let guaranteed_runs = if has_failure { row.counts.runs + row.broken + 1 } else { 0 };
        self.totals.forget(scenario, self.subjects[scenario].loaded.scenario.path());
        self.totals.rows[scenario] = Row { is_isolated: true, guaranteed_runs, ..Row::default() };
    }

    /// Records a failure of the harness in a run that is counted already.
    pub fn add_broken(&mut self, run: Run, what: String) {
        self.totals.broken.add_run(self.run_error(run, what));
    }

    /// Withdraws the best example of a hang, because its repetition `again` has not hung. The run has the failure of
    /// that repetition instead, or else no verdict. Other runs with the same hang stay as they are.
    pub(super) fn retract_hang(&mut self, key: &BugKey, subject: &RunSubject<'_>, mut again: Report) {
        let Totals { bugs, counts, rows, .. } = &mut self.totals;
        let Some(Example { scenario, .. }) = bugs.remove_best_hang(key) else { return };
        let row = &mut rows[scenario];
        add_excuses(&mut row.excuses, [(Excuse::UnrepeatedHang, 1)]);
        if again.outcome != Outcome::Fail {
            // The run was counted as failed. Count it as unknown instead, both in the sweep and in its row.
            again.failure = Some(death::unconfirmed_hang());
            for counts in [counts, &mut row.counts] {
                counts.failed -= 1;
                counts.unknown += 1;
            }
        }
        bugs.add_run(scenario, &self.definition.scenarios[scenario], subject, &again);
    }

    /// Counts a run and its duration. Calls `failed` for a run that shows a failure, with whether its bug is new.
    /// Returns `Break` if the sweep must end.
    pub(crate) fn add(
        &mut self,
        run: Run,
        result: RunResult,
        took: Duration,
        failed: impl FnOnce(Box<Report>, bool),
    ) -> ControlFlow<()> {
        let row = &mut self.totals.rows[run.scenario];
        // Runs that were in flight when their scenario was abandoned are ignored. Their number depends on the number of
        // threads, and the summary must not.
        if row.is_abandoned() {
            return ControlFlow::Continue(());
        }
        row.took += took;
        let mut report = match result {
            RunResult::Ended(report) => report,
            RunResult::Differs { first, how } => {
                self.add_differing(run, how);
                first
            }
            RunResult::Broken(what) => {
                row.broken += 1;
                self.totals.broken.add_run(self.run_error(run, what));
                return self.continue_or_stop();
            }
            RunResult::NoWorker(what) | RunResult::NotCopied { why: what, .. } => {
                self.totals.broken.add_run(self.run_error(run, what));
                self.has_no_worker = true;
                return ControlFlow::Break(());
            }
            RunResult::NeedsIsolation { .. } => unreachable!("the sweep restarts such a scenario"),
            RunResult::BadScenario(error) => return self.reject_scenario(run, error),
        };

        self.totals.reached_code.add(std::mem::take(&mut report.measured.code));
        self.add_to_row(run, &report);
        self.add_to_totals(run, &report);
        if let Some(error) = self.blame_start_of_server(run, &report) {
            return self.reject_scenario(run, Box::new(error));
        }
        if report.failure.is_some() && !report.is_only_vacuous() {
            let swept = &self.definition.scenarios[run.scenario];
            let is_new = self.totals.bugs.add_run(run.scenario, swept, &self.subjects[run.scenario], &report);
            // The replay of a run that has differed would be yet another run.
            if !self.totals.unrepeated.contains(&(run.scenario, run.seed)) {
                failed(report, is_new);
            }
        }
        self.continue_or_stop()
    }

    /// Takes the report out of a result of the only scenario, for a command that examines each report before it
    /// [counts](Tally::count) it. Nondeterminism and the reached code are counted here, and so is a run that could not
    /// be made, which has no report.
    ///
    /// # Errors
    ///
    /// If the scenario is invalid with this seed.
    pub fn receive(&mut self, Done { job, result, took }: Done<RunResult>) -> Result<Option<Report>> {
        let mut report = match result {
            RunResult::Ended(_) | RunResult::BadScenario(_) => result.into_report()?,
            RunResult::Differs { first, how } => {
                self.add_differing(job.run, how);
                first
            }
            broken => {
                _ = self.add(job.run, broken, took, |_, _| {});
                return Ok(None);
            }
        };
        self.totals.reached_code.add(std::mem::take(&mut report.measured.code));
        Ok(Some(*report))
    }

    /// Counts a run of the only scenario.
    pub fn count(&mut self, report: Report) {
        let run = Run { scenario: 0, seed: report.seed };
        _ = self.add(run, RunResult::Ended(Box::new(report)), Duration::ZERO, |_, _| {});
    }

    /// The evaluated summary of the runs so far.
    pub fn summary(&self, minimums: Minimums, stop: &Stop) -> Summary {
        let mut summary = Summary::new(self.definition, None, self.totals.clone());
        summary.interrupted = stop.is_interrupted();
        summary.judge(minimums);
        summary
    }

    /// Ends the sweep with an error in the scenario of a run.
    fn reject_scenario(&mut self, run: Run, error: Box<ScenarioError>) -> ControlFlow<()> {
        self.totals.bad_scenario = Some(self.run_error(run, error.render(false)));
        self.bad_scenario = Some(error);
        ControlFlow::Break(())
    }

    /// If every run of an abandoned scenario has hung while a server was starting, the scenario is at fault, and not
    /// the system. In that case, removes the bugs that only this scenario has shown, and returns the error for the
    /// scenario.
    ///
    /// If a server fails to start in any other way, the run itself reports that. A run that hangs cannot, because its
    /// process is ended.
    fn blame_start_of_server(&mut self, run: Run, report: &Report) -> Option<ScenarioError> {
        let row = &mut self.totals.rows[run.scenario];
        if !row.is_abandoned() || row.hangs_in_start != row.counts.runs {
            return None;
        }
        let failure = report.failure.as_ref()?;
        let title = format!("the server did not start in any of {} attempts with different seeds", row.counts.runs);
        add_excuses(&mut row.excuses, [(Excuse::FailedStart, row.counts.runs)]);
        self.totals.bugs.by_identity.retain(|_, bug| bug.scenarios.keys().any(|other| *other != run.scenario));
        let source = self.subjects[run.scenario].loaded.scenario.draft().source().clone();
        Some(ScenarioError::new(source, vec![Diagnostic::error(title).help(failure.explanation.clone())]))
    }

    fn continue_or_stop(&self) -> ControlFlow<()> {
        if self.should_stop() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Adds a run to the row of its scenario.
    fn add_to_row(&mut self, run: Run, report: &Report) {
        let subject = &self.subjects[run.scenario];
        let row = &mut self.totals.rows[run.scenario];
        row.counts.add_run(report.outcome);
        if report.outcome == Outcome::Skipped {
            row.skipped = Vacuous::sum(row.skipped.take(), Vacuous::of_run(subject, report));
        } else {
            row.vacuous = Vacuous::sum(row.vacuous.take(), Vacuous::of_run(subject, report));
            row.obligations.add(&report.obligations);
        }
        row.unmatched.add_run(&report.programs.unmatched_replies);
        row.points.add_run(report);
        row.scope.add_run(&subject.loaded, report);
        add_excuses(&mut row.excuses, report.excuses.clone());
        add_excuses(&mut row.excuses, [(Excuse::RetriedRun, u64::from(report.measured.is_retry))]);
        row.setup_cpu += report.measured.setup_cpu;
        row.virtual_ns += u128::from(report.virtual_ns);

        // A scenario is abandoned after too many hangs.
        if let Some(Failure { kind, .. }) = &report.failure {
            if matches!(*kind, death::TIMEOUT | FailureKind::Process(ProcessEnd::Hang { .. } | ProcessEnd::Locked)) {
                row.hangs += 1;
            }
            if matches!(kind, FailureKind::Process(ProcessEnd::Hang { is_in_start: true, .. })) {
                row.hangs_in_start += 1;
            }
        }

        // Metrics are sampled from the first seeds of each scenario.
        if self.definition.position(run) < self.definition.measured_seeds() {
            row.metrics.add(&report.metrics);
        }
    }

    /// Adds a run to the totals that all scenarios share, except for the bugs and the code coverage.
    fn add_to_totals(&mut self, run: Run, report: &Report) {
        let subject = &self.subjects[run.scenario];
        let position = self.definition.position(run);
        let totals = &mut self.totals;
        totals.counts.add_run(report.outcome);

        // A corpus entry that passes with a new digest has drifted, and later gets further seeds. That is omitted for a
        // run that passes although it has ended its process, since each of these seeds might take a whole timeout.
        if report.outcome == Outcome::Pass
            && !death::is_death(report)
            && let Some(drift) = Drift::detect(subject, report)
        {
            totals.drifted.insert(run.scenario, drift);
        }

        totals.counters.add_run(run.scenario, &report.counters);
        for name in &report.held_probes {
            totals.sometimes.add_count(run.scenario, name, 1);
        }

        let expect = &subject.loaded.expect;
        totals.counters.add_run(run.scenario, &rated_failures(expect, report));
        // These probes have not held in this run. The summary leaves out those that have held in another.
        let missed = report.programs.missed_probes.iter().filter(|probe| !expect.is_unreachable(&probe.name));
        totals.never.extend(missed.cloned());
        totals.unexercised.add_run(subject.loaded.entry, report);
        for text in &report.warnings {
            totals.warnings.insert(Warning { system: report.system.clone(), text: text.clone() });
        }
        for search in &mut totals.searches {
            search.add_run(subject, position, report);
        }
    }

    /// Whether the sweep's [`StopAfter`] condition holds.
    fn should_stop(&self) -> bool {
        let Totals { bugs, searches, rows, .. } = &self.totals;
        match self.definition.request.stop_after {
            StopAfter::Never => false,
            StopAfter::FirstFailure => {
                !bugs.by_identity.is_empty() || rows.iter().any(|row| row.differing + row.broken > 0)
            }
            StopAfter::Found => searches.iter().all(|search| search.found),
        }
    }

    fn run_error(&self, Run { scenario, seed }: Run, what: String) -> RunError {
        let subject = &self.subjects[scenario];
        RunError { scenario: subject.loaded.scenario.path().to_owned(), seed, what, replay: subject.replay_line(seed) }
    }
}
