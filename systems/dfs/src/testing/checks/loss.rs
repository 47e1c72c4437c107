//! The loss of a chunk: the invariant that reports it, and the fault budget within which it must not happen.
//!
//! Both judge by what the stores hold, since the master learns of damage late.

use std::ops::Range;

use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::{Crashed, On};
use seedbed::fs::{self, Loss};
use seedbed::system::{Keep, Protect};
use seedbed::{NodeId, violation};

use crate::events::{Acked, CloneFailed, Cloning, Dropped, GarbageCollected, Members, Replicas};
use crate::store::notes::{LeastReplicas, Metadata, Recovered, Stored, Unreadable};
use crate::{Handle, Version};

/// The bytes of a block within its chunk.
type Block = Range<u32>;

/// The servers that have a replica of one chunk.
#[derive(Default)]
struct Holders {
    stored: Map<NodeId, Metadata>,
    cloning: Set<NodeId>,
    /// The servers that had a replica, and have none now.
    former: Set<NodeId>,
}

impl Holders {
    fn store(&mut self, node: NodeId, replica: Metadata) {
        self.stored.insert(node, replica);
        self.former.remove(&node);
    }

    fn remove(&mut self, node: NodeId) {
        self.former.extend(self.stored.remove(&node).map(|_| node));
    }
}

/// The holders of all chunks.
#[derive(Default)]
struct Stores(Map<Handle, Holders>);

impl Stores {
    fn of(&mut self, handle: Handle) -> &mut Holders {
        self.0.entry(handle).or_default()
    }

    /// A server has started again with these replicas.
    fn restart(&mut self, node: NodeId, replicas: &Map<Handle, Metadata>) {
        for holders in self.0.values_mut() {
            holders.remove(node);
            holders.cloning.remove(&node);
        }
        replicas.iter().for_each(|(handle, replica)| self.of(*handle).store(node, *replica));
    }

    /// Keeps the stores of a fold up to date. Its later subscriptions see each change.
    fn subscribe<T: Default + 'static>(on: &mut On<T>, stores: fn(&mut T) -> &mut Stores) {
        on.note::<Stored>(move |this, moment, &Stored(handle, replica)| {
            if let Some(replica) = replica {
                let holders = stores(this).of(handle);
                holders.store(moment.node, replica);
                holders.cloning.remove(&moment.node);
            }
            Ok(())
        });
        on.note::<Recovered>(move |this, moment, note| {
            stores(this).restart(moment.node, &note.replicas);
            Ok(())
        });
        on.fold::<Crashed>(move |this, moment, event| {
            if event.wiped {
                stores(this).restart(moment.node, &Map::new());
            }
        });
        on.fold::<Dropped>(move |this, moment, event| stores(this).of(event.handle).remove(moment.node));
        on.fold::<Cloning>(move |this, moment, event| _ = stores(this).of(event.handle).cloning.insert(moment.node));
        on.fold::<CloneFailed>(move |this, moment, event| {
            stores(this).of(event.handle).cloning.remove(&moment.node);
        });
    }
}

/// Until a chunk is garbage-collected, each of its blocks is intact in some replica that is not stale. A violation is
/// reported as soon as the servers have noticed the damage.
#[derive(Default)]
pub struct ChunksStay {
    stores: Stores,
    /// The complete chunks, each with the version of its last acknowledged mutation.
    chunks: Map<Handle, Version>,
    collected: Set<Handle>,
    /// The blocks that were corrupt when a read of a replica last failed, and the state that the replica had then.
    corrupt: Map<(Handle, NodeId), (Metadata, Vec<Block>)>,
}

impl ChunksStay {
    fn corrupt_blocks(&self, handle: Handle, node: NodeId, replica: &Metadata) -> &[Block] {
        let found = self.corrupt.get(&(handle, node)).filter(|(then, _)| then == replica);
        found.map_or(&[], |(_, blocks)| blocks)
    }

