//! The coordination of clients' reads and writes: quorums and read repair.
//!
//! A write goes to all owners of the key. For each owner that does not answer, a fallback node takes the write as a
//! hint (a *sloppy quorum* with *hinted handoff*: Dynamo, section 4.6). While nodes join or leave, a write needs a
//! *joint quorum*: one of the present owners, and one of the next. So does a strict read. See `rebalancing`.

use kit::session::RequestId;
use seedbed::collections::Map;
use seedbed::{NodeId, buggify, observe, planted, reachable, sometimes};

use crate::events::{Hinted, ReadRepaired, Written};
use crate::members::Status;
use crate::messages::{Reply, Request};
use crate::server::Node;
use crate::store::Entries;
use crate::version::{Versions, Write};

impl Node {
    /// Whether this node may coordinate. Strict quorums cover one change of members, so they wait if there are more.
    fn may_coordinate(&self) -> bool {
        let waits = !self.params.sloppy && self.view.rings().changes.len() > 1;
        sometimes!(waits, "ring: strict quorums wait for concurrent changes");
        self.has_gossiped.get() && !waits
    }

    /// Reads a key from its owners, and repairs those that have stale versions (read repair).
    pub(super) async fn get(&self, key: &str) -> Reply {
        if !self.may_coordinate() {
            return Reply::Failed;
        }
        let rings = self.view.rings();
        let partition = rings.layout.partition_of(key);
        let [now, next] = rings.owners(partition);
        let is_joint = !self.params.sloppy && !planted!("ring.reads-skip-next-owners");
        let (owners, next) = if is_joint { (rings.writers(partition), next) } else { (now.to_vec(), now) };
        let mut found: Map<NodeId, Versions> = Map::new();
        found.extend(owners.contains(&self.me).then(|| (self.me, self.store.get(key))));
        for (owner, reply) in self.fenced().ask_all(&self.reachable(&owners), &Request::Read(key.to_owned())).await {
            if let Some(Reply::Versions(versions)) = reply {
                found.insert(owner, versions);
            }
        }
        let count = |of: &[NodeId]| of.iter().filter(|owner| found.contains_key(*owner)).count();
        if [now, next].iter().any(|of| count(of) < self.params.read_quorum().min(of.len())) {
            reachable!("ring: a read has no quorum");
            return Reply::Failed;
        }
        let mut all = Versions::default();
        found.values().for_each(|versions| all.merge(versions, self.params.conflicts));
        for (&owner, _) in found.iter().filter(|(_, versions)| **versions != all) {
            observe!(ReadRepaired { owner });
            self.tell(owner, &Request::Merge(Entries::from([(key.to_owned(), all.clone())])));
        }
        Reply::Found { versions: all, owners: self.alive(&owners), is_complete: found.len() == owners.len() }
    }

    /// The other nodes worth asking: one that is known to be down costs a timeout. A strict quorum asks it anyway.
    fn reachable(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let up = self.alive(nodes);
        let mut worth = if up.is_empty() || !self.params.sloppy { nodes.to_vec() } else { up };
        worth.retain(|node| *node != self.me);
        worth
    }

    /// The owners of a key that the failure detector considers alive.
    pub(super) fn alive_owners(&self, key: &str) -> Vec<NodeId> {
        let rings = self.view.rings();
        self.alive(&rings.writers(rings.layout.partition_of(key)))
    }

    /// Those of these nodes that the failure detector considers alive.
    fn alive(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let members = self.view.members();
        nodes.iter().copied().filter(|node| members.is_alive(*node)).collect()
    }

    /// Executes a client's write. No reply if it was executed before: then the client does not wait
    /// for this one.
    pub(super) async fn put(&self, key: &str, id: RequestId, write: &Write, as_hint: bool) -> Option<Reply> {
        let rings = self.view.rings();
        let fenced = self.fenced();
        let partition = rings.layout.partition_of(key);
        let owners = rings.writers(partition);
        // A node that is draining or has left takes no hints.
        let is_leaving = matches!(self.status(), Status::Draining | Status::Left);
        let refusal = match owners.contains(&self.me) {
            _ if !self.may_coordinate() || buggify!("ring.needless-refusal") => Some(Reply::Failed),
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
        if !owners.contains(&self.me) {
            observe!(Hinted { partition });
        }
        let has = fenced.replicate(key, &versions, &owners, rings.now.fallbacks(partition)).await;
        // A fallback node counts for any owner.
        let count = |of: &[NodeId]| has.iter().filter(|(node, is_fallback)| **is_fallback || of.contains(node)).count();
        let is_done = |of: &&[NodeId]| count(of) >= self.params.write_quorum().min(of.len());
        // The fence applies to this node's own copy too.
        let is_in_view = self.params.sloppy || self.view.is_current(&rings);
        Some(Reply::Written(versions, is_in_view && rings.owners(partition).iter().all(is_done)))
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
        let mut all = Map::from([(self.me, !owners.contains(&self.me))]);
        for (owner, reply) in self.ask_all(&self.reachable(owners), &merge).await {
            if let Some(Reply::Ok) = reply {
                all.insert(owner, false);
            }
        }
        let lacks = owners.iter().filter(|owner| !all.contains_key(*owner)).count();
        if self.params.sloppy || planted!("ring.strict-quorum-counts-fallbacks") {
            let mut others = others.into_iter().filter(|other| *other != self.me && !owners.contains(other));
            for _ in 0..lacks {
                for other in others.by_ref().filter(|other| self.view.members().is_alive(*other)) {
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
