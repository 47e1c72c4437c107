//! Copies what a program is about to change from the [lower layer](super::lower) to the node's disk, as Linux's overlay
//! file system does. A copy is durable at once, as if it had always been there.

use seedbed_core::devices::disk::{Dentry, DirNo, Follow, ROOT};
use seedbed_core::world;

use super::walk::walk_disk;
use super::{Resolved, lower, normalize, over_disk};
use crate::abi::Result;
use crate::abi::errno::ENOENT;
use crate::fd::metadata;
use crate::host::files::{Entry, to_text};
use crate::process::Thread;

/// Copies an entry of the lower layer to the disk, together with any of its ancestors that the disk lacks. The path
/// must be normalized, and have no links. Returns the name on the disk.
pub(super) fn copy(thread: &Thread, path: &str) -> Result<Dentry> {
    loop {
        let at = walk_disk(thread, ROOT, path, Follow::Never)?;
        if at.entry()?.is_some() {
            return Ok(at);
        }

        // Each round copies the first component that is missing.
        let missing = normalize(&at.path[..at.path.len() - at.rest().len()]);
        let found = lower::find(&thread.process.tree, &missing).ok_or(ENOENT)??;
        let attributes = lower::attributes(&thread.process.tree, &missing, &found);
        match found.entry {
            Entry::Directory => {
                // `chown -R` gives up if a directory has another inode when it returns there.
                let original = Some(metadata::of_host(&missing, 0, attributes).inode);
                // This fails if an unsynced change has removed the name.
                let is_created = world::with(|world| world.disk().provide_directory(&at, attributes, original));
                if !is_created {
                    return Err(ENOENT);
                }
            }
            Entry::File(file) => {
                let contents = file.read()?;
                world::with(|world| world.disk().provide_file(&at, contents.bytes(), attributes))?;
            }
            Entry::Link(target) => world::with(|world| {
                world.disk().provide_special(&at, Some(&to_text(&target)), attributes);
            }),
        }
    }
}

/// Prepares a change to a file. An entry of the lower layer is copied to the disk, and the copy is returned. Anything
/// else is returned unchanged.
pub(crate) fn writable(thread: &Thread, resolved: Resolved) -> Result<Resolved> {
    let Some(path) = resolved.path_off_disk()? else { return Ok(resolved) };
    if over_disk(thread, &path).is_some() { Ok(resolved) } else { copy(thread, &path).map(Resolved::Disk) }
}

/// Prepares the removal of a name from the disk. If the lower layer has the same name, a whiteout is added, so that the
/// original does not reappear once its copy is gone.
pub(super) fn hide_original(thread: &Thread, path: &str) {
    if lower::find(&thread.process.tree, path).is_some() {
        world::with(|world| world.disk().whiteouts.insert(path.to_owned()));
    }
}

/// Copies the lower layer's entries of a directory to the disk, down to a depth. Before a removal a depth of 1
/// suffices, which shows whether the directory is empty. Before a move, the whole tree must be copied.
pub(crate) fn copy_entries(thread: &Thread, dir: DirNo, depth: usize) -> Result<()> {
    let Some(path) = world::with(|world| world.disk().namespace().path_of(dir)) else { return Ok(()) };
    // The root can be neither removed nor moved, and has all of the layer below it.
    if depth == 0 || dir == ROOT {
        return Ok(());
    }

    for name in lower::names(&thread.process.tree, &path) {
        let path = normalize(&format!("{path}/{name}"));
        if let Ok(below) = copy(thread, &path)?.directory() {
            copy_entries(thread, below, depth - 1)?;
        }
        // After a move the originals must not show at the old path. With a depth of 1 nothing moves, so they can stay.
        if depth > 1 {
            hide_original(thread, &path);
        }
    }
    Ok(())
}

/// Binds the open directories and the working directories of all processes of the node to their copies on the disk.
/// This must precede the move or removal of a directory, after which their paths would no longer lead to the copies.
/// It misses a descriptor that is only in flight on a Unix socket.
pub(crate) fn bind_open_directories(thread: &Thread) {
    for process in thread.process.table().select(|_| true) {
        process.fs.directory.borrow().bind_to_copy();
        for (_, file) in process.descriptors.borrow().files() {
            if let Ok(directory) = file.directory() {
                directory.bind_to_copy();
            }
        }
    }
}
