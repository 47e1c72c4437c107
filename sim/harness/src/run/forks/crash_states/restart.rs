//! Tests crash states without a check: the node is restarted on each state, and the final workload runs against it.
//!
//! The crash states of a run are known only at its end, so such a run consists of several executions:
//!
//! 1. The first execution only notes a [`PowerLoss`] for each state.
//! 2. Each state then gets an execution that is the same up to its crash point, and loses power there.
//!
//! With [snapshots](crate::run::forks::snapshots), the common part is executed only once more: that execution forks at each
//! crash point, and the child loses power.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use seedbed_core::base::{Failure, FailureKind};
use seedbed_core::programs::HostFiles;
use seedbed_core::world::snapshot::{Forked, fork};
use seedbed_core::world::{self, Passthrough};
use twox_hash::XxHash3_128;

use super::{Enumeration, PowerLoss, count_opened};
use crate::run::ended::Ended;
use crate::run::forks::snapshots::{self, Snapshots};
use crate::run::options::Capture;
use crate::run::prepare::Run;
use crate::run::report::Report;
use crate::run::{Executed, Execution, RunError};
use crate::scenario::KnownBug;
use crate::scenario::freeze::FrozenFault;
use crate::scenario::plan::KNOWN;
use crate::system::faults;

/// The cost of a fork, expressed in events. A fork and its page faults take a millisecond or two, and so does an
/// execution with this many events.
const EVENTS_PER_FORK: u64 = 2000;

/// The crash states and the faults of the first execution.
#[derive(Default)]
pub(in crate::run) struct Noted {
    losses: Vec<PowerLoss>,
    enumeration: Option<Enumeration>,
    faults: Vec<FrozenFault>,
}

/// An execution that loses power.
pub(in crate::run) struct Restart<'a> {
    pub strike: Strike,
    /// All faults of the first execution, including those after the power loss. If the run is frozen into a scenario
    /// file, that file must repeat the first execution in order to arrive at the same crash states.
    pub faults: &'a [FrozenFault],
}

/// Where an execution loses power.
#[derive(Clone)]
pub(in crate::run) enum Strike {
    /// The execution itself suffers this power loss.
    At(PowerLoss),
    /// The execution forks a child for each of these power losses.
    InChildren(Arc<Forks>),
}

/// The power losses of a run, in its order, with the reports of the children that have suffered them so far.
pub(in crate::run) struct Forks {
    losses: Vec<PowerLoss>,
    snapshots: Arc<Snapshots>,
    /// An entry is `None` if its child has died or exceeded a limit.
    reports: Mutex<Vec<Option<Box<Executed>>>>,
}

impl Forks {
    fn reports(&self) -> MutexGuard<'_, Vec<Option<Box<Executed>>>> {
        self.reports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the next power loss to test. There is none after a violation, or after a child that has died or hung:
    /// each further child would probably use up its time limit too.
    fn next(&self) -> Option<&PowerLoss> {
        let reports = self.reports();
        assert!(reports.len() <= self.losses.len(), "each child belongs to one power loss");
        if let Some(last) = reports.last() {
            let has_passed = last.as_ref().is_some_and(|executed| !executed.report.has_violation());
            if !has_passed {
                return None;
            }
        }
        self.losses.get(reports.len())
    }

    pub(super) fn is_done(&self) -> bool {
        self.next().is_none()
    }

    /// Forks a child for each of the next power losses that belong to the current point, and waits for its report. In a
    /// child, it returns that child's power loss.
    pub(super) fn fork_while(&self, is_here: impl Fn(&PowerLoss) -> bool) -> Option<PowerLoss> {
        while let Some(loss) = self.next().filter(|loss| is_here(loss)) {
            let _passthrough = Passthrough::begin();
            let report = match fork() {
                Ok(Forked::InChild(parent)) => {
                    snapshots::become_continuation(parent);
                    return Some(loss.clone());
                }
                Ok(Forked::InParent(child)) => self.snapshots.await_report(&child),
                Err(_) => None,
            };
            self.reports().push(report);
        }
        None
    }
}

impl Ended<'_> {
    /// Takes the notes of a first execution. Its expectations are judged before any crash state is tested, so the
    /// counters are set as if all states had been opened.
    pub(in crate::run) fn note_crash_states(&mut self) -> Noted {
        let points = self.prepared.points.as_ref();
        let Some(points) = points.filter(|points| points.is_noting()) else {
            return Noted::default();
        };
        let (taken, enumeration) = points.take(self.finished.healed_ns.is_some());
        let losses: Vec<PowerLoss> = taken.into_iter().map(|state| state.loss).collect();
        count_opened(&losses, enumeration, &mut self.counters);
        Noted { losses, enumeration, faults: self.prepared.injector.frozen_faults() }
    }
}

impl PowerLoss {
    /// Boots the node after the heal.
    pub(in crate::run) fn reboot(&self) {
        let has_active_fault = false;
        faults::note_change(has_active_fault);
        world::boot(self.node);
    }

    /// Fails an execution that did not reach its crash point.
    pub(in crate::run) fn fail_as_missed(&self) {
        let text = format!(
            "a second execution did not reach {}: the run depends on more than its seed, such as a \
             `static`; `dst sweep --verify` without [crash_states] shows where",
            self.describe()
        );
        world::with(|world| world.fail(Failure::new(FailureKind::MissedCrashPoint, world.kernel.now, text)));
    }

