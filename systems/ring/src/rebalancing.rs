//! Rebalancing when nodes join, leave and are removed. Only partitions that change owners are transferred, and a crash
//! loses no progress.
//!
//! A change is announced, its partitions are transferred, and then it is committed. With sloppy quorums the node that
//! changes transfers them to or from a quorum, and hinted handoff and anti-entropy do the rest.
//!
//! With strict quorums, reads stay fresh throughout:
//!
//! 1. While a change is announced, reads and writes need joint quorums (Cassandra's pending ranges do that for writes).
//!    So they overlap with the quorums before the change, and with those after it.
//! 2. A replica refuses a coordinator with another view, and a view is durable before it is used. So no old quorum
//!    includes a node that knows of the change.
//! 3. Each owner that knows of the change transfers its partitions to all of their next owners. The change is committed
//!    when all members have done so in the same view. So concurrent changes are committed one after another.
//!
//! A node that is being removed is not waited for. With R > 1 and W > 1, each quorum has another node. A node
//! that has lost data does its part after it has caught up.

use seedbed::collections::Map;
use seedbed::{NodeId, observe, planted, sometimes, time};

use crate::events::{Moved, StatusChanged};
use crate::members::{Member, Members, Status};
use crate::messages::{Reply, Request};
use crate::monitor;
use crate::server::Node;
use crate::store::Entries;

impl Node {
    /// Begins to join, unless keys of an earlier membership are left: their tombstones may be purged.
    pub(super) async fn join(&self) -> Option<()> {
        let is_ready = self.status() == Status::Joining || self.store.is_empty().await;
        if !is_ready {
            return None;
        }
        self.or_restart(self.store.scrub(&Entries::new()).await)?;
        self.announce(self.me, Status::Left, Status::Joining).await
    }

    /// Begins to remove a dead node. With sloppy quorums that takes effect at once.
    pub(super) async fn remove(&self, other: NodeId) -> Option<()> {
        match self.status_of(other) {
            _ if other == self.me => None,
            Status::Left => Some(()),
            _ if self.params.sloppy => self.announce(other, Status::Up, Status::Left).await,
            _ => self.announce(other, Status::Up, Status::Removing).await,
        }
    }

    /// Begins a change. With strict quorums it is refused while this node knows of another one.
    pub(super) async fn announce(&self, node: NodeId, from: Status, to: Status) -> Option<()> {
        if self.status_of(node) == to {
            return Some(());
        }
        let is_busy = !self.params.sloppy && !self.view.rings().changes.is_empty();
        if !self.has_gossiped.get() || is_busy || self.status_of(node) != from {
            return None;
        }
        self.set_status(node, to).await
    }

    async fn set_status(&self, node: NodeId, status: Status) -> Option<()> {
        monitor::rebalancing::sets_status(self, node, status);
        let mut members = Members::clone(&self.view.members());
        let known = members.get(node)?;
        members.update(node, if node == self.me { known.superseded(status) } else { Member { status, ..known } });
        self.merge_members(&members).await?;
        observe!(StatusChanged { node, status });
        // The sooner others know, the fewer writes go to the wrong nodes.
        let gossip = Request::Gossip(Members::clone(&self.view.members()));
        self.others(&Status::MEMBERS).into_iter().for_each(|other| self.tell(other, &gossip));
        Some(())
    }

    /// Advances changes to their next status, whenever the transfer for that is complete.
    pub(super) async fn rebalance(self) {
        loop {
            time::sleep(self.params.handoff_interval.duration()).await;
            let node = self.step();
            let (next, is_ready) = match self.status() {
                _ if self.is_behind() => continue,
                Status::Left => continue,
                Status::Leaving | Status::Draining if planted!("ring.leaves-with-its-keys") => (Status::Left, true),
                Status::Draining => (Status::Left, self.store.is_empty().await && self.status() == Status::Draining),
                _ if !self.params.sloppy => {
                    node.fenced().change_strictly().await;
                    continue;
                }
                Status::Joining => (Status::Up, node.transfer(true).await),
                Status::Leaving => (Status::Draining, node.transfer(false).await),
                Status::Up | Status::Removing => continue,
            };
            if is_ready {
                if next == Status::Left && planted!("ring.leaves-with-its-keys") {
                    self.or_restart(self.store.clear().await);
                }
                node.set_status(self.me, next).await;
            }
        }
    }

