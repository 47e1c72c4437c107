//! Strict quorums across changes of members: see [`OnQuorum`].

use std::rc::Rc;

use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::On;
use seedbed::{NodeId, ensure};

use super::replicas::{Replicas, watch_damage};
use crate::members::{Members, Status};
use crate::notes::{Acknowledged, Appended, Viewed};
use crate::store::{Place, Record, place};
use crate::version::{Context, Dot};
use crate::view::Rings;

/// With strict quorums, each acknowledged write is on W owners of the ring that was last committed: when it is
/// acknowledged, and whenever a change is committed. So every read quorum of that ring would find it, whether or not a
/// client reads. A damaged disk ends this promise.
#[derive(Default)]
pub struct OnQuorum {
    replicas: Replicas,
    damaged: Set<NodeId>,
    /// The merge of all views, and the first view with its owners.
    members: Members,
    committed: Option<Rc<Rings>>,
    acknowledged: Map<Place, Context>,
    /// The dots of tombstones that were deleted.
    purged: Map<Place, Context>,
}

impl OnQuorum {
    fn check(&self, node: NodeId, place: &Place, dots: &Context) -> Result<(), Violation> {
        let Some(rings) = self.committed.as_ref().filter(|_| self.damaged.is_empty()) else { return Ok(()) };
        let owners = rings.now.owners(rings.layout.partition_at(place.0));
        let quorum = self.replicas.of(node).params.write_quorum().min(owners.len());
        let has = |owner: NodeId, dot: Dot| self.replicas.copy(owner, place).is_some_and(|has| has.context().has(dot));
        for dot in dots.dots().filter(|dot| !self.purged.get(place).is_some_and(|purged| purged.has(*dot))) {
            let copies = owners.iter().filter(|owner| has(**owner, dot)).count();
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
            if owners(&this.members) == before || this.replicas.of(moment.node).params.sloppy {
                return Ok(());
            }
            ensure!(
                owners(&this.members) == owners(&rings.members) || !this.damaged.is_empty(),
                "commits a change, and does not know that {before:?} own the keys"
            );
            this.committed = Some(rings.clone());
            this.acknowledged.iter().try_for_each(|(place, dots)| this.check(moment.node, place, dots))
        });
    }
}
