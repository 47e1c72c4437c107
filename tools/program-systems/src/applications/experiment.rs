//! The ways in which a run can go on from the beginning of a request: without that request, with it, or with it and a
//! fault. In each, the suite is then held until background work has settled, and the servers are dumped.
//!
//! To *hold* the suite is to stop it and to keep back what it has sent, so that its later requests cannot change the
//! data. None of its timeouts fires until it is released. They do fire then, so a hold that must leave no mark happens
//! in a fork of the process.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use seedbed::NodeId;
use seedbed::attempt::{self, Attempt, RunOver};

use super::baseline::{Baseline, UsualRequest};
use super::content::{Content, Response, UsualContent};
use super::effects::{Dump, DumpError};
use super::execution::Executed;
use super::points::FaultPoint;
use super::resend::Recorded;
use super::status::Status;
use super::traffic::{self, Traffic, Trigger};
use super::wait::{self, Pace, Wait};
use super::{outgoing, suite};
use crate::servers::base::template::CLIENT;
use crate::servers::config::params::Params;

/// Dumps are taken this long and `recovery` after the request has begun. Most faults are over by then, and their dumps
/// thus have as many rows of periodic jobs as those without a fault.
const MARGIN: Duration = Duration::from_secs(5);

/// How long the body of a request or a reply may take to follow its headers.
const SENDING: Duration = Duration::from_millis(50);

pub(super) type Dumped = Result<Dump, DumpError>;

/// A suite that has just begun a request.
pub(super) struct Experiment<'a> {
    pub params: &'a Rc<Params>,
    pub baseline: &'a Baseline,
    /// The index of that request in the traffic.
    pub request: usize,
    /// Receives the result of the suite when that ends.
    pub executed: &'a RefCell<Option<Executed>>,
}

/// How a request has ended for the suite.
pub(super) struct Reply {
    /// The status at the moment when the suite went on. It has not seen a later one.
    pub status: Status,
    pub content: Content,
    pub likeness: Likeness,
    /// How often the suite has sent the request. The tries have consecutive indices in the traffic.
    pub tries: usize,
    /// How long the last try has taken.
    pub took: Duration,
    /// Whether the suite has gone on while the application in its own process was still serving the request. Holding
    /// the suite would then interrupt the application too.
    pub is_unfinished: bool,
}

/// How a reply compares with the one without a fault.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Likeness {
    /// It differs at most in identifiers and times.
    Usual,
    /// It has 200 in place of 201, or the reverse. That promises the usual effect, but a test may reject it.
    OtherSuccess,
    /// It has the usual status, and another redirect or body. It may report a success or a failure.
    OtherContent,
    OtherStatus,
}

impl Reply {
    /// Whether the request must have had its usual effect.
    pub(super) fn promises_effect(&self) -> bool {
        matches!(self.likeness, Likeness::Usual | Likeness::OtherSuccess)
    }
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
    wait::run_until(run, Duration::MAX, &|| result.borrow().is_some())?;
    result.take().ok_or(RunOver)
}

