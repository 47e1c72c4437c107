//! Anti-entropy: two replicas compare their Merkle trees, and exchange the keys that differ (Dynamo, section 4.7).

use std::collections::VecDeque;
use std::time::Duration;

use seedbed::{NodeId, buggify, observe, planted, rand, time};

use crate::events::Synchronized;
use crate::members::Status;
use crate::merkle::Span;
use crate::messages::{Difference, Reply, Request};
use crate::monitor;
use crate::server::Node;
use crate::store::Entries;

/// The most spans, or keys, in one message.
pub(super) fn batch() -> usize {
    if buggify!("ring.small-batch") { 2 } else { 32 }
}

/// Which of two nodes gets the versions that it lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    /// Both do.
    Both,
    /// Only the one that has begun the exchange.
    Pull,
}

impl Node {
    /// Synchronizes some partitions with another node, in both directions. Returns how many keys differed; none if the
    /// other node did not answer. Partial progress stays.
    pub(super) async fn synchronize(&self, other: NodeId, partitions: &[u32]) -> Option<usize> {
        self.monitor
            .exchange(other, partitions, Direction::Both, self.exchange(other, partitions, Direction::Both))
            .await
    }

    /// Like [`Node::synchronize`], but sends no versions.
    pub(super) async fn fetch(&self, other: NodeId, partitions: &[u32]) -> Option<usize> {
        self.monitor
            .exchange(other, partitions, Direction::Pull, self.exchange(other, partitions, Direction::Pull))
            .await
    }

    async fn exchange(&self, other: NodeId, partitions: &[u32], direction: Direction) -> Option<usize> {
        let mut open: VecDeque<Span> = partitions.iter().map(|partition| self.span(*partition)).collect();
        let mut differing = 0;
        while !open.is_empty() {
            let spans = open.drain(..open.len().min(batch()));
            let hashes = spans.map(|span| (span, self.store.digest(span).hash)).collect();
            let Some(Reply::Differ(differences)) = self.ask(other, &Request::Compare(hashes)).await else {
                return None;
            };
            for difference in differences {
                match difference {
                    Difference::Children(span) => open.extend(span.children()),
                    Difference::Keys(span, theirs) => {
                        let before = self.store.within(span, usize::MAX);
                        differing += theirs.iter().filter(|(key, versions)| before.get(*key) != Some(versions)).count();
                        self.or_restart(self.store.merge(&theirs).await)?;
                        if direction == Direction::Pull {
                            continue;
                        }
                        let mut mine = self.store.within(span, usize::MAX);
                        mine.retain(|key, versions| theirs.get(key) != Some(versions));
                        differing += mine.keys().filter(|key| !theirs.contains_key(*key)).count();
                        if planted!("ring.anti-entropy-only-pulls") {
                            continue;
                        }
                        self.send_entries(other, mine).await?;
                    }
                }
            }
        }
        Some(differing)
    }

    /// Sends versions to another node. None if it does not take them.
    pub(super) async fn send_entries(&self, other: NodeId, entries: Entries) -> Option<()> {
        let mut left = entries.into_iter().peekable();
        while left.peek().is_some() {
            let merge = Request::Merge(left.by_ref().take(batch()).collect());
            let Some(Reply::Ok) = self.ask(other, &merge).await else { return None };
        }
        Some(())
    }

    /// Periodically synchronizes the common partitions with a random node that has some.
    pub(super) async fn anti_entropy(self) {
        loop {
            let pause = self.params.anti_entropy_interval.duration();
            time::sleep(pause + rand::duration(Duration::ZERO, pause / 4)).await;
            // In a large ring, most nodes have no partition in common with this one.
            let rings = self.view.rings();
            let owners = |partition: &u32| rings.now.owners(*partition);
            let own: Vec<u32> = (0..self.params.partitions).filter(|of| owners(of).contains(&self.me)).collect();
            let mut others = self.others(&[Status::Up, Status::Leaving]);
            others.retain(|other| own.iter().any(|of| owners(of).contains(other)));
            if others.is_empty() || !self.is_ready() {
                continue;
            }
            let other = others[rand::below(others.len() as u64) as usize];
            let common: Vec<u32> = own.into_iter().filter(|of| owners(of).contains(&other)).collect();
            let node = self.step();
            if let Some(keys @ 1..) = node.synchronize(other, &common).await {
                observe!(Synchronized { keys: keys as u64 });
            }
            monitor::synchronized(&node);
        }
    }
}
