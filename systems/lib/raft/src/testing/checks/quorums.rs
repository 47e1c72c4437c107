//! Quorums: leaders have one, and successive memberships have no disjoint ones.

use seedbed::check::{Invariant, Violation};
use seedbed::collections::{Map, Set};
use seedbed::event::On;
use seedbed::{ensure, violation};

use super::memberships::{Memberships, Voters};
use crate::events::{Appended, BecameLeader, Members, MembersApplied, Voted, ids};
use crate::notes::SnapshotBegun;

/// Three properties of quorums:
/// - `elected`: a leader has the votes of a quorum of the membership in its log;
/// - `disjoint`: successive memberships have no disjoint quorums (section 6);
/// - `snapshot`: a snapshot has the latest membership committed up to its last entry.
#[derive(Default)]
pub struct Quorums {
    memberships: Memberships,
    votes: Map<(u64, u64), Set<u64>>,
    /// The committed memberships by index. The initial membership has index 0.
    committed: Map<u64, Voters>,
}

impl Quorums {
    /// Checks the membership of a snapshot that ends at `index`.
    fn check_snapshot(&mut self, index: u64, voters: &Voters) -> Result<(), Violation> {
        self.committed.entry(0).or_insert_with(|| voters.clone());
        let (since, expected) = self.committed.range(..=index).next_back().expect("there is a membership at index 0");
        ensure!(
            voters == expected,
            about = "snapshot",
            index = since,
            index,
            expected,
            actual = voters,
            "its snapshot up to entry {index} lacks the membership that was committed in entry {since}"
        );
        Ok(())
    }
}

impl Invariant for Quorums {
    const NAME: &'static str = "quorums";

    fn subscribe(on: &mut On<Self>) {
        on.fold::<Appended>(|this, moment, event| {
            this.memberships.appended(moment.node, event.index);
        });
        on.fold::<Voted>(|this, moment, event| {
            this.votes.entry((event.term, event.candidate)).or_default().insert(moment.node.index() as u64);
        });
        on.fold::<MembersApplied>(|this, _, event| {
            let MembersApplied { index, incoming, outgoing, learners } = event.clone();
            this.committed.insert(index, Voters { incoming, outgoing, learners });
        });
        on.note::<SnapshotBegun>(|this, _, SnapshotBegun(meta)| {
            let (incoming, outgoing, learners) = ids(&meta.membership);
            this.check_snapshot(meta.last.index, &Voters { incoming, outgoing, learners })
        });
        on.event::<Members>(|this, moment, event| {
            let Members { index, base, incoming, outgoing, learners } = event.clone();
            let voters = Voters { incoming, outgoing, learners };
            if base {
                this.check_snapshot(index, &voters)?;
            } else if let Some(before) = this.memberships.in_force(moment.node)
                && !before.overlaps(&voters)
            {
                return Err(violation!(
                    about = "disjoint",
                    index,
                    "{before:?} and then {voters:?} have disjoint quorums"
                ));
            }
            this.memberships.has(moment.node, index, base, voters);
            Ok(())
        });
        on.event::<BecameLeader>(|this, moment, event| {
            let me = moment.node.index() as u64;
            let none = Set::new();
            let votes = this.votes.get(&(event.term, me)).unwrap_or(&none);
            match this.memberships.in_force(moment.node) {
                Some(voters) if !voters.decided(|id| id == me || votes.contains(&id)) => Err(violation!(
                    about = "elected",
                    term = event.term,
                    "leads term {} with the votes of {votes:?}, not a quorum of {voters:?}",
                    event.term
                )),
                _ => Ok(()),
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use seedbed::observe;

    use super::*;
    use crate::membership::Membership;
    use crate::messages::{Id, Position, SnapshotMeta};
    use crate::testing::checks::histories::{EventSequence, at, violations_of};

    fn members(index: u64, base: bool, incoming: &[u64]) -> impl Fn() + Send + 'static {
        let incoming = incoming.to_vec();
        move || observe!(Members { index, base, incoming: incoming.clone(), outgoing: vec![], learners: vec![] })
    }

    fn voted(candidate: u64) -> impl Fn() + Send + 'static {
        move || observe!(Voted { term: 2, candidate })
    }

    const LEADS: fn() = || observe!(BecameLeader { term: 2 });

    #[test]
    fn a_leader_needs_the_votes_of_a_quorum() {
        let base = || members(0, true, &[0, 1, 2]);
        assert!(violations_of::<Quorums>(vec![at(0, base()), at(1, voted(0)), at(0, LEADS)]).is_empty());
        let alone = violations_of::<Quorums>(vec![at(0, base()), at(1, voted(2)), at(0, LEADS)]);
        assert_eq!(alone, ["quorums:elected"]);
    }

    #[test]
    fn successive_memberships_overlap() {
        let base = || members(0, true, &[0, 1, 2]);
        let one = vec![at(0, base()), at(0, members(1, false, &[0, 1, 2, 3]))];
        assert!(violations_of::<Quorums>(one).is_empty());
        let two = vec![at(0, base()), at(0, members(1, false, &[3, 4]))];
        assert_eq!(violations_of::<Quorums>(two), ["quorums:disjoint"]);
    }

    #[test]
    fn a_snapshot_has_the_committed_membership() {
        let applied =
            || observe!(MembersApplied { index: 5, incoming: vec![0, 1], outgoing: vec![], learners: vec![] });
        let history = |later: &[u64]| -> EventSequence {
            vec![at(0, members(0, true, &[0, 1, 2])), at(0, applied), at(1, members(9, true, later))]
        };
        assert!(violations_of::<Quorums>(history(&[0, 1])).is_empty());
        assert_eq!(violations_of::<Quorums>(history(&[0, 1, 2])), ["quorums:snapshot"]);
    }

    #[test]
    fn a_snapshot_is_checked_before_any_server_loads_it() {
        let history = |servers| -> EventSequence {
            let membership = Membership::of((0..servers).map(Id));
            let meta = SnapshotMeta { last: Position { term: 1, index: 9 }, membership };
            vec![at(0, members(0, true, &[0, 1, 2])), at(0, move || seedbed::event::note(SnapshotBegun(meta.clone())))]
        };
        assert!(violations_of::<Quorums>(history(3)).is_empty());
        assert_eq!(violations_of::<Quorums>(history(2)), ["quorums:snapshot"]);
    }
}
