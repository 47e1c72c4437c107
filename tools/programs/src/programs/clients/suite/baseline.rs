//! The execution without faults, from which the points follow.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use seedbed::attempt::{Attempt, Points, SuiteRequest};
use seedbed::scenario::Diagnostic;
use seedbed::system::refuse;
use serde::{Deserialize, Serialize};

use super::effects::{self, DumpError};
use super::experiment::on_client;
use super::points::{self, Point};
use super::protocols::Status;
use super::verdict::{self, Usual};
use super::{suite, traffic};
use crate::programs::config::params::Params;

/// How long the jobs of the last request may take after the suite has ended, and how long polls are watched then.
const LAST_JOBS: Duration = Duration::from_secs(4);
const IDLE: Duration = Duration::from_secs(6);

#[derive(Serialize, Deserialize)]
pub(super) struct Baseline {
    pub usual: Usual,
    pub requests: Vec<UsualRequest>,
    pub points: Vec<Point>,
    /// Whether any request is for the application, or has made it call another service.
    pub reaches_application: bool,
    /// The marked tests that have passed.
    pub tests: Vec<String>,
}

#[derive(Serialize, Deserialize)]
pub(super) struct UsualRequest {
    pub identity: SuiteRequest,
    pub status: Status,
    /// Whether another request is in progress at the same time.
    pub is_concurrent: bool,
}

impl Baseline {
    /// Executes the suite. Returns `None` if the run has failed.
    pub(super) fn take(run: &Attempt<'_, '_>, params: &Rc<Params>) -> Option<Baseline> {
        let shared = params.clone();
        let usual =
            on_client(
                run,
                params,
                async move { verdict::require_pass(&shared, &suite(&shared).during_faults).await },
            )??;
        let idle_from = Duration::from_nanos(run.now_ns()) + LAST_JOBS;
        run.run_until(LAST_JOBS + IDLE, &|| false)?;

        let nodes = run.nodes();
        let baseline = traffic::with(|traffic| {
            let all = 0..traffic.requests.len();
            let is_application = |node| nodes.application.is_empty() || nodes.application.contains(&node);
            let is_for_application =
                |request| traffic.call_of(request).is_none_or(|call| is_application(call.callee.node));
            let polls = points::polls(traffic, idle_from);
            let has_calls = traffic.messages.iter().any(|message| !polls.contains(&message.key));
            let usual_request = |index: usize| UsualRequest {
                identity: SuiteRequest { name: traffic.name(index), test: traffic.requests[index].test.clone() },
                status: traffic.status(index),
                is_concurrent: traffic.requests[index..].iter().take(2).any(|request| request.overlaps),
            };
            Baseline {
                usual,
                reaches_application: has_calls || all.clone().any(is_for_application),
                requests: all.map(usual_request).collect(),
                points: points::list(traffic, &nodes, &polls),
                tests: traffic
                    .ended_tests
                    .iter()
                    .filter(|test| test.failure.is_none())
                    .map(|test| test.name.clone())
                    .collect(),
            }
        });

        if let Err(DumpError { role, why }) = on_client(run, params, effects::dump(params.clone()))? {
            let error = Diagnostic::error("the dump has failed, even without faults").key(format!("roles.{role}.dump"));
            on_client(run, params, async move { refuse(error.help(why)) })?;
        }
        Some(baseline)
    }

    /// The points for the report of the run that tries one of them.
    pub(super) fn summary(&self, tried: usize) -> Points {
        let with_points = Vec::from_iter(BTreeSet::from_iter(self.points.iter().map(|point| point.request)));
        Points {
            tried,
            request_of: self.points.iter().map(|point| with_points.partition_point(|it| *it < point.request)).collect(),
            requests: with_points.iter().map(|request| self.requests[*request].identity.clone()).collect(),
            tests: self.tests.clone(),
        }
    }
}
