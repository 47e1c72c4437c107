//! The invariant of placement. It judges by what the stores hold, not by what the master believes.

use std::cell::Cell;
use std::rc::Rc;

use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::{Crashed, On};
use seedbed::{NodeId, ensure, violation};

use crate::events::{Acked, Confirmed, Dropped, GarbageCollected, Replicas};
use crate::maintenance::IMBALANCE;
use crate::store::notes::{Metadata, Recovered, Stored};
use crate::{Handle, Params, Version};

/// A note of a workload: the master reports that all chunks are in order.
#[derive(Clone)]
pub(crate) struct Audit {
    pub params: Rc<Params>,
    /// All chunkservers, in order.
    pub servers: Vec<NodeId>,
    /// Whether the faults are healed. If not, only the servers that are in contact with the master count.
    pub is_healed: bool,
    /// Whether rebalancing must be done, too.
    pub is_balanced: bool,
    /// If there is one, a finding sets it instead of being a violation: the master may not know of it yet.
    pub again: Option<Rc<Cell<bool>>>,
}

/// When the master reports that all chunks are in order, each has `replicas` replicas, spread evenly over the zones, as
/// far as servers have space. No replica is stale or orphaned.
#[derive(Default)]
pub struct Placement {
    stores: Map<NodeId, Map<Handle, Metadata>>,
    /// Until when each server is in contact with the master.
    confirmed: Map<NodeId, u64>,
    /// The complete chunks, each with the version of its last acknowledged mutation.
    chunks: Map<Handle, Version>,
    collected: Set<Handle>,
}

/// A server that counts.
struct Server<'p> {
    node: NodeId,
    zone: usize,
    used: u64,
    replicas: &'p Map<Handle, Metadata>,
}

impl Placement {
    fn audit(&self, now_ns: u64, audit: &Audit) -> Result<(), Violation> {
        let params = &*audit.params;
        let none = Map::new();
        let server = |(nth, node): (usize, &NodeId)| {
            let replicas = self.stores.get(node).unwrap_or(&none);
            let used = replicas.values().map(|replica| u64::from(replica.len)).sum();
            let counts = audit.is_healed || self.confirmed.get(node).is_some_and(|until| now_ns < *until);
            counts.then_some(Server { node: *node, zone: nth % usize::from(params.zones), used, replicas })
        };
        let servers: Vec<Server> = audit.servers.iter().enumerate().filter_map(server).collect();
        for Server { node, replicas, .. } in &servers {
            for (handle, Metadata { version, .. }) in *replicas {
                ensure!(
                    !self.collected.contains(handle),
                    about = "orphan",
                    handle,
                    "{} keeps the garbage-collected chunk {handle}",
                    node.name()
                );
                let is_stale = self.chunks.get(handle).is_some_and(|acked| version < acked);
                ensure!(
                    !is_stale,
                    about = "stale",
                    handle,
                    expected = self.chunks[handle],
                    actual = version,
                    "{} keeps an old version of chunk {handle}",
                    node.name()
                );
            }
        }
        for handle in self.chunks.keys().filter(|handle| !self.collected.contains(handle)) {
            is_placed(*handle, &servers, params)?;
        }
        for (one, other) in servers.iter().flat_map(|one| servers.iter().map(move |other| (one, other))) {
            let is_even = one.zone != other.zone || one.used < other.used + IMBALANCE * u64::from(params.chunk_bytes);
            ensure!(
                is_even || !audit.is_balanced,
                about = "balance",
                "{} has {} bytes, and {} in the same zone only {}",
                one.node.name(),
                one.used,
                other.node.name(),
                other.used
            );
        }
        Ok(())
    }
}

fn is_placed(handle: Handle, servers: &[Server], params: &Params) -> Result<(), Violation> {
    let (holders, mut spares): (Vec<&Server>, Vec<&Server>) =
        servers.iter().partition(|server| server.replicas.contains_key(&handle));
    spares.retain(|server| server.used + u64::from(params.chunk_bytes) <= params.space_bytes);
    let name = |server: &&Server| format!("{} in zone {}", server.node.name(), server.zone);
    let place = || format!("chunk {handle} is on [{}]", holders.iter().map(name).collect::<Vec<_>>().join(", "));
    let count = holders.len();
    let goal = params.replicas;
    ensure!(
        count <= goal,
        about = "surplus",
        handle,
        expected = goal,
        actual = count,
        "too many replicas: {}",
        place()
    );
    ensure!(
        count == goal || count > 0 && spares.is_empty(),
        about = "missing",
        handle,
        expected = goal,
        actual = count,
        "too few replicas: {}",
        place()
    );
    let in_zone = |server: &&Server| holders.iter().filter(|holder| holder.zone == server.zone).count();
    let most = holders.iter().map(in_zone).max().unwrap_or(0);
    match spares.iter().find(|spare| in_zone(spare) + 1 < most) {
        Some(spare) => Err(violation!(about = "zones", handle, "{}, although {} has space", place(), name(spare))),
        None => Ok(()),
    }
}