    fn stays(&self, handle: Handle) -> Result<(), Violation> {
        let (Some(acked), Some(holders)) = (self.chunks.get(&handle), self.stores.0.get(&handle)) else {
            return Ok(());
        };
        // A clone may have read the last intact copy in time.
        if self.collected.contains(&handle) || !holders.cloning.is_empty() {
            return Ok(());
        }
        let current = holders.stored.iter().filter(|(_, replica)| replica.version >= *acked);
        let (nodes, corrupt): (Vec<NodeId>, Vec<&[Block]>) =
            current.map(|(node, replica)| (*node, self.corrupt_blocks(handle, *node, replica))).unzip();
        let lost = |why: String| Err(violation!(about = "lost", handle, "data of chunk {handle} is lost: {why}"));
        let Some(first) = corrupt.first() else { return lost("no server has a replica that is up to date".to_owned()) };
        match first.iter().find(|block| corrupt.iter().all(|blocks| blocks.contains(block))) {
            Some(Range { start, end }) => {
                let names: Vec<String> = nodes.iter().map(|node| node.name().to_string()).collect();
                lost(format!("the bytes {start}..{end} are corrupt in all its replicas, on {}", names.join(", ")))
            }
            None => Ok(()),
        }
    }

    fn all_stay(&self) -> Result<(), Violation> {
        self.chunks.keys().try_for_each(|handle| self.stays(*handle))
    }
}

impl Invariant for ChunksStay {
    const NAME: &'static str = "chunks-stay";

    fn subscribe(on: &mut On<Self>) {
        Stores::subscribe(on, |this| &mut this.stores);
        on.fold::<Replicas>(|this, _, event| _ = this.chunks.entry(event.handle).or_default());
        on.fold::<Acked>(|this, _, event| _ = this.chunks.insert(event.handle, event.version));
        on.fold::<GarbageCollected>(|this, _, event| _ = this.collected.insert(event.handle));
        on.note::<Unreadable>(|this, moment, note| {
            let contents = fs::crash_state(moment.node, Loss::Nothing);
            let path = note.metadata.path();
            // A read also fails on a transient error, and a file may be in the middle of a mutation.
            let is_damaged = |block: &Block| fs::damaged(moment.node, &path, block.start.into(), block.end.into());
            let blocks = note.mismatches(contents.read(&path).unwrap_or_default()).filter(is_damaged).collect();
            this.corrupt.insert((note.handle, moment.node), (note.metadata, blocks));
            this.stays(note.handle)
        });
        on.event::<Dropped>(|this, _, event| this.stays(event.handle));
        on.event::<CloneFailed>(|this, _, event| this.stays(event.handle));
        on.event::<Crashed>(|this, moment, crash| {
            // File numbers start again on an empty disk, so a new replica may have the metadata of a corrupt one.
            this.corrupt.retain(|(_, node), _| !crash.wiped || *node != moment.node);
            this.all_stay()
        });
        on.note::<Recovered>(|this, _, _| this.all_stay());
    }
}

/// Keeps faults from destroying the last intact replica of a chunk.
///
/// The master cannot know of damage that no read has met. It may keep any `min_replicas` replicas, and delete the
/// others as surplus or, after a partition, as stale. So it is not enough that one replica is intact: there must be
/// an intact one among any `min_replicas` of them.
#[derive(Default)]
pub struct LastReplica {
    stores: Stores,
    least: usize,
    /// By chunk: the entry that made it so, and the members.
    members: Map<Handle, (u64, Vec<NodeId>)>,
}

impl Protect for LastReplica {
    fn subscribe(on: &mut On<Self>) {
        Stores::subscribe(on, |this| &mut this.stores);
        on.note::<LeastReplicas>(|this, _, &LeastReplicas(least)| {
            this.least = least;
            Ok(())
        });
        on.fold::<Members>(|this, _, event| {
            let members = this.members.entry(event.handle).or_default();
            if event.index >= members.0 {
                *members = (event.index, event.members.clone());
            }
        });
        on.fold::<GarbageCollected>(|this, _, event| _ = this.members.insert(event.handle, (u64::MAX, Vec::new())));
    }

