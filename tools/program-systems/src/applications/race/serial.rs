//! The control experiments for a pair: neither request, each of them alone, and both serial orders.
//!
//! All are lookaheads, and do not depend on the hold. So the attempts of one pair share them through a snapshot.

use std::collections::BTreeSet;
use std::time::Duration;

use seedbed::attempt::{Attempt, RunOver};
use seedbed::{Addr, NodeId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::driver::Driver;
use super::pairs::{Pair, Rival};
use super::replies::Replies;
use super::rule::Outcome;
use super::writes::{self, Write};
use crate::applications::content::Response;
use crate::applications::effects::{self, Baselines, Difference, Dump, DumpError, Expectation};
use crate::applications::experiment::{Experiment, client};
use crate::applications::resend::Recorded;
use crate::applications::status::Status;
use crate::applications::wait::{self, Pace, Wait};
use crate::applications::{suite, traffic};
use crate::servers::config::params::Params;

/// A serial order is repeated this much later, so that even a time in whole seconds differs.
const CLOCK_SHIFT: Duration = Duration::from_millis(1100);

/// With other draws, a job may have to wait this much longer for its worker.
const WORKER_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// What an interleaving of a pair is compared with.
pub(in super::super) struct Serial {
    pub(super) requests: Vec<Recorded>,
    /// What each request does alone.
    pub(super) work: Vec<Work>,
    pub(super) outcomes: Vec<Outcome>,
    pub(super) replies: Replies,
    pub(super) expectation: Expectation,
    pub(super) pace: Pace,
    pub(super) expects_job: bool,
}

/// The result of sending none, one or both requests of a pair serially.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Execution {
    /// The requests in the order in which they were sent, by their positions in the pair.
    pub responses: Vec<(usize, Response)>,
    dump: Dump,
}

impl Execution {
    fn order(&self) -> Vec<usize> {
        self.responses.iter().map(|(request, _)| *request).collect()
    }

    fn into_outcome(self, replies: &Replies) -> Outcome {
        let statuses = self.responses.iter().map(|(request, response)| (*request, replies.status(*request, response)));
        Outcome { statuses: statuses.collect(), dump: self.dump }
    }
}

/// The calls that a request causes.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Work {
    pub writes: Vec<Write>,
    pub callers: BTreeSet<NodeId>,
    /// The time from the request to the last of these calls.
    pub duration: Duration,
    /// Whether that call comes after the reply.
    outlasts_reply: bool,
}

/// Why a pair is not interleaved.
#[derive(Serialize, Deserialize)]
pub(in super::super) enum Untried {
    /// One of the requests changes nothing on this data, or lacks the write of the point.
    NoEffect,
    /// The clause says what has prevented a verdict.
    Because(String),
}

impl From<DumpError> for Untried {
    fn from(error: DumpError) -> Untried {
        Untried::Because(format!("a dump of {} failed", error.role))
    }
}

impl From<RunOver> for Untried {
    fn from(_: RunOver) -> Untried {
        Untried::Because("a service fails even in a serial order".to_owned())
    }
}

impl Serial {
    /// Makes the experiments. The suite has just begun the earlier request of the pair.
    pub(in super::super) fn measure(
        run: &mut Attempt<'_, '_>,
        experiment: &Experiment<'_>,
        pair: &Pair,
    ) -> Result<Serial, Untried> {
        let requests = in_fork(run, |run| record_requests(run, experiment, pair))?;
        let mut driver = Driver {
            experiment,
            pair,
            requests: &requests,
            pace: Pace::Skipping,
            expects_job: pair.has_job,
            gap: Duration::ZERO,
        };
        let exempt = &suite(experiment.params).exempt;
        let forwards = Vec::from_iter(0..requests.len());

        let (mut outcomes, mut work) = driver.each_alone(run)?;
        if !driver.expects_job && work.iter().any(|work| work.outlasts_reply) {
            driver.expects_job = true;
            (outcomes, work) = driver.each_alone(run)?;
        }
        driver.gap = driver.gap_after(&work);
        let (mut usual, mut later) = in_fork(run, |run| driver.in_order_and_later(run, &forwards))?;
        // Pauses change how much periodic work gets done. If there is any, all dumps are taken without pauses.
        let [at_first, at_last] = [&usual.dump, &later].map(|dump| dump.clone().without_expiring());
        if !effects::changed_tables(&at_first, &at_last, exempt).is_empty() {
            driver.pace = Pace::Steady;
            (outcomes, work) = driver.each_alone(run)?;
            (usual, later) = in_fork(run, |run| driver.in_order_and_later(run, &forwards))?;
        }

        let baselines = Baselines { before: outcomes[0].dump.clone(), usual: usual.dump.clone(), second: None, later };
        if pair.rival != Rival::OwnJob {
            outcomes.push(usual);
        }
        if let Rival::Neighbour(_) = pair.rival {
            outcomes.push(in_fork(run, |run| driver.in_order(run, &[1, 0], Duration::ZERO))?);
        }
        let mut responses = outcomes.iter().flat_map(|outcome| &outcome.responses);
        if let Some((request, Response { status, .. })) = responses.find(|(_, response)| response.status.is_error()) {
            let name = &requests[*request].name;
            return Err(Untried::Because(format!("`{name}` gets {status} even in a serial order")));
        }

        let mut expectation = Expectation::new(baselines, exempt);
        expectation.compare_references(outcomes.iter().map(|outcome| &outcome.dump));
        let mut replies = Replies::default();
        for outcome in outcomes.iter().filter(|outcome| outcome.responses.len() == requests.len()) {
            let order = outcome.order();
            let repeated = in_fork(run, |run| driver.with_other_draws(run, &order))?;
            expectation.learn_chance(&outcome.dump, &repeated.dump);

            // The outcome without a request precedes those of each request alone.
            let [first, both] = [&outcomes[1 + order[0]], outcome].map(|it| it.dump.clone().without_expiring());
            let has_second_effect = !effects::changed_tables(&first, &both, exempt).is_empty();
            replies.learn([outcome, &repeated], has_second_effect, pair.rival == Rival::Copy);
        }
        let outcomes = outcomes.into_iter().map(|outcome| outcome.into_outcome(&replies)).collect();
        let Driver { pace, expects_job, .. } = driver;
        Ok(Serial { pace, expects_job, requests, work, outcomes, replies, expectation })
    }

