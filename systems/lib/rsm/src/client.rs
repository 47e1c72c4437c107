//! The client: it remembers the leader, has a session, and retries until a deadline.

use std::ops::ControlFlow;
use std::time::Duration;

use kit::retry::{Backoff, Pause, Route};
use seedbed::time::Instant;
use seedbed::{Addr, GroupId, OpError, buggify, planted, rand, reachable, rpc, sometimes, time};

use crate::monitor::{ClientMonitor, Response};
use crate::notes::{OutcomeKind, RequestKind};
use crate::service::{Reply, Service};
use crate::session::{Outcome, Request};
use crate::{PORT, StateMachine, notes, service};

/// The timeouts of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// The initial timeout of an attempt, after which the client tries another server: see [`Backoff`].
    pub attempt: Duration,
    /// The longest pause between two attempts, and the first limit of the backoff after expired sessions.
    pub pause: Duration,
    /// The client opens a new session if it has not used its session for this long. To be shorter than
    /// [`Limits::idle`](super::Limits::idle).
    pub session: Duration,
}

/// The most times that the pause before a new session doubles.
const DOUBLINGS: u32 = 10;

/// The server that a request is meant for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Recipient {
    Leader,
    AnyServer,
}

impl Default for Timeouts {
    fn default() -> Self {
        Timeouts {
            attempt: Duration::from_millis(500),
            pause: Duration::from_millis(20),
            session: Duration::from_secs(20),
        }
    }
}

/// A client of one group of replicas, which performs one operation at a time.
pub struct Client<S: StateMachine> {
    group: GroupId,
    timeouts: Timeouts,
    backoff: Backoff,
    /// The addresses of the servers, and the leader as far as the client knows.
    pub(crate) route: Route,
    session: Option<Session>,
    /// The number of sessions that have expired since a command of a session was last executed.
    expired: u32,
    monitor: ClientMonitor,
    state: std::marker::PhantomData<S>,
}

struct Session {
    id: u64,
    /// The number of the last command.
    number: u64,
    used: Instant,
}

impl<S: StateMachine> Client<S> {
    /// A client of the replicas of that group, which answer clients at [`PORT`](super::PORT).
    pub fn new(group: GroupId, timeouts: Timeouts) -> Self {
        Client::at(group, group.addrs(PORT), timeouts)
    }

    /// As [`Client::new`], for replicas that answer clients at other addresses.
    pub fn at(group: GroupId, servers: Vec<Addr>, timeouts: Timeouts) -> Self {
        let monitor = ClientMonitor::new(timeouts, servers.len());
        let backoff = Backoff::new(timeouts.attempt, servers.len());
        let route = Route::from_any(servers).ejecting(timeouts.attempt);
        Client { group, timeouts, backoff, route, session: None, expired: 0, monitor, state: std::marker::PhantomData }
    }

    /// After a request without a reply, the client looks for the leader at the following server: see
    /// [`Route::round_robin`].
    pub fn round_robin(self) -> Self {
        Client { route: self.route.round_robin(), ..self }
    }

    /// Executes a command exactly once.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] if the command was not executed and never will be: there was no session before the deadline,
    /// or the command is too large. [`OpError::Unknown`] if the command may have been executed, or may be executed
    /// later.
    pub async fn execute(&mut self, command: S::Command, deadline: Instant) -> Result<S::Reply, OpError> {
        self.monitor.begins(deadline);
        if self.session.as_ref().is_some_and(|session| time::now() > session.used + self.timeouts.session) {
            reachable!("rsm: a client abandons its idle session");
            self.session = None;
        }
        if buggify!("rsm.needless-session") {
            self.session = None;
        }
        if self.session.is_none() {
            self.back_off(deadline).await;
            let opened = self.request(Request::Open, Recipient::Leader, deadline).await;
            if let Ok(Outcome::Opened(id)) = opened {
                self.session = Some(Session { id, number: 0, used: time::now() });
            }
        }
        let Some(session) = &mut self.session else { return self.end(Err(OpError::Failed)) };
        session.number += 1;
        notes::begun(self.group, session.id, session.number);
        let request = Request::Execute { session: session.id, number: session.number, command };
        let outcome = self.request(request, Recipient::Leader, deadline).await;
        match outcome {
            Ok(Outcome::Expired) => self.expired = self.expired.saturating_add(1),
            Ok(Outcome::Executed(_)) => self.expired = 0,
            _ => {}
        }
        self.end(outcome.and_then(reply_of))
    }

    /// Pauses before a new session if several have expired in a row, with exponential backoff and jitter.
    ///
    /// In a full table, each new session evicts another one. Clients that reopen theirs at once can therefore evict
    /// each other's sessions before the first command, forever. A single expiry is normal, and causes no pause.
    async fn back_off(&self, deadline: Instant) {
        let Some(doublings) = self.expired.checked_sub(2) else { return };
        reachable!("rsm: a client backs off because its sessions keep expiring");
        // The other half of the time is for the requests.
        let half = deadline.saturating_duration_since(time::now()) / 2;
        let most = self.timeouts.pause.saturating_mul(1 << doublings.min(DOUBLINGS)).min(half);
        time::sleep(rand::duration(Duration::ZERO, most)).await;
    }

