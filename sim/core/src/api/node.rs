//! Nodes are the simulated computers of a cluster. Each has a name, a role, an address, a disk and a clock. Every boot
//! of a node starts a new *incarnation*.
//!
//! A node knows only as much about its past as a real process can:
//!
//! | to | use |
//! |---|---|
//! | make ids that no earlier boot has used, such as session ids | [`boot_id`] |
//! | find out whether promises may have been made or forgotten, such as votes and leases | [`disk_state`] |
//! | order the boots of a node that never loses its disk | [`incarnation`] |
//!
//! To order the boots of a node that may lose its disk, let each boot ask another node for a number.

pub use crate::base::DiskState;
#[cfg(not(seedbed_real))]
use crate::base::HostNumber;
use crate::base::NodeId;
use crate::world;

impl NodeId {
    /// Returns the node's name, such as `server-0`. Must be called inside a simulation.
    pub fn name(self) -> String {
        world::with(|world| world.name_of(self))
    }

    /// Returns the node's present address, or outside a simulation its first one.
    #[doc(hidden)]
    #[cfg(not(seedbed_real))]
    pub fn host(self) -> HostNumber {
        let present = world::try_with(|world| world.nodes.get(self.index()).map(|node| node.host));
        present.flatten().unwrap_or(HostNumber::first_of(self))
    }
}

/// Returns the current node, which is the node on which the calling code runs.
pub fn this() -> NodeId {
    world::with(|world| world.kernel.here())
}

/// Returns the number of times that the current node has booted from its disk, including this boot.
///
/// The counter is stored on the disk. It starts at 1 again after a `wipe`, and goes back with `restore_disk`, so two
/// boots can have the same number. Use [`boot_id`] to tell them apart.
pub fn incarnation() -> u32 {
    world::with(|world| world.node(world.kernel.here()).boot_record.boots)
}

/// Returns a random number that is drawn when the current node boots. It tells this boot from all others, even if the
/// disk was lost in between, but it does not say which boot came first.
pub fn boot_id() -> u64 {
    world::with(|world| world.node(world.kernel.here()).boot_id)
}

/// Returns whether the current node is new, has restarted, or has lost its disk.
///
/// An empty disk looks the same on a new node and on one that has lost its data, so only an explicit initialisation
/// makes a node new. The simulator initialises each node before its first boot, but not after a `wipe`.
///
/// ```
/// use seedbed::node::{self, DiskState};
///
/// /// A server that has forgotten its votes must not vote again.
/// fn may_vote() -> bool {
///     node::disk_state() != DiskState::Lost
/// }
/// ```
///
/// A disk that was restored from a snapshot counts as kept, because nothing on it shows that it is out of date.
pub fn disk_state() -> DiskState {
    world::with(|world| world.node(world.kernel.here()).boot_record.disk_state())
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