    fn disks(&self) -> Vec<Keep> {
        let mut sets = Set::new();
        let nobody = Holders::default();
        for (handle, (_, members)) in self.members.iter().filter(|(_, (_, members))| !members.is_empty()) {
            let holders = self.stores.0.get(handle).unwrap_or(&nobody);
            // The other holders may become members, but the chunk cannot rely on them yet.
            let all: Set<NodeId> =
                members.iter().chain(holders.stored.keys()).chain(&holders.cloning).copied().collect();
            for mut pool in [members.clone(), all.into_iter().collect()] {
                // The chunk may come to rely on any `least` of them, so fewer than that may be damaged.
                let intact = pool.len().saturating_sub(self.least) + 1;
                pool.retain(|node| !holders.former.contains(node));
                sets.insert(Keep::any(intact, pool));
            }
        }
        sets.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use seedbed::event::note;
    use seedbed::observe;
    use testkit::invariants::{EventSequence, at, violations_of};

    use super::*;

    fn replica(version: Version) -> Metadata {
        Metadata { version, serial: 1, len: 128, sums: 0, file: 1 }
    }

    #[test]
    fn the_last_replica_that_is_up_to_date_must_stay() {
        // Server 0 has a stale replica of chunk 7. Servers 1 and 2 are up to date, and server 1 drops its replica.
        let violations = |then: EventSequence| {
            let mut history = vec![
                at(0, || note(Stored(7, Some(replica(1))))),
                at(1, || note(Stored(7, Some(replica(2))))),
                at(2, || note(Stored(7, Some(replica(2))))),
                at(1, || observe!(Acked { handle: 7, version: 2, serial: 1 })),
                at(1, || observe!(Dropped { handle: 7 })),
            ];
            history.extend(then);
            violations_of::<ChunksStay>(history)
        };
        let dropped = |server| at(server, || observe!(Dropped { handle: 7 }));
        assert_eq!(violations(vec![dropped(0)]), [""; 0]);
        assert_eq!(violations(vec![dropped(2)]), ["chunks-stay:lost"]);
        let forgotten = at(2, || note(Recovered { replicas: Map::new(), block: 64 }));
        assert_eq!(violations(vec![forgotten]), ["chunks-stay:lost"]);
        let collected = at(0, || observe!(GarbageCollected { index: 9, handle: 7 }));
        assert_eq!(violations(vec![collected, dropped(2)]), [""; 0]);
        let cloning = || at(3, || observe!(Cloning { handle: 7 }));
        assert_eq!(violations(vec![cloning(), dropped(2), at(3, || note(Stored(7, Some(replica(2)))))]), [""; 0]);
        let failed = at(3, || observe!(CloneFailed { handle: 7 }));
        assert_eq!(violations(vec![cloning(), dropped(2), failed]), ["chunks-stay:lost"]);
        let unreadable = || note(Unreadable { handle: 7, metadata: replica(2), sums: vec![1, 2], block: 64 });
        assert_eq!(violations(vec![at(2, unreadable)]), [""; 0], "no fault has damaged the file");
    }

    #[test]
    fn a_chunk_is_lost_if_one_block_is_corrupt_in_all_replicas() {
        let explanation = |corrupt: [&'static [u32]; 2]| {
            let run = seedbed::simulate(1, move |sim| {
                let mut check = ChunksStay { chunks: Map::from([(7, 2)]), ..ChunksStay::default() };
                for (name, starts) in ["a", "b"].into_iter().zip(corrupt) {
                    let node = sim.node(name, || async {});
                    let blocks = starts.iter().map(|from| *from..from + 64);
                    check.stores.of(7).store(node, replica(2));
                    check.corrupt.insert((7, node), (replica(2), blocks.collect()));
                }
                check.stays(7).err().map(|violation| violation.explanation)
            });
            run.expect("the world runs").value
        };
        assert_eq!(explanation([&[0], &[64]]), None);
        assert_eq!(explanation([&[0, 64], &[]]), None);
        let lost = "data of chunk 7 is lost: the bytes 64..128 are corrupt in all its replicas, on a, b";
        assert_eq!(explanation([&[0, 64], &[64]]).as_deref(), Some(lost));
    }

    #[test]
    fn any_replicas_that_the_master_may_keep_have_an_intact_one() {
        let nodes = |ids: &[u16]| -> Vec<NodeId> { ids.iter().copied().map(NodeId::new).collect() };
        let mut budget = LastReplica { least: 2, members: Map::from([(7, (1, nodes(&[0, 1])))]), ..<_>::default() };
        assert_eq!(budget.disks(), [Keep::any(1, nodes(&[0, 1]))]);
        budget.stores.of(7).cloning.insert(NodeId::new(2));
        assert_eq!(budget.disks(), [Keep::any(1, nodes(&[0, 1])), Keep::any(2, nodes(&[0, 1, 2]))]);
        budget.stores.of(7).former.insert(NodeId::new(0));
        assert_eq!(budget.disks(), [Keep::any(1, nodes(&[1])), Keep::any(2, nodes(&[1, 2]))]);
    }
}
