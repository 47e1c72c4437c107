//! Compares an execution with one without faults, and reports each cause of failures once.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use seedbed::existing_tests::suite::TEST;
use seedbed::scenario::Diagnostic;
use seedbed::system::{TestCounts, Witness, refuse, time_out_setup, with_evidence};
use seedbed::time;
use serde::{Deserialize, Serialize};

use super::execution::{Executed, Incomplete, TIMEOUT, WHOLE_SUITE, execute};
use super::junit::Test;
use super::status::Status;
use super::suite;
use super::traffic::{self, Known, Traffic};
use crate::servers::config::params::Params;
use crate::servers::config::suite::Suite;
use crate::violations::report_failed_test;

/// The results of the suite without faults.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Usual {
    tests: Vec<String>,
    pub duration: Duration,
    /// The names of the requests, each with the statuses that it gets.
    statuses: BTreeSet<(String, Status)>,
}

/// A test that has not passed, or an execution without a result.
#[derive(Clone)]
pub(super) struct Failed {
    part: Part,
    pub message: String,
}

/// The part of the suite that has failed.
#[derive(Clone)]
enum Part {
    /// The test with this name.
    Test(String),
    /// The execution as a whole, with the `kind` of its [`Incomplete`].
    Suite { kind: &'static str },
}

/// A service that no longer serves.
pub(super) struct Outage {
    pub role: String,
    pub symptom: String,
}

/// Executes the suite in the setup, and records its traffic. Unless it passes, the run fails.
pub(super) async fn require_pass(params: &Rc<Params>, args: &[String]) -> Option<Usual> {
    let suite = suite(params);
    let began = time::now();
    traffic::record(params, Known::default());
    let tests = match execute(params, args, None).await {
        Ok(tests) => tests,
        Err(incomplete) => {
            report_incomplete(incomplete);
            return None;
        }
    };

    let lacks_tolerant = suite.tolerant.is_some() && !tests.iter().any(|test| suite.is_tolerant(&test.name));
    if lacks_tolerant && *args == suite.during_faults {
        let error = Diagnostic::error("`tolerant` matches none of the tests that run during the faults");
        let help = format!("they have names such as `{}`", tests[0].name);
        refuse(error.key("roles.client.tests.tolerant").help(help));
        return None;
    }

    report_without_faults(&failed_among(&tests));
    let statuses = traffic::with(|traffic| traffic.indices().map(|index| name_and_status(traffic, index)).collect());
    Some(Usual { tests: tests.into_iter().map(|test| test.name).collect(), duration: began.elapsed(), statuses })
}

/// Reports an execution without faults that has no result.
fn report_incomplete(Incomplete { kind, why }: Incomplete) {
    let error = |title| Diagnostic::error(title).key("roles.client.tests").help(why.clone());
    if kind != TIMEOUT && traffic::with(|traffic| traffic.requests.is_empty()) {
        // No server was involved, so another seed would fare no better.
        refuse(error("the test suite does not start"));
    } else {
        time_out_setup(error("the test suite does not pass, even without faults"));
    }
}

fn name_and_status(traffic: &Traffic, request: usize) -> (String, Status) {
    (traffic.name(request), traffic.status(request))
}

pub(super) fn failed_among(tests: &[Test]) -> Vec<Failed> {
    let mut failed = Vec::new();
    for test in tests {
        if let Some(message) = &test.failure {
            failed.push(Failed::new(Part::Test(test.name.clone()), message.clone()));
        }
    }
    failed
}

impl Usual {
    /// Executes the same tests again without faults, and adds the statuses that they then get. Returns a failure if the
    /// suite trips over the data that it has left.
    pub(super) async fn repeat(&mut self, params: &Rc<Params>) -> Option<Failed> {
        traffic::record(params, Known::default());
        let result = execute(params, &suite(params).during_faults, Some(self.time_limit(suite(params)))).await;
        traffic::with(|traffic| self.statuses.extend(traffic.indices().map(|index| name_and_status(traffic, index))));
        self.failures(suite(params), result).into_iter().next()
    }

    /// The time limit of a further execution. It allows for a late reply, and for the recovery from it.
    pub(super) fn time_limit(&self, suite: &Suite) -> Duration {
        2 * self.duration + 4 * suite.recovery.duration()
    }

    /// Notes that these tests run. If one of them is skipped after a fault, that counts as its failure.
    pub(super) fn note_evidence(&self) {
        with_evidence(|evidence| {
            evidence.given.extend(self.tests.iter().cloned().map(Witness::Test));
            evidence.given.insert(self.as_witness());
        });
    }

    /// The witness of a failure whose test is unknown.
    pub(super) fn as_witness(&self) -> Witness {
        Witness::Tests(TestCounts { run: self.tests.len() as u64, skipped: 0 })
    }

