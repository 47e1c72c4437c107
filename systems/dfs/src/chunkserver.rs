//! A chunkserver: it stores replicas, and reports them to the master in heartbeats.
//!
//! It serves a replica only while the master counts it among the members, so that no stale replica is read. The reply
//! to a heartbeat is a lease on that, which the server measures from when it sent the heartbeat.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;

use bytes::Bytes;
use kit::session::RequestId;
use kit::tasks::Tasks;
use seedbed::collections::{Map, Set};
use seedbed::rpc::{CallOptions, Incoming, Server};
use seedbed::sync::{Mutex, Notify, mpsc};
use seedbed::time::Instant;
use seedbed::{
    NodeId, always, buggify, event, group, node, observe, planted, reachable, rpc, select, sometimes, task, time,
};
use storage::StorageError;

use crate::chunk::Origin;
use crate::events::{CloneFailed, Cloning, Confirmed, HoldsLease, ReadServed};
use crate::master::{Command, Instructions, Located, Master, Reply as Answer, Report};
use crate::messages::{ChunkService, Content, PORT, Reply, Request};
use crate::primary::Primary;
use crate::record::ALIGN;
use crate::server::masters;
use crate::store::notes::LeastReplicas;
use crate::store::{Mutation, Store, StoreError};
use crate::{Handle, Params, Version, drift_adjusted};

/// The number of pushed buffers that are kept for coming mutations.
const PUSHED: usize = 32;

/// A chunk is cloned in so many pieces.
const PIECES: u32 = 4;

/// Runs a chunkserver.
pub async fn boot(params: Rc<Params>) {
    let mut server = Server::<ChunkService>::bind(PORT).expect("the port is free");
    event::note(LeastReplicas(params.min_replicas));
    storage::restart(async || {
        let store = Store::open(params.chunk_bytes, params.block_bytes).await?;
        let incarnation = register(&params).await;
        let (failed, mut failure) = mpsc::unbounded_channel();
        let here = Rc::new(ChunkServer::new(&params, incarnation, store, failed));
        let mut tasks = Tasks::default();
        tasks.spawn(here.clone().report());
        tasks.spawn(here.clone().scrub());
        loop {
            select! {
                Some(error) = failure.recv() => {
                    here.end();
                    return Err(error);
                }
                incoming = server.recv() => drop(task::spawn(here.clone().answer(incoming))),
            }
        }
    })
    .await
}

/// Asks the master for an incarnation that is higher than all earlier ones. A counter on the server's own disk would
/// start again when that disk is replaced.
async fn register(params: &Params) -> u64 {
    let mut master = rsm::Client::<Master>::new(masters(), params.timeouts());
    loop {
        let deadline = time::now() + params.policy().silence;
        if let Ok(Answer::Incarnation(incarnation)) = master.command(Command::Register, deadline).await {
            return incarnation;
        }
    }
}

/// A running chunkserver.
pub(super) struct ChunkServer {
    pub me: NodeId,
    pub params: Rc<Params>,
    /// Each opening of the disk is another incarnation.
    pub incarnation: u64,
    pub store: Store,
    pub masters: rsm::Clients<Master>,
    /// Pushed data for mutations, and the order in which it came.
    pushed: RefCell<(Map<RequestId, Bytes>, VecDeque<RequestId>)>,
    /// The chunks of which the server is or was the primary.
    pub primary: RefCell<Map<Handle, Rc<Mutex<Primary>>>>,
    /// The ends of its leases.
    pub leases: RefCell<Map<Handle, Instant>>,
    /// The replicas that the master has confirmed, and until when.
    confirmed: RefCell<Set<Handle>>,
    serves_until: Cell<Instant>,
    copying: RefCell<Set<Handle>>,
    /// There is something new to report.
    news: Notify,
    failed: mpsc::UnboundedSender<StorageError>,
    /// Whether the disk has failed. What is still under way has no effect.
    pub is_over: Cell<bool>,
}

