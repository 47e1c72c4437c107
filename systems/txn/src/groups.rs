//! The groups of servers: their names and ports, and the clients of each.

use std::cell::RefCell;
use std::ops::ControlFlow;
use std::rc::Rc;
use std::time::Duration;

use kit::retry::{Backoff, Pause, Route};
use seedbed::collections::Map;
use seedbed::time::Instant;
use seedbed::{GroupId, buggify, group, planted, rand, time};

use crate::messages::{Coordination, Reply, Request};
use crate::participant::Participant;
use crate::{Params, ShardId};

/// The role of the coordinator's servers, and their group.
pub const COORDINATOR: &str = "coordinator";
/// The role of the servers of all participants. Their groups are `participant-1`, and so on.
pub const PARTICIPANT: &str = "participant";
/// The port at which the coordinator's leader answers.
pub const COORDINATION: u16 = 3;

/// The nodes of a participant.
///
/// # Panics
///
/// If the cluster does not have it.
pub fn participant(number: ShardId) -> GroupId {
    group::lookup(&format!("{PARTICIPANT}-{number}")).expect("the system has the participant")
}

/// A client of a participant.
pub fn participant_client(params: &Params, number: ShardId) -> rsm::Client<Participant> {
    rsm::Client::new(participant(number), participant_timeouts(params))
}

/// A client of a participant retries several times within the timeout of a vote.
fn participant_timeouts(params: &Params) -> rsm::Timeouts {
    let timeouts = params.timeouts();
    let attempt = timeouts.attempt.min(params.vote() / 4).max(Duration::from_millis(5));
    rsm::Timeouts { attempt, ..timeouts }
}

/// A server's clients of the participants. They remember each leader from one transaction to the next, as the range
/// cache of CockroachDB does.
pub struct Participants {
    timeouts: rsm::Timeouts,
    pools: RefCell<Map<ShardId, Rc<rsm::Clients<Participant>>>>,
}

impl Participants {
    /// Clients that know no leader yet.
    pub fn new(params: &Params) -> Participants {
        Participants { timeouts: participant_timeouts(params), pools: RefCell::default() }
    }

    /// The clients of one participant.
    pub fn clients(&self, number: ShardId) -> Rc<rsm::Clients<Participant>> {
        let new = || Rc::new(rsm::Clients::new(participant(number), self.timeouts));
        if planted!("txn.leaders-forgotten") {
            return new();
        }
        self.pools.borrow_mut().entry(number).or_insert_with(new).clone()
    }
}

/// A failpoint that spreads a broadcast over time, so that a crash can hit in the middle of it.
pub async fn between_requests() {
    if buggify!("txn.requests-apart") {
        time::sleep(rand::duration(Duration::ZERO, Duration::from_millis(50))).await;
    }
}

/// A client of the coordinator.
#[derive(Clone, Debug)]
pub struct Coordinators {
    route: Route,
    backoff: Backoff,
}

impl Coordinators {
    /// A client that does not know the leader.
    pub fn new(params: &Params) -> Coordinators {
        let servers = group::lookup(COORDINATOR).expect("the system has a coordinator").addrs(COORDINATION);
        let backoff = Backoff::new(params.attempt_timeout.duration(), servers.len());
        Coordinators { route: Route::new(servers).ejecting(backoff.timeout()), backoff }
    }

    /// Sends a request until the leader answers. None after the deadline. The request may arrive several times.
    pub async fn ask(&mut self, request: &Request, deadline: Instant) -> Option<Reply> {
        let pause = Pause::UpTo(Duration::from_millis(20));
        let reply = self.backoff.retry(deadline, pause, async |attempt| {
            match attempt.call::<Coordination>(self.route.next(), request).await {
                Some(Reply::NotLeader(leader)) => self.route.redirect(leader),
                Some(reply) => return ControlFlow::Break(Ok::<_, ()>(reply)),
                None => self.route.fail_over(),
            }
            ControlFlow::Continue(())
        });
        reply.await?.ok()
    }
}
