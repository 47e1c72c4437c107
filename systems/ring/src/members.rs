//! Who is a member of the ring, and who is up, as a node knows it.
//!
//! Each node says of itself whether it joins or leaves. Others say of it that they suspect it, or take it for dead
//! (SWIM: Das, Gupta, Motivala, DSN 2002, section 4.2). What is said later wins: a node that hears a suspicion of
//! itself takes a new *incarnation*, and so refutes it. Tables that are merged in any order come to be the same.

use serde::{Deserialize, Serialize};
use sim::collections::Map;
use sim::{NodeId, codec};
use twox_hash::XxHash3_64;

/// The part that a node plays in the ring.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Status {
    /// It gets the keys that it will own, and each write to them. It is not read from.
    Joining,
    /// It owns keys.
    Up,
    /// It owns keys, and gives them to those that will own them.
    Leaving,
    /// It owns nothing, takes nothing, and gives away what it still has.
    Emptying,
    /// It has nothing.
    Left,
}

/// Whether a node answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Health {
    /// It does.
    Alive,
    /// It did not answer, and may refute that.
    Suspect,
    /// It did not refute in time.
    Dead,
}

/// What is known of a node. The greater of two is the later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Member {
    /// How often it has spoken of itself.
    pub incarnation: u64,
    /// Its part.
    pub status: Status,
    /// Whether it answers.
    pub health: Health,
}

impl Member {
    /// A node that says this of itself after what is known of it.
    pub fn says(self, status: Status) -> Member {
        Member { incarnation: self.incarnation + 1, status, health: Health::Alive }
    }
}

/// What a node knows of all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Members(Map<NodeId, Member>);

impl Members {
    /// The first nodes form the ring, and the others may join.
    pub fn founding(nodes: &[NodeId], count: usize) -> Members {
        let member = |nth| {
            let status = if nth < count { Status::Up } else { Status::Left };
            Member { incarnation: 1, status, health: Health::Alive }
        };
        Members(nodes.iter().enumerate().map(|(nth, node)| (*node, member(nth))).collect())
    }

    /// What is known of a node.
    pub fn get(&self, node: NodeId) -> Option<Member> {
        self.0.get(&node).copied()
    }

    /// Adds what is known of a node. Says whether it is news.
    pub fn hear(&mut self, node: NodeId, member: Member) -> bool {
        let is_news = self.get(node).is_none_or(|known| member > known);
        if is_news {
            self.0.insert(node, member);
        }
        is_news
    }

    /// Adds all that another node knows. Returns the nodes of which it is news.
    pub fn merge(&mut self, others: &Members) -> Vec<NodeId> {
        others.0.iter().filter(|(node, member)| self.hear(**node, **member)).map(|(node, _)| *node).collect()
    }

    /// The nodes with one of these parts, in order.
    pub fn with(&self, statuses: &[Status]) -> Vec<NodeId> {
        self.iter().filter(|(_, member)| statuses.contains(&member.status)).map(|(node, _)| node).collect()
    }

    /// The status of each.
    pub fn statuses(&self) -> Vec<(NodeId, Status)> {
        self.iter().map(|(node, member)| (node, member.status)).collect()
    }

    /// All.
    pub fn iter(&self) -> impl Iterator<Item = (NodeId, Member)> {
        self.0.iter().map(|(node, member)| (*node, *member))
    }

    /// Whether a node answers, as far as is known.
    pub fn is_alive(&self, node: NodeId) -> bool {
        self.get(node).is_some_and(|member| member.health == Health::Alive)
    }

    /// Whether nobody is on the way in or out.
    pub fn is_settled(&self) -> bool {
        self.0.values().all(|member| matches!(member.status, Status::Up | Status::Left))
    }

    /// Equal tables have equal hashes.
    pub fn hash(&self) -> u64 {
        XxHash3_64::oneshot(&codec::encode(self).expect("a table is small"))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_new_incarnation_refutes_a_suspicion() {
        let node = NodeId::new(0);
        let mut members = Members::founding(&[node], 1);
        let alive = members.get(node).unwrap();
        let dead = Member { health: Health::Dead, ..alive };
        assert!(members.hear(node, dead) && !members.hear(node, alive));
        let refuted = dead.says(dead.status);
        assert!(members.hear(node, refuted) && !members.hear(node, dead));
        assert!(members.is_alive(node));
    }

    fn tables() -> impl Strategy<Value = Members> {
        let status = prop::sample::select(vec![Status::Joining, Status::Up, Status::Leaving, Status::Left]);
        let health = prop::sample::select(vec![Health::Alive, Health::Suspect, Health::Dead]);
        let member =
            (1..4_u64, status, health).prop_map(|(incarnation, status, health)| Member { incarnation, status, health });
        prop::collection::btree_map((0..5_u16).prop_map(NodeId::new), member, 0..5)
            .prop_map(|all| Members(Map::from_iter(all)))
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 100, failure_persistence: None, ..ProptestConfig::default() })]

        /// Two nodes that tell each other what they know have the same table, whoever begins.
        #[test]
        fn tables_come_to_be_the_same(one in tables(), other in tables()) {
            let (mut first, mut second) = (one.clone(), other.clone());
            first.merge(&other);
            second.merge(&one);
            prop_assert_eq!(&first, &second);
            prop_assert!(first.merge(&one).is_empty() && first.merge(&other).is_empty());
        }
    }
}
