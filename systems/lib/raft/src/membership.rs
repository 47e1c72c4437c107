//! Cluster membership and its changes by joint consensus (section 6; thesis, section 4.3).

use seedbed::collections::Set;
use seedbed::{NodeId, planted};
use serde::{Deserialize, Serialize};

use crate::messages::Id;
use crate::quorum::{Joint, Majority};

/// The members of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Membership {
    /// The voters.
    pub voters: Joint,
    /// Servers that receive the log but have no vote (thesis, section 4.2.1). Disjoint from the voters.
    pub learners: Set<Id>,
    /// Outgoing voters that become learners when the joint membership is left (etcd's `LearnersNext`).
    pub demoted: Set<Id>,
}

/// The reason why a membership change was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Another membership change is in progress.
    #[error("another membership change is in progress")]
    InProgress,
    /// The leader has not committed an entry of its own term yet (Ongaro's correction of 2015).
    #[error("the leader has not committed an entry of its own term yet")]
    NotYetCommitted,
    /// The target membership has no voter.
    #[error("the new membership has no voter")]
    NoVoters,
    /// The target membership equals the present one.
    #[error("the new membership equals the present one")]
    NoChange,
    /// A new voter lags too far behind the leader (see [`catch_up`](super::Config::catch_up)).
    #[error("server {} is too far behind to become a voter", .0.0)]
    Behind(Id),
    /// This server is not the leader.
    #[error("not the leader")]
    NotLeader,
}

impl Membership {
    /// A membership of these voters, without learners.
    pub fn of(voters: impl IntoIterator<Item = Id>) -> Membership {
        Membership {
            voters: Joint { incoming: voters.into_iter().collect(), outgoing: Majority::default() },
            ..Membership::default()
        }
    }

    /// Whether this is a joint membership: a change is in progress.
    pub fn is_joint(&self) -> bool {
        self.voters.is_joint()
    }

    /// All voters and learners, each once, in the order of their ids.
    pub fn members(&self) -> impl Iterator<Item = Id> + '_ {
        let mut members = self.voters.voters();
        members.extend(&self.learners);
        members.sort_unstable();
        members.dedup();
        members.into_iter()
    }

    /// Whether a change to `target` is complete in this membership.
    fn is_at(&self, target: &NewMembers) -> bool {
        !self.is_joint()
            && target.voters.iter().eq(self.voters.incoming.voters())
            && target.learners.difference(&target.voters).eq(&self.learners)
    }

    /// Whether the server is a voter or a learner.
    pub fn has(&self, id: Id) -> bool {
        self.voters.has(id) || self.learners.contains(&id)
    }

    /// The first membership on the way to `target`: the joint one, in which decisions need a majority of both voter
    /// sets. A server that is in neither set of the target stays until the joint membership is left. A change of
    /// learners alone takes one step.
    pub fn enter_joint(&self, target: &NewMembers) -> Result<Membership, ChangeError> {
        if self.is_joint() {
            return Err(ChangeError::InProgress);
        }
        if target.voters.is_empty() {
            return Err(ChangeError::NoVoters);
        }
        if self.is_at(target) {
            return Err(ChangeError::NoChange);
        }
        let learners: Set<Id> = target.learners.difference(&target.voters).copied().collect();
        let incoming: Majority = target.voters.iter().copied().collect();
        // A change of learners alone leaves the quorums as they are, so it needs no joint membership.
        let mut one_step = incoming == self.voters.incoming;
        if planted!("raft.members-change-in-one-step") {
            one_step = true;
        }
        let outgoing = if one_step { Majority::default() } else { self.voters.incoming.clone() };
        let (demoted, learners) = learners.into_iter().partition(|id| outgoing.voters().contains(id));
        Ok(Membership { voters: Joint { incoming, outgoing }, learners, demoted })
    }

    /// The next change on the way to having `new` in place of all other servers on the node `old`, or `None` if they
    /// are gone. The new server catches up as a learner before it takes over a vote (thesis, section 4.2.1).
    ///
    /// This membership must not be joint.
    pub fn step_to_replace(&self, old: NodeId, new: Id) -> Option<NewMembers> {
        let is_old = |id: &Id| id.node() == old && *id != new;
        self.members().find(is_old)?;
        let mut voters: Set<Id> = self.voters.incoming.voters().iter().copied().collect();
        let mut learners: Set<Id> = self.learners.iter().copied().filter(|id| !is_old(id)).collect();
        if !self.has(new) {
            learners.insert(new);
        } else if voters.iter().any(is_old) {
            voters.retain(|id| !is_old(id));
            voters.insert(new);
            learners.remove(&new);
        }
        Some(NewMembers { voters, learners })
    }

    /// The membership that follows a joint one: the incoming voters decide alone.
    pub fn leave_joint(&self) -> Membership {
        Membership {
            voters: Joint { incoming: self.voters.incoming.clone(), outgoing: Majority::default() },
            learners: self.learners.union(&self.demoted).copied().collect(),
            demoted: Set::new(),
        }
    }
}

