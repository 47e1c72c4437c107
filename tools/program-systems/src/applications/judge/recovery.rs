//! The third and the fourth rule of an attempt: the application works again after the fault, and a failed request
//! leaves no data that cannot be read. Requests are identified by their index in the [`Traffic`].

use std::collections::BTreeSet;
use std::time::Duration;

use seedbed::NodeId;
use seedbed::attempt::{Attempt, RunOver};
use serde::{Deserialize, Serialize};

use super::{Hold, Judge};
use crate::applications::experiment::{Reply, client};
use crate::applications::resend::Recorded;
use crate::applications::status::Status;
use crate::applications::suite;
use crate::applications::traffic::{self, Message, Traffic};
use crate::applications::verdict::{Failed, Outage};
use crate::applications::wait::{self, Pace, Wait};
use crate::violations::report_violation_at;

/// An application in the process of the suite counts as broken if this many later tests get errors from it.
const OUTAGE_TESTS: usize = 3;

/// An error is lasting if a read gets it after each of these pauses, in seconds. The first tries may use up the broken
/// connections of a pool, and the last one outlasts a circuit breaker.
const READ_PAUSES: [u64; 5] = [0, 1, 1, 1, 120];

/// A read with a lasting server error.
#[derive(Serialize, Deserialize)]
pub(super) struct Unreadable {
    read: Recorded,
    status: Status,
}

