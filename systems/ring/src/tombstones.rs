//! When the traces of deletes can go.
//!
//! A node that has an old value, and has missed the delete, would bring the value back. So a trace stays for a grace
//! time, and goes only if all members agree: each has the same trace, unchanged for so long, or nothing. With the
//! question they hear of removed nodes, and from then on take nothing from these, since nobody asks them.

use std::time::Duration;

use kit::tasks::Tasks;
use sim::{NodeId, buggify, observe, planted, reachable, time};

use crate::events::Forgotten;
use crate::members::Status;
use crate::messages::{Reply, Request};
use crate::server::Node;
use crate::store::Entries;

/// So many traces go at once.
const BATCH: usize = 50;

/// How often a node looks for old traces in a grace time.
const LOOKS: u32 = 4;

impl Node {
    /// Which of these this node has as they are, and for long enough, or not at all.
    pub(super) fn may_forget(&self, entries: &Entries) -> Vec<String> {
        let old = self.store.tombstones(self.params.grace());
        let may_go = |(key, versions): &(&String, &super::version::Versions)| {
            old.get(*key) == Some(*versions) || self.store.get(key).is_empty()
        };
        entries.iter().filter(may_go).map(|(key, _)| key.clone()).collect()
    }

    /// Forgets old traces in the partitions of which this node is the first owner.
    pub(super) async fn forget_deletes(self) {
        loop {
            time::sleep(self.params.grace().max(Duration::from_millis(100)) / LOOKS).await;
            let rings = self.view.rings();
            let is_first = |key: &str| rings.now.owners(rings.layout.partition_of(key)).first() == Some(&self.me);
            let old = self.store.tombstones(self.params.grace()).into_iter();
            let mut old: Entries = old.filter(|(key, _)| is_first(key)).take(BATCH).collect();
            let others = self.others(&[Status::Joining, Status::Up, Status::Leaving, Status::Emptying]);
            if old.is_empty() || !self.is_informed.get() {
                continue;
            }
            if !planted!("ring.forgets-without-asking") {
                for reply in
                    self.ask_all(&others, &Request::MayForget(old.clone(), self.view.members(Clone::clone))).await
                {
                    let Some(Reply::Keys(agreed)) = reply else {
                        reachable!("ring: a delete is kept because a node is silent");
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
            if !old.is_empty() && self.done(self.store.remove(&old).await).is_some() {
                observe!(Forgotten { keys: old.len() as u64 });
                self.ask_all(&others, &Request::Forget(old)).await;
            }
        }
    }

    async fn ask_all(&self, nodes: &[NodeId], request: &Request) -> Vec<Option<Reply>> {
        let mut tasks = Tasks::default();
        for &other in nodes {
            let (node, request) = (self.clone(), request.clone());
            tasks.spawn(async move { node.ask(other, &request).await });
        }
        tasks.join().await
    }
}
