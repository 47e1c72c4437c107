//! Nodes: simulated machines, each with a name, a role, an address, a disk and a clock. Each boot starts a new
//! *incarnation*.

use crate::base::NodeId;
use crate::world;

impl NodeId {
    /// The node's name, as in `server-0`. Only inside a simulation.
    pub fn name(self) -> String {
        world::with(|world| world.name_of(self))
    }
}

/// The node on which the calling code runs.
pub fn this() -> NodeId {
    world::with(|world| world.kernel.here())
}

/// The incarnation of the running node: 1 at first boot, one more at each restart.
pub fn incarnation() -> u32 {
    world::with(|world| {
        world.kernel.here();
        world.kernel.current.incarnation
    })
}

/// The node of that name, if the cluster has one.
pub fn lookup(name: &str) -> Option<NodeId> {
    world::with(|world| world.find_node(name))
}

/// All nodes of a role, in order.
pub fn of_role(role: &str) -> Vec<NodeId> {
    world::with(|world| world.nodes.iter().filter(|node| node.role == role).map(|node| node.id).collect())
}

/// All nodes in the home group of this node, in order.
#[doc(hidden)]
pub fn peers_of(id: NodeId) -> Vec<NodeId> {
    let home = world::with(|world| world.node(id).home());
    home.nodes()
}
