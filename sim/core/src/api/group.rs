//! Groups: named lists of nodes that belong together, such as the members of one Raft cluster.
//!
//! A *role* determines which code a node runs, whereas a *group* is a set of peers. For example, a sharded store may
//! have ten replica groups whose nodes all have the same role. Groups are created with `Topology::group`. A node that
//! is added without a group belongs to a group named after its role. The group to which a node is added is its *home
//! group*, which never changes.
//!
//! By default, an event belongs to the home group of the node that reports it. A node can also take part in other
//! groups by specifying the group in each event, as in `observe!(group: self.group, BecameLeader { term })`.
//!
//! Invariants, selectors, protections and consistency metrics that are declared `per_group` have one instance for each
//! group, which sees only the events of that group. Groups are not part of the digest.

use crate::base::{Addr, GroupId, NodeId};
use crate::world;

impl GroupId {
    /// Returns the group's name, such as `shard-1`. Must be called inside a simulation.
    pub fn name(self) -> String {
        world::with(|world| world.group_name(self).to_owned())
    }

    /// Returns the nodes whose home group this is, in order. Must be called inside a simulation.
    pub fn nodes(self) -> Vec<NodeId> {
        world::with(|world| world.groups.get(self.index()).map(|group| group.nodes.clone()).unwrap_or_default())
    }

    /// Returns the address of `port` on each node of the group. Must be called inside a simulation.
    pub fn addrs(self, port: u16) -> Vec<Addr> {
        self.nodes().into_iter().map(|node| node.port(port)).collect()
    }
}

/// Returns the home group of the current node.
pub fn home() -> GroupId {
    world::with(|world| {
        let here = world.kernel.here();
        world.node(here).home()
    })
}

/// Returns the group with the given name, if there is one.
pub fn lookup(name: &str) -> Option<GroupId> {
    world::with(|world| world.find_group(name))
}

/// Returns the groups whose nodes have one of the given roles, in order.
pub fn of_roles(roles: &[&str]) -> Vec<GroupId> {
    world::with(|world| {
        let has_role = |node: &NodeId| roles.contains(&&*world.nodes[node.index()].role);
        let groups = world.groups.iter().enumerate().filter(|(_, group)| group.nodes.iter().any(has_role));
        groups.map(|(index, _)| GroupId::new(index as u16)).collect()
    })
}
