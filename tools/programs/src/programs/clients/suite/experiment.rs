//! The ways in which a run can go on from the beginning of a request: without that request, with it, or with it and a
//! fault. In each, the suite is then held until background work has settled, and the servers are dumped.
//!
//! To *hold* the suite is to stop it for good, so that its later requests cannot change the data. Callers therefore run
//! these experiments in forks of the process, unless the run is to end with them.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use seedbed::NodeId;
use seedbed::attempt::{Attempt, RunOver};
use serde::{Deserialize, Serialize};

use super::effects::{self, Dump, DumpError};
use super::execution::Executed;
use super::points::Point;
use super::status::Status;
use super::suite;
use super::traffic::{self, Traffic, Trigger};
use crate::programs::base::template::CLIENT;
use crate::programs::config::params::Params;

/// The arguments of [`Attempt::reseed`], which give the run after its fault and the second baseline different draws.
const AFTER_FAULT: u64 = 0;
const SECOND_BASELINE: u64 = 1;

pub(super) type Dumped = Result<Dump, DumpError>;

/// A suite that has just begun a request.
pub(super) struct Experiment<'a> {
    pub params: &'a Rc<Params>,
    /// The index of that request in the traffic.
    pub request: usize,
    /// Receives the result of the suite when that ends.
    pub executed: &'a RefCell<Option<Executed>>,
}

/// The status of a disturbed request, and the data afterwards.
#[derive(Serialize, Deserialize)]
pub(super) struct Observation {
    pub status: Status,
    pub dump: Dumped,
}

pub(super) fn client(params: &Params) -> NodeId {
    params.named(CLIENT)[0].id
}

/// Runs a task on the client to its end.
pub(super) fn on_client<T: 'static>(
    run: &Attempt<'_, '_>,
    params: &Params,
    task: impl Future<Output = T> + 'static,
) -> Result<T, RunOver> {
    let result = run.spawn(client(params), task);
    run_until(run, Duration::MAX, &|| result.borrow().is_some())?;
    result.take().ok_or(RunOver)
}

/// As [`Attempt::run_until`]. Attempts share their random draws up to the fault, so this also switches to the draws of
/// the run's own seed when the fault fires.
pub(super) fn run_until(run: &Attempt<'_, '_>, limit: Duration, done: &dyn Fn() -> bool) -> Result<(), RunOver> {
    let has_fired = || traffic::with(|traffic| traffic.firing().is_some());
    let is_reseeded = Cell::new(has_fired());
    run.run_until(limit, &|| {
        if has_fired() && !is_reseeded.get() {
            is_reseeded.set(true);
            run.reseed(AFTER_FAULT);
        }
        done()
    })
}

/// Lets the simulation run for a fixed time.
fn run_for(run: &Attempt<'_, '_>, duration: Duration) -> Result<(), RunOver> {
    run_until(run, duration, &|| false)
}

impl Experiment<'_> {
    /// The time that the scenario gives the application to recover, and to finish its background work.
    fn recovery(&self) -> Duration {
        suite(self.params).recovery.duration()
    }

    /// Runs the suite until a condition holds or it has ended, which its own limit ensures.
    pub(super) fn run_suite_until(
        &self,
        run: &Attempt<'_, '_>,
        done: &dyn Fn(&Traffic) -> bool,
    ) -> Result<(), RunOver> {
        run_until(run, Duration::MAX, &|| self.executed.borrow().is_some() || traffic::with(|traffic| done(traffic)))
    }

    /// Prepares the fault of a point, which then fires at its message.
    pub(super) fn arm(&self, run: &Attempt<'_, '_>, point: &Point) {
        let inject = run.prepare_fault(&point.injected(), point.lasts(self.recovery()));
        traffic::with(|traffic| {
            traffic.trigger = Trigger::Armed { key: point.key.clone(), skipped: point.skipped, inject }
        });
    }

    /// Waits for the scenario's `recovery` time, and then until the fault has been over for that long.
    pub(super) fn recover(&self, run: &Attempt<'_, '_>, point: &Point) -> Result<(), RunOver> {
        run_for(run, self.recovery())?;
        // If the fault has still not fired, there is nothing to recover from.
        let Some(firing) = traffic::with(|traffic| traffic.firing()) else { return Ok(()) };
        let end = firing.at + point.lasts(self.recovery()) + self.recovery();
        let now = Duration::from_nanos(run.now_ns());
        run_for(run, end.saturating_sub(now))
    }

    /// The data if the request is never made.
    pub(super) fn without_request(&self, run: &Attempt<'_, '_>) -> Result<Dumped, RunOver> {
        self.hold_suite(run, self.request);
        self.dump_after(run, self.recovery())
    }

    /// The data after the undisturbed request.
    pub(super) fn without_fault(&self, run: &Attempt<'_, '_>) -> Result<Dumped, RunOver> {
        self.complete_request(run)?;
        self.dump_after(run, self.recovery())
    }

    /// As [`Experiment::without_fault`] with other draws, followed by a later dump. Together they show which tables
    /// depend on chance or on time.
    pub(super) fn second_baseline(&self, run: &Attempt<'_, '_>) -> Result<[Dumped; 2], RunOver> {
        run.reseed(SECOND_BASELINE);
        let settled = self.without_fault(run)?;
        let later = self.dump_after(run, self.recovery())?;
        Ok([settled, later])
    }

    /// Lets the request meet the fault, and its consequences settle.
    pub(super) fn disturb(&self, run: &Attempt<'_, '_>, point: &Point) -> Result<(), RunOver> {
        self.arm(run, point);
        self.complete_request(run)?;
        self.recover(run, point)
    }

    pub(super) fn with_fault(&self, run: &Attempt<'_, '_>, point: &Point) -> Result<Observation, RunOver> {
        self.disturb(run, point)?;
        let dump = self.dump_after(run, Duration::ZERO)?;
        Ok(Observation { status: traffic::with(|traffic| traffic.status(self.request)), dump })
    }

    /// Runs the suite until it no longer waits for the request, and then stops it.
    fn complete_request(&self, run: &Attempt<'_, '_>) -> Result<(), RunOver> {
        self.run_suite_until(run, &|traffic| {
            let has_next_begun = traffic.requests.len() > self.request + 1;
            !traffic.is_open(self.request) || has_next_begun
        })?;
        self.hold_suite(run, self.request + 1);
        Ok(())
    }

    /// Stops the suite forever, and takes back its requests from an index on, which are still on their way.
    fn hold_suite(&self, run: &Attempt<'_, '_>, from: usize) {
        traffic::with(|traffic| {
            // The plugin for pytest blocks the suite when that next reports a test or a request. If the request has
            // gone over the network, the application is on another node, so the whole client can be stopped too.
            traffic.is_held = true;
            if traffic.call_of(self.request).is_some() {
                run.hold(client(self.params));
            }
            for call in (from..traffic.requests.len()).filter_map(|request| traffic.call_of(request)) {
                run.disconnect(call.caller, call.callee);
            }
        });
    }

    fn dump_after(&self, run: &Attempt<'_, '_>, pause: Duration) -> Result<Dumped, RunOver> {
        run_for(run, pause)?;
        on_client(run, self.params, effects::dump(self.params.clone()))
    }
}
