//! The baseline: an execution of the suite without faults. It determines the points at which faults are tried, and the
//! *usual* results with which each attempt is compared.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use seedbed::attempt::{Attempt, Nodes, Points, RunOver, SuiteRequest};
use seedbed::scenario::Diagnostic;
use seedbed::system::{Witness, refuse, with_evidence};
use serde::{Deserialize, Serialize};

use super::effects::{self, DumpError};
use super::execution::{Executed, execute};
use super::experiment::{client, on_client};
use super::points::{self, Point};
use super::status::Status;
use super::suite;
use super::traffic::{self, Traffic};
use super::verdict::{self, Usual};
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
    /// Whether any request is for the application, or has made it call another service.
    pub reaches_application: bool,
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
        let baseline = traffic::with(|traffic| Baseline::from_traffic(traffic, usual, &nodes, idle_from));

        // An attempt only warns of a dump that fails, so a dump that never works must be reported here.
        let dump = on_client(run, params, effects::dump(params.clone()))?;
        if let Err(DumpError { role, why }) = dump {
            let error = Diagnostic::error("the dump has failed, even without faults").key(format!("roles.{role}.dump"));
            on_client(run, params, async move { refuse(error.help(why)) })?;
        }
        Ok(baseline)
    }

    fn from_traffic(traffic: &Traffic, usual: Usual, nodes: &Nodes, idle_from: Duration) -> Baseline {
        let polls = points::polls(traffic, idle_from);
        let has_calls = traffic.messages.iter().any(|message| !polls.contains(&message.key));
        let reaches_application = has_calls || traffic.indices().any(|index| is_for_application(traffic, index, nodes));
        let passed = traffic.ended_tests.iter().filter(|test| test.failure.is_none());
        Baseline {
            usual,
            requests: traffic.indices().map(|index| UsualRequest::new(traffic, index)).collect(),
            points: points::list(traffic, nodes, &polls),
            reaches_application,
            tests: passed.map(|test| test.name.clone()).collect(),
        }
    }

    /// Begins a new recording of the traffic, and returns the task that executes the suite. Its time limit allows for a
    /// late reply, and for the recovery from it.
    pub(super) fn execute_again(&self, params: &Rc<Params>) -> impl Future<Output = Executed> + use<> {
        let params = params.clone();
        let limit: Duration = 2 * self.usual.duration + 4 * suite(&params).recovery.duration();
        traffic::record(client(&params));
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
            request_of: self.points.iter().map(position).collect(),
            requests: with_points.iter().map(|request| self.requests[*request].identity.clone()).collect(),
            tests: self.tests.clone(),
        }
    }
}

impl UsualRequest {
    fn new(traffic: &Traffic, index: usize) -> UsualRequest {
        let request = &traffic.requests[index];
        let next = traffic.requests.get(index + 1);
        UsualRequest {
            identity: SuiteRequest { name: traffic.name(index), test: request.test.clone() },
            status: traffic.status(index),
            is_concurrent: request.overlaps || next.is_some_and(|next| next.overlaps),
        }
    }
}

/// Whether a request goes to the application. If the scenario does not say which nodes form it, any request does.
fn is_for_application(traffic: &Traffic, request: usize, nodes: &Nodes) -> bool {
    match traffic.call_of(request) {
        Some(call) => nodes.application.is_empty() || nodes.application.contains(&call.callee.node),
        // The application runs in the process of the suite.
        None => true,
    }
}