impl Experiment<'_> {
    /// The request as it was in the baseline.
    pub(super) fn usual(&self) -> &UsualRequest {
        &self.baseline.requests[self.request]
    }

    /// The time that the scenario gives the application to recover, and to finish its background work.
    pub(super) fn recovery(&self) -> Duration {
        suite(self.params).recovery.duration()
    }

    /// When the dumps without a fault are taken.
    pub(super) fn usual_end(&self) -> Duration {
        traffic::with(|traffic| traffic.requests[self.request].began) + MARGIN + self.recovery()
    }

    /// Runs the suite until a condition holds or it has ended, which its own limit ensures.
    pub(super) fn run_suite_until(
        &self,
        run: &Attempt<'_, '_>,
        done: &dyn Fn(&Traffic) -> bool,
    ) -> Result<(), RunOver> {
        let is_done = || self.executed.borrow().is_some() || traffic::with(|traffic| done(traffic));
        wait::run_until(run, Duration::MAX, &is_done)
    }

    /// Prepares the fault of a point, which then fires at its message.
    pub(super) fn arm(&self, run: &Attempt<'_, '_>, point: &FaultPoint) {
        let lasts = point.lasts(self.recovery());
        let inject = run.prepare_fault(&point.injected(), lasts);
        let trigger = Trigger::Armed { key: point.key.clone(), skipped: point.skipped, lasts, inject };
        traffic::with(|traffic| traffic.trigger = trigger);
    }

    /// Runs the suite until it no longer waits for the request, or for a retry of it. Without `usual`, the content of
    /// the reply is not compared.
    pub(super) fn await_reply(&self, run: &Attempt<'_, '_>, usual: Option<&UsualContent>) -> Result<Reply, RunOver> {
        let mut last = self.request;
        loop {
            self.run_suite_until(run, &|traffic| !traffic.is_open(last) || traffic.requests.len() > last + 1)?;
            let Response { status, content } = self.await_response(run, last)?;
            let likeness = self.compare(&status, usual.is_none_or(|usual| usual.matches(&content)));
            let took = wait::now(run) - traffic::with(|traffic| traffic.requests[last].began);
            // If the baseline has an equal request later on, the next one may just as well belong to another test.
            let may_be_retried =
                matches!(likeness, Likeness::OtherContent | Likeness::OtherStatus) && !self.usual().is_repeated;
            if !may_be_retried || !self.is_retried(run, last)? {
                let is_unfinished = traffic::with(|traffic| traffic.is_served_in_process(last));
                return Ok(Reply { status, content, likeness, tries: last - self.request + 1, took, is_unfinished });
            }
            last += 1;
        }
    }

    fn compare(&self, status: &Status, has_usual_content: bool) -> Likeness {
        match self.usual().has_status(status) {
            // The text of a refusal does not change what it means.
            true if has_usual_content || !status.is_success() => Likeness::Usual,
            true => Likeness::OtherContent,
            false if status.is_other_success_than(&self.usual().status) => Likeness::OtherSuccess,
            false => Likeness::OtherStatus,
        }
    }

    /// The response to a request whose reply has begun. The body may follow the headers, and has the status of GraphQL.
    fn await_response(&self, run: &Attempt<'_, '_>, request: usize) -> Result<Response, RunOver> {
        let is_complete =
            |traffic: &Traffic| traffic.status(request) != Status::Unknown && !traffic.lacks_body(request);
        let is_over = |traffic: &mut Traffic| is_complete(traffic) || traffic.requests.len() > request + 1;
        if self.usual().status != Status::Unknown {
            wait::run_until(run, SENDING, &|| traffic::with(is_over))?;
        }
        Ok(traffic::with(|traffic| traffic.response(request)))
    }

    /// Runs the suite up to the request after a failed one, and returns whether the two are equal. No server sees that
    /// request yet.
    fn is_retried(&self, run: &Attempt<'_, '_>, failed: usize) -> Result<bool, RunOver> {
        let next = failed + 1;
        self.run_suite_until(run, &|traffic| traffic.requests.len() > next)?;
        if !traffic::with(|traffic| traffic.requests.len() > next && traffic.name(next) == traffic.name(failed)) {
            return Ok(false);
        }
        if let Some((caller, callee)) = traffic::with(|traffic| traffic.call_of(next).map(|call| call.ends())) {
            attempt::hold_stream(caller, callee);
            wait::run_until(run, SENDING, &|| traffic::with(|traffic| traffic.requests.len() > next + 1))?;
            attempt::release_stream(caller, callee);
        }
        Ok(traffic::with(|traffic| traffic.fingerprint(next) == traffic.fingerprint(failed)))
    }

    /// Holds the suite after this many tries of the request.
    pub(super) fn hold_suite(&self, run: &Attempt<'_, '_>, tries: usize) {
        traffic::with(|traffic| {
            // The pytest plugin blocks the suite at its next mark, and lets the threads of an application in its
            // process go on. Anything that was sent without a mark requires the whole client to stop.
            traffic.hold();
            if (self.request..traffic.requests.len()).any(|request| traffic.call_of(request).is_some()) {
                run.hold(client(self.params));
            }
            for call in traffic.calls_from(self.request + tries) {
                attempt::hold_stream(call.caller, call.callee);
            }
        });
    }

    pub(super) fn release_suite(&self, run: &Attempt<'_, '_>) {
        run.release(client(self.params));
        traffic::with(|traffic| {
            traffic.is_held = false;
            for call in traffic.calls_from(self.request) {
                attempt::release_stream(call.caller, call.callee);
            }
        });
    }

    /// Closes the connections of the held suite to the servers of some requests. A server that takes one connection at
    /// a time could not answer these requests otherwise. The suite must not be released afterwards.
    pub(super) fn disconnect_suite(&self, run: &Attempt<'_, '_>, requests: &[Recorded]) -> Result<(), RunOver> {
        // The handshake of the latest connection may still be on its way.
        wait::run_until(run, SENDING, &|| false)?;
        let connections = traffic::with(|traffic| BTreeSet::from_iter(traffic.calls_from(0).map(|call| call.ends())));
        for (suite, server) in connections {
            if requests.iter().any(|request| request.server == server) && attempt::is_connected(suite, server) {
                attempt::close_connection(suite, server);
            }
        }
        Ok(())
    }

    /// Sends a request of the suite again, and returns its status.
    pub(super) fn resend(&self, run: &Attempt<'_, '_>, request: &Recorded) -> Result<Status, RunOver> {
        on_client(run, self.params, request.clone().send()).map(|response| response.status)
    }

    /// Waits until both the request and the fault, if one fires, have been over for `recovery`.
    pub(super) fn settle(&self, run: &Attempt<'_, '_>, pace: Pace) -> Result<(), RunOver> {
        let mut wait = Wait::new(run, pace);
        wait.until(run, self.usual_end().max(wait::now(run) + self.recovery()))?;
        match traffic::with(|traffic| traffic.firing()) {
            Some(firing) => wait.until(run, firing.ends + self.recovery()),
            None => Ok(()),
        }
    }

    /// The lasting data of the servers, and the outgoing calls since the request began.
    pub(super) fn dump(&self, run: &Attempt<'_, '_>) -> Result<Dumped, RunOver> {
        Ok(self.dump_with_expiring(run)?.map(Dump::without_expiring))
    }

    /// The same with the rows that expire. After a fault they may rightly remain, as does the lock of a killed process.
    pub(super) fn dump_with_expiring(&self, run: &Attempt<'_, '_>) -> Result<Dumped, RunOver> {
        let calls = traffic::with(|traffic| {
            // An earlier test may have used the same idempotency key.
            let calls = &traffic.calls[traffic.requests[self.request].first_call..];
            outgoing::dump(calls, self.params, &self.baseline.relays)
        });
        on_client(run, self.params, calls.with_servers(self.params.clone()))
    }
}
