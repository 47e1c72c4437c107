//! The invariant of what a chunkserver recovers from its disk. Other replicas and re-replication hide most errors of
//! recovery from clients.

use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::{Crashed, On};
use seedbed::fs::{self, Loss};
use seedbed::{NodeId, ensure};

use crate::Handle;
use crate::store::notes::{Metadata, Recovered, Recovering, Stored, Storing};

/// A chunkserver recovers each replica with the version, the length and the checksums of its last completed change, or
/// of one that was under way, and the replica's file matches them. Only a damaged disk may cost a replica or its
/// content, and even then none goes back to an earlier state.
#[derive(Default)]
pub struct ReplicasRecover {
    /// The states that recovery may find, the last completed one first. `None` is no replica.
    allowed: Map<(NodeId, Handle), Vec<Option<Metadata>>>,
    /// The servers whose recovery has met a damaged disk. It may have deleted the damaged files since.
    damaged: Set<NodeId>,
}

impl ReplicasRecover {
    fn recovered(&mut self, node: NodeId, Recovered { replicas, block }: &Recovered) -> Result<(), Violation> {
        let is_damaged = self.damaged.remove(&node) || fs::damaged_disk(node);
        for handle in replicas.keys() {
            self.allowed.entry((node, *handle)).or_insert_with(|| vec![None]);
        }
        for ((_, handle), allowed) in self.allowed.iter_mut().filter(|((of, _), _)| *of == node) {
            let found = replicas.get(handle).copied();
            if allowed.contains(&found) {
                // A drop that recovery decides on is not logged, so the replica may be back after the next one.
                allowed.retain(|state| *state == found || found.is_none());
                continue;
            }
            ensure!(
                found.is_none(),
                about = "state",
                handle,
                "recovers chunk {handle} as {found:?}, not as in {allowed:?}"
            );
            ensure!(is_damaged, about = "lost", handle, "has lost chunk {handle} without a damaged disk: {allowed:?}");
            allowed.push(None);
        }
        let contents = fs::crash_state(node, Loss::Nothing);
        for (handle, replica) in replicas {
            let path = replica.path();
            let is_intact = replica.describes(contents.read(&path).unwrap_or_default(), *block);
            ensure!(
                is_intact || is_damaged,
                about = "content",
                handle,
                path,
                "recovers chunk {handle}, whose file {path} does not have its length and checksums"
            );
        }
        Ok(())
    }
}

impl Invariant for ReplicasRecover {
    const NAME: &'static str = "replicas-recover";

    fn subscribe(on: &mut On<Self>) {
        on.note::<Storing>(|this, moment, &Storing(handle, state)| {
            this.allowed.entry((moment.node, handle)).or_insert_with(|| vec![None]).push(state);
            Ok(())
        });
        on.note::<Stored>(|this, moment, &Stored(handle, state)| {
            this.allowed.insert((moment.node, handle), vec![state]);
            Ok(())
        });
        on.note::<Recovering>(|this, moment, _| {
            this.damaged.extend(fs::damaged_disk(moment.node).then_some(moment.node));
            Ok(())
        });
        on.note::<Recovered>(|this, moment, note| this.recovered(moment.node, note));
        on.fold::<Crashed>(|this, moment, event| {
            // A wipe may take any replica, but one that it spares must not go back to an earlier state.
            let hit = this.allowed.iter_mut().filter(|((node, _), _)| event.wiped && *node == moment.node);
            hit.for_each(|(_, allowed)| allowed.push(None));
        });
    }
}

#[cfg(test)]
mod tests {
    use seedbed::event::note;
    use testkit::invariants::{at, violations_of};

    use super::*;
    use rsm::digest_of;

    #[test]
    fn recovery_finds_the_last_change_or_one_under_way() {
        let empty = |version| Metadata { version, serial: 0, len: 0, sums: digest_of(&[0_u32; 0]), file: 1 };
        let violations = |last: Metadata, found: Option<Metadata>| {
            let replicas = move || found.map(|found| (7, found)).into_iter().collect();
            violations_of::<ReplicasRecover>(vec![
                at(0, move || note(Stored(7, Some(empty(1))))),
                at(0, move || note(Stored(7, Some(empty(2))))),
                at(0, move || note(Storing(7, Some(last)))),
                at(0, move || note(Recovered { replicas: replicas(), block: 64 })),
            ])
        };
        assert_eq!(violations(empty(3), Some(empty(2))), [""; 0]);
        assert_eq!(violations(empty(3), Some(empty(3))), [""; 0]);
        assert_eq!(violations(empty(3), Some(empty(1))), ["replicas-recover:state"]);
        assert_eq!(violations(empty(3), None), ["replicas-recover:lost"]);
        let longer = Metadata { len: 5, ..empty(3) };
        assert_eq!(violations(longer, Some(longer)), ["replicas-recover:content"], "there is no file");
    }
}
