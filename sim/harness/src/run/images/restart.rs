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
use crate::run::phases::Ended;
use crate::run::prepare::Run;
use crate::run::report::Report;
use crate::run::snapshots::{self, Snapshots};
use crate::run::{Execution, RunError, RunOptions};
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
    reports: Mutex<Vec<Option<Box<Report>>>>,
}

impl Forks {
    fn reports(&self) -> MutexGuard<'_, Vec<Option<Box<Report>>>> {
        self.reports.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The next power loss. After a child without a report, each further one would probably take its whole limit too.
    fn next(&self) -> Option<&PowerLoss> {
        let reports = self.reports();
        let has_passed = reports.last().is_none_or(|last| last.as_deref().is_some_and(|it| !has_failed(it)));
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

fn has_failed(report: &Report) -> bool {
    report.violations().next().is_some()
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
             `static`; `dst sweep --verify` without [images] shows where",
            self.place()
        );
        world::with(|world| world.fail(Failure::new(FailureKind::MissedCrashPoint, world.kernel.now, text)));
    }

    /// Adds this power loss to the report of its execution.
    pub(in crate::run) fn name_in(&self, report: &mut Report) {
        let node = world::with(|world| world.name_of(self.node));
        let Report { failure, later_failures, declared, known, vacuous, faults, .. } = report;
        for failure in failure.iter_mut().chain(later_failures).chain(declared).chain(known).chain(vacuous) {
            failure.explanation += &format!("\nafter a restart of {node} on the image of {}", self.place());
        }
        faults.push(format!("{} [images]: crash {node}", self.place()));
    }
}

impl Run<'_> {
    /// Executes the run, and then once for each image, up to the first that fails. The report is of that execution,
    /// or else of the first.
    pub(in crate::run) fn restart_on_images(&self, options: RunOptions) -> Result<Report, RunError> {
        let &RunOptions { ref checks, coverage, reseed, lossless, on_image, .. } = &options;
        let on_image = on_image.unwrap_or(|| {});
        let plain = || RunOptions { checks: checks.clone(), coverage, reseed, lossless, ..RunOptions::default() };
        let (mut report, Noted { losses, mut enumeration, faults }) = self.execute(Execution::default(), plain())?;
        if let Some(enumeration) = enumeration.as_mut().filter(|_| has_failed(&report)) {
            enumeration.states = None;
        }
        let (mut opened, mut shown, mut known, mut digests) = (0, None, Vec::<Failure>::new(), XxHash3_128::new());
        // A replay makes all executions again, so it needs the files of each.
        let (mut read, mut unread) = (report.host_files.clone(), report.unread_files.clone());
        let (mut times, mut links) = (report.file_times.clone(), report.host_links.clone());
        let striking =
            |strike| Execution { restart: Some(Restart { strike, faults: &faults }), ..Execution::default() };
        let mut forked = Vec::new().into_iter();
        // The code that a child reaches would not be counted.
        let is_long = report.events > EVENTS_PER_FORK || !self.description.executables.is_empty();
        let is_worthwhile = is_long && losses.len() > 1 && !has_failed(&report) && self.code_meter.is_none();
        if let Some(snapshots) = options.snapshots.clone().filter(|_| is_worthwhile) {
            on_image();
            let forks = Arc::new(Forks { losses: losses.clone(), snapshots, reports: Mutex::default() });
            self.execute(striking(Strike::InChildren(forks.clone())), plain())?;
            if forks.snapshots.is_cancelled() {
                return Err(RunError::Cancelled);
            }
            forked = std::mem::take(&mut *forks.reports()).into_iter();
        }
        while let Some(loss) = losses.get(opened).filter(|_| !has_failed(&report)) {
            on_image();
            let mut again = match forked.next().flatten() {
                Some(report) => *report,
                None => self.execute(striking(Strike::At(loss.clone())), plain())?.0,
            };
            opened += 1;
            read.append(&mut again.host_files);
            unread.append(&mut again.unread_files);
            times.append(&mut again.file_times);
            links.append(&mut again.host_links);
            digests.write(again.digest.as_bytes());
            if has_failed(&again) {
                (report, shown) = (again, Some(Strike::At(loss.clone())));
            } else {
                add_new(&mut known, again.known);
            }
        }
        // Only now is it known which execution to show.
        if options.recorder.is_some() || options.freeze || options.history || options.on_history.is_some() {
            (report, _) = self.execute(shown.map(striking).unwrap_or_default(), options)?;
        }
        count(losses[..opened].iter(), enumeration, &mut report.counters);
        report.counters.extend(known.iter().map(|failure| (format!("{KNOWN}{}", failure.signature), 1)));
        add_new(&mut report.known, known);
        digests.write(report.digest.as_bytes());
        unread.retain(|path, _| !read.contains_key(path));
        Ok(Report {
            digest: format!("{:032x}", digests.finish_128()),
            host_files: read,
            unread_files: unread,
            file_times: times,
            host_links: links,
            ..report
        })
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