impl ChunkServer {
    fn new(
        params: &Rc<Params>,
        incarnation: u64,
        store: Store,
        failed: mpsc::UnboundedSender<StorageError>,
    ) -> ChunkServer {
        ChunkServer {
            me: node::this(),
            params: params.clone(),
            incarnation,
            store,
            masters: rsm::Clients::new(masters(), params.timeouts()),
            pushed: RefCell::default(),
            primary: RefCell::default(),
            leases: RefCell::default(),
            confirmed: RefCell::default(),
            serves_until: Cell::new(time::now()),
            copying: RefCell::default(),
            news: Notify::new(),
            failed,
            is_over: Cell::new(false),
        }
    }

    fn end(&self) {
        self.is_over.set(true);
        for handle in std::mem::take(&mut *self.leases.borrow_mut()).into_keys() {
            observe!(HoldsLease { handle, left_ns: 0 });
        }
        // Nor does it serve anything: the next incarnation has to ask the master again.
        observe!(Confirmed { handles: Vec::new(), left_ns: 0 });
    }

    async fn answer(self: Rc<Self>, Incoming { request, responder, .. }: Incoming<ChunkService>) {
        let reply = match request {
            Request::Push { id, data, next } => self.push(id, data, next).await,
            Request::Mutate { file, handle, version, id, offset } => {
                self.mutate((file, handle), version, id, offset).await
            }
            Request::Read { handle, .. } if !self.may_read(handle) => Reply::Failed,
            Request::Read { handle, offset, len } => self.read(handle, offset, len).await,
            Request::Copy { handle, version, .. } if !self.has(handle, version) => Reply::Failed,
            Request::Copy { handle, offset, len, .. } => self.read_piece(handle, offset, len).await,
            Request::Adopt { .. } | Request::Apply { .. } => self.execute(request).await,
        };
        if !buggify!("dfs.reply-dropped") {
            responder.send(&reply);
        }
    }

    /// Executes a request of a primary, which may be this server.
    pub(super) async fn execute(&self, request: Request) -> Reply {
        let done = match request {
            Request::Adopt { handle, version, origin, incarnation } => {
                self.adopt(handle, version, origin, incarnation).await
            }
            Request::Apply { handle, version, serial, offset, content } => {
                let bytes = match content {
                    Content::Padding(len) => vec![0; len as usize].into(),
                    Content::Pushed(id, header) => {
                        let Some(data) = self.pushed(id) else { return Reply::NoData };
                        if header.is_empty() {
                            data
                        } else {
                            let mut bytes = [header, data].concat();
                            bytes.resize(bytes.len().next_multiple_of(ALIGN as usize), 0);
                            bytes.into()
                        }
                    }
                };
                self.store.write(handle, Mutation { version, serial, offset, bytes: &bytes }).await
            }
            _ => return Reply::Failed,
        };
        self.reply(done)
    }

    /// The reply to a request without a result. An error of the disk restarts the server.
    fn reply(&self, done: Result<(), StoreError>) -> Reply {
        match done {
            Ok(()) => Reply::Done,
            Err(StoreError::Version(version)) => Reply::Version(version),
            Err(StoreError::Missing | StoreError::Damaged(_)) => Reply::Failed,
            Err(StoreError::Disk(error)) => {
                let _ = self.failed.send(error);
                Reply::Failed
            }
        }
    }

    async fn push(&self, id: RequestId, data: Bytes, mut next: Vec<NodeId>) -> Reply {
        {
            let (pushed, order) = &mut *self.pushed.borrow_mut();
            if pushed.insert(id, data.clone()).is_none() {
                order.push_back(id);
            }
            if order.len() > PUSHED {
                order.pop_front().map(|first| pushed.remove(&first));
            }
        }
        if next.is_empty() {
            return Reply::Done;
        }
        let to = next.remove(0);
        let within = self.params.attempt() * (next.len() as u32 + 1);
        let reply = rpc::call::<ChunkService>(to.port(PORT), &Request::Push { id, data, next }, within).await;
        sometimes!(reply.is_err(), "dfs: a forwarded push times out");
        reply.unwrap_or(Reply::Failed)
    }

