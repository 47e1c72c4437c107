//! The catch-up of a node that has lost data, with strict quorums.
//!
//! Such a node is *behind*: it may lack writes that it has acknowledged, and views that it has acted on. So it counts
//! towards no quorum, coordinates nothing and reports no transfer, until it has done this within one view:
//!
//! 1. All other members confirm the view. So the node has not forgotten a change that one of them knows of.
//! 2. It fetches each of its partitions from all other owners, present and next. A quorum of them would not do: a write
//!    that the node has acknowledged may be only on its coordinator so far, which still counts that acknowledgement.
//! 3. It marks its store as complete. After a crash before that, it begins again, and keeps what it has fetched.
//!
//! Nodes that are behind answer each other's requests, so any number of them can catch up at once. No write is lost as
//! long as fewer than W of its owners are behind or being removed. A node that is being removed is not waited for.

use std::rc::Rc;

use seedbed::collections::Map;
use seedbed::event::note;
use seedbed::{NodeId, observe, planted, reachable, sometimes, time};

use crate::events::{CatchingUp, CaughtUp};
use crate::members::Status;
use crate::messages::{Reply, Request};
use crate::notes::Counts;
use crate::server::Node;
use crate::view::Rings;

impl Node {
    /// Whether this node has lost data, and must not count towards a quorum yet. Sloppy quorums promise no fresh reads,
    /// so they leave the repair to anti-entropy.
    pub(super) fn is_behind(&self) -> bool {
        if planted!("ring.counts-after-data-loss") {
            return false;
        }
        !self.params.sloppy && self.store.is_incomplete()
    }

    /// Catches up, and starts over whenever the view changes.
    pub(super) async fn catch_up(self) {
        observe!(CatchingUp { keys: self.store.keys().len() as u64 });
        loop {
            let node = self.step().fenced();
            let rings = self.view.rings();
            if node.confirm_view(&rings).await && node.fetch_partitions(&rings).await {
                break;
            }
            reachable!("ring: the view changes during a catch-up");
        }
        if self.or_restart(self.store.set_complete().await).is_some() {
            note(Counts);
            observe!(CaughtUp { keys: self.store.keys().len() as u64 });
        }
    }

    /// Waits until all other members have confirmed a view. False if the view changes first.
    async fn confirm_view(&self, rings: &Rc<Rings>) -> bool {
        let mut silent = self.others(&[Status::Joining, Status::Up, Status::Leaving, Status::Draining]);
        // A node that seems to be alone may have forgotten that others have joined.
        if self.others(&Status::MEMBERS).is_empty() {
            silent = self.others(&[Status::Left]);
        }
        loop {
            let replies = self.ask_all(&silent, &Request::Ping(self.view.members().hash())).await.into_iter();
            silent = replies.filter(|(_, reply)| !matches!(reply, Some(Reply::Up(_)))).map(|(of, _)| of).collect();
            if silent.is_empty() || !self.view.is_current(rings) {
                return self.view.is_current(rings);
            }
            reachable!("ring: a catch-up waits for a silent member");
            time::sleep(self.params.attempt()).await;
        }
    }

    /// Fetches the partitions that this node owns in a view from their other owners. False if the view changes first.
    async fn fetch_partitions(&self, rings: &Rc<Rings>) -> bool {
        sometimes!(!rings.changes.is_empty(), "ring: a node catches up while the members change");
        let mut by_node: Map<NodeId, Vec<u32>> = Map::new();
        for partition in (0..self.params.partitions).filter(|partition| self.owns(*partition)) {
            let mut others = rings.writers(partition);
            others.retain(|other| *other != self.me && self.status_of(*other) != Status::Removing);
            if planted!("ring.catches-up-from-one-owner") {
                others.truncate(1);
            }
            others.into_iter().for_each(|other| by_node.entry(other).or_default().push(partition));
        }
        for (other, partitions) in by_node {
            while self.view.is_current(rings) && self.fetch(other, &partitions).await.is_none() {
                time::sleep(self.params.attempt()).await;
            }
        }
        self.view.is_current(rings)
    }
}