    /// How the data after an interleaving differs from that of one of the outcomes, apart from what merged jobs explain.
    pub(super) fn differences(&self, serial: &Dump, found: &Dump) -> Vec<Difference> {
        let mut differences = self.expectation.differences_from_serial(serial, found);
        // Even with a sequential client, both jobs may run after both requests. Each then reports the final state, as
        // it does when its request comes second.
        let dump = |order: &[usize]| self.outcomes.iter().find(|it| it.order() == order).map(|it| &it.dump);
        if self.expects_job
            && let Some(forwards) = dump(&[0]).zip(dump(&[0, 1]))
        {
            let backwards = dump(&[1]).zip(dump(&[1, 0])).unwrap_or(forwards);
            let excused = self.expectation.tables_as_if_both_were_second([forwards, backwards], found);
            differences.retain(|difference| !excused.contains(&difference.table));
            // A queue may also merge two jobs that are waiting at the same time.
            differences.retain(|difference| !difference.lacks_only_some_calls());
        }
        differences
    }
}

/// No test has sent these requests in this order, so the application may even crash. That ends only the fork.
fn in_fork<T: Serialize + DeserializeOwned>(
    run: &mut Attempt<'_, '_>,
    work: impl Fn(&Attempt<'_, '_>) -> Result<T, Untried>,
) -> Result<T, Untried> {
    run.look_ahead(|run| Some(work(run)))?
}

/// Lets the suite send the requests of a pair. Those of the baseline would not do, since the suite may have chosen
/// other names there.
fn record_requests(run: &Attempt<'_, '_>, experiment: &Experiment<'_>, pair: &Pair) -> Result<Vec<Recorded>, Untried> {
    let record = |index: usize| {
        experiment.run_suite_until(run, &|traffic| traffic.requests.len() > index && !traffic.is_open(index))?;
        let recorded = traffic::with(|traffic| traffic.requests.get(index).and_then(|_| Recorded::of(traffic, index)));
        let usual = recorded.filter(|request| request.name == experiment.baseline.requests[index].identity.name);
        usual.ok_or_else(|| Untried::Because("the suite has not repeated the requests of its baseline".to_owned()))
    };
    let first = record(pair.request)?;
    let mut second = match pair.rival {
        Rival::OwnJob => return Ok(vec![first]),
        Rival::Copy => first.clone(),
        Rival::Neighbour(index) => record(index)?,
    };

    if second.server.node == first.server.node {
        if first.server.node == client(experiment.params) {
            // Supertest opens another port for each request, and only that of the first one is open now.
            second.server = first.server;
        } else if run.nodes().application.contains(&first.server.node) {
            second.server = other_instance(experiment.params, second.server);
        }
    }
    Ok(vec![first, second])
}

/// The same port on another node of the same role, if there is one.
fn other_instance(params: &Params, server: Addr) -> Addr {
    let role = &params.nodes()[server.node.index()].role;
    let other = params.nodes().iter().find(|node| node.role == *role && node.id != server.node);
    other.map_or(server, |node| node.id.port(server.port))
}

