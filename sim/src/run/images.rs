//! Crash images: taken during the phases, and opened after them. See [`ImageCheck`](crate::check::ImageCheck).

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use super::injector::Injector;
use super::phases::Ended;
use super::prepare::Run;
use crate::base::seed::{Key, Purpose, Seed};
use crate::base::{Failure, NodeId, Stamp, Violation};
use crate::devices::disk::Disk;
use crate::scenario::counters::{IMAGES, RECOVERY_IMAGES};
use crate::scenario::plan::ImagesTable;
use crate::system::{Instance, Opener};
use crate::trace::record::Kind;
use crate::world::{self, Crash};

/// The images of a run so far.
pub(super) type Images = Rc<RefCell<Vec<(Origin, Disk)>>>;

/// The node and the time of an image.
#[derive(Clone)]
pub(super) struct Origin {
    node: NodeId,
    at_ns: u64,
    opener: Opener,
    /// The change of the recovery after which the power failed again, from 1.
    in_recovery: Option<u64>,
}

impl Origin {
    fn describe(&self) -> String {
        let again = self.in_recovery.map(|change| format!(", and again after change {change} of the recovery"));
        format!("the image of a power loss at {}{}", Stamp(self.at_ns), again.unwrap_or_default())
    }
}

impl Run<'_> {
    fn images(&self) -> Option<&ImagesTable> {
        self.plan.images.as_ref().filter(|table| world::with(|world| world.is_checked(&table.of)))
    }

    /// Takes the images that the plan asks for, from now on.
    pub(super) fn take_images(&self, instance: Rc<dyn Instance>, injector: Rc<Injector>) -> Images {
        let Some(&ImagesTable { ref of, every, count }) = self.images() else { return Images::default() };
        let snapshot = instance.install_image_check(of).expect("the name is validated");
        let role = self.description.image_checks[of].clone();
        let key = Seed(self.seed).key(Purpose::Images, "run");
        // The offset lets other seeds look at other steps of a fixed sequence, such as the creation of a database.
        let changes = Cell::new(key.draw(0, 0).below(every));
        let images = Images::default();
        let taken = images.clone();
        let listener = move |node: NodeId| {
            if world::with(|world| world.node(node).role != role) {
                return;
            }
            changes.update(|changes| changes + 1);
            if changes.get().is_multiple_of(every) {
                let opener = snapshot(injector.parameters_of(node));
                let origin = Origin { node, at_ns: world::now(), opener, in_recovery: None };
                let count = if world::with(|world| world.disk_of(node).is_clean()) { 1 } else { count };
                taken
                    .borrow_mut()
                    .extend((0..count).map(|i| (origin.clone(), fork(node, key.draw(changes.get(), i).0))));
            }
        };
        world::with(|world| world.listeners.disk = Some(Rc::new(listener)));
        images
    }
}

fn fork(node: NodeId, seed: u64) -> Disk {
    world::with(|world| world.disk_of(node).fork(Seed(seed), None))
}

impl Ended<'_> {
    /// Opens the images in order, up to the first failure. A run that has failed may still have faults active, and
    /// opens none.
    pub(super) fn open_images(mut self) -> Self {
        let (run, images) = (self.prepared.run, self.prepared.images.take());
        let Some(table) = run.images().filter(|_| self.finished.healed_ns.is_some() && !world::has_failed()) else {
            return self;
        };
        let key = Seed(run.seed).key(Purpose::Images, "recovery");
        for (number, (origin, disk)) in (0..).zip(images) {
            let second = sample_recovery(key, number);
            self.open(&table.of, &origin, disk);
            world::with(|world| world.listeners.disk = None);
            if let Some((change, disk)) = second.take().filter(|_| !world::has_failed()) {
                self.open(&table.of, &Origin { in_recovery: Some(change), ..origin }, disk);
            }
            if world::has_failed() {
                break;
            }
        }
        (self.world, self.events) = world::with(|world| (world.kernel.digest.value(), world.kernel.digest.events()));
        self
    }

    /// Boots the node from an image, with the check as its code.
    fn open(&mut self, check: &str, origin: &Origin, disk: Disk) {
        let counter = if origin.in_recovery.is_some() { RECOVERY_IMAGES } else { IMAGES };
        *self.counters.entry(counter.to_owned()).or_default() += 1;
        let (node, quiet) = (origin.node, self.prepared.run.plan.run.quiet);
        world::with(|world| {
            world.record(node, Kind::Disk, |_| format!("becomes {}", origin.describe()));
            world.disks[node.index()] = disk;
            world.node(node).is_supervised = false;
            world.renew_event_budget();
        });
        let verdict = run_alone(node, origin.opener.clone(), quiet.nanos());
        world::with(|world| {
            let mut failures = std::mem::take(&mut world.failures);
            let stuck = || Err(Violation::about("stuck", format!("the recovery did not end within {quiet:#}")));
            if failures.is_empty()
                && let Err(violation) = verdict.unwrap_or_else(stuck)
            {
                let text = format!("{}: {}", world.name_of(node), violation.explanation);
                failures.push(Failure::of_violation(check, &violation, 0, text));
            }
            for failure in failures {
                let explanation = format!("in {}: {}", origin.describe(), failure.explanation);
                world.report_violation(Failure { at_ns: origin.at_ns, explanation, ..failure });
            }
        });
    }
}

/// Takes an image after a uniformly drawn change of the next recovery (reservoir sampling), with the number of that
/// change.
fn sample_recovery(key: Key, number: u64) -> Rc<Cell<Option<(u64, Disk)>>> {
    let (sample, changes) = (Rc::new(Cell::new(None)), Cell::new(0));
    let taken = sample.clone();
    let listener = move |node: NodeId| {
        changes.update(|changes| changes + 1);
        let draw = key.draw(number, changes.get());
        if draw.below(changes.get()) == 0 {
            taken.set(Some((changes.get(), fork(node, draw.again().0))));
        }
    };
    world::with(|world| world.listeners.disk = Some(Rc::new(listener)));
    sample
}

/// Runs a check as one incarnation of a node. `None` if the check does not end within `limit` nanoseconds.
fn run_alone(node: NodeId, opener: Opener, limit: u64) -> Option<Result<(), Violation>> {
    let verdict = Rc::new(Cell::new(None));
    let found = verdict.clone();
    world::set_main(
        node,
        Rc::new(move || {
            let (open, found) = (opener(), found.clone());
            Box::pin(async move {
                found.set(Some(open.await));
                world::with(|world| world.kernel.halted = true);
            })
        }),
    );
    world::with(|world| world.kernel.halted = false);
    world::boot(node);
    world::run_to(world::now().saturating_add(limit));
    world::crash(&[node], Crash::Process);
    verdict.take()
}
