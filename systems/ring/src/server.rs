//! A node: its tasks, and its replies.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use kit::tasks::Tasks;
use seedbed::event::note;
use seedbed::rpc::{Incoming, Server};
use seedbed::time::Instant;
use seedbed::{NodeId, group, node, observe, planted, reachable, select, task};
use storage::StorageError;

use crate::Params;
use crate::admission::Admission;
use crate::calls::respond;
use crate::events::{Hinted, Started};
use crate::members::{Members, Status};
use crate::merkle::Span;
use crate::messages::{Difference, PORT, Reply, Request, Ring};
use crate::monitor::{self, Monitor};
use crate::notes::{Counts, Opening, Read};
use crate::store::{Entries, Store};
use crate::view::{Rings, View};

/// Runs a node.
pub async fn boot(params: Rc<Params>) {
    let mut server = Server::<Ring>::bind(PORT).expect("the port is free");
    storage::restart(async || {
        let (node, mut failure) = Node::open(&params).await?;
        let mut tasks = Tasks::default();
        tasks.spawn(node.clone().gossip());
        tasks.spawn(node.clone().hand_off());
        tasks.spawn(node.clone().anti_entropy());
        tasks.spawn(node.clone().rebalance());
        tasks.spawn(node.clone().purge_tombstones());
        if node.is_behind() {
            tasks.spawn(node.clone().catch_up());
        } else {
            note(Counts);
        }
        loop {
            select! {
                Some(error) = failure.recv() => return Err(error),
                incoming = server.recv() => node.receive(incoming),
            }
        }
    })
    .await
}

/// A running node.
#[derive(Clone)]
pub(super) struct Node {
    pub me: NodeId,
    pub params: Rc<Params>,
    pub view: Rc<View>,
    pub store: Rc<Store>,
    pub admission: Rc<Admission>,
    /// When it had opened its store.
    pub started: Instant,
    /// Whether it has gossiped with another node since its start, or is the only member. Until then it may not know
    /// that it was removed.
    pub has_gossiped: Rc<Cell<bool>>,
    /// The view in which it has transferred its partitions to their next owners. Only with strict quorums.
    pub transferred: Rc<RefCell<Option<Rc<Rings>>>>,
    /// The view with which this task's requests are fenced.
    pub fence: Option<Rc<Rings>>,
    pub monitor: Monitor,
    pub failed: seedbed::sync::mpsc::UnboundedSender<StorageError>,
}

impl Node {
    async fn open(
        params: &Rc<Params>,
    ) -> Result<(Node, seedbed::sync::mpsc::UnboundedReceiver<StorageError>), StorageError> {
        note(Opening(params.clone()));
        let store = Store::open(params).await?;
        let all = group::home().nodes();
        let members = store.members().unwrap_or_else(|| Members::initial(&all, params.nodes));
        let (failed, failure) = seedbed::sync::mpsc::unbounded_channel();
        let node = Node {
            me: node::this(),
            params: params.clone(),
            view: Rc::new(View::new(members, params)),
            store: Rc::new(store),
            admission: Rc::new(Admission::new(params)),
            started: Instant::now(),
            has_gossiped: Rc::new(Cell::new(all.len() == 1)),
            transferred: Rc::default(),
            fence: None,
            monitor: Monitor::default(),
            failed,
        };
        observe!(Started { keys: node.store.keys().len() as u64 });
        Ok((node, failure))
    }

    fn receive(&self, incoming: Incoming<Ring>) {
        if self.admission.accept(&incoming.request) {
            task::spawn(self.clone().answer(incoming));
        } else {
            respond(incoming.responder, &Reply::Overloaded);
        }
    }

    async fn answer(self, Incoming { from, request, responder, .. }: Incoming<Ring>) {
        let Some(permit) = self.admission.admit(&request).await else { return };
        let reply = match &request {
            Request::Get { key, confirm_absence } => return self.step().get(key, *confirm_absence, responder).await,
            Request::Put(put) => return self.step().put(put, permit, responder).await,
            Request::Fenced(theirs, request) => {
                let reply = self.reply_in_view(theirs, from.node, request).await;
                reply.inspect(|reply| monitor::fenced(&self, theirs, reply))
            }
            request => Some(monitor::answer(&self, from.node, request).await),
        };
        if let Some(reply) = reply {
            respond(responder, &reply);
        }
    }

    /// Replies if this node has the sender's view, before the request and after it.
    async fn reply_in_view(&self, theirs: &Members, from: NodeId, request: &Request) -> Option<Reply> {
        self.merge_members(theirs).await?;
        let is_in_view = || {
            if planted!("ring.old-views-accepted") {
                return true;
            }
            self.view.members().has_view_of(theirs)
        };
        if is_in_view() {
            let reply = monitor::answer(self, from, request).await;
            if is_in_view() {
                return Some(reply);
            }
        }
        reachable!("ring: a request with an old view is refused");
        Some(Reply::OtherView(Members::clone(&self.view.members())))
    }

