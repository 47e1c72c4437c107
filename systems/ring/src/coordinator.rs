//! Reads and writes of clients, which any node can coordinate.
//!
//! A write goes to all owners of the key. If one of them does not answer, another node takes the write for it and hands
//! it over later (a *sloppy quorum* with *hinted handoff*: Dynamo, section 4.6). While nodes join or leave, a write
//! goes to the owners before and after, and needs a quorum of each.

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
    /// Reads a key from its owners, and brings those up to date that have old versions.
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

    /// Those of these nodes that are worth asking: a node that is known to be down costs time. A strict quorum may need
    /// it all the same.
    fn reachable(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let up = self.alive(nodes);
        if up.is_empty() || !self.params.sloppy { nodes.to_vec() } else { up }
    }

    /// The owners of a key that answer, as far as is known.
    pub(super) fn alive_owners(&self, key: &str) -> Vec<NodeId> {
        let rings = self.view.rings();
        self.alive(&rings.writers(rings.layout.partition_of(key)))
    }

    /// Those of these nodes that answer, as far as is known.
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
    pub(super) async fn put(&self, key: &str, id: RequestId, write: &Write, stand_in: bool) -> Option<Reply> {
        let rings = self.view.rings();
        let partition = rings.layout.partition_of(key);
        let owners = rings.writers(partition);
        // A node that has given all away begins nothing new.
        let is_leaving = matches!(self.status(), Status::Emptying | Status::Left);
        let refusal = match owners.contains(&self.me) {
            _ if !self.is_informed.get() || buggify!("ring.needless-refusal") => Some(Reply::Failed),
            true => None,
            false if !stand_in => Some(Reply::Owners(self.alive(&owners))),
            false => (!self.params.sloppy || is_leaving).then_some(Reply::Failed),
        };
        if let Some(refusal) = refusal {
            sometimes!(is_leaving, "ring: a node that has given its keys away refuses a write");
            return self.done(self.store.refuse(id).await)?.then_some(refusal);
        }
        // No reply if the disk fails: the write may be there after the next start.
        let versions = self.done(self.store.write(key, id, write).await)??;
        observe!(Written { value: write.value, owners: owners.clone() });
        let has = self.replicate(key, &versions, &owners, rings.now.others(partition)).await;
        // Who stands in counts for any owner.
        let count = |of: &[NodeId]| has.iter().filter(|(node, stands_in)| **stands_in || of.contains(node)).count();
        let is_done = |of: &&[NodeId]| count(of) >= self.params.write_quorum.min(of.len());
        let [now, next] = rings.owners(partition);
        Some(Reply::Written(versions, [now, next].iter().all(is_done)))
    }

    /// Sends versions to all owners. Returns the nodes that have them, and whether each stands in for an owner.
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
        if self.params.sloppy || planted!("ring.strict-quorum-counts-others") {
            let mut others = others.into_iter().filter(|other| *other != self.me && !owners.contains(other));
            for _ in 0..lacks {
                for other in others.by_ref().filter(|other| self.view.members(|all| all.is_alive(*other))) {
                    if let Some(Reply::Ok) = self.ask(other, &merge).await {
                        reachable!("ring: a node stands in for an owner");
                        all.insert(other, true);
                        break;
                    }
                }
            }
        }
        all
    }
}
