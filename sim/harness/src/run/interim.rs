//! Checks of the history while a run is in progress, so that a long run ends soon after its verdict is settled.
//!
//! An invariant ends a run immediately, but a check normally sees the history only at the end. A system that lost data
//! often goes on to retry for the whole quiet phase, which can cost many times as much as a passing run. So the checks
//! of [safety properties](seedbed_core::check::Check::IS_SAFETY) are also applied on the way. Their schedule depends on
//! the number of events alone, so it is the same in every replay, and they leave no mark on a run that they do not end.

use std::cell::Cell;

use seedbed_core::check::{Finished, Verdict};
use seedbed_core::world::progress::Busy;
use seedbed_core::world::{self, panics};

use super::control;
use super::judge::failure_for_violation;
use super::prepare::Prepared;
use crate::system::obligations::uncounted;

/// The virtual time between two looks at the number of events.
const INTERVAL_NS: u64 = 1_000_000_000;

/// An interim check is not worthwhile in a run with fewer events, unless the run continues long after the heal.
const LONG: u64 = 1 << 16;

/// The number of events at which the next interim check is due.
pub(super) struct Interim(Cell<u64>);

impl Interim {
    pub(super) fn new() -> Interim {
        Interim(Cell::new(LONG))
    }

    /// A passing run ends soon after its heal. One that has grown by a quarter since then is suspect.
    pub(super) fn heal(&self) {
        self.0.update(|due| due.min(events() + events() / 4));
    }

    /// Whether a check is due. The intervals grow geometrically, so all interim checks together cost only a few times
    /// as much as the final one.
    fn take_due(&self) -> bool {
        let is_due = events() >= self.0.get();
        if is_due {
            self.0.set(2 * events());
        }
        is_due
    }
}

fn events() -> u64 {
    world::with(|world| world.kernel.digest.events())
}

impl Prepared<'_> {
    /// As [`Injector::run_until`](super::injector::Injector::run_until), with interim checks and requests.
    pub(super) fn run_until(&self, deadline: u64, done: &dyn Fn() -> bool) -> bool {
        loop {
            let pause = world::now().saturating_add(INTERVAL_NS).min(deadline);
            let is_live = self.injector.run_until(pause, &|| done() || control::has_requests());
            if control::has_requests() {
                self.serve_requests();
                continue;
            }
            if !is_live || pause == deadline || world::has_failed() || done() {
                return is_live;
            }
            if self.interim.take_due() {
                uncounted(|| self.check_so_far());
            }
        }
    }

    /// Fails the run if its history has a violation that would end it. Any other result is left to the final check.
    fn check_so_far(&self) {
        let history = world::with(|world| std::mem::take(&mut world.history));
        let mut so_far = Finished::new(history, world::now());
        so_far.nodes = self.injector.nodes();
        // A search must not cost much more than the run has so far.
        so_far.budget = self.run.plan.run.check_budget.min(events());
        let _busy = Busy::in_check();
        let checks = self.instance.checks().into_iter();
        let mut checks = checks.filter(|it| it.is_safety && world::with(|world| world.is_checked(it.name)));
        let harmless = self.run.plan.expect.harmless_signatures();
        let failure = checks.find_map(|it| match panics::catch(|| (it.check)(&so_far)) {
            Ok(Ok(Verdict::Fail(found))) => {
                let mut failures = found.iter().map(|violation| failure_for_violation(it.name, violation, &so_far));
                failures.find(|failure| !failure.matches_any(&harmless))
            }
            _ => None,
        });
        world::with(|world| {
            world.history = so_far.history;
            if let Some(failure) = failure {
                world.fail(failure);
            }
        });
    }
}
