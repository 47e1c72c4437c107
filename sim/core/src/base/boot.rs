//! What a node can know about its own past.

/// Whether a node is new, and if not, whether it still has its disk. See
/// [`node::disk_state`](crate::api::node::disk_state).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskState {
    /// The node has been initialised, and this is its first boot. It has never promised anything to anybody.
    New,
    /// The node has run before, and has kept the disk with which it was initialised.
    Kept,
    /// The node has lost the disk with which it was initialised, so it may have forgotten promises that other nodes
    /// rely on. All later boots have this state too.
    Lost,
}

/// The record of a node's boots, which is stored on its disk and is lost with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BootRecord {
    /// The number of boots from this disk.
    pub boots: u32,
    /// Whether the disk was set up for a new node. Otherwise it replaces a lost one.
    pub is_initialised: bool,
}

impl BootRecord {
    /// The record of a new node, before its first boot.
    pub const INITIALISED: BootRecord = BootRecord { boots: 0, is_initialised: true };
    /// What an empty disk amounts to.
    pub const EMPTY: BootRecord = BootRecord { boots: 0, is_initialised: false };

    /// The state of a node that has booted, and has counted that boot.
    pub fn disk_state(self) -> DiskState {
        match self {
            BootRecord { is_initialised: false, .. } => DiskState::Lost,
            BootRecord { boots: 1, .. } => DiskState::New,
            BootRecord { .. } => DiskState::Kept,
        }
    }
}
