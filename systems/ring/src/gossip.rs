//! The failure detector, and the gossip of membership (SWIM: Das, Gupta, Motivala, DSN 2002).
//!
//! Each node probes the others in turn. One that does not answer is probed indirectly through two others before it is
//! suspected, since only the link may be at fault. A suspect that does not refute in time is declared dead. Membership
//! tables are piggybacked on the probes whenever they differ.

use std::time::Duration;

use kit::tasks::Tasks;
use sim::collections::Map;
use sim::time::Instant;
use sim::{NodeId, observe, planted, rand, reachable, time};

use crate::events::{DeclaredDead, Refuted, StatusChanged, Suspected};
use crate::members::{Health, Member, Members, Status};
use crate::messages::{Reply, Request};
use crate::server::Node;

/// The number of indirect probes (SWIM's *k*).
const INDIRECT_PROBES: usize = 2;

impl Node {
    /// Probes one node in each protocol period.
    pub(super) async fn gossip(self) {
        let (mut round, mut suspects): (Vec<NodeId>, Map<NodeId, (u64, Instant)>) = Default::default();
        loop {
            let pause = Duration::from_millis(self.params.probe_ms);
            // A node that has just started needs the membership soon.
            time::sleep(if self.has_gossiped.get() { rand::duration(pause / 2, pause) } else { pause / 10 }).await;
            if round.is_empty() {
                round = self.others(&[Status::Joining, Status::Up, Status::Leaving, Status::Draining]);
            }
            if !round.is_empty() {
                // Each once in a round, in random order.
                let next = round.swap_remove(rand::below(round.len() as u64) as usize);
                self.probe(next).await;
            }
            self.declare_dead(&mut suspects);
        }
    }

    /// The other nodes with one of these statuses.
    pub(super) fn others(&self, statuses: &[Status]) -> Vec<NodeId> {
        self.view.members(|all| all.with(statuses)).into_iter().filter(|node| *node != self.me).collect()
    }

    async fn probe(&self, other: NodeId) {
        if self.ping(other).await || !self.view.members(|all| all.is_alive(other)) {
            return;
        }
        let mut helpers = self.others(&[Status::Up]);
        helpers.retain(|helper| *helper != other);
        let mut tasks = Tasks::default();
        for _ in 0..INDIRECT_PROBES.min(helpers.len()) {
            let helper = helpers.swap_remove(rand::below(helpers.len() as u64) as usize);
            let node = self.clone();
            tasks.spawn(async move { matches!(node.ask(helper, &Request::PingReq(other)).await, Some(Reply::Ok)) });
        }
        if !tasks.join().await.contains(&true) {
            self.set_health(other, Health::Suspect);
            observe!(Suspected { node: other });
        }
    }

    /// Marks a node as suspect or dead, in its present incarnation.
    fn set_health(&self, other: NodeId, health: Health) {
        let known = self.view.members(|all| all.get(other));
        if let Some(known) = known {
            self.view.change(|all| all.update(other, Member { health, ..known }));
        }
    }

    /// Declares suspects dead whose suspicion has timed out.
    fn declare_dead(&self, suspects: &mut Map<NodeId, (u64, Instant)>) {
        let all: Vec<(NodeId, Member)> = self.view.members(|all| all.iter().collect());
        for (node, member) in all {
            if member.health != Health::Suspect {
                suspects.remove(&node);
                continue;
            }
            let (incarnation, since) = *suspects.entry(node).or_insert((member.incarnation, time::now()));
            if incarnation != member.incarnation {
                suspects.remove(&node);
                reachable!("ring: a node is suspected again in a later incarnation");
            } else if since.elapsed() >= Duration::from_millis(self.params.suspicion_ms) {
                self.set_health(node, Health::Dead);
                observe!(DeclaredDead { node });
            }
        }
    }

    /// Probes a node directly, and exchanges membership tables if they differ.
    pub(super) async fn ping(&self, other: NodeId) -> bool {
        let hash = self.view.members(Members::hash);
        let Some(Reply::Up(theirs)) = self.ask(other, &Request::Ping(hash)).await else { return false };
        if let Some(theirs) = theirs {
            self.merge_members(&theirs).await;
            let mine = self.view.members(Clone::clone);
            if mine != theirs {
                self.ask(other, &Request::Gossip(mine)).await;
            }
        }
        self.has_gossiped.set(true);
        true
    }

    /// Merges another node's membership table, and refutes a suspicion of this node. None if the disk fails.
    pub(super) async fn merge_members(&self, theirs: &Members) -> Option<()> {
        let before = self.status();
        let (_, has_changed) = self.view.change(|all| all.merge(theirs));
        let now = self.view.members(|all| all.get(self.me))?;
        if now.status == Status::Left && before != Status::Left {
            reachable!("ring: a node hears that it was removed");
            // It was removed. Others have its writes, and may have purged tombstones since.
            observe!(StatusChanged { status: Status::Left });
            self.or_restart(self.store.clear().await)?;
        }
        if now.health != Health::Alive && !planted!("ring.suspicion-never-refuted") {
            observe!(Refuted { incarnation: now.incarnation + 1 });
            self.view.change(|all| all.update(self.me, now.superseded(now.status)));
        }
        if has_changed {
            self.or_restart(self.store.save_members(self.view.members(Clone::clone)).await)?;
        }
        Some(())
    }
}
