//! The driver: gives the pure core a clock, a network and a disk.
//!
//! A reply is sent when everything that it promises is durable. One task writes, and all writes that arrived in the
//! meantime share one sync. The leader sends appends while its own write is in progress. Committed entries come out of
//! [`Applies`] in order, beginning with the snapshot on the disk.
//!
//! A server stops when its disk fails: its handle says so, and the owner starts the server again from the disk.

mod disk;
mod jobs;
mod monitor;
mod pump;
mod report;
mod snapshots;
mod status;
mod ticks;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use bytes::Bytes;
pub use disk::StartError;
#[cfg(not(seedbed_real))]
pub(super) use disk::position_in;
use disk::{Disk, Found};
use jobs::Job;
use monitor::{Monitor, requests, starting};
use seedbed::collections::Map;
use seedbed::net::UdpSocket;
use seedbed::sync::watch::{Receiver, Sender, channel};
use seedbed::sync::{Notify, mpsc, oneshot};
use seedbed::task::{JoinHandle, boxed};
use seedbed::{GroupId, node, observe, planted, rand, sometimes, task, time};
pub use snapshots::NewSnapshot;
use snapshots::{SnapshotFile, Wanted};
use status::Status;
use storage::StorageError;
use storage::snapshot::Snapshot;
use ticks::Clock;

use crate::config::Config;
use crate::core::{Core, Output};
use crate::events;
use crate::leader::ProposeError;
use crate::membership::{ChangeError, Membership, NewMembers, Overview};
use crate::messages::{Id, Index, Position, SnapshotMeta, Term};

/// The options of a server.
#[derive(Clone, Debug)]
pub struct Options {
    /// The id of the server.
    pub id: Id,
    /// The group of the server, to which its events belong. Servers run on the nodes of the group: see
    /// [`Id::node`].
    pub group: GroupId,
    /// The configuration.
    pub config: Config,
    /// The directory of the server, which has no other files.
    pub dir: String,
    /// The port for messages of other servers.
    pub port: u16,
    /// The members of a new cluster.
    pub members: Membership,
}

/// The next step of the state machine.
#[derive(Debug)]
pub enum Apply {
    /// Replace the state by a snapshot: the state after the entry at `index`.
    Snapshot {
        /// The last entry in the snapshot.
        index: Index,
        /// The term of that entry.
        term: Term,
        /// The state as it was written to [`NewSnapshot::state`]. `None` is the state before the first entry. If the
        /// state cannot be read, pass the error to [`Raft::fail`].
        state: Option<Box<Snapshot>>,
    },
    /// Execute a command.
    Command {
        /// The index of the command's entry.
        index: Index,
        /// The term of the entry.
        term: Term,
        /// The command.
        command: Bytes,
    },
    /// Do nothing: the entry has no command. Everything up to `index` is applied.
    Noop {
        /// The index of the entry.
        index: Index,
        /// The term of the entry.
        term: Term,
    },
}

/// The steps of the state machine, in order.
pub type Applies = mpsc::UnboundedReceiver<Apply>;

/// The traffic of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The number of messages sent.
    pub messages: u64,
    /// The number of bytes sent.
    pub bytes: u64,
}

/// Why there is no read index. The present leader may have one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no leader confirmed the read")]
pub struct NotConfirmed;

/// A running server. Clones are the same server.
#[derive(Clone)]
pub struct Raft(Rc<Server>);

struct Server {
    options: Options,
    state: RefCell<State>,
    jobs: mpsc::UnboundedSender<Job>,
    applies: mpsc::UnboundedSender<Apply>,
    /// The term that the server leads. `None` after the server has stopped.
    leads: RefCell<Option<Sender<Option<Term>>>>,
    stops: Notify,
    /// Signals that a follower needs a chunk of a snapshot.
    wants: Notify,
    /// An empty output whose buffers are reused.
    output: Cell<Option<Box<Output>>>,
}

struct State {
    core: Core,
    monitor: Monitor,
    /// `None` after the server was closed, so that another one can bind the port.
    disk: Option<Disk>,
    socket: Option<Rc<UdpSocket>>,
    tasks: Vec<JoinHandle<()>>,
    kept: SnapshotFile,
    /// The snapshot that is being received.
    incoming: Option<NewSnapshot>,
    wanted: Wanted,
    reads: Map<u64, oneshot::Sender<Option<Index>>>,
    next_read: u64,
    unconfirmed_reads: u64,
    traffic: Traffic,
    /// The buffers of received messages, for the next ones to send.
    buffers: Vec<Vec<u8>>,
    stopped: Option<StorageError>,
    clock: Clock,
    /// The last term of leadership, the last term, and the last commit index that were reported as events.
    led: Term,
    acted: Term,
    committed: Index,
}

