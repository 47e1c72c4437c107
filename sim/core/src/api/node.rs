//! Nodes are the simulated computers of a cluster. Each has a name, a role, an address, a disk and a clock. Every boot
//! of a node starts a new *incarnation*.
//!
//! A node knows only as much about its past as a real process can:
//!
//! | to | use |
//! |---|---|
//! | make ids that no earlier boot has used, such as session ids | [`boot_id`] |
//! | find out whether promises that were kept in files have been forgotten, such as votes | [`has_lost`], [`rely_on`] |
//! | find out whether promises may have been made at all, such as leases | [`disk_state`] |
//! | order the boots of a node that never loses its disk | [`incarnation`] |
//!
//! To order the boots of a node that may lose its disk, let each boot ask another node for a number.

use std::io::{self, ErrorKind};
use std::path::{Component, Path};
use std::rc::Rc;

use serde::Serialize;

use super::fs;
pub use crate::base::DiskState;
#[cfg(not(seedbed_real))]
use crate::base::HostNumber;
use crate::base::{BootRecord, NodeId, ReliedOn};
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
/// /// An earlier boot may have granted leases that have not expired yet.
/// fn must_wait_for_leases() -> bool {
///     node::disk_state() != DiskState::New
/// }
/// ```
///
/// A disk that was restored from a snapshot counts as kept, because nothing on it shows that it is out of date. So does
/// a disk that has lost only some of its files. A node that keeps its promises in files therefore asks [`has_lost`].
pub fn disk_state() -> DiskState {
    world::with(|world| world.node(world.kernel.here()).boot_record.disk_state())
}

/// Returns whether the current node has lost the data in a file or a directory.
///
/// That is so if the node has called [`rely_on`] for the path, and the path holds no data: it is missing, or it has
/// only empty files. After the loss of [the whole disk](DiskState::Lost), it is so until the node relies on the path
/// again. A node that has crashed before it could create its files has lost nothing.
///
/// ```
/// use seedbed::{fs, node};
///
/// /// Returns the stored votes, or `None` if they are forgotten. The server must then never vote again.
/// async fn recover() -> std::io::Result<Option<Vec<u8>>> {
///     if node::has_lost("votes").await? {
///         return Ok(None);
///     }
///     if !fs::try_exists("votes").await? {
///         fs::write("votes.new", "none").await?;
///         fs::File::open("votes.new").await?.sync_all().await?;
///         fs::rename("votes.new", "votes").await?;
///     }
///     fs::sync_dir("").await?;
///     node::rely_on("votes").await?;
///     fs::read("votes").await.map(Some)
/// }
/// ```
///
/// Ask before you create any file at the path, because new data hides the loss from later calls. The contents of the
/// files are not examined, so other damage needs checksums.
///
/// # Errors
///
/// Fails if the file system does. Another attempt may succeed.
pub async fn has_lost(path: impl AsRef<Path>) -> io::Result<bool> {
    let path = normalise(path.as_ref());
    let record = boot_record();
    let has_lost_disk = record.disk_state() == DiskState::Lost;
    match record.relied_on {
        ReliedOn::Paths(paths) if !paths.contains(&path) => Ok(has_lost_disk),
        ReliedOn::Unknown if has_lost_disk => Ok(true),
        ReliedOn::Paths(_) | ReliedOn::Unknown => Ok(!holds_data(path).await?),
    }
}

/// Records durably that a file or a directory holds data from now on, so that [`has_lost`] notices if it does not.
///
/// Call it on every boot, once the data and its name are synced, and before the node makes a promise that depends on
/// them. The node itself must never leave the path without data afterwards. The record is kept beside the boot counter,
/// outside the node's own files.
///
/// # Errors
///
/// Fails if a real node cannot write the record. Another attempt may succeed.
pub async fn rely_on(path: impl AsRef<Path>) -> io::Result<()> {
    let mut record = boot_record();
    if !record.relied_on.insert(normalise(path.as_ref())) {
        return Ok(());
    }
    world::with(|world| world.save_boot_record(record))
}

fn boot_record() -> BootRecord {
    world::with(|world| world.node(world.kernel.here()).boot_record.clone())
}

/// Gives all spellings of a path the same text.
fn normalise(path: &Path) -> String {
    let mut names = Vec::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => names.push(name.to_string_lossy()),
            Component::ParentDir => _ = names.pop(),
            Component::CurDir | Component::RootDir | Component::Prefix(_) => {}
        }
    }
    names.join("/")
}

/// Whether a file that is not empty is at the path or below it.
async fn holds_data(path: String) -> io::Result<bool> {
    // The path itself may be a link to another volume. Links below it are not followed, since they could form a cycle.
    let metadata = match fs::metadata(&path).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        metadata => metadata?,
    };
    let mut pending = vec![(path, metadata)];
    while let Some((path, metadata)) = pending.pop() {
        if metadata.is_dir() {
            for name in fs::read_dir(&path).await? {
                let entry = format!("{path}/{name}");
                let metadata = fs::symlink_metadata(&entry).await?;
                pending.push((entry, metadata));
            }
        } else if metadata.len() > 0 {
            return Ok(true);
        }
    }
    Ok(false)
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

/// Shows a part of this node's state to whoever debugs a run. `dst replay --break-at` prints it, and the page of
/// `dst explain` compares it between the nodes at any moment.
///
/// ```
/// # use std::{cell::RefCell, collections::BTreeMap, rc::Rc};
/// # fn boot() {
/// let entries = Rc::new(RefCell::new(BTreeMap::<String, u64>::new()));
/// seedbed::node::expose("entries", &entries, RefCell::clone);
/// # }
/// ```
///
/// `view` turns the source into the value to show, whose fields or entries become rows. A sweep never calls it. If a
/// command asks for the state, it is called between two polls, and it must only read. If it panics, as it does when a
/// `RefCell` is borrowed across an `await`, that value is skipped.
///
/// The value is shown until the source is dropped, the node goes down, or another gets its name. On a real node, this
/// function does nothing.
#[cfg_attr(seedbed_real, allow(unused_variables, reason = "nothing reads the state of a real node"))]
pub fn expose<T: 'static, S: Serialize + 'static>(name: &'static str, source: &Rc<T>, view: fn(&T) -> S) {
    #[cfg(not(seedbed_real))]
    world::expose(name, source, view);
}
