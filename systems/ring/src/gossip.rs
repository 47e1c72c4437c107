//! The failure detector, and the gossip of membership (SWIM: Das, Gupta, Motivala, DSN 2002).
//!
//! Each node probes the others in turn. One that does not answer is probed indirectly through two others before it is
//! suspected, since only the link may be at fault. A suspect that does not refute in time is declared dead. Membership
//! tables are piggybacked on the probes whenever they differ.

use seedbed::collections::Map;
use seedbed::time::Instant;
use seedbed::{NodeId, observe, planted, rand, reachable, time};

use crate::events::{DeclaredDead, Refuted, StatusChanged, Suspected};
use crate::members::{Health, Member, Members, Status};
use crate::messages::{Reply, Request};
use crate::monitor;
use crate::server::Node;

/// The number of indirect probes (SWIM's *k*).
pub(super) const INDIRECT_PROBES: usize = 2;

impl Node {
    /// Probes one node in each protocol period.
    pub(super) async fn gossip(self) {
        let mut round: Vec<NodeId> = Default::default();
        let mut suspects: Map<NodeId, (Member, Instant)> = Default::default();
        // The saved table may say that this node is dead. If all others have the same table, no merge refutes that.
        if self.refute() {
            reachable!("ring: a node starts with a table in which it is not alive");
        }
        loop {
            let pause = self.params.probe_interval.duration();
            // A node that has just started needs the membership soon.
            time::sleep(if self.has_gossiped.get() { rand::duration(pause / 2, pause) } else { pause / 10 }).await;
            if round.is_empty() {
                round = self.others(&Status::MEMBERS);
            }
            if round.is_empty() {
                // The last member has nobody to gossip with, and nobody is left who could have removed it.
                self.has_gossiped.set(true);
                monitor::gossip::probed_nobody(&self);
            } else {
                // Each once in a round, in random order.
                let next = round.swap_remove(rand::below(round.len() as u64) as usize);
                let node = self.step();
                monitor::gossip::probed(&node, next, node.probe(next).await);
            }
            let before = self.view.members();
            self.declare_dead(&mut suspects);
            monitor::gossip::declared_dead(&self, &before);
        }
    }

    /// The other nodes with one of these statuses.
    pub(super) fn others(&self, statuses: &[Status]) -> Vec<NodeId> {
        self.view.members().with(statuses).into_iter().filter(|node| *node != self.me).collect()
    }

    /// Probes a node directly, and then through others. Says whether it suspects the node.
    async fn probe(&self, other: NodeId) -> bool {
        if self.ping(other).await || !self.view.members().is_alive(other) {
            return false;
        }
        let mut others = self.others(&[Status::Up]);
        others.retain(|helper| *helper != other);
        let helpers: Vec<NodeId> = (0..INDIRECT_PROBES.min(others.len()))
            .map(|_| others.swap_remove(rand::below(others.len() as u64) as usize))
            .collect();
        let replies = self.ask_all(&helpers, &Request::PingReq(other)).await;
        if replies.iter().any(|(_, reply)| matches!(reply, Some(Reply::Ok))) {
            return false;
        }
        self.set_health(other, Health::Suspect);
        observe!(Suspected { node: other });
        true
    }

    /// Marks a node as suspect or dead, in its present incarnation.
    fn set_health(&self, other: NodeId, health: Health) {
        self.view.change(|all| all.get(other).map(|known| all.update(other, Member { health, ..known })));
    }

    /// Declares suspects dead whose suspicion has timed out.
    fn declare_dead(&self, suspects: &mut Map<NodeId, (Member, Instant)>) {
        for (node, member) in self.view.members().iter().filter(|(_, member)| member.health == Health::Suspect) {
            let (suspected, since) = suspects.entry(node).or_insert((member, time::now()));
            let mut is_new_suspicion = *suspected != member;
            if planted!("ring.old-suspicion-counts") {
                is_new_suspicion = false;
            }
            if is_new_suspicion {
                reachable!("ring: a node is suspected again in a later incarnation");
                *suspected = member;
                *since = time::now();
            }
            if since.elapsed() >= self.params.suspicion_timeout.duration() {
                reachable!("ring: a suspicion times out");
                self.set_health(node, Health::Dead);
                observe!(DeclaredDead { node });
            }
        }
    }

    /// Probes a node directly, and exchanges membership tables if they differ.
    pub(super) async fn ping(&self, other: NodeId) -> bool {
        let hash = self.view.members().hash();
        let Some(Reply::Up(theirs)) = self.ask(other, &Request::Ping(hash)).await else { return false };
        if let Some(theirs) = theirs {
            self.merge_members(&theirs).await;
            let mine = Members::clone(&self.view.members());
            if mine != theirs {
                self.ask(other, &Request::Gossip(mine)).await;
            }
        }
        self.has_gossiped.set(true);
        true
    }

    /// Supersedes this node's own entry if that calls it suspect or dead, and says whether it has done so.
    fn refute(&self) -> bool {
        let Some(own) = self.view.members().get(self.me) else { return false };
        if planted!("ring.suspicion-never-refuted") {
            return false;
        }
        let refutes = own.health != Health::Alive;
        if refutes {
            observe!(Refuted { incarnation: own.incarnation + 1 });
            self.view.change(|all| all.update(self.me, own.superseded(own.status)));
        }
        refutes
    }

    /// Merges another node's membership table, and refutes a suspicion of this node. None if the disk fails.
    pub(super) async fn merge_members(&self, theirs: &Members) -> Option<()> {
        let mut merged = Members::clone(&self.view.members());
        if merged.merge(theirs).is_empty() {
            return Some(());
        }
        // A view must be durable before it is used or gossiped.
        if !merged.has_view_of(&self.view.members()) {
            self.or_restart(self.store.save_members(merged).await)?;
        }
        let before = self.view.members();
        let was_member = self.status() < Status::Draining;
        self.view.change(|all| all.merge(theirs));
        let now = self.view.members().get(self.me)?;
        self.refute();
        monitor::gossip::merged(self, &before, theirs);
        if now.status == Status::Left && was_member {
            reachable!("ring: a node hears that it was removed");
            // Others have its writes, and may have purged tombstones since.
            observe!(StatusChanged { node: self.me, status: Status::Left });
            self.or_restart(self.store.clear().await)?;
        }
        Some(())
    }
}