/// A reply to a request of an earlier incarnation may still arrive. It must not match a request of this one.
fn first_read_number() -> u64 {
    if planted!("raft.read-numbers-reused") {
        return 0;
    }
    rand::below(u64::MAX)
}

impl Raft {
    /// Starts a server from its disk.
    #[boxed(?Send)]
    pub async fn start(options: Options) -> Result<(Raft, Applies), StartError> {
        let first = SnapshotMeta { membership: options.members.clone(), ..SnapshotMeta::default() };
        let found = Disk::open(&options.dir, options.config.segment, first).await;
        if let Err(StartError::DataLoss { .. }) = found {
            tracing::error!("this server has lost a part of its Raft log, so it can never take part again");
        }
        let Found { disk, restored, kept, state } = found?;
        let core = starting::start(options.id, options.config.clone(), restored);
        events::restored(options.group, &core);
        for entry in core.log().entries_from(core.log().snapshot().last.index + 1) {
            disk.report(options.group, entry.index, entry.term);
        }
        let (applies, applied) = mpsc::unbounded_channel();
        let (jobs, todo) = mpsc::unbounded_channel();
        let socket = Rc::new(UdpSocket::bind(options.port).expect("the port is the server's own"));
        let Position { index, term } = kept.meta.last;
        let _ = applies.send(Apply::Snapshot { index, term, state: state.map(Box::new) });
        let state = State {
            core,
            monitor: Monitor::new(options.group),
            disk: Some(disk),
            socket: Some(socket.clone()),
            tasks: Vec::new(),
            kept,
            incoming: None,
            wanted: Wanted::new(),
            reads: Map::new(),
            next_read: first_read_number(),
            unconfirmed_reads: 0,
            traffic: Traffic::default(),
            buffers: Vec::new(),
            stopped: None,
            clock: Clock::new(options.config.tick()),
            led: 0,
            acted: 0,
            committed: 0,
        };
        let raft = Raft(Rc::new(Server {
            options,
            state: RefCell::new(state),
            jobs,
            applies,
            leads: RefCell::new(Some(channel(None).0)),
            stops: Notify::new(),
            wants: Notify::new(),
            output: Cell::default(),
        }));
        let tasks = vec![
            task::spawn(raft.clone().ticks()),
            task::spawn(raft.clone().receives(socket)),
            task::spawn(raft.clone().writes(todo)),
            task::spawn(raft.clone().sends_snapshots()),
        ];
        raft.0.state.borrow_mut().tasks = tasks;
        node::expose("raft", &raft.0, |server| Status::of(&server.state.borrow().core));
        Ok((raft, applied))
    }

    /// Stops the server, and frees its port and its disk.
    pub fn close(&self) {
        let (tasks, disk, socket) = {
            let state = &mut *self.0.state.borrow_mut();
            state.stopped.get_or_insert(StorageError::Poisoned);
            state.reads.clear();
            (std::mem::take(&mut state.tasks), state.disk.take(), state.socket.take())
        };
        tasks.iter().for_each(JoinHandle::abort);
        self.0.leads.borrow_mut().take();
        self.0.stops.notify_waiters();
        drop((disk, socket));
    }

    /// Appends a command to the log if this server is the leader, and returns at once. The command is committed if an
    /// entry of the returned term is applied at the returned index.
    pub fn propose(&self, command: Bytes) -> Result<(Index, Term), ProposeError> {
        self.with(|core| requests::propose(core, command))
    }

    /// Waits for an index. When that index is applied here, the state includes every write that completed before the
    /// call.
    pub async fn read_index(&self) -> Result<Index, NotConfirmed> {
        let (answer, answered) = oneshot::channel();
        let request = {
            let state = &mut *self.0.state.borrow_mut();
            state.next_read = state.next_read.wrapping_add(1);
            state.reads.insert(state.next_read, answer);
            state.next_read
        };
        observe!(group: self.group(), events::ReadIndexRequested { request });
        self.monitored(|monitor, core| monitor.read(core, request));
        // The request of a follower, or the reply, may be lost.
        let election = self.0.options.config.tick() * self.0.options.config.election_ticks as u32;
        let answer = time::timeout(election, answered).await;
        sometimes!(answer.is_err(), "raft: a request for a read index times out");
        self.0.state.borrow_mut().reads.remove(&request);
        let Some(index) = answer.ok().and_then(Result::ok).flatten() else {
            self.0.state.borrow_mut().unconfirmed_reads += 1;
            return Err(NotConfirmed);
        };
        observe!(group: self.group(), events::ReadIndexReceived { request, index });
        Ok(index)
    }

