//! Decides whether the runs of a search say anything about a saved bug.
//!
//! A passing run is evidence of a fix only if it could have shown the bug: each [witness](Witness) of the bug must have
//! had something to examine in that very run. The faults of the bug must also still take effect, and other failures
//! must not end most runs first.
//!
//! A bug in an application may have been found at a *point*: a single fault at one of the calls that a request of its
//! test suite causes. `bug.request` then names that request, and the search must disturb the same request again.

use std::collections::{BTreeMap, BTreeSet};

use seedbed::scenario::Replay;
use seedbed::system::Witness;
use seedbed::{Failure, FailureKind, Outcome, ProgramFailure, Report};

use crate::analysis::rate::{MIN_SEEDS, Rate};
use crate::analysis::work::is_presumed_deadlock;
use crate::base::command_line::CommandLine;
use crate::base::observer::Observer;
use crate::base::text::count;
use crate::catalog::saved::SavedRun;
use crate::catalog::saved::store::{self, Key};
use crate::catalog::{programs, saved};
use crate::exec::subject::RunSubject;
use crate::exec::worker::death;
use crate::sweep::totals::MAX_HANGS;

/// A fault or a check that occurs in none of this many runs is taken to be gone, and not just rare.
const RUNS_WITHOUT_EVIDENCE: u64 = 100;

/// What a search counts as a failure.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Goal {
    /// The bug, even if the scenario tolerates it. A new failure is kept, but does not end the search.
    Fix,
    /// Whatever fails a sweep.
    AnyFailure,
    /// Only the bug, if it fails a sweep.
    OnlyBug,
    /// Only the bug, in the code that is known to have it.
    Measurement,
}

/// What one run means for a search.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum RunClass {
    /// It could have shown the bug, and has not.
    Passed,
    /// It has a failure that the search is looking for.
    Failing,
    /// It has a declared failure, or another failure that the original sweep had too.
    FailedOtherwise,
    /// It has a failure that the old code is not known to have had.
    FailedAnew,
    /// It has no verdict, or could not have shown the bug.
    WithoutEvidence,
}

/// A run with a failure that a search is looking for.
#[derive(Clone)]
pub(crate) struct Failing {
    pub report: Report,
    pub failure: Failure,
    /// The number of runs with the same signature.
    pub count: u64,
    /// The faults that took effect in all of them.
    pub faults: BTreeSet<String>,
}

/// What the runs of a search have shown.
pub(crate) struct Evidence<'a> {
    pub(super) bug: &'a Replay,
    goal: Goal,
    pub runs: u64,
    /// The runs that could have shown the bug, and have not.
    pub passed: u64,
    /// The runs whose pair of requests cannot race at their point, and which were therefore skipped.
    without_race: u64,
    /// The runs that a declared failure has ended, or one of the other failures of the original sweep.
    pub failed_otherwise: u64,
    /// The signatures of those failures.
    pub other_failures: BTreeSet<String>,
    /// The runs that have hung or reached a limit.
    cut_short: u64,
    /// The first run with a failure that the search is looking for.
    pub failing: Option<Failing>,
    /// The first run with a new failure, and the number of all such runs.
    pub new_failure: Option<Failing>,
    failed_anew: u64,
    /// Why the first run without a verdict has none.
    first_without_verdict: Option<String>,
    /// A witness that had nothing to examine in a passing run.
    silent: Option<&'a Witness>,
    /// A witness of the bug that was left out of some run, perhaps just when it would have shown the bug.
    pub skipped: Option<&'a Witness>,
    /// The number of passing runs in which each fault has taken effect.
    effective: BTreeMap<String, u64>,
    /// The number of points of the bug's request, and those of them that have had a verdict.
    points: u64,
    judged_points: BTreeSet<usize>,
    /// Those of them that were skipped, since their pair of requests cannot race there.
    skipped_points: BTreeSet<usize>,
    /// The kinds of site at which a cluster test has had fault points.
    sites: BTreeSet<String>,
}