impl Invariant for Placement {
    const NAME: &'static str = "placement";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Stored>(|this, moment, &Stored(handle, state)| {
            this.stores.entry(moment.node).or_default().extend(state.map(|state| (handle, state)));
            Ok(())
        });
        on.note::<Recovered>(|this, moment, note| {
            this.stores.insert(moment.node, note.replicas.clone());
            Ok(())
        });
        on.fold::<Dropped>(|this, moment, event| _ = this.stores.entry(moment.node).or_default().remove(&event.handle));
        on.fold::<Crashed>(|this, moment, _| {
            this.stores.remove(&moment.node);
            this.confirmed.remove(&moment.node);
        });
        on.fold::<Confirmed>(|this, moment, event| {
            _ = this.confirmed.insert(moment.node, moment.at_ns + event.left_ns)
        });
        on.fold::<Replicas>(|this, _, event| _ = this.chunks.entry(event.handle).or_default());
        on.fold::<Acked>(|this, _, event| _ = this.chunks.insert(event.handle, event.version));
        on.fold::<GarbageCollected>(|this, _, event| _ = this.collected.insert(event.handle));
        on.note::<Audit>(|this, moment, audit| match (this.audit(moment.at_ns, audit), &audit.again) {
            (Err(_), Some(again)) => {
                again.set(true);
                Ok(())
            }
            (found, _) => found,
        });
    }
}

#[cfg(test)]
mod tests {
    use seedbed::event::note;
    use seedbed::observe;
    use testkit::invariants::{EventSequence, at, violations_of};

    use super::*;

    /// Six servers in three zones. Chunk 7 was written in version 2, and these servers have it in these versions.
    fn violations(holders: &[(usize, Version)], space_bytes: u64, then: fn()) -> Vec<String> {
        let stored = |&(server, version): &(usize, Version)| {
            at(server, move || note(Stored(7, Some(Metadata { version, serial: 1, len: 9, sums: 0, file: 1 }))))
        };
        let mut history: EventSequence = holders.iter().map(stored).collect();
        history.push(at(0, || observe!(Acked { handle: 7, version: 2, serial: 1 })));
        history.push(at(0, then));
        history.push(at(5, move || {
            let params = Rc::new(Params { zones: 3, space_bytes, ..Params::default() });
            let servers = (0..6).map(NodeId::new).collect();
            note(Audit { params, servers, is_healed: true, is_balanced: true, again: None });
        }));
        violations_of::<Placement>(history)
    }

    #[test]
    fn each_zone_has_one_replica_that_is_up_to_date() {
        let found = |holders| violations(holders, 9_999, || ());
        assert_eq!(found(&[(0, 2), (4, 2), (2, 3)]), [""; 0]);
        assert_eq!(found(&[(0, 2), (4, 2), (3, 2)]), ["placement:zones"]);
        assert_eq!(found(&[(0, 2), (4, 2)]), ["placement:missing"]);
        assert_eq!(found(&[(0, 2), (1, 2), (2, 2), (3, 2)]), ["placement:surplus"]);
        assert_eq!(found(&[(0, 2), (4, 2), (2, 1)]), ["placement:stale"]);
    }

    #[test]
    fn full_servers_are_no_place_and_a_collected_chunk_has_none() {
        assert_eq!(violations(&[(0, 2), (3, 2)], 9, || ()), [""; 0]);
        assert_eq!(violations(&[], 9, || ()), ["placement:missing"]);
        let collected = || observe!(GarbageCollected { index: 9, handle: 7 });
        assert_eq!(violations(&[], 9_999, collected), [""; 0]);
        assert_eq!(violations(&[(0, 2)], 9_999, collected), ["placement:orphan"]);
    }
}
