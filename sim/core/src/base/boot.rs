//! What a node can know about its own past.

/// Whether a node is new, and if not, whether it still has its disk. See
/// [`node::disk_state`](crate::api::node::disk_state).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskState {
    /// The node has been initialised, and this is its first boot. It has never promised anything to anybody.
    New,
    /// The node has run before, and has kept the disk with which it was initialised. It may still have lost some of its
    /// files: see [`node::has_lost`](crate::api::node::has_lost).
    Kept,
    /// The node has lost the disk with which it was initialised, so it may have forgotten promises that other nodes
    /// rely on. All later boots have this state too.
    Lost,
}

/// The record of a node's boots, which is stored on its disk and is lost with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BootRecord {
    /// The number of boots from this disk.
    pub boots: u32,
    /// Whether the disk was set up for a new node. Otherwise it replaces a lost one.
    pub is_initialised: bool,
    /// The paths that have held data. They are listed here because a mark among the node's own files could be lost
    /// together with them.
    pub relied_on: ReliedOn,
}

/// The paths that a node has passed to [`node::rely_on`](crate::api::node::rely_on).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReliedOn {
    /// These paths, relative to the root of the disk and without `.` or `..`.
    Paths(Vec<String>),
    /// The node has run with a stored record that has no such list. Until it names a path, any may have held data.
    Unknown,
}

impl ReliedOn {
    /// What a node relies on before its first boot.
    pub const NOTHING: ReliedOn = ReliedOn::Paths(Vec::new());

    /// Adds a path, and returns whether that has changed anything.
    pub fn insert(&mut self, path: String) -> bool {
        match self {
            ReliedOn::Paths(paths) if paths.contains(&path) => return false,
            ReliedOn::Paths(paths) => paths.push(path),
            ReliedOn::Unknown => *self = ReliedOn::Paths(vec![path]),
        }
        true
    }
}

impl BootRecord {
    /// The record of a new node, before its first boot.
    pub const INITIALISED: BootRecord = BootRecord { boots: 0, is_initialised: true, relied_on: ReliedOn::NOTHING };
    /// What an empty disk amounts to.
    pub const EMPTY: BootRecord = BootRecord { boots: 0, is_initialised: false, relied_on: ReliedOn::NOTHING };

    /// The state of a node that has booted, and has counted that boot.
    pub fn disk_state(&self) -> DiskState {
        match self {
            BootRecord { is_initialised: false, .. } => DiskState::Lost,
            BootRecord { boots: 1, .. } => DiskState::New,
            BootRecord { .. } => DiskState::Kept,
        }
    }
}
