//! Hinted handoff: a node delivers the keys that it holds for others to their owners (Dynamo, section 4.6).
//!
//! A hint is an ordinary copy of a key that the node does not own. So the same task drains a node that leaves.

use seedbed::{buggify, observe, planted, reachable, sometimes, time};

use crate::anti_entropy::batch;
use crate::events::HandedOff;
use crate::members::Status;
use crate::server::Node;

impl Node {
    /// The partitions for which this node holds hints: it has keys there without being an owner.
    fn hinted_partitions(&self) -> impl Iterator<Item = u32> {
        let node = self.clone();
        (0..self.params.partitions)
            .filter(move |partition| node.store.digest(node.span(*partition)).keys > 0 && !node.owns(*partition))
    }

    /// Periodically delivers hints to all owners, and then deletes them.
    pub(super) async fn hand_off(self) {
        loop {
            time::sleep(self.params.handoff_interval.duration()).await;
            if !self.is_ready() {
                continue;
            }
            // Anti-entropy that was under way when the node was removed may have brought keys.
            if self.status() == Status::Left && !self.store.keys().is_empty() {
                reachable!("ring: a removed node drops keys that arrived late");
                self.or_restart(self.store.clear().await);
                continue;
            }
            for partition in self.hinted_partitions().collect::<Vec<_>>() {
                let entries = self.store.within(self.span(partition), batch());
                let rings = self.view.rings();
                let mut have_it = true;
                // A strict quorum may count on this copy for a concurrent change, which the rings do not show.
                if self.owns(partition) || !self.params.sloppy && !rings.changes.is_empty() {
                    continue;
                }
                for owner in rings.writers(partition) {
                    have_it &= self.send_entries(owner, entries.clone()).await.is_some();
                }
                sometimes!(!have_it, "ring: a hint is kept because an owner is silent");
                if planted!("ring.hint-dropped") {
                    have_it = true;
                }
                // More hints for the same owners may arrive meanwhile.
                if buggify!("ring.keeps-hints-longer") {
                    time::sleep(self.params.attempt()).await;
                }
                // Ownership may have changed meanwhile.
                let is_due = || self.view.is_current(&rings);
                if have_it && self.or_restart(self.store.remove(&entries, is_due).await) == Some(true) {
                    observe!(HandedOff { partition, keys: entries.len() as u64 });
                }
            }
        }
    }
}
