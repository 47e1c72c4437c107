//! Sends the requests of a pair in place of the suite, which has just begun the earlier one and never gets its reply.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use seedbed::attempt::{self, Attempt, RunOver};

use super::pairs::Pair;
use crate::applications::content::Response;
use crate::applications::experiment::{Dumped, Experiment, client};
use crate::applications::resend::Recorded;
use crate::applications::wait::{self, Pace, Wait};
use crate::applications::{JOB_DELAY, traffic};

/// How long a server may still work on a request without a job after its reply.
const CLEANUP: Duration = Duration::from_millis(50);

/// Receives the response to a request that has been sent.
pub(super) type Pending = Rc<RefCell<Option<Response>>>;

pub(super) struct Driver<'a> {
    pub experiment: &'a Experiment<'a>,
    pub pair: &'a Pair,
    /// The earlier request, and its copy or its neighbour if it has one.
    pub requests: &'a [Recorded],
    pub pace: Pace,
    /// Whether the baseline or an experiment has shown that either request has a job.
    pub expects_job: bool,
    /// The pause between the requests of a serial order.
    pub gap: Duration,
}

impl Driver<'_> {
    /// Whether the application runs on the node of the suite. The suite then cannot be stopped until both requests have
    /// ended, and its timeouts keep running.
    pub(super) fn is_in_process(&self) -> bool {
        self.requests.iter().any(|request| request.server.node == client(self.experiment.params))
    }

    /// Whether the pair has jobs that go on while the suite is held.
    pub(super) fn has_job(&self) -> bool {
        self.expects_job && !self.is_in_process()
    }

    /// Keeps the suite's own request from the application, and lets the jobs of earlier requests end.
    pub(super) fn take_over(&self, run: &Attempt<'_, '_>) -> Result<(), RunOver> {
        if self.is_in_process() {
            let ends = traffic::with(|traffic| traffic.call_of(self.pair.request).map(|call| call.ends()));
            let (suite, application) = ends.expect("the request was recorded");
            attempt::hold_stream(suite, application);
            return Ok(());
        }
        self.experiment.hold_suite(run, 0);
        self.experiment.disconnect_suite(run, self.requests)?;
        if self.pair.follows_job {
            Wait::new(run, Pace::Steady).until(run, wait::now(run) + JOB_DELAY)?;
        }
        Ok(())
    }

    /// Whether the suite has given up on its request, so that it may have changed the data itself.
    pub(super) fn has_suite_gone_on(&self) -> bool {
        self.experiment.executed.borrow().is_some()
            || traffic::with(|traffic| traffic.requests.len() > self.pair.request + 1)
    }

    pub(super) fn send(&self, run: &Attempt<'_, '_>, request: usize) -> Pending {
        run.spawn(client(self.experiment.params), self.requests[request].clone().send())
    }

    pub(super) fn await_response(&self, run: &Attempt<'_, '_>, pending: &Pending) -> Result<Response, RunOver> {
        wait::run_until(run, Duration::MAX, &|| pending.borrow().is_some())?;
        wait::run_until(run, CLEANUP, &|| false)?;
        pending.take().ok_or(RunOver)
    }

    /// The time that the jobs of one request get.
    pub(super) fn time_for_jobs(&self) -> Duration {
        if self.has_job() { self.experiment.recovery() } else { Duration::ZERO }
    }

    pub(super) fn wait(&self, run: &Attempt<'_, '_>, duration: Duration) -> Result<(), RunOver> {
        Wait::new(run, self.pace).until(run, wait::now(run) + duration)
    }

    /// Lets background work settle, and dumps the servers. All executions of a pair do that at the same virtual time.
    pub(super) fn settle_and_dump(&self, run: &Attempt<'_, '_>) -> Result<Dumped, RunOver> {
        self.experiment.hold_suite(run, 0);
        Wait::new(run, self.pace).until(run, self.experiment.usual_end() + self.time_for_jobs())?;
        self.experiment.dump_with_expiring(run)
    }
}
