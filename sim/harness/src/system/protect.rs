//! Protections: the limits within which a system promises to survive faults.

use seedbed_core::api::event::On;
use seedbed_core::base::NodeId;

/// A fold over events that tracks where the copies of data are. A fault that would destroy the last copy is skipped,
/// because even a correct system could not survive it.
///
/// ```
/// use std::collections::BTreeSet;
///
/// use seedbed::NodeId;
/// use seedbed::event::{Crashed, On};
/// use seedbed::system::{Keep, Protect};
///
/// seedbed::event! {
///     /// A node has a copy of the data in memory.
///     "example.copied" => pub struct Copied {}
/// }
///
/// /// The nodes with a copy: one of them must stay up.
/// #[derive(Default)]
/// struct Copies(BTreeSet<NodeId>);
///
/// impl Protect for Copies {
///     fn subscribe(on: &mut On<Self>) {
///         on.fold::<Copied>(|this, moment, _| {
///             this.0.insert(moment.node);
///         });
///         on.fold::<Crashed>(|this, moment, _| {
///             this.0.remove(&moment.node);
///         });
///     }
///
///     fn memories(&self) -> Vec<Keep> {
///         vec![Keep::any(1, self.0.iter().copied())]
///     }
/// }
/// ```
pub trait Protect: Default + 'static {
    /// Subscribes to the events that update the fold.
    fn subscribe(on: &mut On<Self>);

    /// Returns how many nodes must keep their memory. A fault that would leave fewer is skipped.
    fn memories(&self) -> Vec<Keep> {
        Vec::new()
    }

    /// Returns how many disks must stay intact. A fault that would leave fewer is skipped. This applies to `wipe`,
    /// `restore_disk`, `bit_rot`, `bad_sectors`, and a `disk` that lies about syncs or misdirects writes.
    ///
    /// The simulator counts a disk as damaged while it has a corrupted, unreadable or misdirected sector, after a lying
    /// sync or a restore, and from a wipe until the next durable write. Only the system knows when a wiped disk has
    /// caught up, so it must leave the node out until then.
    fn disks(&self) -> Vec<Keep> {
        Vec::new()
    }
}

/// A number of nodes that faults must spare, out of a set. A [`Protect`] returns these.
///
/// ```
/// use seedbed::NodeId;
/// use seedbed::system::Keep;
///
/// /// Any majority of the servers will do.
/// fn majority(servers: Vec<NodeId>) -> Keep {
///     Keep::any(servers.len() / 2 + 1, servers)
/// }
/// ```
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Keep {
    count: usize,
    nodes: Vec<NodeId>,
}

impl Keep {
    /// Keeps any `count` of these nodes. If there are fewer nodes, it keeps all of them.
    pub fn any(count: usize, nodes: impl IntoIterator<Item = NodeId>) -> Keep {
        Keep { count, nodes: nodes.into_iter().collect() }
    }

    /// Whether a fault that hits `victims` would leave too few nodes. `was_lost` says which are gone already.
    pub(crate) fn forbids(&self, victims: &[NodeId], was_lost: impl Fn(NodeId) -> bool) -> bool {
        let left = self.nodes.iter().filter(|node| !victims.contains(node) && !was_lost(**node));
        self.nodes.iter().any(|node| victims.contains(node)) && left.count() < self.count
    }
}

/// What a [`Protect`] currently keeps.
#[derive(Clone, Debug, Default)]
pub struct Protected {
    pub(crate) memories: Vec<Keep>,
    pub(crate) disks: Vec<Keep>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_of_many_nodes_is_kept() {
        let nodes = |range: std::ops::Range<u16>| Vec::from_iter(range.map(NodeId::new));
        let majority = Keep::any(17, nodes(0..33));
        assert!(!majority.forbids(&nodes(0..16), |_| false));
        assert!(majority.forbids(&nodes(0..17), |_| false));
        assert!(majority.forbids(&nodes(0..16), |node| node.index() == 32));
        // A fault on other nodes makes nothing worse.
        assert!(!majority.forbids(&nodes(33..40), |_| true));
    }
}