impl<'a> Evidence<'a> {
    pub(crate) fn new(bug: &'a Replay, goal: Goal, points: u64) -> Evidence<'a> {
        Evidence {
            bug,
            goal,
            runs: 0,
            passed: 0,
            without_race: 0,
            failed_otherwise: 0,
            other_failures: BTreeSet::new(),
            cut_short: 0,
            failing: None,
            new_failure: None,
            failed_anew: 0,
            first_without_verdict: None,
            silent: None,
            skipped: None,
            effective: BTreeMap::new(),
            points,
            judged_points: BTreeSet::new(),
            skipped_points: BTreeSet::new(),
            sites: BTreeSet::new(),
        }
    }

    /// Adds a run.
    pub(crate) fn add(&mut self, report: &Report) -> RunClass {
        self.runs += 1;
        self.cut_short += u64::from(death::is_cut_short(report));
        let class = self.classify(report);
        match class {
            RunClass::Failing => {
                let failure = self.bug_in(report).or(report.failure.as_ref());
                Failing::add(&mut self.failing, report, failure.expect("the run has failed"));
            }
            RunClass::FailedAnew => {
                self.failed_anew += 1;
                Failing::add(&mut self.new_failure, report, report.failure.as_ref().expect("the run has failed"));
            }
            RunClass::FailedOtherwise => {
                self.failed_otherwise += 1;
                let failure = report.failure.as_ref().or(report.declared.as_ref()).or(report.known.first());
                self.other_failures.extend(failure.map(|failure| failure.signature.clone()));
            }
            RunClass::Passed => {
                self.passed += 1;
                for fault in saved::effective_faults(report) {
                    *self.effective.entry(fault).or_default() += 1;
                }
            }
            RunClass::WithoutEvidence => self.note_reason(report),
        }
        // A pair of requests that could not be tried may be the very one that has the bug.
        let is_untried = report.outcome == Outcome::Skipped
            && report.programs.points.as_ref().is_some_and(|points| points.is_unjudged);
        if report.outcome != Outcome::Unknown && !is_untried && self.is_of_request(report) {
            let point = report.programs.points.as_ref().map(|points| points.tried);
            self.judged_points.extend(point);
            if report.outcome == Outcome::Skipped && self.bug.request.is_some() {
                self.without_race += 1;
                self.skipped_points.extend(point);
            }
        }
        self.sites.extend(report.programs.fault_points.iter().flat_map(|listed| listed.sites.iter().cloned()));
        class
    }

    fn classify(&self, report: &Report) -> RunClass {
        let has_failed = report.outcome == Outcome::Fail;
        let counts_if_tolerated = matches!(self.goal, Goal::Fix | Goal::Measurement);
        if self.bug_in(report).is_some() && (has_failed || counts_if_tolerated) {
            return RunClass::Failing;
        }
        let Some(failure) = &report.failure else {
            let is_excused = report.declared.is_some() || !report.known.is_empty();
            let has_evidence = self.is_of_request(report) && self.silent_witness(report).is_none();
            return match self.goal {
                // A corpus entry may be kept for a failure that its scenario tolerates.
                Goal::AnyFailure if is_excused => RunClass::Passed,
                _ if report.declared.is_some() || (is_excused && !has_evidence) => RunClass::FailedOtherwise,
                _ if has_evidence => RunClass::Passed,
                _ => RunClass::WithoutEvidence,
            };
        };

        // A test that is presumed to be deadlocked may only have waited for a long job.
        let is_doubtful = report.system == programs::TEST && is_presumed_deadlock(report);
        // The code has not run at all, perhaps because the command was given in another directory.
        let has_not_run = matches!(failure.kind, FailureKind::Program { how: ProgramFailure::CannotLoad, .. });
        match self.goal {
            _ if !has_failed || is_doubtful => RunClass::WithoutEvidence,
            Goal::Fix if has_not_run => RunClass::WithoutEvidence,
            Goal::Fix if self.bug.other_failures.contains(&failure.signature) => RunClass::FailedOtherwise,
            // A search cannot afford many runs that hang.
            Goal::Fix if self.bug.failure.is_some() && !death::is_cut_short(report) => RunClass::FailedAnew,
            Goal::Fix | Goal::AnyFailure => RunClass::Failing,
            Goal::OnlyBug | Goal::Measurement => RunClass::FailedOtherwise,
        }
    }

    /// The failure of a run that has the signature of the bug, even if the scenario now lists it as known or expected.
    /// The identity would not do, since it has line numbers.
    fn bug_in<'r>(&self, report: &'r Report) -> Option<&'r Failure> {
        report.violations().chain(&report.known).find(|failure| self.bug.failure.as_ref() == Some(&failure.signature))
    }

    fn is_of_request(&self, report: &Report) -> bool {
        let request = report.programs.points.as_ref().map(|points| &points.disturbed_request().name);
        self.bug.request.is_none() || request == self.bug.request.as_ref()
    }

    fn silent_witness(&self, report: &Report) -> Option<&'a Witness> {
        self.bug.witnesses.iter().find(|it| report.evidence.skipped.contains(it) || !report.has_evidence_from(it))
    }

    /// Notes why a run is no evidence.
    fn note_reason(&mut self, report: &Report) {
        if let Some(failure) = &report.failure {
            let reason = failure.explanation.lines().next().unwrap_or(&failure.signature);
            self.first_without_verdict.get_or_insert_with(|| format!("with seed {}, {reason}", report.seed));
        }
        if matches!(report.outcome, Outcome::Pass | Outcome::Skipped) && self.is_of_request(report) {
            self.silent = self.silent.or(self.silent_witness(report));
            let is_skipped = |witness: &&Witness| match witness {
                Witness::Test(_) | Witness::Tests(_) => !report.has_evidence_from(witness),
                _ => report.evidence.skipped.contains(witness),
            };
            self.skipped = self.skipped.or(self.bug.witnesses.iter().find(is_skipped));
        }
    }

    /// How often the failure has occurred in the runs that could show it.
    pub(crate) fn rate(&self) -> Rate {
        let failed = self.failing.as_ref().map_or(0, |failing| failing.count);
        Rate { failed, runs: failed + self.passed }
    }

    /// The numbers of the request's points that were tried, and of those that were skipped.
    pub(crate) fn tried_and_skipped_points(&self) -> (usize, usize) {
        (self.judged_points.len() - self.skipped_points.len(), self.skipped_points.len())
    }

    pub(crate) fn has_run_each_point(&self) -> bool {
        self.runs >= self.points
    }

    /// The kinds of site at which the failing test had fault points, and today's has none.
    pub(crate) fn missing_sites(&self) -> Vec<String> {
        self.bug.sites.iter().filter(|site| !self.sites.contains(*site)).cloned().collect()
    }

    /// The runs that count towards the needed number. That is made of whole rounds, and so includes the points at which
    /// a pair cannot race.
    pub(crate) fn completed(&self) -> u64 {
        self.passed + self.without_race
    }

    /// The number of independent chances that the bug has had. It may lie at a single point, so a round counts as one.
    pub(crate) fn trials(&self) -> u64 {
        self.completed() / self.runs_per_trial()
    }

    pub(super) fn runs_per_trial(&self) -> u64 {
        self.points.max(1)
    }

    /// Whether the search should end, since each further run may cost a whole timeout.
    pub(super) fn has_too_many_hangs(&self) -> bool {
        self.cut_short >= MAX_HANGS
    }

    /// Whether this many runs are completed, and each fault of the bug has taken effect.
    pub(crate) fn suffices(&self, needed: u64) -> bool {
        self.completed() >= needed && self.why_inconclusive().is_none()
    }

    /// Whether so many runs have said nothing about the bug that more are unlikely to.
    pub(crate) fn is_futile(&self, needed: u64) -> bool {
        self.runs >= needed.max(RUNS_WITHOUT_EVIDENCE) && self.why_inconclusive().is_some()
    }

    /// Why these runs say nothing about the bug.
    pub(crate) fn why_inconclusive(&self) -> Option<String> {
        let runs = count(self.runs, "run");
        if self.has_too_many_hangs() {
            return Some(format!("{MAX_HANGS} runs hung or reached a limit; see --timeout and --memory"));
        }
        let failed = self.failed_otherwise + self.failed_anew;
        if failed > 0 && failed >= self.passed {
            return Some(format!("{failed} of {runs} had other failures, which may hide this one; fix these first"));
        }
        if self.passed == 0 {
            return Some(match (self.silent, &self.first_without_verdict, &self.bug.request) {
                (Some(witness), ..) => format!("{witness} in none of {runs}, so none could show the bug; restore it"),
                (_, Some(why), _) => format!("none of {runs} had a verdict; {why}"),
                (.., Some(request)) => format!("no run disturbed `{request}`; restore its test and the swarm"),
                (.., None) => "no run was made".to_owned(),
            });
        }
        // A table is left out just when it differs, so the other runs say nothing about it.
        if let Some(table @ Witness::Table(_)) = self.skipped {
            return Some(format!("{table} only in some runs, and the others may have had the bug"));
        }
        let untried = self.points.min(self.runs).saturating_sub(self.judged_points.len() as u64);
        if untried > 0 {
            return Some(format!("{untried} of the request's {} had no verdict", count(self.points, "fault point")));
        }
        let idle = self.bug.faults.iter().find(|fault| !self.effective.contains_key(*fault))?;
        Some(format!(
            "the fault `{idle}` took effect in none of {runs}; restore it, or adapt its trigger to the new code"
        ))
    }

    /// A fault of the bug that too few passing runs have had, with the number of these runs. An edit may have made the
    /// fault rare, and not the bug.
    pub(crate) fn rare_fault(&self) -> Option<(&String, u64)> {
        // The search tries each point of a request in turn, so no fault can be missed by chance.
        if self.bug.request.is_some() {
            return None;
        }
        let runs = self.bug.faults.iter().map(|fault| (fault, self.effective.get(fault).copied().unwrap_or(0)));
        runs.filter(|(_, runs)| *runs < MIN_SEEDS).min_by_key(|(_, runs)| *runs)
    }
}

