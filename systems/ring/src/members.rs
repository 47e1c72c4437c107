//! The membership table of a node: the status and the health of each member.
//!
//! Each node announces its own status, unless it is removed. A status only advances, until the node joins again. Others
//! may mark a node suspect or dead (SWIM: Das, Gupta, Motivala, DSN 2002, section 4.2). The higher *incarnation* wins,
//! so a suspected node refutes the suspicion by incrementing its own. Merging is commutative, so tables converge.

use seedbed::collections::Map;
use seedbed::{NodeId, codec};
use serde::{Deserialize, Serialize};

/// The stage of a node's membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Status {
    /// It fetches the keys that it will own, and gets each write to them.
    Joining,
    /// It owns keys.
    Up,
    /// It owns keys, and transfers them to their next owners.
    Leaving,
    /// It is dead and owns keys, which the other owners transfer. Only with strict quorums.
    Removing,
    /// It owns nothing, accepts nothing, and hands off what it still has.
    Draining,
    /// It has nothing.
    Left,
}

impl Status {
    /// The statuses of nodes that may have keys.
    pub const MEMBERS: [Status; 5] = [Status::Joining, Status::Up, Status::Leaving, Status::Removing, Status::Draining];
}

/// What the failure detector says of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Health {
    /// It answers.
    Alive,
    /// It did not answer, and may refute that.
    Suspect,
    /// It did not refute in time.
    Dead,
}

/// A node's entry in the table. Of two entries the greater one wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Member {
    /// How often the node has begun to join.
    pub generation: u64,
    /// Its status.
    pub status: Status,
    /// Incremented whenever the node changes its status or refutes a suspicion.
    pub incarnation: u64,
    /// Its health.
    pub health: Health,
}

impl Member {
    /// The entry that supersedes this one: alive, with this status.
    pub fn superseded(self, status: Status) -> Member {
        let generation = self.generation + u64::from((self.status, status) == (Status::Left, Status::Joining));
        Member { generation, status, incarnation: self.incarnation + 1, health: Health::Alive }
    }
}

/// The membership table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Members(Map<NodeId, Member>);

impl Members {
    /// The first nodes form the ring, and the others may join.
    pub fn initial(nodes: &[NodeId], count: usize) -> Members {
        let member = |nth| {
            let status = if nth < count { Status::Up } else { Status::Left };
            Member { generation: 0, status, incarnation: 1, health: Health::Alive }
        };
        Members(nodes.iter().enumerate().map(|(nth, node)| (*node, member(nth))).collect())
    }

    /// What is known of a node.
    pub fn get(&self, node: NodeId) -> Option<Member> {
        self.0.get(&node).copied()
    }

    /// Updates a node's entry if the given one is newer, and says whether it was.
    pub fn update(&mut self, node: NodeId, member: Member) -> bool {
        let is_news = self.get(node).is_none_or(|known| member > known);
        if is_news {
            self.0.insert(node, member);
        }
        is_news
    }

    /// Merges another table. Returns the nodes whose entries changed.
    pub fn merge(&mut self, others: &Members) -> Vec<NodeId> {
        others.0.iter().filter(|(node, member)| self.update(**node, **member)).map(|(node, _)| *node).collect()
    }

    /// The nodes with one of these statuses, in order.
    pub fn with(&self, statuses: &[Status]) -> Vec<NodeId> {
        self.iter().filter(|(_, member)| statuses.contains(&member.status)).map(|(node, _)| node).collect()
    }

    /// Whether two tables have the same view: they differ at most in health and incarnations.
    pub fn has_view_of(&self, other: &Members) -> bool {
        let stage = |(node, member): (NodeId, Member)| (node, member.generation, member.status);
        self.iter().map(stage).eq(other.iter().map(stage))
    }

    /// All.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, Member)> {
        self.0.iter().map(|(node, member)| (*node, *member))
    }

    /// Whether the failure detector considers a node alive.
    pub fn is_alive(&self, node: NodeId) -> bool {
        self.get(node).is_some_and(|member| member.health == Health::Alive)
    }

    /// Whether no node is joining or leaving.
    pub fn is_settled(&self) -> bool {
        self.0.values().all(|member| matches!(member.status, Status::Up | Status::Left))
    }

    /// Equal tables have equal hashes.
    pub fn hash(&self) -> u64 {
        kit::hash::of(&codec::encode(self).expect("a table is small"))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_new_incarnation_refutes_a_suspicion() {
        let node = NodeId::new(0);
        let mut members = Members::initial(&[node], 1);
        let alive = members.get(node).unwrap();
        let dead = Member { health: Health::Dead, ..alive };
        assert!(members.update(node, dead) && !members.update(node, alive));
        let refuted = dead.superseded(dead.status);
        assert!(members.update(node, refuted) && !members.update(node, dead));
        assert!(members.is_alive(node));
    }

    #[test]
    fn only_a_join_undoes_a_removal() {
        let node = NodeId::new(0);
        let mut members = Members::initial(&[node], 1);
        let up = members.get(node).unwrap();
        let removed = Member { status: Status::Left, ..up };
        assert!(members.update(node, removed));
        assert!(!members.update(node, up.superseded(Status::Up).superseded(Status::Up)));
        assert!(members.update(node, removed.superseded(Status::Joining)));
    }

    fn tables() -> impl Strategy<Value = Members> {
        let status = prop::sample::select(vec![Status::Joining, Status::Up, Status::Leaving, Status::Left]);
        let health = prop::sample::select(vec![Health::Alive, Health::Suspect, Health::Dead]);
        let member = (0..2_u64, status, 1..4_u64, health)
            .prop_map(|(generation, status, incarnation, health)| Member { generation, status, incarnation, health });
        prop::collection::btree_map((0..5_u16).prop_map(NodeId::new), member, 0..5)
            .prop_map(|all| Members(Map::from_iter(all)))
    }

    proptest! {
        #![proptest_config(seeds::cases(20, 500))]

        /// Two tables that are merged in either order are equal.
        #[test]
        fn tables_converge(one in tables(), other in tables()) {
            let mut first = one.clone();
            let mut second = other.clone();
            first.merge(&other);
            second.merge(&one);
            prop_assert_eq!(&first, &second);
            prop_assert!(first.merge(&one).is_empty() && first.merge(&other).is_empty());
        }
    }
}
