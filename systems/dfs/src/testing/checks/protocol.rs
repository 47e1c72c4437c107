//! The invariants of the protocol between the servers.

use seedbed::check::Invariant;
use seedbed::collections::{Map, Set};
use seedbed::event::{Crashed, On};
use seedbed::{NodeId, ensure, fs};

use crate::events::{Acked, Applied, Confirmed, Damaged, Dropped, HoldsLease, Leased, Replicas, Verified};
use crate::{CLOCK_DRIFT, Handle, Version};

/// A mutation is acknowledged only when each member has it on its disk: the same bytes at the same offset.
#[derive(Default)]
pub struct OnAllMembers {
    members: Map<(Handle, Version), Vec<NodeId>>,
    /// The last mutation of each lease.
    applied: Map<(Handle, Version), (u64, OnDisks)>,
}

/// The offset at which each server has applied a mutation, and a hash of its bytes.
type OnDisks = Map<NodeId, (u32, u64)>;

impl Invariant for OnAllMembers {
    const NAME: &'static str = "on-all-members";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Leased>(|this, _, event| {
            this.members.insert((event.handle, event.version), event.members.clone());
        });
        on.fold::<Applied>(|this, moment, event| {
            let (serial, applied) = this.applied.entry((event.handle, event.version)).or_default();
            if event.serial > *serial {
                *serial = event.serial;
                *applied = Map::new();
            }
            if event.serial == *serial {
                applied.insert(moment.node, (event.offset, event.hash));
            }
        });
        on.event::<Acked>(|this, _, Acked { handle, version, serial }| {
            let none = (0, Map::new());
            let (last, applied) = this.applied.get(&(*handle, *version)).unwrap_or(&none);
            let members = this.members.get(&(*handle, *version)).map_or(&[][..], Vec::as_slice);
            ensure!(
                !members.is_empty(),
                about = "lease",
                handle,
                "acknowledges a mutation of chunk {handle} without a lease"
            );
            let missing = members.iter().find(|member| last != serial || !applied.contains_key(member));
            let is_same = applied.values().collect::<Set<_>>().len() <= 1;
            ensure!(
                missing.is_none(),
                about = "missing",
                handle,
                "acknowledges mutation {serial} of chunk {handle}, which {} does not have",
                missing.unwrap().name()
            );
            ensure!(
                is_same,
                about = "differs",
                handle,
                "the servers of chunk {handle} applied mutation {serial} with different offsets or hashes: {:?}",
                Map::from_iter(applied.iter().map(|(server, bytes)| (server.name(), bytes)))
            );
            Ok(())
        });
    }
}

/// At most one server holds the lease of a chunk, and only that one acknowledges mutations.
#[derive(Default)]
pub struct OnePrimary(Map<Handle, Map<NodeId, u64>>);

impl Invariant for OnePrimary {
    const NAME: &'static str = "one-primary";

    fn subscribe(on: &mut On<Self>) {
        on.event::<HoldsLease>(|this, moment, event| {
            let leaders = this.0.entry(event.handle).or_default();
            // The server's clock may be slow.
            let until = moment.at_ns + (event.left_ns as f64 / (1.0 - CLOCK_DRIFT)) as u64;
            leaders.insert(moment.node, until);
            let other = leaders.iter().find(|(node, until)| **node != moment.node && **until > moment.at_ns);
            ensure!(
                event.left_ns == 0 || other.is_none(),
                about = "two",
                handle = event.handle,
                "holds the lease of chunk {}, and so does {}",
                event.handle,
                other.unwrap().0.name()
            );
            Ok(())
        });
        on.event::<Acked>(|this, moment, event| {
            let until = this.0.get(&event.handle).and_then(|leaders| leaders.get(&moment.node));
            let leads = until.is_some_and(|until| *until > moment.at_ns);
            ensure!(
                leads,
                about = "over",
                handle = event.handle,
                "acknowledges a mutation of chunk {} after its lease",
                event.handle
            );
            Ok(())
        });
        on.fold::<Crashed>(|this, moment, _| {
            for leaders in this.0.values_mut() {
                leaders.remove(&moment.node);
            }
        });
    }
}

/// When a mutation is acknowledged, no server with a stale replica serves the chunk.
#[derive(Default)]
pub struct NothingStaleServed {
    /// The version of the last lease of each chunk, and its members.
    members: Map<Handle, (Version, Vec<NodeId>)>,
    /// What each server serves, and until when at least.
    serves: Map<NodeId, (u64, Set<Handle>)>,
}