    /// Synchronizes the partitions that this node gains, with their present owners, or those that it loses, with their
    /// next ones. Says whether enough of them answered, and the view is the same: then this node has every write that a
    /// quorum of owners has, or a quorum of the next owners has all of this node's.
    async fn transfer(&self, gains: bool) -> bool {
        let rings = self.view.rings();
        let mut by_node: Map<NodeId, Vec<u32>> = Map::new();
        // Of each partition: how many of the others may be silent.
        let mut spare: Map<u32, usize> = Map::new();
        for partition in 0..self.params.partitions {
            let [now, next] = rings.owners(partition);
            let (with, without) = if gains { (next, now) } else { (now, next) };
            if with.contains(&self.me) && !without.contains(&self.me) {
                let quorum = self.params.write_quorum().min(without.len()).max(1);
                spare.insert(partition, if gains { quorum - 1 } else { without.len() - quorum });
                without.iter().for_each(|other| by_node.entry(*other).or_default().push(partition));
            }
        }
        let keys = self.synchronize_all(&mut by_node).await;
        observe!(Moved { partitions: spare.len() as u64, keys });
        let silent = |partition: &u32| by_node.values().filter(|partitions| partitions.contains(partition)).count();
        let waits = spare.iter().any(|(partition, most)| silent(partition) > *most);
        sometimes!(waits, "ring: a transfer waits for silent owners");
        !waits && self.view.is_current(&rings)
    }

    /// Does this node's part in the first change of its view, until the view changes.
    async fn change_strictly(&self) {
        let rings = self.view.rings();
        let Some(&changing) = rings.changes.first() else { return };

        // A node commits its own change. The removal of a dead node is left to the first member that is up.
        let (committer, status) = match self.status_of(changing) {
            Status::Joining => (Some(changing), Status::Up),
            Status::Leaving => (Some(changing), Status::Draining),
            _ => (rings.members.with(&[Status::Up]).first().copied(), Status::Left),
        };

        // The partitions that change owners, by the node that this one must send them to.
        let mut by_node: Map<NodeId, Vec<u32>> = Map::new();
        let mut partitions = 0;
        for partition in 0..self.params.partitions {
            let [now, next] = rings.owners(partition);
            if changing != self.me && planted!("ring.only-the-changing-node-transfers") {
                continue;
            }
            if now.contains(&self.me) && now != next {
                partitions += 1;
                for other in next.iter().filter(|other| **other != self.me) {
                    by_node.entry(*other).or_default().push(partition);
                }
            }
        }

        // The change is committed once all other nodes have finished their transfers.
        let mut unready = self.others(&[Status::Joining, Status::Up, Status::Leaving, Status::Removing]);
        unready.retain(|other| *other != changing);
        while self.view.is_current(&rings) {
            if !by_node.is_empty() {
                observe!(Moved { partitions, keys: self.synchronize_all(&mut by_node).await });
            }
            if by_node.is_empty() {
                monitor::rebalancing::has_transferred(self);
                self.transferred.replace(Some(rings.clone()));
            }
            if by_node.is_empty() && committer == Some(self.me) {
                let replies = self.ask_all(&unready, &Request::Transferred).await.into_iter();
                unready = replies.filter(|(_, reply)| !matches!(reply, Some(Reply::Ok))).map(|(of, _)| of).collect();
                sometimes!(!unready.is_empty(), "ring: a change waits for the transfers of others");
                if unready.is_empty() && self.view.is_current(&rings) {
                    sometimes!(status == Status::Left, "ring: a removal is committed with strict quorums");
                    self.set_status(changing, status).await;
                }
            }
            time::sleep(self.params.handoff_interval.duration()).await;
        }
    }

    /// Synchronizes partitions with each of these nodes, and leaves those with which that failed. Returns how many keys
    /// differed.
    async fn synchronize_all(&self, by_node: &mut Map<NodeId, Vec<u32>>) -> u64 {
        let mut keys = 0;
        for (other, partitions) in std::mem::take(by_node) {
            match self.synchronize(other, &partitions).await {
                Some(differing) => keys += differing as u64,
                None => drop(by_node.insert(other, partitions)),
            }
        }
        keys
    }
}
