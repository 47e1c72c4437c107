//! The server of the system `raft`: a replicated log to which clients append commands.
//!
//! The state machine counts and hashes the applied commands, so equal histories have equal states. Snapshots are padded
//! to a size from the scenario, so that a transfer has many chunks.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use bytes::Bytes;
use raft::driver::{Applies, Apply, Options, Raft, StartError};
use raft::leader::ProposeError;
use raft::membership::{Membership, NewMembers, Overview};
use raft::notes::Settled;
use raft::waiting::{Decided, Waiting};
use raft::{Id, Index, Term, events};
use seedbed::rpc::{Incoming, Responder, Server, Service};
use seedbed::sync::Notify;
use seedbed::{always, buggify, group, node, observe, planted, select, sometimes, task};
use serde::{Deserialize, Serialize};
use storage::StorageError;

use crate::Params;
use crate::events::Acked;

/// The role of the servers, and their group.
pub const GROUP: &str = "server";

/// The port for messages of Raft, and the port for clients.
pub const PORTS: [u16; 2] = [1, 2];

/// A request of a client or an operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Append a command.
    Append(Bytes),
    /// Return the last applied index, by ReadIndex or a lease.
    Read,
    /// Return the last applied index, by an entry of the log.
    ReadByLog,
    /// Transfer leadership to this server.
    Transfer(u64),
    /// Change the membership: voters and learners.
    Members(Vec<u64>, Vec<u64>),
    /// Return the last applied entry and the members.
    Status,
}

/// The reply to a request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The command is committed and applied at this index.
    Appended(Index),
    /// All entries up to this index are applied here.
    Read(Index),
    /// The transfer or the change of the membership has begun.
    Accepted,
    /// The request is not executed. Names the leader, if it is known.
    Refused(Option<u64>),
    /// The outcome is unknown.
    Unknown,
    /// All entries up to this index are applied here, and these are the members and the leader.
    Status(Index, Overview),
    /// The server has lost its persistent state, and does not take part any more.
    Gone,
}

/// The service.
pub struct LogService;

impl Service for LogService {
    type Request = Request;
    type Reply = Reply;
}

/// The state machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct State {
    count: u64,
    hash: u64,
}

/// The rest of a snapshot. Its period is a prime, so that a chunk in the wrong place shows.
fn padding(bytes: usize) -> Vec<u8> {
    let mut padding = Vec::from_iter(0..251).repeat(bytes.div_ceil(251));
    padding.truncate(bytes);
    padding
}

/// A request that waits for an entry.
struct Call {
    /// The hash of the command; `None` for a read.
    command: Option<u64>,
    index: Index,
    term: Term,
    responder: Responder<LogService>,
}

impl Call {
    fn reply(self, reply: Reply) {
        if reply != Reply::Unknown {
            let is_applied = !matches!(reply, Reply::Refused(_));
            seedbed::event::note(Settled { index: self.index, term: self.term, is_applied });
        }
        self.responder.send(&reply);
    }
}

struct Host {
    raft: Raft,
    state: RefCell<State>,
    applied: Cell<Index>,
    waiting: RefCell<Waiting<Call>>,
    /// The last entry of the newest snapshot, including one that is being written.
    compacting: Cell<Index>,
    progress: Notify,
    params: Rc<Params>,
}

/// Runs a server.
pub async fn boot(params: Rc<Params>) {
    let nodes = group::home().nodes();
    let voters = nodes[..params.servers].iter().map(|node| Id(node.index() as u64));
    let options = Options {
        id: Id(node::this().index() as u64),
        group: group::home(),
        config: params.raft.clone(),
        dir: "raft".to_owned(),
        port: PORTS[0],
        members: Membership::of(voters),
    };
    let mut server = Server::<LogService>::bind(PORTS[1]).expect("the port is free");
    let start = async || match Raft::start(options.clone()).await {
        Ok((raft, applies)) => Err(serve(raft, applies, &mut server, params.clone()).await),
        Err(StartError::Storage(error)) => Err(error),
        Err(StartError::DataLoss { first, last }) => Ok((first, last)),
    };
    let (first, last) = storage::restart(start).await;
    observe!(events::LogLost { first, last });
    // The server must not vote again, and no quorum may rely on it. Only a new server can take its place.
    loop {
        server.recv().await.responder.send(&Reply::Gone);
    }
}

/// Serves requests until the disk fails, and returns its error.
async fn serve(raft: Raft, mut applies: Applies, server: &mut Server<LogService>, params: Rc<Params>) -> StorageError {
    let host = Rc::new(Host {
        raft,
        state: RefCell::default(),
        applied: Cell::new(0),
        waiting: RefCell::default(),
        compacting: Cell::new(0),
        progress: Notify::new(),
        params,
    });
    while host.raft.stopped().is_none() {
        select! {
            apply = applies.recv() => match apply {
                Some(apply) => {
                    if let Err(error) = host.apply(apply).await {
                        host.raft.fail(error);
                    }
                }
                None => break,
            },
            incoming = server.recv() => host.clone().answer(incoming),
            _ = host.raft.failed() => {}
        }
    }
    host.raft.close();
    host.progress.notify_waiters();
    host.raft.failed().await
}