    /// The reply to a request that needs no coordination.
    pub(super) async fn reply(&self, from: NodeId, request: &Request) -> Reply {
        match request {
            // Its copies or its view may be older than those that it has vouched for.
            Request::Read(_)
            | Request::Merge(_)
            | Request::MayPurge(..)
            | Request::Join
            | Request::Leave
            | Request::Status
                if self.is_behind() =>
            {
                Reply::Failed
            }
            Request::Owners(key) => Reply::Owners(self.alive_owners(key)),
            // The sender's ring is out of date.
            Request::Read(key) if !self.owns(self.view.rings().layout.partition_of(key)) => Reply::Failed,
            Request::Read(key) => {
                note(Read);
                Reply::Versions(self.store.get(key))
            }
            // A removed node may have values whose tombstones are purged.
            Request::Merge(_) if self.status_of(from) == Status::Left => Reply::Failed,
            Request::Merge(entries) => self.merge(entries).await,
            Request::Compare(spans) => Reply::Differ(self.differences(spans)),
            Request::MayPurge(entries, members) => {
                self.agree_to_purge(entries, members).await.map_or(Reply::Failed, Reply::Keys)
            }
            Request::Purge(entries) => self.or_restart(self.store.remove(entries, || true).await).map(drop).into(),
            Request::Ping(hash) => {
                let members = self.view.members();
                Reply::Up((members.hash() != *hash).then(|| Members::clone(&members)))
            }
            Request::PingReq(other) => self.ping(*other).await.then_some(()).into(),
            Request::Gossip(members) => self.merge_members(members).await.into(),
            Request::Join => self.join().await.into(),
            Request::Leave => self.announce(self.me, Status::Up, Status::Leaving).await.into(),
            Request::Remove(other) => self.remove(*other).await.into(),
            Request::Transferred => {
                self.transferred.borrow().as_ref().filter(|rings| self.view.is_current(rings)).map(drop).into()
            }
            Request::Get { .. } | Request::Put(_) | Request::Fenced(..) => Reply::Failed,
            Request::Status => Reply::Status { members: Members::clone(&self.view.members()), keys: self.store.keys() },
        }
    }

    /// Whether this node may act on its own view and copies.
    pub(super) fn is_ready(&self) -> bool {
        self.has_gossiped.get() && !self.is_behind()
    }

    /// Whether the disk has failed, and this task has outlived the start of the node that it belongs to.
    pub(super) fn has_stopped(&self) -> bool {
        self.failed.is_closed()
    }

    /// Reports an error of the disk, which restarts the node.
    pub(super) fn or_restart<T>(&self, result: Result<T, StorageError>) -> Option<T> {
        result.inspect_err(|_| self.monitor.disk_failed()).map_err(|error| self.failed.send(error)).ok()
    }

    /// Takes versions from another node.
    pub(super) async fn merge(&self, entries: &Entries) -> Reply {
        if matches!(self.status(), Status::Draining | Status::Left) {
            return Reply::Failed;
        }
        let rings = self.view.rings();
        for key in entries.keys() {
            let partition = rings.layout.partition_of(key);
            if !self.owns(partition) {
                observe!(Hinted { partition });
            }
        }
        self.or_restart(self.store.merge(entries).await).into()
    }

    /// This node's status.
    pub(super) fn status(&self) -> Status {
        self.status_of(self.me)
    }

    /// The status of a node, as far as this one knows.
    pub(super) fn status_of(&self, node: NodeId) -> Status {
        self.view.members().get(node).map_or(Status::Left, |member| member.status)
    }

    /// Whether this node owns a partition, now or after the changes that are under way.
    pub(super) fn owns(&self, partition: u32) -> bool {
        self.view.rings().owners(partition).iter().any(|owners| owners.contains(&self.me))
    }

    /// The span of a partition.
    pub(super) fn span(&self, partition: u32) -> Span {
        Span::top(partition, self.params.partitions.trailing_zeros() as u8)
    }

    /// A span with at most so many keys is a leaf: its keys are sent.
    const LEAF: u32 = 8;

    /// The spans whose hashes differ from those in this node's Merkle tree.
    fn differences(&self, spans: &[(Span, u64)]) -> Vec<Difference> {
        let difference = |(span, hash): &(Span, u64)| {
            let digest = self.store.digest(*span);
            if digest.hash == *hash {
                return None;
            }
            let is_leaf = digest.keys <= Self::LEAF || !self.store.has_children(*span);
            Some(match is_leaf {
                true => Difference::Keys(*span, self.store.within(*span, usize::MAX)),
                false => Difference::Children(*span),
            })
        };
        spans.iter().filter_map(difference).collect()
    }
}

/// Done, or not.
impl From<Option<()>> for Reply {
    fn from(done: Option<()>) -> Reply {
        done.map_or(Reply::Failed, |()| Reply::Ok)
    }
}
