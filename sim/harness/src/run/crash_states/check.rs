//! Opens crash states with the system's [`CrashStateCheck`](seedbed_core::check::CrashStateCheck), after the phases.

use std::cell::Cell;
use std::rc::Rc;

use seedbed_core::base::seed::{Key, Purpose, Seed};
use seedbed_core::base::{Failure, NodeId, Violation};
use seedbed_core::devices::disk::Disk;
use seedbed_core::trace::Kind;
use seedbed_core::world::{self, Crash};

use super::points::TakenState;
use super::{PowerLoss, count_opened};
use crate::run::ended::Ended;
use crate::scenario::counters::STATES_OF_RECOVERY;
use crate::system::Opener;

/// Where a crash state comes from.
#[derive(Clone, Copy)]
struct Origin<'a> {
    loss: &'a PowerLoss,
    opener: &'a Opener,
    /// The number of the disk change during the recovery after which the power failed again, starting at 1.
    in_recovery: Option<u64>,
}

impl Origin<'_> {
    fn describe(&self) -> String {
        let again = self.in_recovery.map(|change| format!(", and again after change {change} of the recovery"));
        format!("the crash state at {}{}", self.loss.place(), again.unwrap_or_default())
    }
}

impl Ended<'_> {
    /// Opens the crash states in order, up to the first failure. A run that has failed may still have faults active,
    /// and opens none.
    pub(in crate::run) fn open_crash_states(&mut self) {
        let Some(points) = self.prepared.points.clone() else { return };
        let Some(check) = points.check() else { return };
        let is_sound = self.finished.healed_ns.is_some() && !world::has_failed();
        let (taken, enumeration) = points.take(is_sound);
        let key = Seed(self.prepared.run.seed).key(Purpose::CrashStates, "recovery");
        let mut opened = Vec::new();
        for (number, TakenState { loss, for_check }) in (0..).zip(taken).take_while(|_| !world::has_failed()) {
            self.prepared.run.worker.announce_progress();
            let (opener, disk) = for_check.expect("the crash states of a check have their disks");
            let origin = Origin { loss: &loss, opener: &opener, in_recovery: None };
            let second = sample_recovery(key, number);
            self.open(check, origin, disk);
            world::with(|world| world.listeners.disk = None);
            if let Some((change, disk)) = second.take().filter(|_| !world::has_failed()) {
                *self.counters.entry(STATES_OF_RECOVERY.to_owned()).or_default() += 1;
                self.open(check, Origin { in_recovery: Some(change), ..origin }, disk);
            }
            opened.push(loss);
        }
        count_opened(opened.iter(), enumeration, &mut self.counters);
        if is_sound {
            (self.world, self.events) =
                world::with(|world| (world.kernel.digest.value(), world.kernel.digest.events()));
        }
    }

    /// Boots the node from a crash state, with the check as its code.
    fn open(&self, check: &str, origin: Origin<'_>, disk: Disk) {
        let node = origin.loss.node;
        let quiet = self.prepared.run.plan.run.quiet;
        world::with(|world| {
            world.record(node, Kind::Disk, |_| format!("becomes {}", origin.describe()));
            world.disks.by_node[node.index()] = disk;
            world.node(node).is_supervised = false;
            world.renew_event_budget();
        });
        let verdict = run_alone(node, origin.opener.clone(), quiet.nanos());
        world::with(|world| {
            let mut failures = std::mem::take(&mut world.failures.found);
            let stuck = || Err(Violation::about("stuck", format!("the recovery did not end within {quiet:#}")));
            if failures.is_empty()
                && let Err(violation) = verdict.unwrap_or_else(stuck)
            {
                let text = format!("{}: {}", world.name_of(node), violation.explanation);
                failures.push(Failure::of_violation(check, &violation, 0, text));
            }
            if !failures.is_empty() && (origin.loss.can_lose || origin.in_recovery.is_some()) {
                world.disks.first_loss_ns = world.disks.first_loss_ns.into_iter().chain([origin.loss.at_ns]).min();
            }
            for failure in failures {
                let explanation = format!("in {}: {}", origin.describe(), failure.explanation);
                world.report_violation(Failure { at_ns: origin.loss.at_ns, explanation, ..failure });
            }
        });
    }
}

/// Takes a crash state after a uniformly drawn change of the next recovery (reservoir sampling), with the number of
/// that change.
fn sample_recovery(key: Key, number: u64) -> Rc<Cell<Option<(u64, Disk)>>> {
    let sample = Rc::new(Cell::new(None));
    let changes = Cell::new(0);
    let taken = sample.clone();
    let listener = move |node: NodeId| {
        changes.update(|changes| changes + 1);
        let draw = key.draw(number, changes.get());
        if draw.below(changes.get()) == 0 {
            taken.set(Some((changes.get(), fork(node, Seed(draw.again().0)))));
        }
    };
    world::with(|world| world.listeners.disk = Some(Rc::new(listener)));
    sample
}

fn fork(node: NodeId, seed: Seed) -> Disk {
    world::with(|world| {
        world.before_power_loss(node);
        world.disk_of(node).fork(seed, None)
    })
}

/// Runs a check as one incarnation of a node. `None` if the check does not end within `limit` nanoseconds.
fn run_alone(node: NodeId, opener: Opener, limit: u64) -> Option<Result<(), Violation>> {
    let verdict = Rc::new(Cell::new(None));
    let found = verdict.clone();
    world::set_main(
        node,
        Rc::new(move || {
            let open = opener();
            let found = found.clone();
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
