//! The baseline: an execution of the suite without faults. It determines the points at which faults are tried, and the
//! *usual* results with which each attempt is compared.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use check::sort;
use seedbed::NodeId;
use seedbed::attempt::{Attempt, Nodes, Points, RunOver, SuiteRequest};
use seedbed::scenario::Diagnostic;
use seedbed::system::{Witness, refuse, with_evidence};
use serde::{Deserialize, Serialize};

use super::content::Response;
use super::effects::{Dump, DumpError};
use super::execution::{Executed, execute};
use super::experiment::{client, on_client};
use super::points::{self, FaultPoint};
use super::race::{Pairs, RacePoint};
use super::status::Status;
use super::traffic::{self, Known, Traffic};
use super::verdict::{self, Usual};
use super::{JOB_DELAY, outgoing, reads, suite};
use crate::servers::config::params::Params;

/// How long the idle application is watched after its last jobs. The calls that it makes then are periodic polls.
const IDLE: Duration = Duration::from_secs(6);

#[derive(Serialize, Deserialize)]
pub(super) struct Baseline {
    pub usual: Usual,
    pub requests: Vec<UsualRequest>,
    /// In the order in which the seeds try them.
    pub points: Vec<Point>,
    pub pairs: Pairs,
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
    /// The names of the tests that have passed, if the pytest plugin has reported them.
    pub tests: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) enum Point {
    Fault(FaultPoint),
    Race(RacePoint),
}

/// What a point disturbs: the request with an index, or a pair that begins with it. The points with one target share
/// their control experiments.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Target {
    pub request: usize,
    pub pair: Option<usize>,
}

/// A request of the suite in the baseline.
#[derive(Serialize, Deserialize)]
pub(super) struct UsualRequest {
    pub identity: SuiteRequest,
    pub status: Status,
    /// Whether it is an HTTP request that succeeds, and is a write or gets a redirect.
    pub is_compared_by_content: bool,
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
        let idle_from = Duration::from_nanos(run.now_ns()) + JOB_DELAY;
        run.run_until(JOB_DELAY + IDLE, &|| false)?;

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
        if baseline.faults().any(|point| point.key.caller != client(params)) {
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

        let has_effects = has_outgoing_calls || params.replicas().next().is_some();
        let (pairs, races) =
            if has_effects { Pairs::list(traffic, suite(params), nodes, &polls) } else { Default::default() };
        let faults = points::list(traffic, suite(params), nodes, &polls);
        let mut points = Vec::from_iter(faults.into_iter().map(Point::Fault).chain(races.into_iter().map(Point::Race)));
        sort::by_key(&mut points, |point| !point.is_in_first_tier());
        Baseline {
            usual,
            requests: traffic.indices().map(|index| UsualRequest::new(traffic, index, &fingerprints)).collect(),
            points,
            pairs,
            reaches_application: traffic.indices().any(|index| traffic.is_for_application(index, nodes)),
            has_calls,
            has_effects,
            is_repeatable: false,
            relays,
            known: Known { polls, calls_of_suite: traffic.calls_of_suite() },
            tests: passed.map(|test| test.name.clone()).collect(),
        }
    }

    fn faults(&self) -> impl Iterator<Item = &FaultPoint> {
        self.points.iter().filter_map(|point| if let Point::Fault(fault) = point { Some(fault) } else { None })
    }

    pub(super) fn target(&self, point: &Point) -> Target {
        match point {
            Point::Fault(fault) => Target { request: fault.request, pair: None },
            Point::Race(race) => Target { request: self.pairs.all[race.pair].request, pair: Some(race.pair) },
        }
    }

    /// The targets of all points, in the order in which the suite reaches them.
    fn targets(&self) -> Vec<Target> {
        Vec::from_iter(BTreeSet::from_iter(self.points.iter().map(|point| self.target(point))))
    }

    /// For each point, the position of its target among them.
    pub(super) fn positions(&self) -> Vec<usize> {
        let targets = self.targets();
        self.points.iter().map(|point| targets.partition_point(|target| *target < self.target(point))).collect()
    }

    /// Whether a request causes calls for which it does not wait.
    pub(super) fn has_job(&self, request: usize) -> bool {
        let is_of_job = |point: &FaultPoint| point.is_background && !self.known.polls.contains(&point.key);
        self.faults().any(|point| point.request == request && is_of_job(point))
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
        let identity = |target: Target| match target.pair {
            Some(pair) => self.pairs.all[pair].identity.clone(),
            None => self.requests[target.request].identity.clone(),
        };
        Points {
            tried,
            is_unjudged: false,
            second_tier: self.points.iter().filter(|point| !point.is_in_first_tier()).count(),
            request_of: self.positions(),
            requests: self.targets().into_iter().map(identity).collect(),
            tests: self.tests.clone(),
            unsendable_pairs: self.pairs.unsendable.iter().cloned().collect(),
            race: None,
        }
    }
}

impl Point {
    fn is_in_first_tier(&self) -> bool {
        match self {
            Point::Fault(fault) => fault.is_in_first_tier,
            Point::Race(race) => race.is_in_first_tier(),
        }
    }
}

impl UsualRequest {
    fn new(traffic: &Traffic, index: usize, fingerprints: &[u64]) -> UsualRequest {
        let request = &traffic.requests[index];
        let Response { status, content } = traffic.response(index);
        let is_http = traffic.call_of(index).is_none_or(|call| call.decoded.is_http());
        let may_have_content = traffic.is_write(index) || !content.is_empty();
        UsualRequest {
            identity: SuiteRequest { name: traffic.name(index), test: request.test.clone() },
            is_compared_by_content: is_http && status.is_success() && may_have_content && !traffic.is_concurrent(index),
            status,
            is_concurrent: traffic.is_concurrent(index),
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
