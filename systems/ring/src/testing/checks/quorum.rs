//! Strict quorums across changes of members and losses of data: see [`OnQuorum`].

use std::rc::Rc;

use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::On;
use seedbed::{NodeId, ensure};

use super::replicas::{Replicas, watch_damage};
use crate::members::{Members, Status};
use crate::notes::{Acknowledged, Appended, Counts, Restored, Viewed};
use crate::store::{Place, Record, place};
use crate::version::{Context, Dot};
use crate::view::Rings;

/// With strict quorums, each acknowledged write is on W owners of the ring that was last committed: when it is
/// acknowledged, whenever a change is committed, and whenever a node with a damaged disk begins to count again. Until
/// then that node stands for a copy. So every read quorum of that ring would find the write, whether or not a client
/// reads. The promise ends if W nodes are behind or being removed at once, since they may have had all copies.
#[derive(Default)]
pub struct OnQuorum {
    replicas: Replicas,
    damaged: Set<NodeId>,
    /// The damaged nodes that have restarted, and do not count yet.
    behind: Set<NodeId>,
    has_ended: bool,
    /// The merge of all views, and the first view with its owners.
    members: Members,
    committed: Option<Rc<Rings>>,
    acknowledged: Map<Place, Context>,
    /// The dots of tombstones that were deleted.
    purged: Map<Place, Context>,
}

impl OnQuorum {
    /// Ends the promise if too many nodes may have lost their copies. `node` is any that has started.
    fn count_losses(&mut self, node: NodeId) {
        let mut lost = self.behind.clone();
        lost.extend(self.members.with(&[Status::Removing]));
        let owners = self.committed.as_ref().map_or(usize::MAX, |rings| rings.now.owners(0).len());
        let quorum = self.replicas.of(node).params.write_quorum().min(owners);
        self.has_ended |= !self.behind.is_empty() && lost.len() >= quorum;
    }

    fn check_all(&self, node: NodeId) -> Result<(), Violation> {
        self.acknowledged.iter().try_for_each(|(place, dots)| self.check(node, place, dots))
    }

    fn check(&self, node: NodeId, place: &Place, dots: &Context) -> Result<(), Violation> {
        let Some(rings) = self.committed.as_ref().filter(|_| !self.has_ended) else { return Ok(()) };
        let owners = rings.now.owners(rings.layout.partition_at(place.0));
        let quorum = self.replicas.of(node).params.write_quorum().min(owners.len());
        let has = |owner: NodeId, dot: Dot| self.replicas.copy(owner, place).is_some_and(|has| has.context().has(dot));
        for dot in dots.dots().filter(|dot| !self.purged.get(place).is_some_and(|purged| purged.has(*dot))) {
            let copies = owners.iter().filter(|owner| self.behind.contains(*owner) || has(**owner, dot)).count();
            let key = &place.1;
            ensure!(
                copies >= quorum,
                key,
                expected = quorum,
                actual = copies,
                "an acknowledged write of {key} is on too few of the owners {owners:?}"
            );
        }
        Ok(())
    }
}

impl Invariant for OnQuorum {
    const NAME: &'static str = "acknowledged-on-quorum";

    fn subscribe(on: &mut On<Self>) {
        Replicas::watch(on, |this| &mut this.replicas);
        watch_damage(on, |this| &mut this.damaged);
        on.note::<Restored>(|this, moment, _| {
            this.behind.extend(this.damaged.contains(&moment.node).then_some(moment.node));
            this.count_losses(moment.node);
            Ok(())
        });
        on.note::<Counts>(|this, moment, _| match this.behind.remove(&moment.node) {
            true => this.check_all(moment.node),
            false => Ok(()),
        });
        on.note::<Appended>(|this, moment, Appended(records)| {
            for record in records.iter() {
                let Record::Remove(places) = record else { continue };
                for place in places {
                    if let Some(tombstone) = this.replicas.copy(moment.node, place).filter(|has| has.is_tombstone()) {
                        this.purged.entry(place.clone()).or_default().merge(tombstone.context());
                    }
                }
            }
            Ok(())
        });
        on.note::<Acknowledged>(|this, moment, Acknowledged(key, dots)| {
            if this.replicas.of(moment.node).params.sloppy {
                return Ok(());
            }
            this.acknowledged.entry(place(key)).or_default().merge(dots);
            this.check(moment.node, &place(key), dots)
        });
        on.note::<Viewed>(|this, moment, Viewed(rings)| {
            let owners = |members: &Members| members.with(&[Status::Up, Status::Leaving, Status::Removing]);
            let before = owners(&this.members);
            this.members.merge(&rings.members);
            this.count_losses(moment.node);
            if owners(&this.members) == before || this.replicas.of(moment.node).params.sloppy {
                return Ok(());
            }
            if owners(&this.members) != owners(&rings.members) {
                ensure!(!this.damaged.is_empty(), "commits a change, and does not know that {before:?} own the keys");
                // A node has lost a commit that no other one had heard of, so the merge of all views is no real ring.
                this.has_ended = true;
            }
            this.committed = Some(rings.clone());
            this.check_all(moment.node)
        });
    }
}