    /// The pushed data of that name.
    pub(super) fn pushed(&self, id: RequestId) -> Option<Bytes> {
        self.pushed.borrow().0.get(&id).cloned()
    }

    /// Whether a replica is certainly not stale.
    fn may_read(&self, handle: Handle) -> bool {
        let now = time::now();
        let was_confirmed = self.confirmed.borrow().contains(&handle);
        let is_expired = self.serves_until.get() <= now;
        let leads = self.leases.borrow().get(&handle).is_some_and(|until| now < *until);
        sometimes!(
            was_confirmed && is_expired && !leads,
            "dfs: a read is refused after a heartbeat's lease has expired"
        );
        if planted!("dfs.stale-replicas-served") {
            return true;
        }
        was_confirmed && !is_expired || leads
    }

    fn has(&self, handle: Handle, version: Version) -> bool {
        self.store.list().iter().any(|listed| listed.handle == handle && listed.version == version)
    }

    async fn read(&self, handle: Handle, offset: u32, len: u32) -> Reply {
        seedbed::event::note(ReadServed);
        match self.store.read(handle, offset, len).await {
            Ok(bytes) => Reply::Data(bytes, self.store.len_of(handle).unwrap_or(0)),
            Err(error) => self.reply(Err(error)),
        }
    }

    /// Reads a piece for a clone. If the piece is corrupt, its first block may still be the only intact copy.
    async fn read_piece(&self, handle: Handle, offset: u32, len: u32) -> Reply {
        let first = self.params.block_bytes - offset % self.params.block_bytes;
        match self.read(handle, offset, len).await {
            Reply::Failed if first < len => self.read(handle, offset, first).await,
            reply => reply,
        }
    }

    async fn adopt(
        &self,
        handle: Handle,
        version: Version,
        origin: Origin,
        incarnation: u64,
    ) -> Result<(), StoreError> {
        if self.store.len_of(handle).is_some() {
            return self.store.adopt(handle, version).await;
        }
        // A delayed duplicate may reach a server that has lost its disk since.
        let is_meant = incarnation == self.incarnation;
        let content = match origin {
            Origin::Empty if is_meant => Bytes::new(),
            Origin::CopyOf(source) if is_meant => self.store.read(source, 0, u32::MAX).await?,
            _ if planted!("dfs.lost-replica-recreated-empty") => Bytes::new(),
            _ => return Err(StoreError::Missing),
        };
        self.store.insert(handle, version, &content).await?;
        self.news.notify_one();
        Ok(())
    }

    /// Scrubs: verifies the checksums of one replica after another.
    async fn scrub(self: Rc<Self>) {
        let mut last = 0;
        loop {
            time::sleep(self.params.scrub_interval.duration()).await;
            let list = self.store.list();
            let Some(next) = list.iter().find(|listed| listed.handle > last).or(list.first()) else { continue };
            last = next.handle;
            if self.store.read(last, 0, u32::MAX).await.is_err() {
                self.news.notify_one();
            }
        }
    }