impl Invariant for NothingStaleServed {
    const NAME: &'static str = "nothing-stale-served";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Leased>(|this, _, event| {
            let last = this.members.entry(event.handle).or_default();
            if event.version > last.0 {
                *last = (event.version, event.members.clone());
            }
        });
        on.fold::<Confirmed>(|this, moment, event| {
            // The server's clock may be fast.
            let until = moment.at_ns + (event.left_ns as f64 / (1.0 + CLOCK_DRIFT)) as u64;
            this.serves.insert(moment.node, (until, event.handles.iter().copied().collect()));
        });
        on.fold::<Dropped>(|this, moment, event| {
            if let Some((_, handles)) = this.serves.get_mut(&moment.node) {
                handles.remove(&event.handle);
            }
        });
        on.fold::<Crashed>(|this, moment, _| drop(this.serves.remove(&moment.node)));
        on.event::<Acked>(|this, moment, Acked { handle, version, .. }| {
            let Some((_, members)) = this.members.get(handle).filter(|(last, _)| last == version) else {
                return Ok(());
            };
            let is_stale = |(server, (until, handles)): &(&NodeId, &(u64, Set<Handle>))| {
                *until > moment.at_ns && !members.contains(server) && handles.contains(handle)
            };
            let stale = this.serves.iter().find(is_stale).map(|(server, _)| server.name());
            ensure!(
                stale.is_none(),
                handle,
                "acknowledges a mutation of chunk {handle}, and {} serves a stale replica",
                stale.unwrap()
            );
            Ok(())
        });
    }
}

/// Only a disk fault corrupts a replica: neither a crash nor a concurrent mutation does. After a full scrub no
/// corruption is left. An unfinished copy does not count: nobody reads it.
#[derive(Default)]
pub struct DamageHasACause {
    is_verified: bool,
    finished: Set<Handle>,
}

impl Invariant for DamageHasACause {
    const NAME: &'static str = "damage-has-a-cause";

    fn subscribe(on: &mut On<Self>) {
        // Without disk faults, a correct system finds no damage at all.
        on.expect_silence();
        on.event::<Damaged>(|this, moment, event| {
            let is_known = !event.lasts || fs::damaged_disk(moment.node);
            let is_left = this.is_verified && this.finished.contains(&event.handle);
            ensure!(
                !is_left,
                about = "left",
                handle = event.handle,
                "finds chunk {} corrupt after a full scrub",
                event.handle
            );
            ensure!(
                is_known,
                about = "none",
                handle = event.handle,
                "finds chunk {} corrupt without a disk fault",
                event.handle
            );
            Ok(())
        });
        on.fold::<Verified>(|this, _, _| this.is_verified = true);
        // The master counts the replicas of those alone.
        on.fold::<Replicas>(|this, _, event| {
            this.finished.insert(event.handle);
        });
    }
}

#[cfg(test)]
mod tests {
    use seedbed::observe;
    use testkit::invariants::{at, violations_of};

    use super::*;

    #[test]
    fn who_misses_a_change_must_have_stopped_to_serve() {
        // Every 10 ms: server 1 serves chunk 7 for so long, a lease goes to these servers, and server 0 acknowledges a
        // change.
        let violations = |left_ms: u64, handle, members: &[u16]| {
            let members: Vec<NodeId> = members.iter().copied().map(NodeId::new).collect();
            let lease =
                move || Leased { index: 1, handle: 7, version: 2, holder: members[0], members: members.clone() };
            violations_of::<NothingStaleServed>(vec![
                at(1, move || observe!(Confirmed { handles: vec![handle], left_ns: left_ms * 1_000_000 })),
                at(0, move || observe!(lease())),
                at(0, || observe!(Acked { handle: 7, version: 2, serial: 1 })),
            ])
        };
        assert_eq!(violations(50, 7, &[0]), ["nothing-stale-served"]);
        assert_eq!(violations(15, 7, &[0]), [""; 0], "its time is over");
        assert_eq!(violations(50, 8, &[0]), [""; 0], "it serves another chunk");
        assert_eq!(violations(50, 7, &[0, 1]), [""; 0], "it has the change");
    }

    #[test]
    fn what_was_verified_has_no_damage() {
        let violations = |handle| {
            violations_of::<DamageHasACause>(vec![
                at(0, || observe!(Replicas { index: 1, handle: 7, good: 3, goal: 3 })),
                at(0, || observe!(Verified {})),
                at(1, move || observe!(Damaged { handle, lasts: false })),
            ])
        };
        assert_eq!(violations(7), ["damage-has-a-cause:left"]);
        assert_eq!(violations(8), [""; 0], "that copy was never finished");
    }
}
