//! How nodes come to have the same: they compare hash trees, and pass on what they hold for others.

use std::collections::VecDeque;
use std::time::Duration;

use sim::{NodeId, buggify, observe, planted, rand, reachable, sometimes, time};

use crate::events::{HandedOver, Synchronized};
use crate::hash_tree::Span;
use crate::members::Status;
use crate::messages::{Difference, Reply, Request};
use crate::server::Node;
use crate::store::Entries;

/// So many spans are compared by one message, and so many keys are passed on.
const BATCH: usize = 32;

impl Node {
    /// Makes this node and another one have the same keys in some partitions. Returns how many differed; none if the
    /// other one did not answer. What it has done by then stays done.
    pub(super) async fn exchange(&self, other: NodeId, partitions: &[u32]) -> Option<usize> {
        let mut open: VecDeque<Span> = partitions.iter().map(|partition| self.span(*partition)).collect();
        let mut differing = 0;
        while !open.is_empty() {
            let batch = open.drain(..open.len().min(BATCH));
            let hashes = batch.map(|span| (span, self.store.digest(span).hash)).collect();
            let Some(Reply::Differ(differences)) = self.ask(other, &Request::Compare(hashes)).await else {
                return None;
            };
            for difference in differences {
                match difference {
                    Difference::Parts(span) => open.extend(span.children()),
                    Difference::Keys(span, theirs) => {
                        let before = self.store.within(span, usize::MAX);
                        differing += theirs.iter().filter(|(key, versions)| before.get(*key) != Some(versions)).count();
                        self.done(self.store.merge(theirs.clone()).await)?;
                        let mut mine = self.store.within(span, usize::MAX);
                        mine.retain(|key, versions| theirs.get(key) != Some(versions));
                        differing += mine.keys().filter(|key| !theirs.contains_key(*key)).count();
                        self.give(other, mine).await?;
                    }
                }
            }
        }
        Some(differing)
    }

    /// Gives versions to another node. None if it does not take them.
    async fn give(&self, other: NodeId, entries: Entries) -> Option<()> {
        let mut left = entries.into_iter().peekable();
        while left.peek().is_some() {
            let merge = Request::Merge(left.by_ref().take(BATCH).collect());
            let Some(Reply::Ok) = self.ask(other, &merge).await else { return None };
        }
        Some(())
    }

    /// Compares its keys with those of a random node, again and again.
    pub(super) async fn synchronize(self) {
        loop {
            let pause = Duration::from_millis(self.params.anti_entropy_ms);
            time::sleep(pause + rand::duration(Duration::ZERO, pause / 4)).await;
            let others = self.others(&[Status::Up, Status::Leaving]);
            if others.is_empty() || !self.is_informed.get() {
                continue;
            }
            let other = others[rand::below(others.len() as u64) as usize];
            let rings = self.view.rings();
            let is_common = |partition: &u32| {
                let owners = rings.now.owners(*partition);
                owners.contains(&self.me) && owners.contains(&other)
            };
            let common: Vec<u32> = (0..self.params.partitions).filter(is_common).collect();
            if let Some(keys @ 1..) = self.exchange(other, &common).await {
                observe!(Synchronized { keys: keys as u64 });
            }
        }
    }

    /// The partitions of which this node has keys without being an owner.
    pub(super) fn foreign(&self) -> impl Iterator<Item = u32> {
        let node = self.clone();
        (0..self.params.partitions)
            .filter(move |partition| node.store.digest(node.span(*partition)).keys > 0 && !node.owns(*partition))
    }

    /// Gives what this node holds for others to all owners, and then forgets it.
    pub(super) async fn hand_over(self) {
        loop {
            time::sleep(Duration::from_millis(self.params.handoff_ms)).await;
            if !self.is_informed.get() {
                continue;
            }
            // An exchange that was under way when it was removed may have brought something.
            if self.status() == Status::Left && !self.store.keys().is_empty() {
                reachable!("ring: a removed node drops keys that arrived late");
                self.done(self.store.clear().await);
                continue;
            }
            for partition in self.foreign().collect::<Vec<_>>() {
                let entries = self.store.within(self.span(partition), BATCH);
                let mut have_it = true;
                for owner in self.view.rings().writers(partition) {
                    have_it &= self.give(owner, entries.clone()).await.is_some();
                }
                sometimes!(!have_it, "ring: a hint is kept because an owner is silent");
                have_it |= planted!("ring.hint-dropped");
                // It may take more for the same owners meanwhile.
                if buggify!("ring.keeps-hints-longer") {
                    time::sleep(self.params.attempt()).await;
                }
                // The owners may be others by now.
                if have_it && !self.owns(partition) && self.done(self.store.remove(&entries).await).is_some() {
                    observe!(HandedOver { partition, keys: entries.len() as u64 });
                }
            }
        }
    }
}