    /// Executes a command without a session, at least once. The request may be executed again later, so the state
    /// machine must detect duplicates.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] if the command is too large, so it was not executed. [`OpError::Unknown`] after the
    /// deadline.
    pub async fn command(&mut self, command: S::Command, deadline: Instant) -> Result<S::Reply, OpError> {
        self.monitor.begins(deadline);
        let result = self.request(Request::Command(command), Recipient::Leader, deadline).await.and_then(reply_of);
        self.end(result)
    }

    /// Sends a command without a session once, to the server that it takes for the leader. The command may be lost.
    pub fn send(&self, command: S::Command) {
        let _ = rpc::send::<Service<S>>(self.route.next(), &service::Request::Client(Request::Command(command)));
    }

    /// Sends a query to the leader.
    ///
    /// # Errors
    ///
    /// [`OpError::Failed`] after the deadline, or if the query is too large for the log.
    pub async fn query(&mut self, query: S::Query, deadline: Instant) -> Result<S::Answer, OpError> {
        self.answer(query, Recipient::Leader, deadline).await
    }

    /// Sends a query to any server (a follower read). The answer is as fresh as the leader's. With
    /// [`Reads::Log`](super::Reads::Log) only the leader answers. If the server is late or refuses, the query goes to
    /// further ones: see [`Attempt::hedge`](kit::retry::Attempt::hedge).
    ///
    /// # Errors
    ///
    /// As [`Client::query`].
    pub async fn query_anywhere(&mut self, query: S::Query, deadline: Instant) -> Result<S::Answer, OpError> {
        self.answer(query, Recipient::AnyServer, deadline).await
    }

    /// The timeout of the next request: see [`Backoff`].
    pub fn timeout(&self) -> Duration {
        self.backoff.timeout()
    }

    async fn answer(&mut self, query: S::Query, to: Recipient, deadline: Instant) -> Result<S::Answer, OpError> {
        self.monitor.begins(deadline);
        let result = match self.request(Request::Query(query), to, deadline).await {
            Ok(Outcome::Answered(answer)) => Ok(answer),
            _ => Err(OpError::Failed),
        };
        self.end(result)
    }

    /// Sends a request to the leader, or to any server, until it has an outcome.
    ///
    /// At the deadline the outcome is unknown, also if all servers refused: a delayed duplicate may still be executed.
    async fn request(&mut self, request: Request<S>, to: Recipient, deadline: Instant) -> Result<Outcome<S>, OpError> {
        let Client { backoff, route, session, monitor, timeouts, .. } = self;
        let pause = Pause::UpTo(timeouts.pause * if buggify!("rsm.long-pause") { 10 } else { 1 });
        let mut kind = RequestKind::of(&request);
        let mut request = service::Request::Client(request);
        let result = backoff.retry(deadline, pause, async |attempt| {
            let server = if to == Recipient::AnyServer { route.any() } else { route.next() };
            if matches!(kind, RequestKind::Execute { .. } | RequestKind::Command) && buggify!("rsm.request-sent-twice")
            {
                let _ = rpc::send::<Service<S>>(server, &request);
            }
            monitor.sends(server, kind);
            let is_answer = |reply: &Reply<S>| matches!(reply, Reply::Done(_) | Reply::TooLarge);
            let reply = match to {
                Recipient::Leader => attempt.call::<Service<S>>(server, &request).await,
                Recipient::AnyServer => attempt.hedge::<Service<S>>(route, server, &request, is_answer).await,
            };
            monitor.receives(response_of(reply.as_ref()));
            sometimes!(reply.is_none(), "rsm: a request has no reply");
            match reply {
                Some(Reply::Done(outcome)) => {
                    match (&outcome, kind, session.as_mut()) {
                        (Outcome::Expired | Outcome::Superseded, ..) => *session = None,
                        (_, RequestKind::Execute { .. }, Some(session)) => session.used = time::now(),
                        _ => {}
                    }
                    return ControlFlow::Break(Ok(outcome));
                }
                Some(Reply::TooLarge) => return ControlFlow::Break(Err(OpError::Failed)),
                _ if to == Recipient::AnyServer => {}
                Some(Reply::Elsewhere(leader)) => {
                    route.redirect(leader.filter(|_| !buggify!("rsm.leader-hint-ignored")))
                }
                _ => {
                    match reply {
                        Some(_) => route.anywhere(),
                        None => route.fail_over(),
                    }
                    if let (service::Request::Client(Request::Execute { number, .. }), Some(session)) =
                        (&mut request, session.as_mut())
                        && planted!("rsm.client-counts-attempts")
                    {
                        session.number += 1;
                        *number = session.number;
                        kind = RequestKind::Execute { session: session.id, number: session.number };
                    }
                }
            }
            ControlFlow::Continue(())
        });
        result.await.unwrap_or(Err(OpError::Unknown))
    }

    fn end<T>(&self, result: Result<T, OpError>) -> Result<T, OpError> {
        self.monitor.ends(result.as_ref().err().copied());
        result
    }
}

/// The reply to a command. If its session has ended, the command may have been executed earlier.
fn reply_of<S: StateMachine>(outcome: Outcome<S>) -> Result<S::Reply, OpError> {
    match outcome {
        Outcome::Executed(reply) => Ok(reply),
        _ => Err(OpError::Unknown),
    }
}

fn response_of<S: StateMachine>(reply: Option<&Reply<S>>) -> Response {
    match reply {
        Some(Reply::Done(outcome)) => Response::Done(OutcomeKind::of(outcome)),
        Some(Reply::TooLarge) => Response::TooLarge,
        Some(_) => Response::Other,
        None => Response::Nothing,
    }
}
