//! Who is up: each node asks the others in turn, and they tell each other what they know (SWIM: Das, Gupta, Motivala,
//! DSN 2002).
//!
//! A node that does not answer is asked by two others before it is suspected, since the network between two nodes may
//! be at fault. A suspicion that is not refuted in time makes it dead. Tables of members travel with these questions,
//! whenever they differ.

use std::time::Duration;

use kit::tasks::Tasks;
use sim::collections::Map;
use sim::time::Instant;
use sim::{NodeId, observe, planted, rand, reachable, time};

use crate::events::{DeclaredDead, Refuted, StatusChanged, Suspected};
use crate::members::{Health, Member, Members, Status};
use crate::messages::{Reply, Request};
use crate::server::Node;

/// How many others ask a node that has not answered.
const HELPERS: usize = 2;

impl Node {
    /// Asks one node after another whether it is up.
    pub(super) async fn gossip(self) {
        let (mut round, mut suspects): (Vec<NodeId>, Map<NodeId, (u64, Instant)>) = Default::default();
        loop {
            let pause = Duration::from_millis(self.params.probe_ms);
            // What it does not know, it must hear soon.
            time::sleep(if self.is_informed.get() { rand::duration(pause / 2, pause) } else { pause / 10 }).await;
            if round.is_empty() {
                round = self.others(&[Status::Joining, Status::Up, Status::Leaving, Status::Emptying]);
            }
            if !round.is_empty() {
                // Each once in a round, in random order.
                let next = round.swap_remove(rand::below(round.len() as u64) as usize);
                self.probe(next).await;
            }
            self.bury(&mut suspects);
        }
    }

    /// The other nodes with one of these parts.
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
        for _ in 0..HELPERS.min(helpers.len()) {
            let helper = helpers.swap_remove(rand::below(helpers.len() as u64) as usize);
            let node = self.clone();
            tasks.spawn(async move { matches!(node.ask(helper, &Request::PingFor(other)).await, Some(Reply::Ok)) });
        }
        if !tasks.join().await.contains(&true) {
            self.say(other, Health::Suspect);
            observe!(Suspected { node: other });
        }
    }

    /// Says of a node what it has not said of itself.
    fn say(&self, other: NodeId, health: Health) {
        let known = self.view.members(|all| all.get(other));
        if let Some(known) = known {
            self.view.change(|all| all.hear(other, Member { health, ..known }));
        }
    }

    /// Takes those for dead that have been suspected for long.
    fn bury(&self, suspects: &mut Map<NodeId, (u64, Instant)>) {
        let all: Vec<(NodeId, Member)> = self.view.members(|all| all.iter().collect());
        for (node, member) in all {
            if member.health != Health::Suspect {
                suspects.remove(&node);
                continue;
            }
            let (incarnation, since) = *suspects.entry(node).or_insert((member.incarnation, time::now()));
            if incarnation != member.incarnation {
                suspects.remove(&node);
                reachable!("ring: a suspect is suspected anew in a later incarnation");
            } else if since.elapsed() >= Duration::from_millis(self.params.suspicion_ms) {
                self.say(node, Health::Dead);
                observe!(DeclaredDead { node });
            }
        }
    }

    /// Asks a node whether it is up, and makes both know the same members.
    pub(super) async fn ping(&self, other: NodeId) -> bool {
        let hash = self.view.members(Members::hash);
        let Some(Reply::Up(theirs)) = self.ask(other, &Request::Ping(hash)).await else { return false };
        if let Some(theirs) = theirs {
            self.hear(&theirs).await;
            let mine = self.view.members(Clone::clone);
            if mine != theirs {
                self.ask(other, &Request::Gossip(mine)).await;
            }
        }
        self.is_informed.set(true);
        true
    }

    /// Adds what another node knows. None if the disk fails.
    pub(super) async fn hear(&self, theirs: &Members) -> Option<()> {
        let before = self.status();
        let (_, has_changed) = self.view.change(|all| all.merge(theirs));
        let now = self.view.members(|all| all.get(self.me))?;
        if now.status == Status::Left && before != Status::Left {
            reachable!("ring: a node hears that it was removed");
            // It was removed. Others have its writes, and may have forgotten what was deleted since.
            observe!(StatusChanged { status: Status::Left });
            self.done(self.store.clear().await)?;
        }
        if now.health != Health::Alive && !planted!("ring.suspicion-never-refuted") {
            observe!(Refuted { incarnation: now.incarnation + 1 });
            self.view.change(|all| all.hear(self.me, now.says(now.status)));
        }
        if has_changed {
            self.done(self.store.remember(self.view.members(Clone::clone)).await)?;
        }
        Some(())
    }
}
