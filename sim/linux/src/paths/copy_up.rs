//! Copies what a program is about to change from the [lower layer](super::lower) to the node's disk, as Linux's overlay
//! file system does. A copy is durable at once, as if it had always been there.

use seedbed_core::devices::disk::{Dentry, DirNo, Follow, ROOT};
use seedbed_core::world;

use super::{Resolved, lower, normalize, over_disk, walk_disk};
use crate::abi::Result;
use crate::abi::errno::ENOENT;
use crate::host::files::{Entry, Found, to_text};
use crate::process::Thread;

/// Copies what the layer has at a normalized path without links, with the directories above it, as far as the disk
/// lacks them. Returns the name on the disk.
pub(super) fn copy(thread: &Thread, path: &str) -> Result<Dentry> {
    loop {
        let at = walk_disk(ROOT, path, Follow::Never)?;
        if at.entry()?.is_some() {
            return Ok(at);
        }
        let missing = normalize(&at.path[..at.path.len() - at.rest().len()]);
        let found = lower::find(&thread.process.tree, &missing).ok_or(ENOENT)??;
        let (mode, Found { entry, modified, .. }) = (lower::mode_of(&missing, &found), found);
        match entry {
            Entry::Directory if world::with(|world| world.disk().provide_directory(&at, mode, modified)) => {}
            Entry::Directory => return Err(ENOENT),
            Entry::File(file) => {
                let contents = file.read()?;
                world::with(|world| world.disk().provide_file(&at, contents.bytes(), mode, modified))?;
            }
            Entry::Link(target) => world::with(|world| {
                world.disk().provide_special(&at, libc::S_IFLNK | mode, Some(&to_text(&target)), modified);
            }),
        }
    }
}

/// Returns the copy of something that the lower layer has, and anything else as it is.
pub(crate) fn writable(thread: &Thread, resolved: Resolved) -> Result<Resolved> {
    let path = match &resolved {
        Resolved::File(file) => file.path.clone(),
        Resolved::Directory(directory) => directory.path()?,
        Resolved::Link { path, .. } => path.clone(),
        _ => return Ok(resolved),
    };
    if over_disk(thread, &path).is_some() { Ok(resolved) } else { copy(thread, &path).map(Resolved::Disk) }
}

/// Prepares the removal of a name of the disk: the original must not come back once its copy is gone.
pub(super) fn hide_original(thread: &Thread, path: &str) {
    if lower::find(&thread.process.tree, path).is_some() {
        world::with(|world| world.disk().whiteouts.insert(path.to_owned()));
    }
}

/// Copies the entries of a directory that is about to be removed or moved, down to a depth.
pub(crate) fn copy_entries(thread: &Thread, dir: DirNo, depth: usize) -> Result<()> {
    // The root can be neither removed nor moved, and has all of the layer below it.
    let path = world::with(|world| world.disk().namespace().path_of(dir)).filter(|_| depth > 0 && dir != ROOT);
    let Some(path) = path else { return Ok(()) };
    for name in lower::names(&thread.process.tree, &path) {
        let path = normalize(&format!("{path}/{name}"));
        if let Ok(below) = copy(thread, &path)?.directory() {
            copy_entries(thread, below, depth - 1)?;
        }
        // The entries of a directory that stays where it is may still be below the disk.
        if depth > 1 {
            hide_original(thread, &path);
        }
    }
    Ok(())
}