/// What a server knows of the members and of the leader.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Overview {
    /// The newest membership in its log.
    pub membership: Membership,
    /// Whether it knows that membership to be committed.
    pub is_committed: bool,
    /// The leader, if it knows one.
    pub leader: Option<Id>,
}

impl Overview {
    /// Whether a change to `target` is complete and committed.
    pub fn has_reached(&self, target: &NewMembers) -> bool {
        self.is_committed && self.membership.is_at(target)
    }
}

/// The target of a membership change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewMembers {
    /// The new voters; not empty.
    pub voters: Set<Id>,
    /// The new learners. Ids that are voters too are ignored.
    pub learners: Set<Id>,
}

impl NewMembers {
    /// The target with the servers of these numbers.
    pub fn of(voters: &[u64], learners: &[u64]) -> NewMembers {
        let ids = |numbers: &[u64]| numbers.iter().copied().map(Id).collect();
        NewMembers { voters: ids(voters), learners: ids(learners) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(ids: &[u64]) -> Set<Id> {
        ids.iter().copied().map(Id).collect()
    }

    fn target(voters: &[u64], learners: &[u64]) -> NewMembers {
        NewMembers::of(voters, learners)
    }

    #[test]
    fn a_change_of_voters_goes_through_a_joint_membership() {
        let old = Membership::of(ids(&[1, 2, 3]));
        let joint = old.enter_joint(&target(&[2, 3, 4], &[])).unwrap();
        assert!(joint.is_joint());
        assert_eq!(joint.members().collect::<Set<_>>(), ids(&[1, 2, 3, 4]));
        assert_eq!(joint.enter_joint(&target(&[1], &[])), Err(ChangeError::InProgress));
        assert_eq!(joint.leave_joint(), Membership::of(ids(&[2, 3, 4])));
    }

    #[test]
    fn a_demoted_voter_votes_until_the_joint_membership_is_left() {
        let joint = Membership::of(ids(&[1, 2, 3])).enter_joint(&target(&[1, 2], &[3])).unwrap();
        assert!(joint.voters.has(Id(3)) && !joint.learners.contains(&Id(3)));
        let left = joint.leave_joint();
        assert!(!left.voters.has(Id(3)) && left.learners.contains(&Id(3)));
    }

    #[test]
    fn adding_a_learner_takes_one_step() {
        let with = Membership::of(ids(&[1, 2, 3])).enter_joint(&target(&[1, 2, 3], &[4])).unwrap();
        assert!(!with.is_joint() && with.has(Id(4)) && !with.voters.has(Id(4)));
    }

    #[test]
    fn a_replacement_learns_before_it_votes_and_displaces_an_unfinished_one() {
        let node = NodeId::new(3);
        let [unfinished, new] = [7, 8].map(|generation| Id::new(node, generation));
        let mut membership = Membership { learners: ids(&[4, unfinished.0]), ..Membership::of(ids(&[1, 2, 3])) };
        for expected in [target(&[1, 2, 3], &[4, new.0]), target(&[1, 2, new.0], &[4])] {
            assert_eq!(membership.step_to_replace(node, new).as_ref(), Some(&expected));
            membership = membership.enter_joint(&expected).unwrap().leave_joint();
        }
        assert_eq!(membership.step_to_replace(node, new), None);
        assert_eq!(membership.step_to_replace(NodeId::new(5), Id(6)), None);
    }

    #[test]
    fn an_empty_or_unchanged_target_is_rejected() {
        let old = Membership::of(ids(&[1, 2, 3]));
        assert_eq!(old.enter_joint(&target(&[], &[1])), Err(ChangeError::NoVoters));
        assert_eq!(old.enter_joint(&target(&[1, 2, 3], &[])), Err(ChangeError::NoChange));
    }
}
