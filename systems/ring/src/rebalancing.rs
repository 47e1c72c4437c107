//! Rebalancing when nodes join and leave. Only partitions that change owners are transferred, and a crash loses no
//! progress.

use std::time::Duration;

use sim::collections::Map;
use sim::{NodeId, observe, planted, rpc, sometimes, time};

use crate::events::{Moved, StatusChanged};
use crate::members::{Member, Status};
use crate::messages::{PORT, Request, Ring};
use crate::server::Node;

impl Node {
    /// Moves to `status`, if the present status is one of `from`.
    pub(super) async fn change_status(&self, status: Status, from: &[Status]) -> Option<()> {
        if self.status() == status {
            return Some(());
        }
        if !self.has_gossiped.get() || !from.contains(&self.status()) {
            return None;
        }
        self.set_status(status).await
    }

    async fn set_status(&self, status: Status) -> Option<()> {
        // The status must be durable before it is gossiped.
        let mut members = self.view.members(Clone::clone);
        let known = members.get(self.me)?;
        members.update(self.me, known.superseded(status));
        self.or_restart(self.store.save_members(members.clone()).await)?;
        observe!(StatusChanged { status });
        self.view.change(|all| all.merge(&members));
        if status != self.status() {
            // It was removed at the same time.
            self.or_restart(self.store.clear().await)?;
        }
        // The sooner others know, the fewer writes go to the wrong nodes.
        let gossip = Request::Gossip(self.view.members(Clone::clone));
        for other in self.others(&[Status::Joining, Status::Up, Status::Leaving, Status::Draining]) {
            let _ = rpc::send::<Ring>(other.port(PORT), &gossip);
        }
        Some(())
    }

    /// Removes a dead node permanently.
    pub(super) async fn declare_removed(&self, other: NodeId) -> Option<()> {
        let member = self.view.members(|all| all.get(other))?;
        if other == self.me {
            return None;
        }
        let removed = Member { health: member.health, ..member.superseded(Status::Left) };
        let (_, has_changed) = self.view.change(|all| all.update(other, removed));
        if has_changed {
            self.or_restart(self.store.save_members(self.view.members(Clone::clone)).await)?;
        }
        Some(())
    }

    /// Advances a join or a leave to its next status, whenever the transfer for that is complete.
    pub(super) async fn rebalance(self) {
        loop {
            time::sleep(Duration::from_millis(self.params.handoff_ms)).await;
            let (next, is_ready) = match self.status() {
                Status::Joining => (Status::Up, self.transfer(true).await),
                Status::Leaving | Status::Draining if planted!("ring.leaves-with-its-keys") => (Status::Left, true),
                Status::Leaving => (Status::Draining, self.transfer(false).await),
                Status::Draining => (Status::Left, self.store.is_empty().await),
                Status::Up | Status::Left => continue,
            };
            if is_ready {
                if next == Status::Left && planted!("ring.leaves-with-its-keys") {
                    self.or_restart(self.store.clear().await);
                }
                self.set_status(next).await;
            }
        }
    }

    /// Synchronizes the partitions that this node gains, with their present owners, or those that it loses, with their
    /// next ones. Says whether enough of them answered: then this node has every acknowledged write, or a quorum of the
    /// next owners has.
    async fn transfer(&self, gains: bool) -> bool {
        let rings = self.view.rings();
        let mut by_node: Map<NodeId, Vec<u32>> = Map::new();
        // Of each partition: how many of the others may be silent, and how many are.
        let mut silent: Map<u32, (usize, usize)> = Map::new();
        for partition in 0..self.params.partitions {
            let [now, next] = rings.owners(partition);
            let (with, without) = if gains { (next, now) } else { (now, next) };
            if with.contains(&self.me) && !without.contains(&self.me) {
                let quorum = self.params.write_quorum.min(without.len()).max(1);
                silent.insert(partition, (if gains { quorum - 1 } else { without.len() - quorum }, 0));
                without.iter().for_each(|other| by_node.entry(*other).or_default().push(partition));
            }
        }
        let mut keys = 0;
        for (other, partitions) in by_node {
            match self.synchronize(other, &partitions).await {
                Some(differing) => keys += differing as u64,
                None => partitions.iter().for_each(|partition| silent.entry(*partition).or_default().1 += 1),
            }
        }
        observe!(Moved { partitions: silent.len() as u64, keys });
        sometimes!(silent.values().any(|(most, silent)| silent > most), "ring: a transfer waits for silent owners");
        silent.values().all(|(most, silent)| silent <= most)
    }
}
