//! The second and the third rule of an attempt: no test fails if the disturbed request gets its usual status, and the
//! application works again after the fault.
//!
//! Here the run itself injects the fault, and lets the suite go on. Requests are identified by their index in the
//! [`Traffic`].
//!
//! *Usual* means as in the baseline, which has no fault.

use std::collections::BTreeSet;

use seedbed::attempt::{Attempt, RunOver};
use seedbed::system::{Excuse, note_excuse};

use super::Judge;
use crate::programs::clients::suite::experiment::{client, on_client};
use crate::programs::clients::suite::points::{Fault, Point};
use crate::programs::clients::suite::status::Status;
use crate::programs::clients::suite::suite;
use crate::programs::clients::suite::traffic::{self, Message, Traffic};
use crate::programs::clients::suite::verdict::{self, Failed, Outage};
use crate::violations::report_failed_test;

/// An application in the process of the suite counts as broken if this many later tests get errors from it.
const TESTS_OF_OUTAGE: usize = 3;

impl Judge<'_> {
    /// Runs the suite with the fault until the application has recovered or the suite has ended, and checks both rules.
    pub(in super::super) fn check_tests(&self, run: &mut Attempt<'_, '_>) -> Result<(), RunOver> {
        self.experiment.arm(run, self.point);
        // The plugin for pytest reports each test as it ends, so the suite can stop early between two tests. Without
        // the plugin, this condition never holds, and the suite runs to its end.
        let is_between_tests = |traffic: &Traffic| traffic.test.is_none() && !traffic.ended_tests.is_empty();
        self.experiment.run_suite_until(run, &|traffic| is_between_tests(traffic) && self.has_recovered(traffic))?;
        let failures = self.failures_so_far();

        if traffic::with(|traffic| traffic.firing().is_none()) {
            // The fault has not fired yet. Its call may belong to a job that outlasts the suite, so wait for that job.
            self.experiment.recover(run, self.point)?;
        }
        let Some(firing) = traffic::with(|traffic| traffic.firing()) else {
            run.give_up("the application has not repeated the calls of its baseline");
            return Err(RunOver);
        };

        // The second rule. Even if the fault excuses failures, the tests that the scenario calls `tolerant` must pass.
        let status = traffic::with(|traffic| traffic.status(self.point.request));
        let mut counted = failures.clone();
        if self.excuses_tests(&status, firing.request) {
            counted.retain(|failure| failure.is_tolerant(suite(self.params)));
        }
        if let Some(first) = counted.first() {
            first.note_as_witness();
            let message = first.message.clone();
            let about = format!("wrong-result:{}", self.request_name());
            let text = format!("{}, and {} failed: {message}", self.describe(&status), verdict::names(&counted));
            return self.report(run, move || report_failed_test(&about, &message, text));
        }

        for _ in &failures {
            note_excuse(Excuse::TestAtPoint);
        }
        self.check_recovery(run, firing.request, failures)
    }

    /// The failures in the suite's report or, if the suite is still running, those that the plugin has marked.
    fn failures_so_far(&self) -> Vec<Failed> {
        if let Some(result) = self.experiment.executed.take() {
            return self.baseline.usual.failures(result);
        }
        let mut ended = traffic::with(|traffic| traffic.ended_tests.clone());
        ended.retain(|test| self.baseline.tests.contains(&test.name));
        verdict::failed_among(&ended)
    }

    /// Whether tests may fail, given the status of the disturbed request and the latest request at the time of the
    /// fault.
    fn excuses_tests(&self, status: &Status, latest: usize) -> bool {
        let Point { fault, is_background, .. } = *self.point;
        // No test can be expected to wait for a restart, or for a job that is stuck until its timeout.
        let is_delayed = fault == Fault::KilledCaller || (fault == Fault::LateReply && is_background);
        if is_delayed || !self.is_usual(status) {
            return true;
        }
        let usual = &self.baseline.usual;
        if self.usual.is_concurrent {
            // The fault may have hit an overlapping request, so an unusual status of any request is an excuse.
            return traffic::with(|traffic| traffic.indices().any(|index| !usual.has_status_of(traffic, index)));
        }
        // A fault in the background may surface in the next request that uses its connection.
        is_background && usual.outage(self.params, latest).is_some()
    }

    /// Whether the caller has reached the callee again in a request with a usual status. After a write, that must be a
    /// write too, since these may have connections of their own.
    fn has_recovered(&self, traffic: &Traffic) -> bool {
        let Some(firing) = traffic.firing() else { return false };
        let Some(next_request) = traffic.requests.get(firing.request + 1) else { return false };
        let disturbed = &self.point.key;
        let needs_write = traffic.is_write(self.point.request);

        traffic.messages[next_request.first_message..].iter().any(|Message { key, request, .. }| {
            let is_reply_on_link =
                key.reply.is_some() && key.caller == disturbed.caller && key.callee == disturbed.callee;
            is_reply_on_link
                && self.baseline.usual.has_status_of(traffic, *request)
                && (!needs_write || traffic.is_write(*request))
        })
    }

    /// Checks the third rule. Usually the rest of the suite has already shown that the application works again.
    fn check_recovery(
        &self,
        run: &mut Attempt<'_, '_>,
        disturbed: usize,
        failures: Vec<Failed>,
    ) -> Result<(), RunOver> {
        if traffic::with(|traffic| self.has_recovered(traffic)) {
            return Ok(());
        }
        if self.point.key.caller != client(self.params) {
            return self.check_recovery_by_repeating(run);
        }

        // The application runs in the process of the suite, so a new execution would also have a new application.
        // The only evidence of an outage is then that several later tests of this execution have got errors.
        let affected_tests = traffic::with(|traffic| {
            let tests = traffic.errors(disturbed + 1).map(|request| &traffic.requests[request].test);
            BTreeSet::from_iter(tests).len()
        });
        if affected_tests >= TESTS_OF_OUTAGE
            && !failures.is_empty()
            && let Some(outage) = self.baseline.usual.outage(self.params, disturbed + 1)
        {
            return self.report_outage(run, outage, failures);
        }
        Ok(())
    }

    /// Executes the suite again after the fault. Its interrupted tests may have left data behind, so a failure counts
    /// only if a service gives an error or cannot be reached.
    fn check_recovery_by_repeating(&self, run: &mut Attempt<'_, '_>) -> Result<(), RunOver> {
        self.experiment.recover(run, self.point)?;
        let server = traffic::with(|traffic| traffic.server(self.point.request));
        let result = on_client(run, self.params, self.baseline.execute_again(self.params))?;
        let failures = self.baseline.usual.failures(result);
        if failures.is_empty() {
            return Ok(());
        }

        if let Some(outage) = self.baseline.usual.outage(self.params, 0) {
            return self.report_outage(run, outage, failures);
        }
        let is_reached = traffic::with(|traffic| traffic.indices().any(|index| traffic.server(index) == server));
        if !is_reached {
            let role = self.params.nodes()[server.index()].role.clone();
            return self.report_outage(run, Outage { role, symptom: "no request reaches it".to_owned() }, failures);
        }
        run.warn(format!(
            "{} keeps failing after a fault in `{}`: either it or the application does not clean up",
            failures[0].name(),
            self.request_name()
        ));
        Ok(())
    }

    fn report_outage(&self, run: &Attempt<'_, '_>, outage: Outage, failures: Vec<Failed>) -> Result<(), RunOver> {
        let moment = format!("after {} in `{}`", self.point.describe(), self.request_name());
        self.report(run, move || outage.report(&moment, &failures))
    }
}