    /// Returns the failures of an execution. A test that usually runs and is now missing counts as failed.
    pub(super) fn failures(&self, suite: &Suite, result: Executed) -> Vec<Failed> {
        let tests = match result {
            Ok(tests) => tests,
            Err(Incomplete { kind, why }) => return vec![Failed::new(Part::Suite { kind }, why)],
        };
        let mut failed = failed_among(&tests);
        let mut missing = self.missing_from(&tests);
        let mut message = "it passes without faults, but was skipped or is missing".to_owned();
        // A runner may stop at its first failure. That failure may be excused, and must not hide a tolerant test then.
        if let Some(first) = failed.first() {
            missing.retain(|name| suite.is_tolerant(name));
            message = format!("it has no result after the failure of {}; let the runner go on", first.name());
        }
        failed.extend(missing.into_iter().map(|name| Failed::new(Part::Test(name.clone()), message.clone())));
        failed
    }

    /// The usual tests that an execution lacks. Each of several tests with one name needs a result of its own.
    fn missing_from(&self, tests: &[Test]) -> Vec<&String> {
        let mut others = Vec::from_iter(tests.iter().map(|test| &test.name));
        let mut missing = Vec::new();
        for name in &self.tests {
            match others.iter().position(|other| *other == name) {
                Some(index) => _ = others.remove(index),
                None => missing.push(name),
            }
        }

        // A name may contain a random parameter, so another test can stand in for a missing one. A further result of a
        // failed test cannot, since it comes from a rerun.
        let has_failed = |name: &String| tests.iter().any(|test| test.name == *name && test.failure.is_some());
        others.retain(|name| !(self.tests.contains(name) && has_failed(name)));
        if others.len() >= missing.len() { Vec::new() } else { missing }
    }

    /// Whether some request with the same name gets the same status without faults.
    pub(super) fn has_status_of(&self, traffic: &Traffic, request: usize) -> bool {
        self.statuses.contains(&name_and_status(traffic, request))
    }

    /// Whether one of the recorded requests has got a refusal or an error that it does not get without faults.
    pub(super) fn has_failed_request(&self) -> bool {
        traffic::with(|traffic| {
            traffic.indices().any(|index| !traffic.status(index).is_success() && !self.has_status_of(traffic, index))
        })
    }

    /// The first of the recorded requests from an index on that has got an unusual error.
    pub(super) fn outage(&self, params: &Params, from: usize) -> Option<Outage> {
        traffic::with(|traffic| {
            let request = traffic.errors(from).find(|request| !self.has_status_of(traffic, *request))?;
            let role = params.nodes()[traffic.server(request).index()].role.clone();
            Some(Outage { role, symptom: format!("`{}` gets {}", traffic.name(request), traffic.status(request)) })
        })
    }
}

impl Failed {
    fn new(part: Part, message: String) -> Failed {
        Failed { part, message }
    }

    pub(super) fn name(&self) -> &str {
        match &self.part {
            Part::Test(name) => name,
            Part::Suite { .. } => WHOLE_SUITE,
        }
    }

    /// Attributes the failure of the run to this test.
    pub(super) fn note_as_witness(&self) {
        if let Part::Test(name) = &self.part {
            with_evidence(|evidence| evidence.of_failure.insert(Witness::Test(name.clone())));
        }
    }

    pub(super) fn is_tolerant(&self, suite: &Suite) -> bool {
        match &self.part {
            Part::Test(name) => suite.is_tolerant(name),
            // The tolerant tests have not passed then.
            Part::Suite { .. } => suite.tolerant.is_some(),
        }
    }
}

impl Outage {
    /// Reports one bug for all the tests that have noticed it.
    pub(super) fn report(&self, moment: &str, failures: &[Failed]) {
        let Outage { role, symptom } = self;
        failures[0].note_as_witness();
        let message = &failures[0].message;
        let text = format!("{role} does not recover {moment}: {symptom}\n  {} failed: {message}", names(failures));
        report_failed_test(&format!("no-recovery:{role}"), message, text);
    }
}

/// Names at least one failure, as in `a`, `a and b` or `a and 4 more tests`.
pub(super) fn names(failures: &[Failed]) -> String {
    match failures {
        [first, second] => format!("{} and {}", first.name(), second.name()),
        [first, _, ..] => format!("{} and {} more tests", first.name(), failures.len() - 1),
        _ => failures[0].name().to_owned(),
    }
}

/// Reports one bug for each different message.
pub(super) fn report(failures: &[Failed], moment: &str) {
    report_as(failures, moment, "");
}

pub(super) fn report_without_faults(failures: &[Failed]) {
    report_as(failures, "without any fault", ":without-faults");
}

/// `moment` completes the sentence "the test failed", and `suffix` ends the signature.
fn report_as(failures: &[Failed], moment: &str, suffix: &str) {
    let mut seen = BTreeSet::new();
    for failure @ Failed { part, message } in failures {
        let is_new = seen.insert(message);
        if !is_new {
            continue;
        }

        failure.note_as_witness();
        let about = match part {
            Part::Test(name) => format!("{TEST}{name}{suffix}"),
            Part::Suite { kind } => format!("suite:{kind}{suffix}"),
        };
        let alike = Vec::from_iter(failures.iter().filter(|other| other.message == *message).cloned());
        let text = format!("{} failed {moment}: {message}", names(&alike));
        report_failed_test(&about, message, text);
    }
}
