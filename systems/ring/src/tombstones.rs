//! Garbage collection of tombstones.
//!
//! A node that has missed a delete would resurrect the value. So a tombstone stays for a grace period, and is purged
//! only if all members agree: each has had the same tombstone, or nothing, for so long. So no message with the value is
//! still on its way. The request also tells them of removed nodes, which are not asked, and from which they accept
//! nothing afterwards.
//!
//! A node that loses its log falls back on a snapshot. So before it agrees, it replaces the snapshots that may still
//! have the deleted value.

use std::time::Duration;

use seedbed::{buggify, event, observe, planted, reachable, time};

use crate::events::{PurgeProposed, TombstonesPurged};
use crate::members::{Members, Status};
use crate::messages::{Reply, Request};
use crate::notes::Agreed;
use crate::server::Node;
use crate::store::Entries;

/// The most tombstones that are purged at once.
const BATCH: usize = 50;

/// How often in a grace period a node looks for expired tombstones.
const SCANS: u32 = 4;

impl Node {
    /// The keys for which this node has had the same tombstone, or nothing, for the grace period. None if the disk
    /// fails.
    pub(super) async fn agree_to_purge(&self, entries: &Entries, members: &Members) -> Option<Vec<String>> {
        self.merge_members(members).await?;
        self.or_restart(self.store.scrub(entries).await)?;
        let old = self.store.tombstones(self.params.grace());
        let may_go = |(key, versions): &(&String, &super::version::Versions)| {
            old.get(*key) == Some(*versions) || self.has_long_had_nothing(key)
        };
        Some(entries.iter().filter(may_go).map(|(key, _)| key.clone()).collect())
    }

    /// Whether this node has had no value of a key for the grace period. It may have handed one off just now.
    fn has_long_had_nothing(&self, key: &str) -> bool {
        let grace = self.params.grace();
        let mut is_recent = self.started.elapsed() < grace || self.store.was_removed_within(key, grace);
        if planted!("ring.purge-overtakes-hints") {
            is_recent = false;
        }
        self.store.get(key).is_empty() && !is_recent
    }

    /// Purges expired tombstones in the partitions of which this node is the first owner.
    pub(super) async fn purge_tombstones(self) {
        loop {
            time::sleep(self.params.grace().max(Duration::from_millis(100)) / SCANS).await;
            self.store.expire_removals(self.params.grace());
            let rings = self.view.rings();
            let is_first = |key: &str| rings.now.owners(rings.layout.partition_of(key)).first() == Some(&self.me);
            let old = self.store.tombstones(self.params.grace()).into_iter();
            let mut old: Entries = old.filter(|(key, _)| is_first(key)).take(BATCH).collect();
            let others = self.others(&Status::MEMBERS);
            if old.is_empty() || !self.is_ready() {
                continue;
            }
            reachable!("ring: the grace period of a tombstone ends");
            observe!(PurgeProposed { keys: old.len() as u64 });
            // To propose is to agree, even if a write replaces this copy before the others have answered.
            event::note(Agreed(old.clone()));
            if self.or_restart(self.store.scrub(&old).await).is_none() {
                return;
            }
            if !planted!("ring.tombstones-purged-early") {
                let proposal = Request::MayPurge(old.clone(), Members::clone(&self.view.members()));
                for (_, reply) in self.ask_all(&others, &proposal).await {
                    let Some(Reply::Keys(agreed)) = reply else {
                        reachable!("ring: a tombstone is kept because a node is silent");
                        old.clear();
                        break;
                    };
                    old.retain(|key, _| agreed.contains(key));
                }
            }
            // A client may write meanwhile.
            if buggify!("ring.forgets-late") {
                time::sleep(self.params.grace() / 2).await;
            }
            // A node that has joined meanwhile was not asked.
            let is_due = || self.view.is_current(&rings);
            if !old.is_empty() && self.or_restart(self.store.remove(&old, is_due).await) == Some(true) {
                observe!(TombstonesPurged { keys: old.len() as u64 });
                self.ask_all(&others, &Request::Purge(old)).await;
            }
        }
    }
}
