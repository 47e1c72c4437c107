//! Tallies the runs of a search for a known bug, and decides whether they say anything about that bug.
//!
//! Passing runs are evidence of a fix only if they could have shown the bug: its faults must still take effect, the
//! check that has found it must still be evaluated, and other failures must not end most runs first.
//!
//! A bug in an application may have been found at a *point*: a single fault at one of the calls that a request of its
//! test suite causes. `bug.request` then names that request, and the search must disturb the same request again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use seedbed::scenario::Replay;
use seedbed::system::ObligationKind;
use seedbed::{FailureKind, Outcome, ProgramFailure, Report};
use toolchains::test::suite::{EFFECT, WRONG_EFFECT};

use super::{continue_if, shows};
use crate::analysis::rate::MIN_SEEDS;
use crate::analysis::work::is_presumed_deadlock;
use crate::base::observer::Observer;
use crate::base::text::count;
use crate::catalog::{programs, saved};
use crate::exec::subject::RunSubject;
use crate::exec::worker::death;

/// The search ends after this many runs that have hung or reached a limit, since each costs a whole timeout.
const MAX_CUT_SHORT: u64 = 3;

/// What a search counts as a failure.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Goal {
    /// The bug, even if the scenario tolerates it, and any failure that is new.
    OneBug,
    /// Whatever fails a sweep.
    AnyFailure,
}

/// What one run means for a search.
enum RunClass {
    Passed,
    /// It has a failure that the search is looking for.
    Failing,
    /// It has a declared failure, or another failure that the original sweep had too.
    FailedOtherwise,
    WithoutVerdict,
}

/// What the runs of a search have shown.
pub(crate) struct Evidence<'a> {
    /// The table `[replay]` of the saved run, which describes the bug and the sweep that found it.
    bug: &'a Replay,
    goal: Goal,
    pub runs: u64,
    /// The runs that could have shown the bug, and have not.
    pub passed: u64,
    /// The runs that a declared failure has ended, or one of the other failures of the original sweep.
    pub failed_otherwise: u64,
    /// The runs that have hung or reached a limit.
    cut_short: u64,
    /// The first run with the bug, or with a failure that is new.
    pub failing: Option<Box<Report>>,
    /// The first run that has tested nothing, or has had no verdict.
    first_without_verdict: Option<Box<Report>>,
    /// The faults that must take effect.
    required: BTreeSet<String>,
    /// The number of passing runs in which each fault has taken effect.
    effective: BTreeMap<String, u64>,
    /// How often the check that has found the bug was evaluated, if the runs count that.
    evaluations: Option<u64>,
    /// Whether any run has tried a point of the request that had the bug.
    has_disturbed_request: bool,
}