impl Failing {
    /// Keeps the first failing run, and counts the later ones that have its signature.
    fn add(first: &mut Option<Failing>, report: &Report, failure: &Failure) {
        let faults = saved::effective_faults(report);
        match first {
            None => *first = Some(Failing { report: report.clone(), failure: failure.clone(), count: 1, faults }),
            Some(first) if first.failure.signature == failure.signature => {
                first.count += 1;
                first.faults.retain(|fault| faults.contains(fault));
            }
            Some(_) => {}
        }
    }

    /// Saves the run with its own rate, since what remains after a partial fix is rarer than the bug was. Returns the
    /// command that replays it.
    pub(crate) fn save(
        &self,
        subject: &RunSubject<'_>,
        bug: &Replay,
        rate: Option<Rate>,
        observer: &dyn Observer,
    ) -> CommandLine {
        let record = Replay { rate: rate.map(|rate| [rate.failed, rate.runs]), ..self.record(subject, bug) };
        let task = subject.task();
        task.save(record, &self.report, observer);
        task.named_replay_line(&self.report)
    }

    /// As [`Failing::save`], for a run of a `derived` file: a shrunk or frozen version of the `original`. The record
    /// goes on describing the original, so that the next search does not take the derived file for it.
    pub(crate) fn save_derived(
        &self,
        derived: &RunSubject<'_>,
        original: &RunSubject<'_>,
        bug: &Replay,
        observer: &dyn Observer,
    ) -> CommandLine {
        let mut record = Replay { from: bug.from.clone(), faults: bug.faults.clone(), ..self.record(derived, bug) };
        if record.failure == bug.failure {
            record.rate = bug.rate;
            record.shrunk_rate = bug.shrunk_rate;
        }
        let task = derived.task();
        if let Some(digest) = &record.digest {
            let key = Key::of_name(task.scenario.path().as_ref(), record.seed, digest);
            let mut run = SavedRun::new(&task.scenario, task.system, record, &self.report);
            run.original = Some(original.loaded.scenario.source().to_owned());
            store::save(&key, &run, observer);
        }
        task.named_replay_line(&self.report)
    }

    /// The table `[replay]` of the run, without a rate.
    fn record(&self, subject: &RunSubject<'_>, bug: &Replay) -> Replay {
        let failure = Some(self.failure.signature.clone());
        Replay {
            also_in: if failure == bug.failure { bug.also_in.clone() } else { Vec::new() },
            failure,
            witnesses: self.report.witnesses_of(&self.failure).into_iter().collect(),
            faults: self.faults.iter().cloned().collect(),
            other_failures: bug.other_failures.clone(),
            ..saved::replay_table(&self.report, &subject.planted)
        }
    }
}
