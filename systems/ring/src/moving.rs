//! Nodes that join and leave. Each moves what changes owners, and only that; what it has moved when it crashes stays
//! moved.

use std::time::Duration;

use sim::collections::Map;
use sim::{NodeId, observe, planted, rpc, sometimes, time};

use crate::events::{Moved, StatusChanged};
use crate::members::{Member, Status};
use crate::messages::{PORT, Request, Ring};
use crate::server::Node;

impl Node {
    /// Takes another status, if it has one of these now.
    pub(super) async fn change_status(&self, status: Status, from: &[Status]) -> Option<()> {
        if self.status() == status {
            return Some(());
        }
        if !self.is_informed.get() || !from.contains(&self.status()) {
            return None;
        }
        self.set_status(status).await
    }

    async fn set_status(&self, status: Status) -> Option<()> {
        // It must not forget what it has told others of itself.
        let mut members = self.view.members(Clone::clone);
        let known = members.get(self.me)?;
        members.hear(self.me, known.says(status));
        self.done(self.store.remember(members.clone()).await)?;
        observe!(StatusChanged { status });
        self.view.change(|all| all.merge(&members));
        if status != self.status() {
            // It was removed at the same time.
            self.done(self.store.clear().await)?;
        }
        // The sooner others know, the less goes to the wrong nodes.
        let gossip = Request::Gossip(self.view.members(Clone::clone));
        for other in self.others(&[Status::Joining, Status::Up, Status::Leaving, Status::Emptying]) {
            let _ = rpc::send::<Ring>(other.port(PORT), &gossip);
        }
        Some(())
    }

    /// Another node does not come back: its part is over.
    pub(super) async fn declare_removed(&self, other: NodeId) -> Option<()> {
        let member = self.view.members(|all| all.get(other))?;
        if other == self.me {
            return None;
        }
        let removed = Member { health: member.health, ..member.says(Status::Left) };
        let (_, has_changed) = self.view.change(|all| all.hear(other, removed));
        if has_changed {
            self.done(self.store.remember(self.view.members(Clone::clone)).await)?;
        }
        Some(())
    }

    /// Ends what it has begun, when all is where it must be.
    pub(super) async fn move_partitions(self) {
        loop {
            time::sleep(Duration::from_millis(self.params.handoff_ms)).await;
            let (next, is_ready) = match self.status() {
                Status::Joining => (Status::Up, self.exchange_changing(true).await),
                Status::Leaving | Status::Emptying if planted!("ring.leaves-with-its-keys") => (Status::Left, true),
                Status::Leaving => (Status::Emptying, self.exchange_changing(false).await),
                Status::Emptying => (Status::Left, self.store.is_empty().await),
                Status::Up | Status::Left => continue,
            };
            if is_ready {
                if next == Status::Left && planted!("ring.leaves-with-its-keys") {
                    self.done(self.store.clear().await);
                }
                self.set_status(next).await;
            }
        }
    }

    /// Exchanges the partitions that this node gains, with their present owners, or those that it loses, with their
    /// next ones. Says whether enough of them have answered: then this node has every acknowledged write, or a quorum
    /// of them has.
    async fn exchange_changing(&self, gains: bool) -> bool {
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
            match self.exchange(other, &partitions).await {
                Some(differing) => keys += differing as u64,
                None => partitions.iter().for_each(|partition| silent.entry(*partition).or_default().1 += 1),
            }
        }
        observe!(Moved { partitions: silent.len() as u64, keys });
        sometimes!(silent.values().any(|(most, silent)| silent > most), "ring: a move waits for silent owners");
        silent.values().all(|(most, silent)| silent <= most)
    }
}