impl<'a> Evidence<'a> {
    pub(crate) fn new(bug: &'a Replay, goal: Goal) -> Evidence<'a> {
        Evidence {
            bug,
            goal,
            runs: 0,
            passed: 0,
            failed_otherwise: 0,
            cut_short: 0,
            failing: None,
            first_without_verdict: None,
            required: bug.faults.iter().cloned().collect(),
            effective: BTreeMap::new(),
            evaluations: None,
            has_disturbed_request: false,
        }
    }

    /// Adds a run. Breaks if further runs would be of no use.
    pub(crate) fn add(&mut self, report: Box<Report>) -> ControlFlow<()> {
        self.runs += 1;
        self.has_disturbed_request |= self.could_show_bug_of_request(&report);
        self.cut_short += u64::from(death::is_cut_short(&report));
        self.count_evaluations(&report);
        if self.bug.faults.is_empty() {
            self.require_all_faults(&report);
        }

        match self.classify(&report) {
            RunClass::Failing => self.failing = Some(report),
            RunClass::FailedOtherwise => self.failed_otherwise += 1,
            RunClass::Passed => {
                self.passed += 1;
                for fault in saved::effective_faults(&report) {
                    *self.effective.entry(fault).or_default() += 1;
                }
            }
            RunClass::WithoutVerdict => _ = self.first_without_verdict.get_or_insert(report),
        }
        continue_if(self.failing.is_none() && self.cut_short < MAX_CUT_SHORT)
    }

    fn classify(&self, report: &Report) -> RunClass {
        let has_bug = shows(self.bug, report);
        if self.goal == Goal::OneBug {
            if has_bug {
                return RunClass::Failing;
            }
            let has_old_failure =
                report.failure.as_ref().is_some_and(|failure| self.bug.other_failures.contains(&failure.signature));
            if has_old_failure || report.declared.is_some() {
                return RunClass::FailedOtherwise;
            }
            // The code has not run at all, perhaps because the command was given in another directory.
            if let Some(failure) = &report.failure
                && matches!(failure.kind, FailureKind::Program { how: ProgramFailure::CannotLoad, .. })
            {
                return RunClass::WithoutVerdict;
            }
        }

        // A test that is presumed to be deadlocked may only have waited for a long job.
        let is_doubtful = !has_bug && report.system == programs::TEST && is_presumed_deadlock(report);
        match report.outcome {
            Outcome::Pass => RunClass::Passed,
            Outcome::Fail if !is_doubtful => RunClass::Failing,
            Outcome::Fail | Outcome::Unknown | Outcome::Skipped => RunClass::WithoutVerdict,
        }
    }

    /// Counts how often a run has evaluated the check that has found the bug.
    fn count_evaluations(&mut self, report: &Report) {
        // The name of the check is either the whole signature, or the part after the first colon.
        let signature = self.bug.failure.as_deref().unwrap_or_default();
        let without_kind = signature.split_once(':').map_or(signature, |(_, name)| name);
        for check in &report.obligations {
            if check.kind == ObligationKind::Check && [signature, without_kind].contains(&check.name.as_str()) {
                *self.evaluations.get_or_insert(0) += check.effects;
            }
        }
    }

    /// Requires every fault that a sweep would require. This is for a bug whose own faults are unknown.
    fn require_all_faults(&mut self, report: &Report) {
        for obligation in &report.obligations {
            if obligation.kind == ObligationKind::Fault && !obligation.is_optional {
                self.required.insert(obligation.name.clone());
            }
        }
    }

    /// Whether a run has tried a point of the bug's request, with the check that has found the bug.
    fn could_show_bug_of_request(&self, report: &Report) -> bool {
        let request = report.programs.points.as_ref().map(|points| &points.disturbed_request().name);
        let needs_effect_check = self.bug.failure.as_ref().is_some_and(|signature| signature.contains(WRONG_EFFECT));
        let has_effect_check =
            report.obligations.iter().any(|check| check.kind == ObligationKind::Check && check.name == EFFECT);
        request == self.bug.request.as_ref() && (has_effect_check || !needs_effect_check)
    }

    /// Why these runs say nothing about the bug, however many they are.
    pub(crate) fn why_inconclusive(&self) -> Option<String> {
        if let Some(request) = &self.bug.request
            && !self.has_disturbed_request
        {
            return Some(format!(
                "no run has checked `{request}` as before; restore its test, the swarm and the dumps"
            ));
        }

        let runs = count(self.runs, "run");
        let without_verdict = self.runs - self.passed - self.failed_otherwise;
        if self.cut_short >= MAX_CUT_SHORT {
            return Some(format!("{MAX_CUT_SHORT} runs have hung or reached a limit; see --timeout and --memory"));
        }
        if seedbed::is_mostly_vacuous(without_verdict, self.runs) {
            let mut why = format!("{without_verdict} of {runs} tested nothing, or had no verdict");
            if let Some(Report { seed, failure: Some(failure), .. }) = self.first_without_verdict.as_deref() {
                let reason = failure.explanation.lines().next().unwrap_or(&failure.signature);
                why += &format!("; with seed {seed}, {reason}");
            }
            return Some(why);
        }
        if self.passed <= self.failed_otherwise {
            return Some(format!(
                "{} of {runs} had other failures, which may hide this one; fix these first",
                self.failed_otherwise
            ));
        }
        if self.evaluations == Some(0) {
            return Some(format!("the check that has found the bug was evaluated in none of {runs}"));
        }

        // If the bug's own faults are unknown, all faults of the scenario are required. That is too strict for a frozen
        // run, which also lists faults that had no effect originally. There, any effective fault suffices.
        let may_require_idle_faults = self.bug.frozen.is_some() && self.bug.faults.is_empty();
        if may_require_idle_faults && !self.effective.is_empty() {
            return None;
        }
        let silent = self.required.iter().find(|fault| !self.effective.contains_key(*fault))?;
        Some(format!("the fault `{silent}` took effect in none of {runs}; adapt its trigger to the changed code"))
    }

    /// A fault of the bug that too few passing runs have had. An edit may have made the fault rare, and not the bug.
    pub(crate) fn rare_fault(&self) -> Option<&String> {
        // The search tries each point of a request in turn, so no fault can be missed by chance.
        if self.bug.request.is_some() {
            return None;
        }
        self.bug.faults.iter().find(|fault| self.effective.get(*fault).is_none_or(|runs| *runs < MIN_SEEDS))
    }

    /// Saves the failing run, if there is one, and returns it with the command that replays it.
    pub(crate) fn save_failing(&self, subject: &RunSubject<'_>, observer: &dyn Observer) -> Option<(&Report, String)> {
        let report = self.failing.as_deref()?;
        let task = subject.task();
        let mut replay = saved::replay_table(report, &subject.planted);
        replay.other_failures = self.bug.other_failures.clone();
        // A rate is `[failing runs, all runs]`. The old rate applies only to the old bug. Otherwise the search, which
        // ends at its first failure, provides the rate.
        replay.rate = match self.bug.rate {
            Some(rate) if shows(self.bug, report) => Some(rate),
            _ => Some([1, self.runs]),
        };
        task.save(replay, report, observer);
        Some((report, task.named_replay_line(report)))
    }
}
