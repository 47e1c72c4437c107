//! What the runs of one test have shown so far, which decides whether it gets more seeds.
//!
//! A run without a failure goes to the tally at once. A failing run is kept until the last seed, since other runs may
//! yet excuse it. The module `recheck` repeats two kinds of failure:
//!
//! - A failure after a *stall*, a long suspension of one thread, may only show that a timeout of the test is tight. The
//!   run waits in `awaiting_repetition` until its seed has been repeated without the stall.
//! - A *presumed deadlock* is a test that has stayed blocked for long while other threads ran, and may only be waiting
//!   for a long job. The run is in `failed` until a repetition with a higher limit refutes it.

use std::collections::BTreeMap;

use seedbed::existing_tests::{CLUSTER_BEGAN, is_test_leak, is_test_timeout};
use seedbed::system::Excuse;
use seedbed::{Failure, FailureKind, Outcome, Report};
use seedbed_tools::seam::{PATIENCE, Tally, add_excuses, bugs_of, death, is_presumed_deadlock, work};

use super::output::Layout;
use super::suite::Sharing;

/// A run with less work than this is far from being presumed deadlocked.
const MAX_QUICK_RUN_WORK: u64 = PATIENCE / 8;

/// What the seeds of a test could vary, in any of its runs.
#[derive(Clone, Copy, Default)]
pub(crate) struct Variety {
    /// Whether there were several thread schedules to choose from.
    pub has_schedules: bool,
    /// Whether a random value was drawn.
    pub has_drawn: bool,
    /// Whether the test has generated machine code, in which no thread is preempted.
    pub has_generated_code: bool,
    /// Whether it has run a single-threaded tokio runtime, whose tasks no seed reorders.
    pub has_fixed_task_order: bool,
}

/// The runs of one test.
pub(super) struct Runs<'a> {
    /// The settled runs.
    pub tally: Tally<'a>,
    /// The number of seeds that were run. Repetitions do not count.
    pub seeds: usize,
    /// The number of seeds with which the test has passed, if only without its stall.
    pub passed: usize,
    /// The number of passing runs that took far less work than a presumed deadlock does.
    pub passed_quickly: usize,
    /// The number of runs that were skipped or vacuous.
    pub untested: usize,
    /// The total [`work`] of the runs, a measure of CPU time that is the same on every host.
    pub work: u64,
    /// The part of it that preceded the first choice of a schedule.
    pub work_of_starts: u64,
    pub variety: Variety,
    pub layout: Layout,
    /// The most that the marks of a cluster test have asked for.
    pub wanted_sharing: Sharing,
    /// The number of fault points of each baseline so far.
    pub baselines: Vec<usize>,
    /// The number of runs that have injected the fault of a point.
    pub tried_points: u64,
    /// The number of runs in which a cluster test had a swarm, and of those in which that disturbed it.
    pub with_swarm: u64,
    pub disturbed: u64,
    /// For each place of an excused panic, its first description and the number of runs that had it.
    pub excused_panics: BTreeMap<String, (String, u64)>,
    /// Whether a presumed deadlock has remained with a higher limit.
    pub is_deadlock_confirmed: bool,
    /// Whether that repetition has only run out of CPU time, so that the test might yet have ended.
    pub has_outlasted_timeout: bool,
    /// The reports of the seeds that failed.
    pub failed: Vec<Report>,
    /// A run that passed but leaked goroutines, if possible without a stall.
    pub leaked: Option<Report>,
    /// The reports of the seeds that failed after a stall, and have not been repeated without it yet.
    pub awaiting_repetition: Vec<Report>,
    /// The reports of the seeds that failed after a stall, and passed without it.
    pub need_stall: Vec<Report>,
    /// Whether a run has failed only at its limit of virtual time, which may take much work to reach. A
    /// presumed deadlock is left out, since it may yet be refuted.
    has_certain_timeout: bool,
    /// Whether a run has ended its worker process, as it does when it hangs for the whole of `--timeout`.
    has_died: bool,
    /// A run that has reached a limit, or whose check has given up.
    pub undecided: Option<Report>,
}

