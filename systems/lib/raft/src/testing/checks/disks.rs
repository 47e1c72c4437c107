//! Committed entries are on the disks of a quorum.

use std::rc::Rc;

use seedbed::check::Invariant;
use seedbed::collections::{Map, Set};
use seedbed::event::On;
use seedbed::{NodeId, fs, violation};

use super::memberships::{Memberships, Voters, name_of};
use crate::driver::position_in;
use crate::events::{Appended, Committed, Compacted, Installed, Members, Wrote};
use crate::messages::Position;

/// The location of an entry on a disk.
struct Place {
    term: u64,
    path: Rc<str>,
    offset: u64,
    len: u64,
}

/// When a leader commits an entry, the entry is on the disks of a quorum: a crash of all servers would not lose it.
///
/// Bytes that a fault destroyed after they were written count as present. The server finds the damage when it restarts
/// and then takes no part in elections, so every later leader is elected by a quorum of undamaged servers.
/// [`super::DurableVote`] and [`super::Durability`] check that a damaged server takes no part.
#[derive(Default)]
pub struct CommittedOnDisks {
    /// The locations on each server's disk, by index.
    places: Map<NodeId, Map<u64, Place>>,
    /// The last entry that each server's snapshot includes.
    snapshots: Map<NodeId, u64>,
    memberships: Memberships,
}

impl CommittedOnDisks {
    fn has_snapshot(&mut self, node: NodeId, index: u64) {
        self.snapshots.insert(node, index);
        self.places.entry(node).or_default().retain(|at, _| *at > index);
    }

    fn wrote(&mut self, node: NodeId, &Wrote { index, term, ref path, offset, len }: &Wrote) {
        self.places.entry(node).or_default().insert(index, Place { term, path: path.clone(), offset, len });
    }

    fn place(&self, node: NodeId, index: u64) -> Option<&Place> {
        self.places.get(&node)?.get(&index)
    }

    fn is_on_disk(&self, node: NodeId, index: u64, term: u64) -> bool {
        if self.snapshots.get(&node).is_some_and(|snapshot| *snapshot >= index) {
            return true;
        }
        let Some(place) = self.place(node, index).filter(|place| place.term == term) else { return false };
        let path = &place.path;
        let from = place.offset;
        let to = place.offset + place.len;
        let durable = fs::durable_bytes(node, path, from, to);
        durable.is_some_and(|bytes| position_in(&bytes) == Some(Position { term, index }))
            || fs::damaged(node, path, from, to)
    }
}

fn names(ids: &Set<u64>) -> String {
    Vec::from_iter(ids.iter().copied().map(name_of)).join(", ")
}

impl Invariant for CommittedOnDisks {
    const NAME: &'static str = "committed-on-disks";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Wrote>(|this, moment, event| this.wrote(moment.node, event));
        on.fold::<Installed>(|this, moment, event| this.has_snapshot(moment.node, event.index));
        on.fold::<Compacted>(|this, moment, event| this.has_snapshot(moment.node, event.index));
        on.fold::<Members>(|this, moment, event| {
            let Members { index, base, incoming, outgoing, learners } = event.clone();
            this.memberships.has(moment.node, index, base, Voters { incoming, outgoing, learners });
        });
        on.fold::<Appended>(|this, moment, event| {
            this.memberships.appended(moment.node, event.index);
        });
        on.event::<Committed>(|this, moment, event| {
            if event.leads == 0 {
                return Ok(());
            }
            // The latest membership in the leader's log decides, committed or not.
            let Some(voters) = this.memberships.in_force(moment.node) else { return Ok(()) };
            let Committed { index, term, .. } = *event;
            let has_entry = |id| this.is_on_disk(NodeId::new(id as u16), index, term);
            if voters.decided(has_entry) {
                return Ok(());
            }

            let all = voters.incoming.iter().chain(&voters.outgoing).copied();
            let (with, without): (Set<u64>, _) = all.partition(|id| has_entry(*id));
            Err(violation!(
                index,
                "commits entry {index} of term {term} without a quorum of {voters:?}: \
                 it is on the disks of [{}], and not of [{}]",
                names(&with),
                names(&without)
            ))
        });
    }
}

#[cfg(test)]
mod tests {
    use seedbed::observe;

    use super::*;
    use crate::testing::checks::histories::{EventSequence, at, committed, violations_of};

    #[test]
    fn committed_entries_must_be_on_disk_or_in_snapshots() {
        let members =
            || observe!(Members { index: 0, base: true, incoming: vec![0, 1, 2], outgoing: vec![], learners: vec![] });
        let wrote = || observe!(Wrote { index: 3, term: 1, path: "log".into(), offset: 0, len: 4 });
        let history = |snapshots: usize| -> EventSequence {
            let mut history = vec![at(0, members), at(0, wrote), at(1, wrote)];
            history.extend((0..snapshots).map(|server| at(server, || observe!(Compacted { index: 3, applied: 3 }))));
            history.push(at(0, committed(3, 1)));
            history
        };
        // The events claim a write, but the file does not exist.
        assert_eq!(violations_of::<CommittedOnDisks>(history(1)), ["committed-on-disks"]);
        assert!(violations_of::<CommittedOnDisks>(history(2)).is_empty());
    }
}