impl Host {
    async fn apply(self: &Rc<Self>, apply: Apply) -> Result<(), StorageError> {
        let (index, term) = match apply {
            Apply::Snapshot { index, mut state, .. } => {
                if planted!("raft.snapshot-state-ignored") {
                    state = None;
                }
                let loaded = match state {
                    None => State::default(),
                    Some(mut snapshot) => {
                        let state = snapshot.get().await?;
                        let rest = snapshot.read_up_to(self.params.snapshot_bytes + 1).await?;
                        always!(
                            rest == padding(self.params.snapshot_bytes),
                            "raft.snapshots-arrive-whole",
                            index,
                            "the snapshot up to entry {index} has other bytes than were written"
                        );
                        state
                    }
                };
                self.state.replace(loaded);
                (index, None)
            }
            Apply::Command { index, term, command } => {
                let mut state = self.state.borrow_mut();
                state.count += 1;
                state.hash = kit::hash::with_seed(state.hash, &command);
                (index, Some(term))
            }
            Apply::Noop { index, term } => (index, Some(term)),
        };
        always!(
            index > self.applied.get() || index == 0,
            "raft.applied-in-order",
            index,
            "applies entry {index} after entry {}",
            self.applied.get()
        );
        self.applied.set(index);
        let State { count, hash } = *self.state.borrow();
        observe!(events::State { index, count, hash });
        self.progress.notify_waiters();
        match term {
            Some(term) => self.complete(index, term),
            None => self.skipped(index),
        }
        self.waiting.borrow().check_decided(index);
        let every = self.params.snapshot_every;
        let under_way = self.compacting.get() > self.raft.snapshot_index();
        if term.is_some() && every > 0 && index.is_multiple_of(every) && !under_way {
            let mut last = index;
            if planted!("raft.snapshot-index-off-by-one") {
                last = index - 1;
            }
            self.compacting.set(last);
            let state = self.state.borrow().clone();
            task::spawn(self.clone().make_snapshot(last, state));
        }
        Ok(())
    }

    async fn make_snapshot(self: Rc<Self>, index: Index, state: State) {
        if let Err(error) = self.write_snapshot(index, state).await {
            self.raft.fail(error);
        }
    }

    async fn write_snapshot(&self, index: Index, state: State) -> Result<(), StorageError> {
        let Some(mut new) = self.raft.begin_snapshot(index).await? else { return Ok(()) };
        new.state.put(&state).await?;
        new.state.write(&padding(self.params.snapshot_bytes)).await?;
        self.raft.compact(new);
        Ok(())
    }

    /// Answers the requests that an applied entry decides.
    fn complete(&self, index: Index, term: Term) {
        let Decided { applied, overwritten } = self.waiting.borrow_mut().applied(index, term, |of, term| of == term);
        if let Some(call @ Call { command, .. }) = applied {
            call.reply(match command {
                Some(hash) => {
                    observe!(Acked { index, hash });
                    Reply::Appended(index)
                }
                None => Reply::Read(index),
            });
        }
        sometimes!(!overwritten.is_empty(), "raft: a request's entry is overwritten by another leader's");
        overwritten.into_iter().for_each(|call| call.reply(Reply::Refused(None)));
    }

    /// Answers the requests whose entries a snapshot has skipped over.
    fn skipped(&self, index: Index) {
        let skipped: Vec<_> = self.waiting.borrow_mut().skipped(index).collect();
        skipped.into_iter().for_each(|call| call.reply(Reply::Unknown));
    }

    fn answer(self: Rc<Self>, incoming: Incoming<LogService>) {
        let Incoming { request, responder, .. } = incoming;
        match request {
            Request::Append(command) => {
                let hash = events::hash_of(&command);
                self.propose(command, Some(hash), responder);
            }
            Request::ReadByLog => self.propose(Bytes::new(), None, responder),
            Request::Status => {
                responder.send(&Reply::Status(self.applied.get(), self.raft.overview()));
            }
            Request::Read => {
                task::spawn(self.read(responder));
            }
            Request::Transfer(to) => {
                let taken = self.raft.transfer_leadership(Id(to));
                responder.send(&if taken {
                    Reply::Accepted
                } else {
                    Reply::Refused(self.raft.leader().map(|id| id.0))
                });
            }
            Request::Members(voters, learners) => {
                let result = self.raft.change_membership(&NewMembers::of(&voters, &learners));
                responder.send(&match result {
                    Ok(_) => Reply::Accepted,
                    Err(_) => Reply::Refused(self.raft.leader().map(|id| id.0)),
                });
            }
        }
    }

    /// Proposes an entry, and replies when it is applied. `command` is the hash of the command; a read has none.
    fn propose(&self, bytes: Bytes, command: Option<u64>, responder: Responder<LogService>) {
        if buggify!("raft.needless-refusal") {
            return responder.send(&Reply::Refused(None));
        }
        match self.raft.propose(bytes) {
            Ok((index, term)) => {
                let before = self.waiting.borrow_mut().insert(index, term, Call { command, index, term, responder });
                if let Some(before) = before {
                    before.reply(Reply::Unknown);
                }
            }
            Err(ProposeError::NotLeader { leader }) => responder.send(&Reply::Refused(leader.map(|id| id.0))),
            Err(ProposeError::Forwarded) => responder.send(&Reply::Unknown),
            Err(ProposeError::Transferring | ProposeError::Full) => responder.send(&Reply::Refused(None)),
        }
    }

    async fn read(self: Rc<Self>, responder: Responder<LogService>) {
        let Ok(index) = self.raft.read_index().await else {
            return responder.send(&Reply::Refused(self.raft.leader().map(|id| id.0)));
        };
        while self.applied.get() < index {
            if self.raft.stopped().is_some() {
                return responder.send(&Reply::Refused(None));
            }
            self.progress.notified().await;
        }
        responder.send(&Reply::Read(self.applied.get()));
    }
}