impl<'a> Runs<'a> {
    pub(super) fn new(tally: Tally<'a>) -> Runs<'a> {
        Runs {
            tally,
            seeds: 0,
            passed: 0,
            passed_quickly: 0,
            untested: 0,
            work: 0,
            work_of_starts: 0,
            variety: Variety::default(),
            layout: Layout::Plain,
            wanted_sharing: Sharing::None,
            baselines: Vec::new(),
            tried_points: 0,
            with_swarm: 0,
            disturbed: 0,
            excused_panics: BTreeMap::new(),
            is_deadlock_confirmed: false,
            has_outlasted_timeout: false,
            failed: Vec::new(),
            leaked: None,
            awaiting_repetition: Vec::new(),
            need_stall: Vec::new(),
            has_certain_timeout: false,
            has_died: false,
            undecided: None,
        }
    }

    /// Adds the first run of a seed.
    pub(super) fn add(&mut self, report: Report) {
        self.seeds += 1;
        if report.counters.contains_key(CLUSTER_BEGAN) {
            self.layout = Layout::Cluster;
        }
        if let Some(is_disturbed) = report.programs.is_disturbed {
            self.with_swarm += 1;
            self.disturbed += u64::from(is_disturbed);
        }
        for (place, text) in &report.programs.excused_panics {
            let (_, runs) = self.excused_panics.entry(place.clone()).or_insert_with(|| (text.clone(), 0));
            *runs += 1;
        }
        self.record(report);
    }

    /// Replaces the run with this index in `failed` by a repetition of its seed.
    pub(super) fn replace_failed(&mut self, index: usize, again: Report) {
        let listed = self.failed.remove(index).programs.fault_points;
        if !self.baselines.is_empty() && listed.is_some_and(|listed| listed.tried.is_some()) {
            self.tried_points -= 1;
        }
        self.record(again);
    }

    /// Records the cost and the result of a run, without counting another seed.
    fn record(&mut self, report: Report) {
        // A run that was given up may have ended before its marks, which its repetition then shows.
        self.wanted_sharing = self.wanted_sharing.max(Sharing::asked_for_by(&report));
        if let Some(baseline) = self.baselines.last_mut()
            && let Some(listed) = &report.programs.fault_points
        {
            *baseline = listed.total;
            self.tried_points += u64::from(listed.tried.is_some());
        }

        let choices = report.programs.choices;
        self.work += work(&report);
        self.work_of_starts += choices.work_before_schedule.unwrap_or(0);
        self.variety.has_schedules |= choices.work_before_schedule.is_some();
        self.variety.has_drawn |= choices.has_drawn;
        self.variety.has_generated_code |= choices.has_generated_code;
        self.variety.has_fixed_task_order |= choices.has_fixed_task_order;

        // A stall can make a timeout of a correct test expire, but it cannot cause a deadlock or a data race in correct
        // code. These failures therefore count without a repetition.
        let kind = report.failure.as_ref().map(|failure| &failure.kind);
        let is_certain = kind.is_some_and(|kind| kind.is_deadlock() || kind.is_sanitizer_report());
        if has_stall(&report) && has_failed(&report) && !is_certain {
            self.awaiting_repetition.push(report);
        } else {
            self.settle(report);
        }
    }

    /// Makes a run the one that counts for its seed.
    pub(super) fn settle(&mut self, report: Report) {
        self.has_certain_timeout |= has_timeout(&report) && !is_presumed_deadlock(&report);
        self.has_died |= death::is_death(&report);
        if has_passed(&report) {
            self.passed += 1;
            self.passed_quickly += usize::from(work(&report) < MAX_QUICK_RUN_WORK);
        }
        if report.excuses.contains_key(&Excuse::LeakedGoroutines) && self.leaked.as_ref().is_none_or(has_stall) {
            self.leaked = Some(report.clone());
        }

        self.untested += usize::from(report.is_only_vacuous());
        match report.outcome {
            Outcome::Fail => self.failed.push(report),
            Outcome::Unknown if !report.is_only_vacuous() => self.undecided = Some(report),
            Outcome::Pass | Outcome::Unknown | Outcome::Skipped => self.tally.count(report),
        }
    }

    /// Whether a run has failed at a limit of virtual time, or with the hang of a cluster test.
    pub(super) fn has_timed_out(&self) -> bool {
        self.has_certain_timeout || self.failed.iter().any(has_timeout)
    }

    /// Whether the search must start over with the [`Sharing`] that the test asks for. A failure is never dropped for
    /// it.
    pub(super) fn need_more_than(&self, sharing: Sharing) -> bool {
        self.wanted_sharing > sharing && self.failed.is_empty()
    }

    /// Counts an excuse for some seeds.
    pub(super) fn excuse(&mut self, excuse: Excuse, seeds: usize) {
        add_excuses(&mut self.tally.totals.rows[0].excuses, [(excuse, seeds as u64)]);
    }

    /// How often an excuse has been used.
    pub(super) fn uses_of(&self, excuse: Excuse) -> u64 {
        self.tally.totals.rows[0].excuses.get(&excuse).copied().unwrap_or(0)
    }

    /// The number of seeds whose reports are kept, because they have failed.
    pub(super) fn kept_reports(&self) -> usize {
        self.failed.len() + self.need_stall.len()
    }

    /// Whether a further seed would probably take the whole of `--timeout` too, or could not be run either.
    pub(super) fn is_futile(&self) -> bool {
        self.has_died || self.undecided.is_some() || self.tally.totals.broken.count > 0
    }

    /// Whether the simulator may be to blame for the failures. That is so if every run with a verdict has failed, each
    /// after a request that the simulator declined, such as `io_setup`. A sanitizer has seen a bug all the same.
    pub(super) fn may_be_unsupported(&self) -> bool {
        let all_failed = self.passed + self.untested == 0 && !self.failed.is_empty();
        let is_doubtful =
            |report: &Report| !report.programs.declined.is_empty() && !failure_of(report).kind.is_sanitizer_report();
        all_failed && self.failed.iter().all(is_doubtful)
    }
}

/// The first failure of a run that has one.
pub(super) fn failure_of(report: &Report) -> &Failure {
    report.failure.as_ref().expect("the run has failed")
}

/// The failure of a run, unless a repetition may yet excuse it.
pub(super) fn certain_failure(report: &Report) -> Option<&Failure> {
    let is_doubtful = has_stall(report) || is_presumed_deadlock(report) || death::is_cut_short(report);
    if has_failed(report) && !is_doubtful { report.failure.as_ref() } else { None }
}

/// Whether a run has shown the bug with this identity.
pub(super) fn has_bug(report: &Report, identity: &str) -> bool {
    bugs_of(report).any(|failure| failure.identity == identity)
}

/// Whether the test itself has passed, even if it has leaked goroutines.
fn has_passed(report: &Report) -> bool {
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
pub(super) fn has_timeout(report: &Report) -> bool {
    let is_timeout = |kind: &FailureKind| kind.is_livelock() || kind.is_liveness() || is_test_timeout(kind);
    report.violations().any(|failure| is_timeout(&failure.kind))
}
