//! Classifies and counts the runs of one test. The [`TestTally`] decides whether the test gets more seeds, and finally
//! its status.
//!
//! Two kinds of failure are doubtful, so the module `recheck` repeats their runs:
//!
//! - A failure after a *stall*, a long suspension of one thread, may only show that a timeout of the test is tight. The
//!   run waits in `awaiting_repetition` until its seed has been repeated without the stall.
//! - A *presumed deadlock* is a test that has stayed blocked for long while other threads ran, and may only be waiting
//!   for a long job. The run is in `failed` until a repetition with a higher limit refutes it.

use std::collections::BTreeMap;

use seedbed::system::{Excuse, Excuses, ObligationKind};
use seedbed::{Failure, FailureKind, Outcome, Report};
use toolchains::test::{is_test_leak, is_test_timeout};

use crate::analysis::work::{PATIENCE, is_presumed_deadlock, work};
use crate::base::text::count;
use crate::exec::worker::death;
use crate::sweep::bugs::bugs_of;
use crate::sweep::totals::add_excuses;

/// A run with less work than this is far from being presumed deadlocked.
const MAX_WORK_OF_QUICK_RUN: u64 = PATIENCE / 8;

/// The runs of one test, by their results.
#[derive(Default)]
pub(super) struct TestTally {
    /// The number of seeds that were run. Repetitions do not count.
    pub runs: usize,
    /// The number of runs in which the test has passed, and has not just skipped itself.
    pub passed: usize,
    /// The number of passing runs that took far less work than a presumed deadlock does.
    pub passed_quickly: usize,
    /// The number of runs in which the test has skipped itself.
    pub skipped: usize,
    /// The total virtual time of the runs.
    pub virtual_ns: u64,
    /// The total [`work`] of the runs, a measure of CPU time that is the same on every host.
    pub work: u64,
    /// The part of it that preceded the first choice of a schedule.
    pub work_of_starts: u64,
    /// Whether any run has had several thread schedules to choose from.
    pub has_schedules: bool,
    /// Whether any run has drawn a random value.
    pub has_drawn: bool,
    /// Whether any run has generated machine code, in which no thread is preempted.
    pub has_generated_code: bool,
    /// Whether any run has used a single-threaded tokio runtime.
    pub has_fixed_task_order: bool,
    /// The faults that a cluster test has asked for, and whether each has happened in any run.
    faults: BTreeMap<String, bool>,
    /// Whether a presumed deadlock has remained with a higher limit.
    pub is_deadlock_confirmed: bool,
    /// The reports of the seeds that failed.
    pub failed: Vec<Report>,
    /// The reports of the seeds that passed, but leaked goroutines.
    pub leaked: Vec<Report>,
    /// The reports of the seeds that failed after a stall, and have not been repeated without it yet.
    pub awaiting_repetition: Vec<Report>,
    /// The reports of the seeds that failed after a stall, and passed without it.
    pub need_stall: Vec<Report>,
    /// Whether a run has failed only at its limit of virtual time, which may take much work to reach.
    pub has_timed_out: bool,
    /// Whether a run has ended its worker process, as it does when it hangs for the whole of `--timeout`.
    has_died: bool,
    /// Why a seed has no verdict, if there is such a seed.
    pub unknown: Option<String>,
    pub excuses: Excuses,
}

impl TestTally {
    /// Adds the first run of a seed.
    pub(super) fn add(&mut self, report: Report) {
        self.runs += 1;
        self.record(report);
    }

    /// Records the cost and the result of a run, without counting another seed. For a repeated seed, the caller must
    /// have removed the earlier report from `failed`.
    pub(super) fn record(&mut self, report: Report) {
        self.excuse(Excuse::RetriedRun, usize::from(report.measured.is_retry));
        self.virtual_ns += report.virtual_ns;
        self.work += work(&report);

        let choices = report.programs.choices;
        self.has_schedules |= choices.work_before_schedule.is_some();
        self.work_of_starts += choices.work_before_schedule.unwrap_or(0);
        self.has_drawn |= choices.has_drawn;
        self.has_generated_code |= choices.has_generated_code;
        self.has_fixed_task_order |= choices.has_fixed_task_order;
        for fault in report.obligations.iter().filter(|obligation| obligation.kind == ObligationKind::Fault) {
            *self.faults.entry(fault.name.clone()).or_default() |= fault.effects > 0;
        }

        // A stall can make a timeout of a correct test expire, but it cannot cause a deadlock or a data race in correct
        // code. These failures therefore count without a repetition.
        let kind = report.failure.as_ref().map(|failure| &failure.kind);
        let is_certain = kind.is_some_and(|kind| kind.is_deadlock() || kind.is_sanitizer_report());
        if has_stall(&report) && has_failed(&report) && !is_certain {
            self.awaiting_repetition.push(report);
        } else {
            self.classify(report);
        }
    }