    /// Adds this power loss to the report of its execution.
    pub(in crate::run) fn mention_in(&self, report: &mut Report) {
        let node = world::with(|world| world.name_of(self.node));
        let Report { failure, later_failures, declared, known, vacuous, faults, .. } = report;
        for failure in failure.iter_mut().chain(later_failures).chain(declared).chain(known).chain(vacuous) {
            failure.explanation += &format!("\nafter a restart of {node} on the crash state at {}", self.describe());
        }
        faults.push(format!("{} [crash_states]: crash {node}", self.describe()));
    }
}

impl Run<'_> {
    /// Whether the run has crash states, and no check that opens them.
    pub(in crate::run) fn restarts_on_crash_states(&self) -> bool {
        self.plan
            .crash_states
            .as_ref()
            .is_some_and(|table| !self.description.crash_state_checks.contains_key(&table.of))
    }

    /// Executes the run, and then once for each crash state, up to the first that fails. The result is of that
    /// execution, or else of the first.
    pub(in crate::run) fn execute_for_each_crash_state(&self, capture: Capture) -> Result<Executed, RunError> {
        // `shown` is the execution whose report the user gets. If the first one fails, no crash state is tested.
        let mut shown = self.execute(Execution::default(), Capture::default())?;
        let Noted { mut losses, mut enumeration, faults } = std::mem::take(&mut shown.noted);
        if shown.report.has_violation() {
            losses.clear();
            if let Some(enumeration) = &mut enumeration {
                enumeration.states = None;
            }
        }

        // A state for which no child has delivered a report is executed from the start.
        let mut forked = self.fork_at(&losses, &faults, &shown.report)?.into_iter();
        let mut totals = Totals::new(&shown.report);
        let mut shown_execution = Execution::default();
        let mut opened = 0;
        for loss in &losses {
            self.worker.announce_progress();
            let execution = || Execution::striking(Strike::At(loss.clone()), &faults);
            let restarted = match forked.next().flatten() {
                Some(executed) => *executed,
                None => self.execute(execution(), Capture::default())?,
            };
            opened += 1;
            totals.add(&restarted.report);
            if restarted.report.has_violation() {
                shown = restarted;
                shown_execution = execution();
                break;
            }
        }

        // A trace or a history must be that of the shown execution, which is therefore repeated to capture it.
        if !capture.is_empty() {
            shown = self.execute(shown_execution, capture)?;
        }

        count_opened(&losses[..opened], enumeration, &mut shown.report.counters);
        totals.merge_into(&mut shown.report);
        Ok(shown)
    }

    /// Executes the run once more and forks at each power loss, if that is likely to save time. Returns the results of
    /// the children, which may be fewer than the losses. `first` is the report of the first execution.
    fn fork_at(
        &self,
        losses: &[PowerLoss],
        faults: &[FrozenFault],
        first: &Report,
    ) -> Result<Vec<Option<Box<Executed>>>, RunError> {
        let Some(snapshots) = self.worker.snapshots.clone() else { return Ok(Vec::new()) };
        let is_long = first.events > EVENTS_PER_FORK || !self.description.executables.is_empty();
        // The code coverage of a child would be lost with its process.
        if !is_long || losses.len() <= 1 || self.worker.code_meter.is_some() {
            return Ok(Vec::new());
        }

        self.worker.announce_progress();
        let forks = Arc::new(Forks { losses: losses.to_vec(), snapshots, reports: Mutex::default() });
        self.execute(Execution::striking(Strike::InChildren(forks.clone()), faults), Capture::default())?;
        if forks.snapshots.is_cancelled() {
            return Err(RunError::Cancelled);
        }
        Ok(std::mem::take(&mut *forks.reports()))
    }
}

impl<'a> Execution<'a> {
    fn striking(strike: Strike, faults: &'a [FrozenFault]) -> Self {
        Execution { restart: Some(Restart { strike, faults }), ..Execution::default() }
    }
}

/// The parts of the report that cover all executions of a run.
struct Totals {
    /// A replay makes all executions again, so it needs the host files of each.
    files: HostFiles,
    known: Vec<Failure>,
    known_bugs: Vec<KnownBug>,
    digests: XxHash3_128,
}

impl Totals {
    fn new(first: &Report) -> Totals {
        Totals {
            files: first.programs.files.clone(),
            known: Vec::new(),
            known_bugs: Vec::new(),
            digests: XxHash3_128::new(),
        }
    }

    /// Adds an execution that has lost power.
    fn add(&mut self, report: &Report) {
        self.files.include(&report.programs.files);
        self.digests.write(report.digest.as_bytes());
        // A report with a violation becomes that of the run, and keeps its own known failures.
        if !report.has_violation() {
            add_new(&mut self.known, report.known.clone());
            self.known_bugs.extend(report.known_bugs.iter().cloned());
        }
    }

    /// Turns the report of one execution into that of the whole run.
    fn merge_into(mut self, report: &mut Report) {
        for failure in &self.known {
            report.counters.insert(format!("{KNOWN}{}", failure.signature), 1);
        }
        add_new(&mut report.known, self.known);
        report.known_bugs.extend(self.known_bugs);

        self.digests.write(report.digest.as_bytes());
        report.digest = format!("{:032x}", self.digests.finish_128());
        report.programs.files = self.files;
    }
}

/// Adds the failures whose signatures are new.
fn add_new(known: &mut Vec<Failure>, more: Vec<Failure>) {
    for failure in more {
        if known.iter().all(|earlier| earlier.signature != failure.signature) {
            known.push(failure);
        }
    }
}
