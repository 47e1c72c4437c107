//! The baseline: an execution of the suite without faults. It determines the points at which faults are tried, and the
//! *usual* results with which each attempt is compared.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use seedbed::NodeId;
use seedbed::attempt::{Attempt, Nodes, Points, RunOver, SuiteRequest};
use seedbed::scenario::Diagnostic;
use seedbed::system::{Witness, refuse, with_evidence};
use serde::{Deserialize, Serialize};

use super::effects::{Dump, DumpError};
use super::execution::{Executed, execute};
use super::experiment::{client, on_client};
use super::points::{self, Point};
use super::status::Status;
use super::traffic::{self, Known, Traffic};
use super::verdict::{self, Usual};
use super::{outgoing, reads, suite};
use crate::programs::config::params::Params;

/// How long the jobs of the last request may take after the suite has ended.
const LAST_JOBS: Duration = Duration::from_secs(4);

/// How long the idle application is watched after that. The calls that it makes in this time are periodic polls.
const IDLE: Duration = Duration::from_secs(6);

#[derive(Serialize, Deserialize)]
pub(super) struct Baseline {
    pub usual: Usual,
    pub requests: Vec<UsualRequest>,
    pub points: Vec<Point>,
    /// Whether any request is for the application.
    pub reaches_application: bool,
    /// Whether any request has made a service call another.
    pub has_calls: bool,
    /// Whether a server has a dump, or the suite causes outgoing calls.
    pub has_effects: bool,
    /// Whether the suite is known to pass again on the data that it has left.
    pub is_repeatable: bool,
    /// The servers that call others.
    pub relays: BTreeSet<NodeId>,
    known: Known,
    /// The names of the tests that have passed, if the plugin for pytest has reported them.
    pub tests: Vec<String>,
}

/// A request of the suite in the baseline.
#[derive(Serialize, Deserialize)]
pub(super) struct UsualRequest {
    pub identity: SuiteRequest,
    pub status: Status,
    /// Whether another request is in progress at the same time.
    pub is_concurrent: bool,
    /// Whether the suite sends an equal request later.
    pub is_repeated: bool,
    pub is_write: bool,
    /// The index of the last of the [reads] that follow it.
    pub last_read: Option<usize>,
}

impl Baseline {
    /// Executes the suite, and derives the points from its traffic.
    pub(super) fn take(run: &Attempt<'_, '_>, params: &Rc<Params>) -> Result<Baseline, RunOver> {
        let shared = params.clone();
        let execution = async move { verdict::require_pass(&shared, &suite(&shared).during_faults).await };
        let passed = on_client(run, params, execution)?;
        let Some(usual) = passed else { return Err(RunOver) };

        // Keep recording after the suite has ended, to tell its background jobs from periodic polls.
        let idle_from = Duration::from_nanos(run.now_ns()) + LAST_JOBS;
        run.run_until(LAST_JOBS + IDLE, &|| false)?;

        let nodes = run.nodes();
        let mut baseline = traffic::with(|traffic| Baseline::from_traffic(traffic, params, usual, &nodes, idle_from));

        // An attempt only warns of a dump that fails, so a dump that never works must be reported here.
        let dump = on_client(run, params, Dump::default().with_servers(params.clone()))?;
        if let Err(DumpError { role, why }) = dump {
            let error = Diagnostic::error("the dump has failed, even without faults").key(format!("roles.{role}.dump"));
            on_client(run, params, async move { refuse(error.help(why)) })?;
        }

        // An attempt may repeat the suite to see that the application has recovered. An application in the process of
        // the suite would then be a new one.
        if baseline.points.iter().any(|point| point.key.caller != client(params)) {
            let shared = params.clone();
            let mut usual = baseline.usual.clone();
            let repetition = async move { (usual.repeat(&shared).await.is_none(), usual) };
            (baseline.is_repeatable, baseline.usual) = on_client(run, params, repetition)?;
        }
        Ok(baseline)
    }

