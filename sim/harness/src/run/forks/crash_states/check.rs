//! Opens crash states with the system's [`CrashStateCheck`](seedbed_core::check::CrashStateCheck), after the phases.
//!
//! A crash state is what a disk could contain after a power loss. To *open* it, its node is booted on that disk with
//! the check as its only code. The check runs the system's recovery, and verifies the data. The power can also fail
//! during a recovery, so a second state is taken at one of the recovery's own disk changes, and is opened too.

use std::cell::Cell;
use std::rc::Rc;

use seedbed_core::base::seed::{Key, Purpose, Seed};
use seedbed_core::base::{Failure, NodeId, Time, Violation};
use seedbed_core::devices::disk::Disk;
use seedbed_core::trace::Kind;
use seedbed_core::world::{self, Crash};

use super::points::TakenState;
use super::{PowerLoss, count_opened};
use crate::run::ended::Ended;
use crate::scenario::counters::RECOVERY_STATES;
use crate::system::Opener;

/// Where a crash state comes from.
#[derive(Clone, Copy)]
struct Origin<'a> {
    loss: &'a PowerLoss,
    opener: &'a Rc<dyn Opener>,
    /// The number of the disk change during the recovery after which the power failed again, starting at 1.
    in_recovery: Option<u64>,
}

/// A crash state that was taken during a recovery.
struct RecoveryState {
    /// The number of the disk change after which it was taken, starting at 1.
    change: u64,
    disk: Disk,
}

impl Origin<'_> {
    fn describe(&self) -> String {
        let again = self.in_recovery.map(|change| format!(", and again after change {change} of the recovery"));
        format!("the crash state at {}{}", self.loss.describe(), again.unwrap_or_default())
    }
}

impl Ended<'_> {
    /// Opens the crash states in order, up to the first failure. A run that has failed may still have faults active,
    /// and opens none.
    pub(in crate::run) fn open_crash_states(&mut self) {
        let Some(points) = self.prepared.points.clone() else { return };
        let Some(check) = points.check() else { return };
        let is_healthy = self.finished.healed_ns.is_some() && !world::has_failed();
        let (taken, enumeration) = points.take(is_healthy);
        let key = Seed(self.prepared.run.seed).key(Purpose::CrashStates, "recovery");

        let mut opened = Vec::new();
        for (index, TakenState { loss, for_check }) in taken.into_iter().enumerate() {
            if world::has_failed() {
                break;
            }
            self.prepared.run.worker.announce_progress();
            let (opener, disk) = for_check.expect("the crash states of a check have their disks");
            let origin = Origin { loss: &loss, opener: &opener, in_recovery: None };

            let second_state = sample_recovery(key, index as u64, || self.open(check, origin, disk));
            if let Some(RecoveryState { change, disk }) = second_state
                && !world::has_failed()
            {
                *self.counters.entry(RECOVERY_STATES.to_owned()).or_default() += 1;
                self.open(check, Origin { in_recovery: Some(change), ..origin }, disk);
            }
            opened.push(loss);
        }
        count_opened(&opened, enumeration, &mut self.counters);

        // The digest of the run covers the recoveries too.
        if is_healthy {
            self.world = world::with(|world| world.kernel.digest.value());
            self.events = world::with(|world| world.kernel.digest.events());
        }
    }

    /// Boots the node from a crash state, with the check as its code, and reports what fails.
    fn open(&self, check: &str, origin: Origin<'_>, disk: Disk) {
        let node = origin.loss.node;
        world::with(|world| {
            world.record(node, Kind::Disk, |_| format!("becomes {}", origin.describe()));
            world.disks.by_node[node.index()] = disk;
            // A panic of the recovery must fail the run, and not restart the node.
            world.node(node).is_supervised = false;
            world.renew_event_budget();
        });
        let verdict = run_check(node, origin.opener.clone(), self.prepared.run.plan.run.quiet);

        // A panic or a failed assertion during the recovery takes precedence over the verdict of the check.
        let mut failures = world::with(|world| std::mem::take(&mut world.failures.found));
        if failures.is_empty()
            && let Err(violation) = verdict
        {
            let name = world::with(|world| world.name_of(node));
            let text = format!("{name}: {}", violation.explanation);
            failures.push(Failure::of_violation(check, &violation, origin.loss.at_ns, text));
        }
        for failure in failures {
            report_failure(failure, origin);
        }
    }
}

/// Reports the failure of a recovery at the time of its power loss.
fn report_failure(mut failure: Failure, origin: Origin<'_>) {
    let at_ns = origin.loss.at_ns;
    failure.at_ns = at_ns;
    failure.explanation = format!("in {}: {}", origin.describe(), failure.explanation);
    world::with(|world| {
        // The report says from when on lost data may be the cause of a failure.
        if origin.loss.can_lose || origin.in_recovery.is_some() {
            let first_loss_ns = world.disks.first_loss_ns.unwrap_or(at_ns);
            world.disks.first_loss_ns = Some(first_loss_ns.min(at_ns));
        }
        world.report_violation(failure);
    });
}

/// Calls `recover`, and takes a crash state after a uniformly drawn one of its disk changes, if it makes any. `key` and
/// `index` select the draws.
fn sample_recovery(key: Key, index: u64, recover: impl FnOnce()) -> Option<RecoveryState> {
    let sample = Rc::new(Cell::new(None));
    let shared = sample.clone();
    let changes = Cell::new(0_u64);
    let listener = move |node: NodeId| {
        let change = changes.get() + 1;
        changes.set(change);

        // This is reservoir sampling: the n-th change replaces the sample with a probability of 1/n.
        let draw = key.draw(index, change);
        if draw.below(change) == 0 {
            let disk = draw_crash_state(node, Seed(draw.again().0));
            shared.set(Some(RecoveryState { change, disk }));
        }
    };

    world::with(|world| world.listeners.disk = Some(Rc::new(listener)));
    recover();
    world::with(|world| world.listeners.disk = None);
    sample.take()
}

/// Returns a copy of the node's disk, as a power loss could leave it now.
fn draw_crash_state(node: NodeId, seed: Seed) -> Disk {
    world::with(|world| {
        world.before_power_loss(node);
        world.disk_of(node).fork(seed, None)
    })
}

/// Runs a check as one incarnation of a node. It is a violation if the check does not end within `limit`.
fn run_check(node: NodeId, opener: Rc<dyn Opener>, limit: Time) -> Result<(), Violation> {
    let verdict = Rc::new(Cell::new(None));
    let shared = verdict.clone();
    world::set_main(
        node,
        Rc::new(move || {
            let opening = opener.open();
            let shared = shared.clone();
            Box::pin(async move {
                shared.set(Some(opening.await));
                // This makes `run_to` return.
                world::with(|world| world.kernel.halted = true);
            })
        }),
    );

    world::with(|world| world.kernel.halted = false);
    world::boot(node);
    world::run_to(world::now().saturating_add(limit.nanos()));
    world::crash(&[node], Crash::Process);

    let stuck = || Err(Violation::about("stuck", format!("the recovery did not end within {limit:#}")));
    verdict.take().unwrap_or_else(stuck)
}
