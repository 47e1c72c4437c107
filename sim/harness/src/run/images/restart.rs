//! Images without a check: the node is restarted on each, and the final workload runs against it.
//!
//! Which images a run has is known only at its end. So its first execution notes them, and each image gets an execution
//! of its own, which is the same up to its point. With [snapshots](crate::run::snapshots), that common part is executed
//! once: a second execution forks at each point, and the child loses power.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use seedbed_core::base::{Failure, FailureKind};
use seedbed_core::world::snapshot::{Forked, fork};
use seedbed_core::world::{self, Passthrough};
use twox_hash::XxHash3_128;

use super::{Enumeration, PowerLoss, count};
use crate::run::options::Capture;
use crate::run::phases::Ended;
use crate::run::prepare::Run;
use crate::run::report::Report;
use crate::run::snapshots::{self, Snapshots};
use crate::run::{Executed, Execution, RunError};
use crate::scenario::freeze::FrozenFault;
use crate::scenario::plan::KNOWN;
use crate::system::faults;

/// A fork and the page faults after it take a millisecond or two, as an execution with so many events does.
const EVENTS_PER_FORK: u64 = 2000;

/// What the first execution has noted.
#[derive(Default)]
pub(in crate::run) struct Noted {
    losses: Vec<PowerLoss>,
    enumeration: Option<Enumeration>,
    faults: Vec<FrozenFault>,
}

/// An execution that loses power.
pub(in crate::run) struct Restart<'a> {
    pub strike: Strike,
    /// The faults of the first execution. A frozen file needs them all, or it would have other images.
    pub faults: &'a [FrozenFault],
}

/// Where an execution loses power.
#[derive(Clone)]
pub(in crate::run) enum Strike {
    At(PowerLoss),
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

    /// The next power loss. After a child without a report, each further one would probably take its whole limit too.
    fn next(&self) -> Option<&PowerLoss> {
        let reports = self.reports();
        let has_passed = reports.last().is_none_or(|last| last.as_deref().is_some_and(|it| !it.report.has_violation()));
        self.losses.get(reports.len()).filter(|_| has_passed)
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
    /// Takes the notes of a first execution. Its expectations see the counters that it will have if all images pass.
    pub(in crate::run) fn note_images(&mut self) -> Noted {
        let points = self.prepared.points.as_ref();
        let Some(points) = points.filter(|points| points.is_noting()) else {
            return Noted::default();
        };
        let (images, enumeration) = points.take(self.finished.healed_ns.is_some());
        let losses: Vec<PowerLoss> = images.into_iter().map(|image| image.loss).collect();
        count(losses.iter(), enumeration, &mut self.counters);
        Noted { losses, enumeration, faults: self.prepared.injector.frozen_faults() }
    }
}

impl PowerLoss {
    /// Boots the node after the heal.
    pub(in crate::run) fn reboot(&self) {
        faults::note_change(false);
        world::boot(self.node);
    }

    /// Fails an execution that did not reach its crash point.
    pub(in crate::run) fn miss(&self) {
        let text = format!(
            "a second execution did not reach {}: the run depends on more than its seed, such as a \
             `static`; `dst sweep --verify` without [crash_states] shows where",
            self.place()
        );
        world::with(|world| world.fail(Failure::new(FailureKind::MissedCrashPoint, world.kernel.now, text)));
    }

    /// Adds this power loss to the report of its execution.
    pub(in crate::run) fn name_in(&self, report: &mut Report) {
        let node = world::with(|world| world.name_of(self.node));
        let Report { failure, later_failures, declared, known, vacuous, faults, .. } = report;
        for failure in failure.iter_mut().chain(later_failures).chain(declared).chain(known).chain(vacuous) {
            failure.explanation += &format!("\nafter a restart of {node} on the crash state at {}", self.place());
        }
        faults.push(format!("{} [crash_states]: crash {node}", self.place()));
    }
}

impl Run<'_> {
    /// Whether the run has crash states, and no check that opens them.
    pub(in crate::run) fn restarts_on_images(&self) -> bool {
        self.plan.crash_states.as_ref().is_some_and(|table| !self.description.image_checks.contains_key(&table.of))
    }

    /// Executes the run, and then once for each image, up to the first that fails. The result is of that execution,
    /// or else of the first.
    pub(in crate::run) fn execute_for_each_image(&self, capture: Capture) -> Result<Executed, RunError> {
        let mut shown = self.execute(Execution::default(), Capture::default())?;
        let Noted { mut losses, mut enumeration, faults } = std::mem::take(&mut shown.noted);
        if shown.report.has_violation() {
            losses.clear();
            if let Some(enumeration) = &mut enumeration {
                enumeration.states = None;
            }
        }

        let mut forked = self.fork_at(&losses, &faults, &shown.report)?.into_iter();
        // A replay makes all executions again, so it needs the files of each.
        let mut files = shown.report.programs.files.clone();
        let mut known = Vec::new();
        let mut known_bugs = Vec::new();
        let mut digests = XxHash3_128::new();
        let mut shown_execution = Execution::default();
        let mut opened = 0;
        for loss in &losses {
            self.worker.announce_progress();
            let execution = || Execution::striking(Strike::At(loss.clone()), &faults);
            let again = match forked.next().flatten() {
                Some(executed) => *executed,
                None => self.execute(execution(), Capture::default())?,
            };
            opened += 1;
            files.include(&again.report.programs.files);
            digests.write(again.report.digest.as_bytes());
            if again.report.has_violation() {
                shown = again;
                shown_execution = execution();
                break;
            }
            add_new(&mut known, again.report.known);
            known_bugs.extend(again.report.known_bugs);
        }
        // Only now is it known which execution to capture.
        if !capture.is_empty() {
            shown = self.execute(shown_execution, capture)?;
        }

        let report = &mut shown.report;
        count(losses[..opened].iter(), enumeration, &mut report.counters);
        report.counters.extend(known.iter().map(|failure| (format!("{KNOWN}{}", failure.signature), 1)));
        add_new(&mut report.known, known);
        report.known_bugs.extend(known_bugs);
        digests.write(report.digest.as_bytes());
        report.digest = format!("{:032x}", digests.finish_128());
        report.programs.files = files;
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
        // The code that a child reaches would not be counted.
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

/// Adds the failures whose signatures are new.
fn add_new(known: &mut Vec<Failure>, more: Vec<Failure>) {
    for failure in more {
        if known.iter().all(|earlier| earlier.signature != failure.signature) {
            known.push(failure);
        }
    }
}
