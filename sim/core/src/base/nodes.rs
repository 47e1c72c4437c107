//! The name, role and group of a node, and the names that the simulator reserves.

use super::NodeId;

/// A node of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeSpec {
    /// The name, as in `shard-1-0`.
    pub name: String,
    /// The role, which determines the code that the node runs.
    pub role: String,
    /// The home group: see [`group`](mod@crate::api::group).
    pub group: String,
}

impl NodeSpec {
    /// A node with a name, a role and a home group.
    pub fn new(name: impl Into<String>, role: &str, group: &str) -> NodeSpec {
        NodeSpec { name: name.into(), role: role.to_owned(), group: group.to_owned() }
    }
}

/// The nodes of a role, in order.
pub fn of_role(nodes: &[NodeSpec], role: Option<&str>) -> Vec<NodeId> {
    let numbered = nodes.iter().enumerate();
    numbered.filter(|(_, node)| Some(&*node.role) == role).map(|(index, _)| NodeId::new(index as u16)).collect()
}

/// The role of the node that actions run on.
pub const OPERATOR: &str = "operator";

/// The target that stands for the set of zones, as in `random(zone)`.
pub const ZONES: &str = "zone";