    /// Adds the run that has repeated a [stalled](TestTally::awaiting_repetition) one without its stall.
    pub(super) fn add_repetition(&mut self, stalled: Report, repeated: Report) {
        // The failure has needed its stall unless the repetition fails too. A presumed deadlock does not settle that,
        // because it may yet be refuted. In any case, the repetition is the run that counts for the seed.
        if !has_failed(&repeated) || is_presumed_deadlock(&repeated) {
            self.need_stall.push(stalled);
        }
        self.classify(repeated);
    }

    /// Counts an excuse for some seeds.
    pub(super) fn excuse(&mut self, excuse: Excuse, seeds: usize) {
        add_excuses(&mut self.excuses, [(excuse, seeds as u64)]);
    }

    /// Counts a run by its result, and keeps its report if it has failed or leaked.
    fn classify(&mut self, report: Report) {
        self.has_timed_out |= report.violations().any(|failure| is_timeout(&failure.kind));
        self.has_died |= death::is_death(&report);
        if has_passed(&report) {
            self.passed += 1;
            self.passed_quickly += usize::from(work(&report) < MAX_WORK_OF_QUICK_RUN);
        }
        match &report.failure {
            None => {}
            Some(failure) if is_test_leak(&failure.kind) => self.leaked.push(report),
            Some(failure) if failure.kind.is_vacuous() => self.skipped += 1,
            Some(failure) if report.outcome == Outcome::Unknown => {
                let reason = failure.explanation.replace('\n', "\n    ");
                self.unknown = Some(format!("seed {}: {reason}", report.seed));
            }
            Some(_) => self.failed.push(report),
        }
    }

    /// The number of seeds whose reports are kept, because they have failed or have a warning.
    pub(super) fn kept_reports(&self) -> usize {
        self.failed.len() + self.leaked.len() + self.need_stall.len()
    }

    /// Whether a further seed would probably take the whole of `--timeout` too, and show nothing new.
    pub(super) fn is_futile(&self) -> bool {
        self.has_died || self.unknown.is_some()
    }

    /// Returns the reason why a passing test has shown nothing: it has asked for a fault that happened in no run.
    pub(super) fn why_untested(&self) -> Option<String> {
        if self.faults.values().all(|has_happened| *has_happened) {
            return None;
        }
        let seeds = count(self.runs as u64, "seed");
        Some(format!("its swarm or scenario injected no fault with {seeds}; give it more time or more seeds"))
    }

    /// Whether the simulator may be to blame for the failures. That is so if every run with a verdict has failed, each
    /// after a request that the simulator declined, such as `io_setup`. That includes the calls with which runtimes
    /// merely probe for a feature.
    pub(super) fn may_be_unsupported(&self) -> bool {
        let all_failed = self.passed + self.skipped == 0 && !self.failed.is_empty();
        let was_denied = |report: &Report| !report.programs.declined.is_empty() || !report.programs.probed.is_empty();
        all_failed && self.failed.iter().all(was_denied)
    }
}

/// The first failure of a run that has one.
pub(super) fn failure_of(report: &Report) -> &Failure {
    report.failure.as_ref().expect("the run has failed")
}

/// The failure of a run, unless a repetition may yet excuse it.
pub(crate) fn certain_failure(report: &Report) -> Option<&Failure> {
    let is_doubtful = has_stall(report) || is_presumed_deadlock(report) || death::is_cut_short(report);
    if has_failed(report) && !is_doubtful { report.failure.as_ref() } else { None }
}

/// Whether a run has shown the bug with this identity.
pub(super) fn has_bug(report: &Report, identity: &str) -> bool {
    bugs_of(report).any(|failure| failure.identity == identity)
}

/// Whether the test itself has passed, even if it has leaked goroutines.
pub(super) fn has_passed(report: &Report) -> bool {
    report.failure.as_ref().is_none_or(|failure| is_test_leak(&failure.kind))
}

/// Whether the test itself has failed.
pub(super) fn has_failed(report: &Report) -> bool {
    report.outcome == Outcome::Fail && !has_passed(report)
}

/// Whether a thread was stalled in a run.
pub(super) fn has_stall(report: &Report) -> bool {
    report.counters.contains_key("cpu.threads_stalled")
}

/// Whether a run has failed because it reached a limit of virtual time.
fn is_timeout(kind: &FailureKind) -> bool {
    kind.is_livelock() || kind.is_liveness() || is_test_timeout(kind)
}
