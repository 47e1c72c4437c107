//! Images without a check: the node is restarted on each, and the final workload runs against it.
//!
//! A running program cannot be copied, but a run is deterministic. So its first execution notes the images, and each
//! image gets an execution of its own, which is the same up to its point.

use seedbed_core::base::{Failure, FailureKind};
use seedbed_core::world;
use twox_hash::XxHash3_128;

use super::{Enumeration, PowerLoss, count};
use crate::run::phases::Ended;
use crate::run::prepare::Run;
use crate::run::report::Report;
use crate::run::{RunError, RunOptions};
use crate::scenario::freeze::FrozenFault;
use crate::scenario::plan::KNOWN;
use crate::system::faults;

/// What the first execution has noted.
#[derive(Default)]
pub(in crate::run) struct Noted {
    losses: Vec<PowerLoss>,
    enumeration: Option<Enumeration>,
    faults: Vec<FrozenFault>,
}

/// An execution that loses power.
#[derive(Clone, Copy)]
pub(in crate::run) struct Restart<'a> {
    pub loss: &'a PowerLoss,
    /// The faults of the first execution. A frozen file needs them all, or it would have other images.
    pub faults: &'a [FrozenFault],
}

impl Ended<'_> {
    /// Takes the notes of a first execution. Its expectations see the counters that it will have if all images pass.
    pub(in crate::run) fn note_images(&mut self) -> Noted {
        let points = self.prepared.points.as_ref();
        let Some(points) = points.filter(|points| points.check().is_none() && points.loss().is_none()) else {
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
        let plain = || RunOptions { checks: checks.clone(), coverage, reseed, lossless, ..RunOptions::default() };
        let (mut report, Noted { losses, mut enumeration, faults }) = self.execute(None, None, plain())?;
        let has_failed = |report: &Report| report.violations().next().is_some();
        if let Some(enumeration) = enumeration.as_mut().filter(|_| has_failed(&report)) {
            enumeration.states = None;
        }
        let (mut opened, mut shown, mut known, mut digests) = (0, None, Vec::<Failure>::new(), XxHash3_128::new());
        // A replay makes all executions again, so it needs the files of each.
        let (mut read, mut unread) = (report.host_files.clone(), report.unread_files.clone());
        let (mut times, mut links) = (report.file_times.clone(), report.host_links.clone());
        while let Some(loss) = losses.get(opened).filter(|_| !has_failed(&report)) {
            on_image.inspect(|on_image| on_image());
            let restart = Some(Restart { loss, faults: &faults });
            let (mut again, _) = self.execute(None, restart, plain())?;
            opened += 1;
            read.append(&mut again.host_files);
            unread.append(&mut again.unread_files);
            times.append(&mut again.file_times);
            links.append(&mut again.host_links);
            digests.write(again.digest.as_bytes());
            if has_failed(&again) {
                (report, shown) = (again, restart);
            } else {
                add_new(&mut known, again.known);
            }
        }
        // Only now is it known which execution to show.
        if options.recorder.is_some() || options.freeze || options.history || options.on_history.is_some() {
            (report, _) = self.execute(None, shown, options)?;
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
