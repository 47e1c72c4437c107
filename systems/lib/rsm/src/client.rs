//! The client: it remembers the leader, has a session, and retries until a deadline.

use std::ops::ControlFlow;
use std::time::Duration;

use kit::retry::{Backoff, Pause, Route, retry};
use sim::time::Instant;
use sim::{Addr, GroupId, OpError, buggify, planted, rpc, sometimes, time};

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
    /// The longest pause between two attempts.
    pub pause: Duration,
    /// The client opens a new session if it has not used its session for this long. To be shorter than
    /// [`Limits::idle`](super::Limits::idle).
    pub session: Duration,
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
    route: Route,
    session: Option<Session>,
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
        let (backoff, route) = (Backoff::new(timeouts.attempt, servers.len()), Route::from_any(servers));
        Client { group, timeouts, backoff, route, session: None, monitor, state: std::marker::PhantomData }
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
            self.session = None;
        }
        if buggify!("rsm.needless-session") {
            self.session = None;
        }
        if self.session.is_none() {
            self.session = self.open(deadline).await.map(|id| Session { id, number: 0, used: time::now() });
        }
        let Some(session) = &mut self.session else { return self.end(Err(OpError::Failed)) };
        session.number += 1;
        notes::begun(self.group, session.id, session.number);
        let request = Request::Execute { session: session.id, number: session.number, command };
        let mut request = service::Request::Client(request);
        // From now on a delayed duplicate of the request may be executed, whatever the servers reply to another one.
        let result = retry(deadline, self.pause(), async || {
            match self.attempt(self.route.next(), &request, deadline).await {
                Some(Reply::Done(Outcome::Executed(reply))) => {
                    if let Some(session) = &mut self.session {
                        session.used = time::now();
                    }
                    return ControlFlow::Break(Ok(reply));
                }
                Some(Reply::Done(Outcome::Expired | Outcome::Superseded)) => {
                    self.session = None;
                    return ControlFlow::Break(Err(OpError::Unknown));
                }
                Some(Reply::TooLarge) => return ControlFlow::Break(Err(OpError::Failed)),
                Some(Reply::Elsewhere(leader)) => self.redirect(leader),
                Some(_) | None => {
                    self.route.anywhere();
                    if let service::Request::Client(Request::Execute { number, .. }) = &mut request
                        && planted!("rsm.client-counts-attempts")
                    {
                        *number += 1;
                        if let Some(session) = &mut self.session {
                            session.number += 1;
                        }
                    }
                }
            }
            ControlFlow::Continue(())
        });
        let result = result.await.unwrap_or(Err(OpError::Unknown));
        self.end(result)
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
        let request = service::Request::Client(Request::Command(command));
        let result = retry(deadline, self.pause(), async || {
            match self.attempt(self.route.next(), &request, deadline).await {
                Some(Reply::Done(Outcome::Executed(reply))) => return ControlFlow::Break(Ok(reply)),
                Some(Reply::TooLarge) => return ControlFlow::Break(Err(OpError::Failed)),
                Some(Reply::Elsewhere(leader)) => self.redirect(leader),
                Some(_) | None => self.route.anywhere(),
            }
            ControlFlow::Continue(())
        });
        let result = result.await.unwrap_or(Err(OpError::Unknown));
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
        self.monitor.begins(deadline);
        let request = service::Request::Client(Request::Query(query));
        let answer = self.ask_leader(&request, deadline, answer_of).await;
        self.end(answer.ok_or(OpError::Failed))
    }

    /// Sends a query to any server (a follower read). The answer is as fresh as the leader's. With
    /// [`Reads::Log`](super::Reads::Log) only the leader answers.
    ///
    /// # Errors
    ///
    /// As [`Client::query`].
    pub async fn query_anywhere(&mut self, query: S::Query, deadline: Instant) -> Result<S::Answer, OpError> {
        self.monitor.begins(deadline);
        let request = service::Request::Client(Request::Query(query));
        let answer =
            retry(deadline, self.pause(), async || match self.attempt(self.route.any(), &request, deadline).await {
                Some(Reply::Done(Outcome::Answered(answer))) => ControlFlow::Break(Some(answer)),
                Some(Reply::TooLarge) => ControlFlow::Break(None),
                _ => ControlFlow::Continue(()),
            });
        let answer = answer.await.flatten();
        self.end(answer.ok_or(OpError::Failed))
    }

    async fn open(&mut self, deadline: Instant) -> Option<u64> {
        let id_of = |outcome| match outcome {
            Outcome::Opened(id) => Some(id),
            _ => None,
        };
        self.ask_leader(&service::Request::Client(Request::Open), deadline, id_of).await
    }

    /// Sends a request to the leader until the outcome is the expected one.
    async fn ask_leader<T>(
        &mut self,
        request: &service::Request<S>,
        deadline: Instant,
        expected: impl Fn(Outcome<S>) -> Option<T>,
    ) -> Option<T> {
        let answer = retry(deadline, self.pause(), async || {
            match self.attempt(self.route.next(), request, deadline).await {
                Some(Reply::Done(outcome)) => match expected(outcome) {
                    Some(answer) => return ControlFlow::Break(Some(answer)),
                    None => self.route.anywhere(),
                },
                Some(Reply::TooLarge) => return ControlFlow::Break(None),
                Some(Reply::Elsewhere(leader)) => self.redirect(leader),
                _ => self.route.anywhere(),
            }
            ControlFlow::Continue(())
        });
        answer.await.flatten()
    }

    async fn attempt(&mut self, server: Addr, request: &service::Request<S>, deadline: Instant) -> Option<Reply<S>> {
        let is_command = matches!(request, service::Request::Client(Request::Execute { .. } | Request::Command(_)));
        if is_command && buggify!("rsm.request-sent-twice") {
            let _ = rpc::send::<Service<S>>(server, request);
        }
        if let service::Request::Client(request) = request {
            self.monitor.sends(server, RequestKind::of(request));
        }
        let reply = self.backoff.call::<Service<S>>(server, request, deadline).await;
        self.backoff.record(matches!(reply, Some(Reply::Done(_) | Reply::TooLarge)));
        self.monitor.receives(match &reply {
            Some(Reply::Done(outcome)) => Response::Done(OutcomeKind::of(outcome)),
            Some(Reply::TooLarge) => Response::TooLarge,
            Some(_) => Response::Other,
            None => Response::Nothing,
        });
        sometimes!(reply.is_none(), "rsm: a request has no reply");
        reply
    }

    fn end<T>(&self, result: Result<T, OpError>) -> Result<T, OpError> {
        self.monitor.ends(result.as_ref().err().copied());
        result
    }

    fn redirect(&mut self, leader: Option<u64>) {
        self.route.redirect(leader.filter(|_| !buggify!("rsm.leader-hint-ignored")));
    }

    fn pause(&self) -> Pause {
        let longer = if buggify!("rsm.long-pause") { 10 } else { 1 };
        Pause::UpTo(longer * self.timeouts.pause)
    }
}

fn answer_of<S: StateMachine>(outcome: Outcome<S>) -> Option<S::Answer> {
    match outcome {
        Outcome::Answered(answer) => Some(answer),
        _ => None,
    }
}
