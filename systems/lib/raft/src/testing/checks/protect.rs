//! Protection from faults: see [`MajorityOfDisks`].

use seedbed::collections::Set;
use seedbed::event::On;
use seedbed::system::{Keep, Protect};
use seedbed::{GroupId, NodeId};

use crate::events::{LogLost, Members};

/// Keeps faults from damaging a majority of the disks. A server with a damaged disk may be lost permanently, and
/// without a majority the cluster cannot make progress.
///
/// After the first membership change all disks are protected, because the next change may put any server into the
/// majority.
#[derive(Default)]
pub struct MajorityOfDisks {
    /// The group of the disks.
    group: Option<GroupId>,
    /// Every server that was ever a member.
    members: Set<u64>,
    voters: Set<u64>,
    changed: bool,
    lost: Set<NodeId>,
}

impl Protect for MajorityOfDisks {
    fn subscribe(on: &mut On<Self>) {
        on.fold::<Members>(|this, moment, event| {
            this.group = Some(moment.group);
            this.members.extend(event.incoming.iter().chain(&event.outgoing).chain(&event.learners));
            if event.index == 0 {
                this.voters = event.incoming.iter().copied().collect();
            } else {
                this.changed |= !event.base || this.voters != event.incoming.iter().copied().collect();
            }
        });
        on.fold::<LogLost>(|this, moment, _| {
            this.lost.insert(moment.node);
        });
    }

    fn disks(&self) -> Vec<Keep> {
        if self.changed {
            let mut all: Set<NodeId> = self.members.iter().map(|&id| NodeId::new(id as u16)).collect();
            all.extend(self.group.map(GroupId::nodes).unwrap_or_default());
            return vec![Keep::any(all.len(), all)];
        }
        // A server that has lost its log counts as damaged, whatever its disk shows.
        let voters = self.voters.iter().map(|&id| NodeId::new(id as u16));
        vec![Keep::any(self.voters.len() / 2 + 1, voters.filter(|voter| !self.lost.contains(voter)))]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_that_has_lost_its_log_is_not_part_of_the_majority() {
        let mut protect = MajorityOfDisks { voters: (0..5).collect(), ..MajorityOfDisks::default() };
        assert_eq!(protect.disks(), [Keep::any(3, (0..5).map(NodeId::new))]);
        protect.lost.insert(NodeId::new(0));
        assert_eq!(protect.disks(), [Keep::any(3, (1..5).map(NodeId::new))]);
    }
}
