//! A node: its tasks, and its replies.

use std::cell::Cell;
use std::rc::Rc;

use kit::tasks::Tasks;
use sim::rpc::{Incoming, Server};
use sim::{NodeId, buggify, group, node, observe, rpc, select, task};
use storage::StorageError;

use crate::Params;
use crate::events::Hinted;
use crate::members::{Members, Status};
use crate::merkle::Span;
use crate::messages::{Difference, PORT, Reply, Request, Ring};
use crate::store::{Entries, Store};
use crate::view::View;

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
        loop {
            select! {
                Some(error) = failure.recv() => return Err(error),
                incoming = server.recv() => drop(task::spawn(node.clone().answer(incoming))),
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
    /// Whether it has gossiped with another node since its start. Until then it may not know that it was removed.
    pub has_gossiped: Rc<Cell<bool>>,
    failed: sim::sync::mpsc::UnboundedSender<StorageError>,
}

impl Node {
    async fn open(
        params: &Rc<Params>,
    ) -> Result<(Node, sim::sync::mpsc::UnboundedReceiver<StorageError>), StorageError> {
        let top = params.partitions.trailing_zeros() as u8;
        let store = Store::open(top, params.conflicts).await?;
        let all = group::home().nodes();
        let members = store.members().unwrap_or_else(|| Members::initial(&all, params.nodes));
        let (failed, failure) = sim::sync::mpsc::unbounded_channel();
        let node = Node {
            me: node::this(),
            params: params.clone(),
            view: Rc::new(View::new(members, params.layout())),
            store: Rc::new(store),
            has_gossiped: Rc::new(Cell::new(all.len() == 1)),
            failed,
        };
        Ok((node, failure))
    }

    async fn answer(self, Incoming { from, request, responder }: Incoming<Ring>) {
        let reply = match request {
            Request::Get(_) if !self.has_gossiped.get() => Some(Reply::Failed),
            Request::Get(key) => Some(self.get(&key).await.unwrap_or(Reply::Failed)),
            Request::Owners(key) => Some(Reply::Owners(self.alive_owners(&key))),
            Request::Put { key, id, write, as_hint } => self.put(&key, id, &write, as_hint).await,
            // The sender's ring is out of date.
            Request::Read(key) if !self.owns(self.view.rings().layout.partition_of(&key)) => Some(Reply::Failed),
            Request::Read(key) => Some(Reply::Versions(self.store.get(&key))),
            // A removed node may have values whose tombstones are purged.
            Request::Merge(_) if self.status_of(from.node) == Status::Left => Some(Reply::Failed),
            Request::Merge(entries) => Some(self.merge(entries).await),
            Request::Compare(spans) => Some(Reply::Differ(self.differences(&spans))),
            Request::MayPurge(entries, members) => Some(
                self.merge_members(&members).await.map_or(Reply::Failed, |()| Reply::Keys(self.purgeable(&entries))),
            ),
            Request::Purge(entries) => Some(self.or_restart(self.store.remove(&entries).await).into()),
            Request::Ping(hash) => Some(Reply::Up(self.view.members(|all| (all.hash() != hash).then(|| all.clone())))),
            Request::PingReq(other) => Some(self.ping(other).await.then_some(()).into()),
            Request::Gossip(members) => Some(self.merge_members(&members).await.into()),
            Request::Join => Some(self.change_status(Status::Joining, &[Status::Left]).await.into()),
            Request::Leave => Some(self.change_status(Status::Leaving, &[Status::Up]).await.into()),
            Request::Remove(other) => Some(self.declare_removed(other).await.into()),
            Request::Status => Some(Reply::Status {
                members: self.view.members(Clone::clone),
                keys: self.store.keys(),
                has_hints: self.hinted_partitions().next().is_some(),
            }),
        };
        if let Some(reply) = reply.filter(|_| !buggify!("ring.reply-dropped")) {
            responder.send(&reply);
        }
    }

    /// Reports an error of the disk, which restarts the node.
    pub(super) fn or_restart<T>(&self, result: Result<T, StorageError>) -> Option<T> {
        result.map_err(|error| self.failed.send(error)).ok()
    }

    pub(super) async fn ask(&self, node: NodeId, request: &Request) -> Option<Reply> {
        rpc::call::<Ring>(node.port(PORT), request, self.params.attempt()).await.ok()
    }

    /// Takes versions from another node.
    pub(super) async fn merge(&self, entries: Entries) -> Reply {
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

    fn status_of(&self, node: NodeId) -> Status {
        self.view.members(|all| all.get(node)).map_or(Status::Left, |member| member.status)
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
