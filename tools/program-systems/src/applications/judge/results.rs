//! The second rule of an attempt: no test fails if the disturbed request gets its usual reply.

use seedbed::attempt::{Attempt, RunOver};
use seedbed::system::{Excuse, note_excuse};

use super::Judge;
use crate::applications::control::ExpectedEffect;
use crate::applications::experiment::{Likeness, Reply};
use crate::applications::points::{Fault, FaultPoint};
use crate::applications::traffic::{self, Firing, Traffic};
use crate::applications::verdict::{self, Failed};
use crate::applications::{SHORTEST_TIMEOUT, suite};
use crate::violations::report_failed_test;

impl Judge<'_> {
    /// Lets the suite go on until its results are known, and checks the rule. Returns the failures that are excused.
    pub(super) fn check_tests(&self, run: &mut Attempt<'_, '_>, reply: &Reply) -> Result<Vec<Failed>, RunOver> {
        // The pytest plugin reports each test as it ends, so the suite can stop early between two tests. Without
        // the plugin, this condition never holds, and the suite runs to its end.
        let suite = suite(self.params);
        let is_between_tests = |traffic: &Traffic| traffic.test.is_none() && !traffic.ended_tests.is_empty();
        let may_stop = |traffic: &Traffic| suite.tolerant.is_none() && is_between_tests(traffic);
        self.experiment.run_suite_until(run, &|traffic| may_stop(traffic) && self.has_recovered(traffic))?;
        let failures = self.failures_so_far();
        let firing = self.require_firing(run)?;

        // Even if the fault excuses failures, the tests that the scenario calls `tolerant` must pass.
        let mut counted = failures.clone();
        if self.excuses_tests(reply) || self.has_hit_other_request(firing) || self.may_have_timed_out(reply) {
            counted.retain(|failure| failure.is_tolerant(suite));
        }
        if let Some(first) = counted.first() {
            first.note_as_witness();
            let message = first.message.clone();
            let about = format!("wrong-result:{}", self.request_name());
            let text = format!("{}, and {} failed: {message}", self.describe(reply), verdict::names(&counted));
            return self.report(run, move || report_failed_test(&about, &message, text));
        }

        for _ in &failures {
            note_excuse(Excuse::TestAtPoint);
        }
        Ok(failures)
    }

    /// Lets a suite whose tests are excused go on until the application has recovered. Returns its failures.
    pub(super) fn run_tests_until_recovery(&self, run: &mut Attempt<'_, '_>) -> Result<Vec<Failed>, RunOver> {
        self.experiment.run_suite_until(run, &|traffic| self.has_recovered(traffic))?;
        let failures = self.failures_so_far();
        self.require_firing(run)?;
        note_excuse(Excuse::TestAtPoint);
        Ok(failures)
    }

    /// Gives up unless the fault has fired. Its call may belong to a job that outlasts the suite, so this waits for it.
    fn require_firing(&self, run: &mut Attempt<'_, '_>) -> Result<Firing, RunOver> {
        if traffic::with(|traffic| traffic.firing().is_none()) {
            self.experiment.settle(run, self.pace())?;
        }
        traffic::with(|traffic| traffic.firing()).ok_or_else(|| {
            run.give_up("the application has not repeated the calls of its baseline");
            RunOver
        })
    }

    /// The failures in the suite's report or, if the suite is still running, those that the plugin has marked.
    fn failures_so_far(&self) -> Vec<Failed> {
        let baseline = self.experiment.baseline;
        if let Some(result) = self.experiment.executed.take() {
            return baseline.usual.failures(suite(self.params), result);
        }
        let mut ended = traffic::with(|traffic| traffic.ended_tests.clone());
        ended.retain(|test| baseline.tests.contains(&test.name));
        verdict::failed_among(&ended)
    }

    /// Whether tests may fail, given the reply to the disturbed request.
    pub(super) fn excuses_tests(&self, reply: &Reply) -> bool {
        let FaultPoint { fault, is_background, .. } = *self.point;
        // No test can be expected to wait for a restart, or for a job that is stuck until its timeout.
        let is_delayed = fault == Fault::KilledCaller || (fault == Fault::LateReply && is_background);
        // A job may rightly take longer than a test waits. Its effect shows whether it has done its work in the end.
        let has_effect = match &self.control.effect {
            ExpectedEffect::Known(expectation) => !expectation.usual_tables().is_empty(),
            _ => false,
        };
        is_delayed || (is_background && has_effect) || reply.likeness != Likeness::Usual
    }

    /// Whether the suite may have given up on a slow reply without any sign. Jest, for example, leaves the connection
    /// of a test open when that times out, so only a further request would show it.
    fn may_have_timed_out(&self, reply: &Reply) -> bool {
        let is_last = traffic::with(|traffic| traffic.requests.len() == self.experiment.request + reply.tries);
        is_last && reply.took > SHORTEST_TIMEOUT
    }

    /// Whether the fault may have surfaced in another request than that of its point.
    fn has_hit_other_request(&self, firing: Firing) -> bool {
        let usual = &self.experiment.baseline.usual;
        if self.experiment.usual().is_concurrent {
            return traffic::with(|traffic| traffic.indices().any(|index| !usual.has_status_of(traffic, index)));
        }
        // A fault in the background may surface in the next request that uses its connection.
        self.point.is_background && usual.outage(self.params, firing.request).is_some()
    }
}
