//! The service of a replica for clients and operators, and the loop that runs it.

use std::marker::PhantomData;
use std::pin::pin;

use raft::driver::{Raft, StartError};
use raft::membership::{NewMembers, Overview};
use raft::{Id, Index, events};
use seedbed::event::note_of;
use seedbed::rpc::{Incoming, Server};
use seedbed::{NodeId, buggify, observe, select, task, time};
use serde::{Deserialize, Serialize};
use storage::StorageError;

use crate::notes::Queried;
use crate::replica::{Replica, SubmitError};
use crate::session::Outcome;
use crate::{Options, StateMachine, monitor, session};

/// The service of a replicated state machine.
pub struct Service<S>(PhantomData<S>);

impl<S: StateMachine> seedbed::rpc::Service for Service<S> {
    type Request = Request<S>;
    type Reply = Reply<S>;
}

/// A request to a server.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub enum Request<S: StateMachine> {
    /// A request of a client.
    Client(session::Request<S>),
    /// A request of an operator.
    Admin(Admin),
}

/// A request of an operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Admin {
    /// Transfer leadership to this server.
    Transfer(u64),
    /// Change the membership.
    Members {
        /// The voters.
        voters: Vec<u64>,
        /// The learners.
        learners: Vec<u64>,
    },
    /// Report the last applied entry and the members.
    Status,
    /// Take the next step of a [replacement](crate::replacement). The reply is [`Reply::Status`] once it is complete.
    Replace {
        /// The node of the server that is replaced.
        old: NodeId,
        /// The server that takes its place.
        new: Id,
    },
}

/// The reply to a request.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub enum Reply<S: StateMachine> {
    /// The outcome.
    Done(Outcome<S>),
    /// The request is not executed: this server is not the leader. Names the leader's node, if it is known.
    Elsewhere(Option<u64>),
    /// The request is not executed, and no server would take it: it is too large.
    TooLarge,
    /// The outcome is unknown.
    Unknown,
    /// A transfer or a change of the membership has begun.
    Begun,
    /// The progress of the replica.
    Status {
        /// The last applied entry.
        applied: Index,
        /// The members and the leader.
        raft: Overview,
    },
    /// The server has lost persistent state that others rely on, and does not take part any more.
    Gone,
}

/// Runs a server. After a failure of its disk the replica is started again, and `started` is called with each new
/// replica. If the disk has lost persistent state that others rely on, the server must never take part again: it
/// answers every request with [`Reply::Gone`].
pub async fn run<S: StateMachine>(options: Options, initial: S, port: u16, started: impl Fn(&Replica<S>)) {
    let mut server = Server::<Service<S>>::bind(port).expect("the port is free");
    serve_until_lost(options, initial, &mut server, started).await;
    loop {
        server.recv().await.responder.send(&Reply::Gone);
    }
}

/// As [`run`], but returns once the server has found that it has lost persistent state.
pub async fn run_until_lost<S: StateMachine>(options: Options, initial: S, port: u16) {
    let mut server = Server::<Service<S>>::bind(port).expect("the port is free");
    serve_until_lost(options, initial, &mut server, |_| ()).await;
}

async fn serve_until_lost<S: StateMachine>(
    options: Options,
    initial: S,
    server: &mut Server<Service<S>>,
    started: impl Fn(&Replica<S>),
) {
    let start = async || match Replica::start(options.clone(), initial.clone()).await {
        Ok(replica) => {
            started(&replica);
            let error = serve(&replica, server).await;
            replica.close();
            Err(error)
        }
        Err(StartError::Storage(error)) => Err(error),
        Err(StartError::DataLoss { first, last }) => Ok((first, last)),
    };
    let (first, last) = storage::restart(start).await;
    observe!(group: options.raft.group, events::LogLost { first, last });
}

/// Serves requests until the disk fails, and returns its error.
async fn serve<S: StateMachine>(replica: &Replica<S>, server: &mut Server<Service<S>>) -> StorageError {
    let mut failed = pin!(replica.raft().failed());
    loop {
        select! {
            error = &mut failed => return error,
            incoming = server.recv() => {
                task::spawn(answer(replica.clone(), incoming));
            }
        }
    }
}

async fn answer<S: StateMachine>(replica: Replica<S>, incoming: Incoming<Service<S>>) {
    let Incoming { request, responder, .. } = incoming;
    let raft = replica.raft();
    let result = match request {
        Request::Client(session::Request::Query(query)) => {
            let arrived = time::now();
            note_of(raft.group(), Queried::Arrived(arrived));
            let answer = monitor::query(&replica, query).await.map(Outcome::Answered);
            answer.inspect(|_| note_of(raft.group(), Queried::Answered(arrived, replica.applied())))
        }
        Request::Client(request) => monitor::submit(&replica, request).await,
        Request::Admin(Admin::Transfer(to)) => {
            return responder.send(&begun(raft, raft.transfer_leadership(Id(to))));
        }
        Request::Admin(Admin::Members { voters, learners }) => {
            let target = NewMembers::of(&voters, &learners);
            return responder.send(&begun(raft, raft.change_membership(&target).is_ok()));
        }
        Request::Admin(Admin::Status) => return responder.send(&status(&replica)),
        Request::Admin(Admin::Replace { old, new }) => return responder.send(&replace(&replica, old, new)),
    };
    // Has the same effect as a lost reply.
    if buggify!("rsm.reply-dropped") {
        return;
    }
    responder.send(&match result {
        Ok(outcome) => Reply::Done(outcome),
        Err(SubmitError::NotLeader { leader }) => elsewhere(leader),
        Err(SubmitError::Overwritten) => Reply::Elsewhere(None),
        Err(SubmitError::TooLarge) => Reply::TooLarge,
        Err(SubmitError::Unknown) => Reply::Unknown,
    });
}

fn begun<S: StateMachine>(raft: &Raft, begun: bool) -> Reply<S> {
    if begun { Reply::Begun } else { elsewhere(raft.leader()) }
}

fn elsewhere<S: StateMachine>(leader: Option<Id>) -> Reply<S> {
    Reply::Elsewhere(leader.map(|id| id.node().index() as u64))
}

fn status<S: StateMachine>(replica: &Replica<S>) -> Reply<S> {
    Reply::Status { applied: replica.applied(), raft: replica.raft().overview() }
}

/// The leader derives the step from its own membership, so concurrent replacements cannot undo each other.
fn replace<S: StateMachine>(replica: &Replica<S>, old: NodeId, new: Id) -> Reply<S> {
    let raft = replica.raft();
    if raft.leads().is_none() {
        return elsewhere(raft.leader());
    }
    let Overview { membership, is_committed, .. } = raft.overview();
    if membership.is_joint() || !is_committed {
        return Reply::Begun;
    }
    let Some(target) = membership.step_to_replace(old, new) else { return status(replica) };
    // Raft refuses the step until the new server has caught up, and the operator asks again.
    _ = raft.change_membership(&target);
    Reply::Begun
}
