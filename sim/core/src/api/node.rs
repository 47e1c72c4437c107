//! Nodes are the simulated computers of a cluster. Each has a name, a role, an address, a disk and a clock. Every boot
//! of a node starts a new *incarnation*.

use crate::base::{HostNumber, NodeId};
use crate::world;

impl NodeId {
    /// Returns the node's name, such as `server-0`. Must be called inside a simulation.
    pub fn name(self) -> String {
        world::with(|world| world.name_of(self))
    }

    /// Returns the node's present address, or outside a simulation its first one.
    #[doc(hidden)]
    pub fn host(self) -> HostNumber {
        let present = world::try_with(|world| world.nodes.get(self.index()).map(|node| node.host));
        present.flatten().unwrap_or(HostNumber::first_of(self))
    }
}

/// Returns the current node, which is the node on which the calling code runs.
pub fn this() -> NodeId {
    world::with(|world| world.kernel.here())
}

/// Returns the incarnation of the current node. It is 1 after the first boot, and increases by one with each restart.
pub fn incarnation() -> u32 {
    world::with(|world| {
        world.kernel.here();
        world.kernel.current.incarnation
    })
}

/// Returns the node with the given name, if there is one.
pub fn lookup(name: &str) -> Option<NodeId> {
    world::with(|world| world.find_node(name))
}

/// Returns all nodes of a role, in order.
pub fn of_role(role: &str) -> Vec<NodeId> {
    world::with(|world| world.nodes.iter().filter(|node| node.role == role).map(|node| node.id).collect())
}

/// All nodes in the home group of this node, in order.
#[doc(hidden)]
pub fn peers_of(id: NodeId) -> Vec<NodeId> {
    let home = world::with(|world| world.node(id).home());
    home.nodes()
}