    /// Changes the membership: see [`Core::change_membership`].
    pub fn change_membership(&self, target: &NewMembers) -> Result<Index, ChangeError> {
        self.with(|core| requests::change_membership(core, target))
    }

    /// Transfers leadership: see [`Core::transfer_leadership`].
    pub fn transfer_leadership(&self, to: Id) -> bool {
        self.with(|core| {
            let has_begun = requests::transfer_leadership(core, to);
            if has_begun {
                observe!(group: self.group(), events::Transferring { to: to.0 });
            }
            has_begun
        })
    }

    /// Whether a leadership transfer is in progress.
    pub fn is_transferring(&self) -> bool {
        self.0.state.borrow().core.is_transferring()
    }

    /// A voter whose disk is ahead of this leader's: see [`Core::faster_voter`].
    pub fn faster_voter(&self) -> Option<Id> {
        self.0.state.borrow().core.faster_voter()
    }

    /// Compacts the log after the state machine has written its state: earlier entries are not needed any more. Returns
    /// before the snapshot is durable.
    pub fn compact(&self, snapshot: NewSnapshot) {
        let _ = self.0.jobs.send(Job::Compact(Box::new(snapshot)));
    }

    /// The group of the server.
    pub fn group(&self) -> GroupId {
        self.0.options.group
    }

    /// The current term, and whether the server is the leader as far as it knows.
    pub fn status(&self) -> (Term, bool) {
        let state = self.0.state.borrow();
        (state.core.term(), state.core.is_leader())
    }

    /// The term that the server leads, as far as it can know. First the server counts all ticks that have passed on its
    /// clock. So a server that was paused for two election timeouts or more knows that it is not the leader any more
    /// (with [`Config::check_quorum`]).
    pub fn leads(&self) -> Option<Term> {
        self.with(|core| core.is_leader().then(|| core.term())).filter(|_| self.stopped().is_none())
    }

    /// Watches the term that the server leads. The channel closes when the server stops. `rsm::Leadership` builds on
    /// this.
    pub fn leadership(&self) -> Receiver<Option<Term>> {
        match &*self.0.leads.borrow() {
            Some(leads) => leads.subscribe(),
            None => channel(None).1,
        }
    }

    /// The leader, if the server knows it.
    pub fn leader(&self) -> Option<Id> {
        self.0.state.borrow().core.leader()
    }

    /// The newest membership in the log.
    pub fn membership(&self) -> Membership {
        self.0.state.borrow().core.membership().clone()
    }

    /// Returns what an operator wants to know of the server.
    pub fn overview(&self) -> Overview {
        let core = &self.0.state.borrow().core;
        Overview {
            membership: core.membership().clone(),
            is_committed: core.is_membership_committed(),
            leader: core.leader(),
        }
    }

    /// The number of bytes of the entries in the log, and of the newest snapshot.
    pub fn size(&self) -> (usize, usize) {
        let state = self.0.state.borrow();
        (state.core.log().bytes(), state.kept.len as usize)
    }

    /// The last entry in the newest snapshot.
    pub fn snapshot_index(&self) -> Index {
        self.0.state.borrow().kept.meta.last.index
    }

    /// The number of calls of [`Raft::read_index`] that have failed.
    pub fn unconfirmed_reads(&self) -> u64 {
        self.0.state.borrow().unconfirmed_reads
    }

    /// The configuration of the server.
    pub fn config(&self) -> &Config {
        &self.0.options.config
    }

    /// The traffic so far.
    pub fn traffic(&self) -> Traffic {
        self.0.state.borrow().traffic
    }

    /// The reason why the server has stopped: its disk failed. `None` while it runs.
    pub fn stopped(&self) -> Option<StorageError> {
        self.0.state.borrow().stopped.clone()
    }

    /// Waits until the server has stopped, and returns the reason.
    pub async fn failed(&self) -> StorageError {
        loop {
            let stops = self.0.stops.notified();
            match self.stopped() {
                Some(reason) => return reason,
                None => stops.await,
            }
        }
    }

    /// Calls the core, and performs its output.
    fn with<R>(&self, f: impl FnOnce(&mut Core) -> R) -> R {
        self.monitored(|_, core| f(core))
    }

    /// As [`Raft::with`], for inputs that go through the monitor.
    fn monitored<R>(&self, f: impl FnOnce(&mut Monitor, &mut Core) -> R) -> R {
        self.catch_up();
        let result = {
            let State { core, monitor, .. } = &mut *self.0.state.borrow_mut();
            f(monitor, core)
        };
        self.pump();
        self.advance_alarm();
        result
    }
}
