//! Groups: named lists of nodes that belong together, such as the members of one Raft cluster.
//!
//! A *role* is the code of a node; a *group* is a set of peers. Ten replica groups of a sharded store are ten groups of
//! one role. `Cluster::group` creates them; a node that was added without a group is in the
//! group of its role's name. This is the node's *home group*, and it does not change.
//!
//! A node may take part in other groups too: a library that runs a member of a group names the group in each event, as
//! in `observe!(group: self.group, BecameLeader { term })`. Without it, an event belongs to the home group of the node
//! that observes it.
//!
//! Invariants, selectors, protections and consistency metrics that are declared
//! `per_group` are kept once for each group, so each sees the events of one group alone.
//! Groups are not part of the digest.

use crate::base::{Addr, GroupId, NodeId};
use crate::world;

impl GroupId {
    /// The group's name, as in `shard-1`. Only inside a simulation.
    pub fn name(self) -> String {
        world::with(|world| world.group_name(self).to_owned())
    }

    /// The nodes with this home group, in order. Only inside a simulation.
    pub fn nodes(self) -> Vec<NodeId> {
        world::with(|world| world.groups.get(self.index()).map(|group| group.nodes.clone()).unwrap_or_default())
    }

    /// The address of `port` on each of its nodes. Only inside a simulation.
    pub fn addrs(self, port: u16) -> Vec<Addr> {
        self.nodes().into_iter().map(|node| node.port(port)).collect()
    }
}

/// The home group of the node on which the calling code runs.
pub fn home() -> GroupId {
    world::with(|world| {
        let here = world.kernel.here();
        world.node(here).home()
    })
}

/// The group of that name, if the cluster has it.
pub fn lookup(name: &str) -> Option<GroupId> {
    world::with(|world| world.find_group(name))
}

/// The groups whose nodes have one of these roles, in order.
pub fn of_roles(roles: &[&str]) -> Vec<GroupId> {
    world::with(|world| {
        let has_role = |node: &NodeId| roles.contains(&&*world.nodes[node.index()].role);
        let groups = world.groups.iter().enumerate().filter(|(_, group)| group.nodes.iter().any(has_role));
        groups.map(|(index, _)| GroupId::new(index as u16)).collect()
    })
}
