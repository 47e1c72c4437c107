//! The coordination of clients' reads and writes: quorums and read repair.
//!
//! A write goes to all owners of the key. For each owner that does not answer, a fallback node takes the write as a
//! hint (a *sloppy quorum* with *hinted handoff*: Dynamo, section 4.6). While nodes join or leave, a write goes to the
//! old and the new owners, and needs a quorum of each.

use kit::session::RequestId;
use kit::tasks::Tasks;
use sim::collections::Map;
use sim::{NodeId, buggify, observe, planted, reachable, sometimes, task};

use crate::events::{ReadRepaired, Written};
use crate::members::Status;
use crate::messages::{Reply, Request};
use crate::server::Node;
use crate::store::Entries;
use crate::version::{Versions, Write};

impl Node {
    /// Reads a key from its owners, and repairs those that have stale versions (read repair).
    pub(super) async fn get(&self, key: &str) -> Option<Reply> {
        let rings = self.view.rings();
        let owners = rings.now.owners(rings.layout.partition_of(key));
        let mut tasks = Tasks::default();
        for owner in self.reachable(owners) {
            let (node, key) = (self.clone(), key.to_owned());
            tasks.spawn(async move { (owner, node.read(owner, &key).await) });
        }
        let replies = tasks.join().await;
        let found: Vec<(NodeId, Versions)> = replies.into_iter().filter_map(|(node, of)| Some((node, of?))).collect();
        if found.len() < self.params.read_quorum.min(owners.len()) && !self.params.sloppy || found.is_empty() {
            reachable!("ring: a read has no quorum");
            return None;
        }
        let (mut all, is_complete) = (Versions::default(), found.len() == owners.len());
        found.iter().for_each(|(_, versions)| all.merge(versions, self.params.conflicts));
        for (owner, _) in found.into_iter().filter(|(_, versions)| *versions != all) {
            observe!(ReadRepaired { owner });
            let (node, merge) = (self.clone(), Request::Merge(Entries::from([(key.to_owned(), all.clone())])));
            task::spawn(async move { node.ask(owner, &merge).await });
        }
        Some(Reply::Found(all, self.alive(owners), is_complete))
    }

    /// The nodes worth asking: one that is known to be down costs a timeout. A strict quorum asks it all the same.
    fn reachable(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let up = self.alive(nodes);
        if up.is_empty() || !self.params.sloppy { nodes.to_vec() } else { up }
    }

    /// The owners of a key that the failure detector considers alive.
    pub(super) fn alive_owners(&self, key: &str) -> Vec<NodeId> {
        let rings = self.view.rings();
        self.alive(&rings.writers(rings.layout.partition_of(key)))
    }

    /// Those of these nodes that the failure detector considers alive.
    fn alive(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        self.view.members(|all| nodes.iter().copied().filter(|node| all.is_alive(*node)).collect())
    }

    /// The versions of a key at a node, which may be this one.
    async fn read(&self, node: NodeId, key: &str) -> Option<Versions> {
        if node == self.me {
            return Some(self.store.get(key));
        }
        match self.ask(node, &Request::Read(key.to_owned())).await {
            Some(Reply::Versions(versions)) => Some(versions),
            _ => None,
        }
    }

    /// Executes a client's write. No reply if it was executed before: then the client does not wait
    /// for this one.
    pub(super) async fn put(&self, key: &str, id: RequestId, write: &Write, as_hint: bool) -> Option<Reply> {
        let rings = self.view.rings();
        let partition = rings.layout.partition_of(key);
        let owners = rings.writers(partition);
        // A node that is draining or has left takes no hints.
        let is_leaving = matches!(self.status(), Status::Draining | Status::Left);
        let refusal = match owners.contains(&self.me) {
            _ if !self.has_gossiped.get() || buggify!("ring.needless-refusal") => Some(Reply::Failed),
            true => None,
            false if !as_hint => Some(Reply::Owners(self.alive(&owners))),
            false => (!self.params.sloppy || is_leaving).then_some(Reply::Failed),
        };
        if let Some(refusal) = refusal {
            sometimes!(is_leaving, "ring: a draining node refuses a write");
            return self.or_restart(self.store.refuse(id).await)?.then_some(refusal);
        }
        // No reply if the disk fails: the write may be there after the next start.
        let versions = self.or_restart(self.store.write(key, id, write).await)??;
        observe!(Written { value: write.value, owners: owners.clone() });
        let has = self.replicate(key, &versions, &owners, rings.now.fallbacks(partition)).await;
        // A fallback node counts for any owner.
        let count = |of: &[NodeId]| has.iter().filter(|(node, is_fallback)| **is_fallback || of.contains(node)).count();
        let is_done = |of: &&[NodeId]| count(of) >= self.params.write_quorum.min(of.len());
        let [now, next] = rings.owners(partition);
        Some(Reply::Written(versions, [now, next].iter().all(is_done)))
    }

    /// Sends versions to all owners. Returns the nodes that stored them, and whether each is a fallback node.
    async fn replicate(
        &self,
        key: &str,
        versions: &Versions,
        owners: &[NodeId],
        others: Vec<NodeId>,
    ) -> Map<NodeId, bool> {
        let merge = Request::Merge(Entries::from([(key.to_owned(), versions.clone())]));
        let mut tasks = Tasks::default();
        for owner in self.reachable(owners).into_iter().filter(|owner| *owner != self.me) {
            let (node, merge) = (self.clone(), merge.clone());
            tasks.spawn(async move { matches!(node.ask(owner, &merge).await, Some(Reply::Ok)).then_some(owner) });
        }
        let mut all = Map::from([(self.me, !owners.contains(&self.me))]);
        all.extend(tasks.join().await.into_iter().flatten().map(|owner| (owner, false)));
        let lacks = owners.iter().filter(|owner| !all.contains_key(*owner)).count();
        if self.params.sloppy || planted!("ring.strict-quorum-counts-fallbacks") {
            let mut others = others.into_iter().filter(|other| *other != self.me && !owners.contains(other));
            for _ in 0..lacks {
                for other in others.by_ref().filter(|other| self.view.members(|all| all.is_alive(*other))) {
                    if let Some(Reply::Ok) = self.ask(other, &merge).await {
                        reachable!("ring: a fallback node takes a hint");
                        all.insert(other, true);
                        break;
                    }
                }
            }
        }
        all
    }
}