impl Judge<'_> {
    /// Whether the application has shown since the fault that it works again.
    pub(super) fn has_recovered(&self, traffic: &Traffic) -> bool {
        let Some(firing) = traffic.firing() else { return false };
        if self.point.is_background {
            // No request waits for a worker, so any later reply to it will do.
            let mut later = traffic.messages.iter().rev().take_while(|message| message.at > firing.ends);
            return later.any(|message| self.is_reply_on_link(message));
        }
        self.has_served_since(traffic, firing.request + 1, self.is_write())
    }

    fn is_write(&self) -> bool {
        self.experiment.usual().is_write
    }

    fn is_reply_on_link(&self, Message { key, .. }: &Message) -> bool {
        key.reply.is_some() && key.caller == self.point.key.caller && key.callee == self.point.key.callee
    }

    /// Whether the caller has reached the callee in a request with a usual status, from an index on. After a write,
    /// that must be a write too, since these may have connections of their own.
    fn has_served_since(&self, traffic: &Traffic, first: usize, needs_write: bool) -> bool {
        let Some(first) = traffic.requests.get(first) else { return false };
        traffic.messages[first.first_message..].iter().any(|message| {
            self.is_reply_on_link(message)
                && self.experiment.baseline.usual.has_status_of(traffic, message.request)
                && (!needs_write || traffic.is_write(message.request))
        })
    }

    /// Checks the third rule. Usually the rest of the suite has already shown that the application works again.
    pub(super) fn check_recovery(
        &self,
        run: &mut Attempt<'_, '_>,
        failures: Vec<Failed>,
        hold: Hold,
    ) -> Result<(), RunOver> {
        if traffic::with(|traffic| self.has_recovered(traffic)) {
            return Ok(());
        }
        if self.point.key.caller != client(self.params) {
            if hold == Hold::InFork {
                self.experiment.settle(run, self.pace())?;
            }
            return self.check_recovery_by_repeating(run);
        }

        // The application runs in the process of the suite, so a new execution would also have a new application.
        // The only evidence of an outage is then that several later tests of this execution have got errors.
        // Those that have begun before a late reply may only have waited for it.
        let next = traffic::with(|traffic| match traffic.firing() {
            Some(firing) if self.point.fault.is_lasting() => {
                traffic.requests.partition_point(|request| request.began <= firing.ends)
            }
            _ => self.experiment.request + 1,
        });
        let affected_tests = traffic::with(|traffic| {
            // Without the plugin no test is known, and each request stands for one.
            let test_of = |request: usize| traffic.requests[request].test.as_ref().ok_or(request);
            BTreeSet::from_iter(traffic.errors(next).map(test_of)).len()
        });
        if affected_tests >= OUTAGE_TESTS
            && !failures.is_empty()
            && let Some(outage) = self.experiment.baseline.usual.outage(self.params, next)
        {
            return self.report_outage(run, outage, failures);
        }
        Ok(())
    }

    /// Executes the suite again after the fault. Its interrupted tests may have left data behind, so a failure counts
    /// only if a service gives an error, cannot be reached, or no longer calls its dependency.
    fn check_recovery_by_repeating(&self, run: &mut Attempt<'_, '_>) -> Result<(), RunOver> {
        let baseline = self.experiment.baseline;
        let request = self.experiment.request;
        let (server, disturbed_status) = traffic::with(|traffic| (traffic.server(request), traffic.status(request)));
        let executed = run.spawn(client(self.params), baseline.execute_again(self.params));
        let has_served = || traffic::with(|traffic| self.has_served_since(traffic, 0, self.is_write()));
        wait::run_until(run, Duration::MAX, &|| executed.borrow().is_some() || has_served())?;
        let Some(result) = executed.take() else { return Ok(()) };
        let failures = baseline.usual.failures(suite(self.params), result);
        if failures.is_empty() {
            return Ok(());
        }

        if let Some(outage) = baseline.usual.outage(self.params, 0) {
            return self.report_outage(run, outage, failures);
        }
        if !baseline.is_repeatable {
            return Ok(());
        }
        if let Some(symptom) = traffic::with(|traffic| self.silent_outage(traffic, server, &disturbed_status)) {
            let role = self.params.nodes()[server.index()].role.clone();
            return self.report_outage(run, Outage { role, symptom }, failures);
        }
        run.warn(format!(
            "{} keeps failing after a fault in `{}`: either it or the application does not clean up",
            failures[0].name(),
            self.request_name()
        ));
        Ok(())
    }

    /// The symptom of an outage in which no request gets a status that is known to be an error.
    fn silent_outage(&self, traffic: &Traffic, server: NodeId, disturbed_status: &Status) -> Option<String> {
        if traffic.indices().all(|index| traffic.server(index) != server) {
            return Some("no request reaches it".to_owned());
        }
        if traffic.messages.iter().any(|message| self.is_reply_on_link(message)) {
            return None;
        }
        // In a protocol of its own, a service may report its outage with any word. The fault has shown which.
        let mut unusual =
            traffic.indices().filter(|index| !self.experiment.baseline.usual.has_status_of(traffic, *index));
        let failed = unusual.find(|index| traffic.status(*index) == *disturbed_status)?;
        let callee = self.point.key.callee.name();
        Some(format!("`{}` gets {disturbed_status}, and {callee} is never called again", traffic.name(failed)))
    }

    fn report_outage(&self, run: &Attempt<'_, '_>, outage: Outage, failures: Vec<Failed>) -> Result<(), RunOver> {
        let moment = format!("after {} in `{}`", self.point.describe(), self.request_name());
        self.report(run, move || outage.report(&moment, &failures))
    }

    /// Sends the reads that follow a failed request in the baseline, in a fork in which the suite is held.
    pub(super) fn find_unreadable(
        &self,
        run: &mut Attempt<'_, '_>,
        reply: &Reply,
        hold: Hold,
    ) -> Result<Option<Unreadable>, RunOver> {
        if reply.promises_effect() || self.control.reads.is_empty() {
            return Ok(None);
        }
        let unreadable = run.look_ahead(|run| {
            if hold == Hold::InFork {
                self.settle(run, reply).ok()?;
            }
            self.send_reads(run).ok()
        })?;
        if let Some(Unreadable { read, .. }) = unreadable.as_ref().filter(|_| hold == Hold::InRun) {
            // The trace must show what the fork has seen.
            self.experiment.resend(run, read)?;
        }
        Ok(unreadable)
    }

    fn send_reads(&self, run: &Attempt<'_, '_>) -> Result<Option<Unreadable>, RunOver> {
        self.experiment.disconnect_suite(run, &self.control.reads)?;
        'reads: for read in &self.control.reads {
            let mut status = Status::Unknown;
            for pause in READ_PAUSES.map(Duration::from_secs) {
                Wait::new(run, Pace::Skipping).until(run, wait::now(run) + pause)?;
                status = self.experiment.resend(run, read)?;
                if !status.is_error() {
                    continue 'reads;
                }
            }
            return Ok(Some(Unreadable { read: read.clone(), status }));
        }
        Ok(None)
    }

    pub(super) fn report_unreadable(
        &self,
        run: &Attempt<'_, '_>,
        reply: &Reply,
        unreadable: Unreadable,
    ) -> Result<(), RunOver> {
        let Unreadable { read: Recorded { name, .. }, status } = unreadable;
        let text = format!(
            "{}, and from then on `{name}` gets {status}\n  that read works both with and without the request",
            self.describe(reply)
        );
        let about = format!("unreadable:{}", self.request_name());
        self.report(run, move || report_violation_at(&about, None, text))
    }
}
