//! What the invariants know of the nodes.

use std::rc::Rc;

use seedbed::collections::{Map, Set};
use seedbed::event::{Crashed, On};
use seedbed::time::{self, Instant};
use seedbed::{NodeId, fs};

use crate::Params;
use crate::notes::{Applied, Opening, Restored};
use crate::store::{Place, Record};
use crate::version::{Context, Versions};

/// Keeps a set of the nodes whose disks a fault has ever damaged or wiped.
pub(super) fn watch_damage<T: Default + 'static>(on: &mut On<T>, of: fn(&mut T) -> &mut Set<NodeId>) {
    let look = move |this: &mut T, node| {
        of(this).extend(fs::damaged_disk(node).then_some(node));
        Ok(())
    };
    // The log repairs damage while it is opened, and a fault may come meanwhile.
    on.note::<Opening>(move |this, moment, _| look(this, moment.node));
    on.note::<storage::wal::Recovery>(move |this, moment, _| look(this, moment.node));
    on.note::<Restored>(move |this, moment, _| look(this, moment.node));
    on.fold::<Crashed>(move |this, moment, event| of(this).extend(event.wiped.then_some(moment.node)));
}

/// The copies of one node.
pub(super) struct Replica {
    pub params: Rc<Params>,
    /// When it began to read its disk, by its clock.
    pub opened: Instant,
    /// Its copies, and since when it has them, by its clock.
    pub copies: Map<Place, (Versions, Instant)>,
    /// When it has removed copies that had values, since its start.
    pub removed: Map<Place, Instant>,
    /// All dots that it ever had of each key.
    ever: Map<Place, Context>,
}

impl Replica {
    fn set(&mut self, place: &Place, versions: &Versions, since: Instant) {
        self.ever.entry(place.clone()).or_default().merge(versions.context());
        self.copies.insert(place.clone(), (versions.clone(), since));
    }

    fn remove(&mut self, place: &Place) {
        if self.copies.remove(place).is_some_and(|(versions, _)| !versions.values().is_empty()) {
            self.removed.insert(place.clone(), time::now());
        }
    }
}

/// The copies of all nodes.
#[derive(Default)]
pub(super) struct Replicas(Map<NodeId, Replica>);

impl Replicas {
    /// Keeps them up to date, before the later subscriptions of an invariant are called.
    pub(super) fn watch<T: Default + 'static>(on: &mut On<T>, of: fn(&mut T) -> &mut Replicas) {
        on.note::<Opening>(move |this, moment, Opening(params)| {
            let (copies, ever) = of(this).0.remove(&moment.node).map(|old| (old.copies, old.ever)).unwrap_or_default();
            let replica = Replica { params: params.clone(), opened: time::now(), copies, removed: Map::new(), ever };
            of(this).0.insert(moment.node, replica);
            Ok(())
        });
        on.note::<Restored>(move |this, moment, Restored(contents)| {
            let replica = of(this).0.get_mut(&moment.node).expect("it has opened its disk");
            replica.copies.clear();
            contents.copies.iter().for_each(|(place, copy)| replica.set(place, &copy.versions, replica.opened));
            Ok(())
        });
        on.note::<Applied>(move |this, moment, Applied(records)| {
            let replica = of(this).0.get_mut(&moment.node).expect("it has opened its disk");
            for record in records.iter() {
                match record {
                    Record::Set(place, copy, _) => replica.set(place, &copy.versions, time::now()),
                    Record::Remove(places) => places.iter().for_each(|place| replica.remove(place)),
                    Record::Clear => replica.copies.clear(),
                    Record::Refused(_) | Record::Members(_) | Record::Loss { .. } | Record::Blank => {}
                }
            }
            Ok(())
        });
    }

    /// A node that has started.
    pub(super) fn of(&self, node: NodeId) -> &Replica {
        self.0.get(&node).expect("it has opened its disk")
    }

    /// The copies of a node.
    pub(super) fn copies(&self, node: NodeId) -> impl Iterator<Item = (&Place, &Versions)> {
        self.0.get(&node).into_iter().flat_map(|of| of.copies.iter().map(|(place, (versions, _))| (place, versions)))
    }

    /// A node's copy of a key.
    pub(super) fn copy(&self, node: NodeId, place: &Place) -> Option<&Versions> {
        self.0.get(&node)?.copies.get(place).map(|(versions, _)| versions)
    }

    /// Whether a node has, or once had, all these dots of a key.
    pub(super) fn has_had(&self, node: NodeId, place: &Place, dots: &Context) -> bool {
        self.0.get(&node).and_then(|of| of.ever.get(place)).is_some_and(|ever| ever.covers(dots))
    }
}