impl Driver<'_> {
    /// The outcome without any request, followed by that of each request alone.
    fn each_alone(&self, run: &mut Attempt<'_, '_>) -> Result<(Vec<Execution>, Vec<Work>), Untried> {
        let exempt = &suite(self.experiment.params).exempt;
        let mut outcomes = vec![in_fork(run, |run| self.in_order(run, &[], Duration::ZERO))?];
        let mut works = Vec::new();
        let different_requests = if self.pair.rival == Rival::Copy { 1 } else { self.requests.len() };
        for request in 0..different_requests {
            let (outcome, work) = in_fork(run, |run| self.alone(run, request))?;
            let (_, Response { status, .. }) = &outcome.responses[0];
            let name = &self.requests[request].name;
            if request == 0 && !self.experiment.usual().has_status(status) {
                return Err(Untried::Because(format!("`{name}` gets {status} on another connection")));
            }
            // Many applications answer with a server error if the request needs a row that the other one creates.
            let has_effect = !effects::changed_tables(&outcomes[0].dump, &outcome.dump, exempt).is_empty();
            if !has_effect || work.writes.is_empty() || matches!(status, Status::Refusal(_)) {
                return Err(Untried::NoEffect);
            }
            if !status.is_success() {
                return Err(Untried::Because(format!("`{name}` gets {status} when it comes first")));
            }
            outcomes.push(outcome);
            works.push(work);
        }

        if self.pair.rival == Rival::Copy {
            let mut of_copy = outcomes[1].clone();
            of_copy.responses[0].0 = 1;
            outcomes.push(of_copy);
            works.push(works[0].clone());
        }
        Ok((outcomes, works))
    }

    /// A pause in which the jobs of either request end. It is no longer than that, since a correct application may
    /// treat two requests differently if they are far apart, as when it sends at most one mail in ten seconds.
    fn gap_after(&self, work: &[Work]) -> Duration {
        let longest = work.iter().map(|work| work.duration).max().unwrap_or_default();
        let limit = if self.expects_job { self.experiment.recovery() } else { Duration::ZERO };
        limit.min(2 * longest + WORKER_POLL_INTERVAL)
    }

    fn alone(&self, run: &Attempt<'_, '_>, request: usize) -> Result<(Execution, Work), Untried> {
        self.take_over(run)?;
        let began = wait::now(run);
        let first_message = traffic::with(|traffic| traffic.messages.len());
        let responses = self.send_in_order(run, &[request])?;
        let replied = wait::now(run);
        let outcome = Execution { responses, dump: self.settle_and_dump(run)?? };

        let work = traffic::with(|traffic| {
            let polls = &traffic.known.polls;
            let messages = traffic.messages[first_message..].iter();
            let messages = Vec::from_iter(messages.filter(|message| writes::is_work(traffic, message, polls)));
            Work {
                writes: writes::among(traffic, &messages, suite(self.experiment.params)),
                callers: messages.iter().map(|message| message.key.caller).collect(),
                duration: messages.last().map_or(Duration::ZERO, |message| message.at - began),
                outlasts_reply: messages.last().is_some_and(|message| message.at > replied),
            }
        });
        Ok((outcome, work))
    }

    /// Sends some of the requests one after the other, beginning after a delay.
    fn in_order(&self, run: &Attempt<'_, '_>, order: &[usize], delay: Duration) -> Result<Execution, Untried> {
        self.take_over(run)?;
        self.wait(run, delay)?;
        let responses = self.send_in_order(run, order)?;
        Ok(Execution { responses, dump: self.settle_and_dump(run)?? })
    }

    fn send_in_order(&self, run: &Attempt<'_, '_>, order: &[usize]) -> Result<Vec<(usize, Response)>, Untried> {
        let mut responses = Vec::new();
        for &request in order {
            if !responses.is_empty() {
                self.wait(run, self.gap)?;
            }
            let pending = self.send(run, request);
            responses.push((request, self.await_response(run, &pending)?));
        }
        if self.has_suite_gone_on() {
            return Err(Untried::Because("its test times out meanwhile".to_owned()));
        }
        Ok(responses)
    }

    fn with_other_draws(&self, run: &Attempt<'_, '_>, order: &[usize]) -> Result<Execution, Untried> {
        run.reseed_shared();
        let delay = if self.is_in_process() { Duration::ZERO } else { CLOCK_SHIFT };
        self.in_order(run, order, delay)
    }

    /// A serial order, followed by a later dump that shows what changes by itself.
    fn in_order_and_later(&self, run: &Attempt<'_, '_>, order: &[usize]) -> Result<(Execution, Dump), Untried> {
        let outcome = self.in_order(run, order, Duration::ZERO)?;
        // A job that sleeps many times advances by only one sleep in each pause. This wait would reveal that.
        let pace = if self.has_job() { Pace::Steady } else { self.pace };
        Wait::new(run, pace).until(run, wait::now(run) + self.experiment.recovery())?;
        Ok((outcome, self.experiment.dump_with_expiring(run)??))
    }
}
