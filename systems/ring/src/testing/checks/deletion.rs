//! The deletion of copies: see [`SafeDeletion`].

use std::rc::Rc;

use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::On;
use seedbed::{NodeId, ensure, violation};

use super::replicas::Replicas;
use crate::members::Status;
use crate::notes::{Agreed, Appended, Viewed};
use crate::store::{Place, Record, place};
use crate::version::Versions;
use crate::view::Rings;

/// A node deletes a copy for one of three reasons:
///
/// - It does not own the key, and all owners have stored its versions (`hint`).
/// - The copy is a tombstone, and each member has had it, or nothing, for the grace period (`tombstone`).
/// - The node was removed, or it has left and the copy is also on a member (`all`).
#[derive(Default)]
pub struct SafeDeletion {
    replicas: Replicas,
    views: Map<NodeId, Rc<Rings>>,
    /// The tombstone to whose purge each node has last agreed.
    agreed: Map<(Place, NodeId), Versions>,
    /// The tombstones that some node has purged, by their hashes.
    purged: Set<(Place, u64)>,
    /// The memberships that have ended, by node and generation, and whether the node has left by itself.
    ended: Map<(NodeId, u64), bool>,
}

impl SafeDeletion {
    /// Whether a node has had this tombstone, or no value, for the grace period.
    fn has_expired(&self, node: NodeId, place: &Place, tombstone: &Versions) -> bool {
        let replica = self.replicas.of(node);
        let grace = replica.params.grace();
        match replica.copies.get(place) {
            Some((has, since)) => has == tombstone && since.elapsed() >= grace,
            None => replica.removed.get(place).unwrap_or(&replica.opened).elapsed() >= grace,
        }
    }

    fn removes(&mut self, node: NodeId, rings: &Rings, place: &Place) -> Result<(), Violation> {
        let Some(versions) = self.replicas.copy(node, place) else { return Ok(()) };
        let key = &place.1;
        let owners = rings.owners(rings.layout.partition_at(place.0)).concat();
        let lacks = owners.iter().find(|of| **of == node || !self.replicas.has_had(**of, place, versions.context()));
        let is_changing = !self.replicas.of(node).params.sloppy && !rings.changes.is_empty();
        if lacks.is_none() && !is_changing {
            return Ok(());
        }
        if !versions.values().is_empty() {
            let why =
                lacks.map_or("the members change".to_owned(), |owner| format!("its owner {} needs them", owner.name()));
            return Err(violation!(about = "hint", key, "deletes {:?} of {key}, and {why}", versions.values()));
        }
        // An agreement outlasts a restart, which begins the grace period again.
        let has_agreed = |of: NodeId| self.agreed.get(&(place.clone(), of)) == Some(versions);
        let agrees = |of: &NodeId| has_agreed(*of) || *of == node && self.has_expired(node, place, versions);
        let mut members = rings.members.iter().filter(|(_, of)| of.status != Status::Left).map(|(of, _)| of);
        let objects = members.find(|of| !agrees(of));
        match objects.filter(|_| !self.purged.contains(&(place.clone(), versions.hash()))) {
            Some(of) => Err(violation!(about = "tombstone", key, "purges {key}, and {} has not agreed", of.name())),
            None => {
                self.purged.insert((place.clone(), versions.hash()));
                Ok(())
            }
        }
    }

    fn clears(&self, node: NodeId, rings: &Rings) -> Result<(), Violation> {
        let own = rings.members.get(node).filter(|own| own.status == Status::Left);
        let has_left = own.and_then(|own| self.ended.get(&(node, own.generation)).copied());
        let is_elsewhere = |(place, versions): &(&Place, &Versions)| {
            rings.members.iter().any(|(of, _)| of != node && self.replicas.has_had(of, place, versions.context()))
        };
        let mut copies = self.replicas.copies(node);
        match copies.find(|copy| has_left.is_none_or(|by_itself| by_itself && !is_elsewhere(copy))) {
            Some(((_, key), _)) => Err(violation!(about = "all", key, "deletes all keys, and {key} is still needed")),
            None => Ok(()),
        }
    }
}

impl Invariant for SafeDeletion {
    const NAME: &'static str = "safe-deletion";

    fn subscribe(on: &mut On<Self>) {
        Replicas::watch(on, |this| &mut this.replicas);
        on.note::<Viewed>(|this, moment, Viewed(rings)| {
            for (node, member) in rings.members.iter().filter(|(_, member)| member.status == Status::Left) {
                this.ended.entry((node, member.generation)).or_insert(node == moment.node);
            }
            this.views.insert(moment.node, rings.clone());
            Ok(())
        });
        on.note::<Agreed>(|this, moment, Agreed(entries)| {
            for (key, tombstone) in entries {
                ensure!(
                    this.has_expired(moment.node, &place(key), tombstone),
                    about = "tombstone",
                    key,
                    "agrees to the purge of {key}, and has not had its tombstone, or nothing, for the grace period"
                );
                this.agreed.insert((place(key), moment.node), tombstone.clone());
            }
            Ok(())
        });
        on.note::<Appended>(|this, moment, Appended(records)| {
            let rings = this.views.get(&moment.node).expect("it has started").clone();
            records.iter().try_for_each(|record| match record {
                Record::Remove(places) => places.iter().try_for_each(|place| this.removes(moment.node, &rings, place)),
                Record::Clear => this.clears(moment.node, &rings),
                _ => Ok(()),
            })
        });
    }
}