    fn from_traffic(traffic: &Traffic, params: &Params, usual: Usual, nodes: &Nodes, idle_from: Duration) -> Baseline {
        let idle = traffic.messages.iter().filter(|message| message.at >= idle_from);
        let polls = BTreeSet::from_iter(idle.map(|message| message.key.clone()));
        let mut relays = BTreeSet::new();
        let mut has_calls = false;
        for message in traffic.messages.iter().filter(|message| !polls.contains(&message.key)) {
            relays.insert(message.key.caller);
            has_calls = true;
        }
        // The process of the suite may hold both the application and the stubs of the services that it calls.
        relays.remove(&client(params));

        let has_outgoing_calls = outgoing::dump(&traffic.calls, params, &relays).tables().next().is_some();
        let fingerprints = Vec::from_iter(traffic.indices().map(|index| traffic.fingerprint(index)));
        let passed = traffic.ended_tests.iter().filter(|test| test.failure.is_none());
        Baseline {
            usual,
            requests: traffic.indices().map(|index| UsualRequest::new(traffic, index, &fingerprints)).collect(),
            points: points::list(traffic, suite(params), nodes, &polls),
            reaches_application: traffic.indices().any(|index| is_for_application(traffic, index, nodes)),
            has_calls,
            has_effects: has_outgoing_calls || params.replicas().next().is_some(),
            is_repeatable: false,
            relays,
            known: Known { polls, calls_of_suite: traffic.calls_of_suite() },
            tests: passed.map(|test| test.name.clone()).collect(),
        }
    }

    /// Whether a request causes calls for which it does not wait.
    pub(super) fn has_job(&self, request: usize) -> bool {
        let is_of_job = |point: &Point| point.is_background && !self.known.polls.contains(&point.key);
        self.points.iter().any(|point| point.request == request && is_of_job(point))
    }

    /// Begins a new recording of the traffic, and returns the task that executes the suite.
    pub(super) fn execute_again(&self, params: &Rc<Params>) -> impl Future<Output = Executed> + use<> {
        let params = params.clone();
        let limit = self.usual.time_limit(suite(&params));
        traffic::record(&params, self.known.clone());
        async move { execute(&params, &suite(&params).during_faults, Some(limit)).await }
    }

    /// Notes the tests that run, and attributes any failure to that of the disturbed request. Other tests may make
    /// requests with the same name, which need not show the same bug.
    pub(super) fn note_evidence(&self, disturbed: &UsualRequest) {
        self.usual.note_evidence();
        let test = disturbed.identity.test.clone().filter(|test| self.tests.contains(test));
        with_evidence(|evidence| {
            evidence.given.extend(self.tests.iter().cloned().map(Witness::Test));
            evidence.of_failure.insert(test.map_or_else(|| self.usual.as_witness(), Witness::Test));
        });
    }

    /// The points for the report of the run that tries one of them.
    pub(super) fn summary(&self, tried: usize) -> Points {
        // The report lists only the requests that have points, and each point refers to its position in that list.
        let with_points: BTreeSet<usize> = self.points.iter().map(|point| point.request).collect();
        let with_points = Vec::from_iter(with_points);
        let position = |point: &Point| with_points.partition_point(|request| *request < point.request);
        Points {
            tried,
            is_unjudged: false,
            second_tier: self.points.iter().filter(|point| !point.is_in_first_tier).count(),
            request_of: self.points.iter().map(position).collect(),
            requests: with_points.iter().map(|request| self.requests[*request].identity.clone()).collect(),
            tests: self.tests.clone(),
        }
    }
}

impl UsualRequest {
    fn new(traffic: &Traffic, index: usize, fingerprints: &[u64]) -> UsualRequest {
        let request = &traffic.requests[index];
        let next = traffic.requests.get(index + 1);
        UsualRequest {
            identity: SuiteRequest { name: traffic.name(index), test: request.test.clone() },
            status: traffic.status(index),
            is_concurrent: request.overlaps || next.is_some_and(|next| next.overlaps),
            is_repeated: fingerprints[index + 1..].contains(&fingerprints[index]),
            is_write: traffic.is_write(index),
            last_read: reads::after(traffic, index).pop(),
        }
    }

    /// Whether a status is the usual one. An error or an unknown status never is.
    pub(super) fn has_status(&self, status: &Status) -> bool {
        matches!(status, Status::Answer(_) | Status::Refusal(_)) && *status == self.status
    }
}

/// Whether a request goes to the application.
fn is_for_application(traffic: &Traffic, request: usize, nodes: &Nodes) -> bool {
    match traffic.call_of(request) {
        Some(call) if !call.is_loopback() => nodes.application.contains(&call.callee.node),
        // The application runs in the process of the suite.
        _ => true,
    }
}