    /// Sends heartbeats to the master, and follows its instructions.
    async fn report(self: Rc<Self>) {
        let mut number = self.incarnation << 32;
        let mut since = 0;
        let all = group::home().nodes();
        let nth = all.iter().position(|node| *node == self.me).unwrap_or(0);
        loop {
            number += 1;
            let sent = time::now();
            let report = Report {
                server: self.me,
                number,
                since,
                zone: nth as u16 % self.params.zones,
                space: self.params.space_bytes,
                replicas: self.store.list(),
            };
            let listed: Map<Handle, Version> =
                report.replicas.iter().map(|replica| (replica.handle, replica.version)).collect();
            let silence = self.params.policy().silence;
            let answer = self.masters.command(Command::Report(report), time::now() + silence).await;
            sometimes!(answer.is_err(), "dfs: a heartbeat times out");
            if let Ok(Answer::Instructions(instructions)) = answer {
                always!(
                    instructions.index > since,
                    "dfs.no-report-is-stale",
                    number,
                    "the master knows a later report than {number}, which is the last"
                );
                since = instructions.index;
                let kept = listed.keys().copied().filter(|handle| !instructions.drop.contains(handle));
                let handles: Vec<Handle> = kept.collect();
                *self.confirmed.borrow_mut() = handles.iter().copied().collect();
                let mut from = sent;
                if planted!("dfs.heartbeat-lease-from-reply") {
                    from = time::now();
                }
                let until = from + drift_adjusted(silence);
                self.serves_until.set(until);
                let left = until.saturating_duration_since(time::now());
                observe!(Confirmed { handles, left_ns: left.as_nanos() as u64 });
                self.follow(instructions, &listed).await;
            }
            let pause = self.params.report_interval.duration();
            if time::timeout(pause, self.news.notified()).await.is_ok() {
                // Batch changes that come in a burst.
                time::sleep(pause / 10).await;
            }
        }
    }

    /// Follows the reply to a heartbeat that has listed these versions of the replicas.
    async fn follow(self: &Rc<Self>, instructions: Instructions, listed: &Map<Handle, Version>) {
        for handle in instructions.drop {
            // While the reply was delayed, the server may have become a member again, and have taken writes under a
            // new lease. The master judges such a replica by the next heartbeat.
            if !self.has(handle, listed[&handle]) {
                continue;
            }
            self.primary.borrow_mut().remove(&handle);
            self.leases.borrow_mut().remove(&handle);
            if let Err(error) = self.store.drop(handle).await {
                self.reply(Err(error.into()));
            }
        }
        for (handle, version) in instructions.adopt {
            let done = self.store.adopt(handle, version).await;
            self.reply(done);
            self.news.notify_one();
        }
        for handle in instructions.resign {
            task::spawn(self.clone().resign(handle));
        }
        for located in instructions.copy {
            if self.copying.borrow_mut().insert(located.handle) {
                task::spawn(self.clone().copy(located));
            }
        }
    }

    /// Clones a chunk from other servers.
    async fn copy(self: Rc<Self>, Located { handle, version, servers, .. }: Located) {
        observe!(Cloning { handle });
        let mut bytes = Vec::new();
        let is_whole = loop {
            match self.copy_piece(handle, version, bytes.len() as u32, &servers).await {
                Some((piece, len)) => {
                    bytes.extend(&piece);
                    if piece.is_empty() || bytes.len() as u32 >= len {
                        break true;
                    }
                }
                None => break false,
            }
        };
        sometimes!(!is_whole, "dfs: a chunk cannot be cloned");
        if is_whole {
            let done = self.store.insert(handle, version, &bytes).await;
            self.reply(done);
            self.news.notify_one();
        } else {
            observe!(CloneFailed { handle });
        }
        self.copying.borrow_mut().remove(&handle);
    }

    /// Each piece may come from another server: replicas may have different corrupt blocks.
    async fn copy_piece(
        &self,
        handle: Handle,
        version: Version,
        from: u32,
        servers: &[NodeId],
    ) -> Option<(Bytes, u32)> {
        let request = Request::Copy { handle, version, offset: from, len: self.params.chunk_bytes / PIECES };
        let options = CallOptions::timeout(3 * self.params.attempt()).retry(self.params.attempt());
        for server in servers {
            match rpc::call::<ChunkService>(server.port(PORT), &request, options).await {
                Ok(Reply::Data(bytes, len)) => return Some((bytes, len)),
                Ok(_) => {}
                Err(_) => reachable!("dfs: a request to the source of a clone times out"),
            }
        }
        None
    }
}
