//! Folders of the machine that a program may change: each name is copied to the node's disk when it is first used.

use std::path::{Path, PathBuf};

use libc::AT_FDCWD;
use seedbed_core::devices::disk::{Dentry, DirNo, Entry, Follow};
use seedbed_core::world;

use super::{over_disk, walk};
use crate::machine::{declined, files};
use crate::process::Thread;

fn overlays(thread: &Thread) -> &[PathBuf] {
    &thread.process.program.overlays
}

/// Copies the name at which a walk has ended, if only the machine has it. Returns whether it did.
pub(super) fn copy_up(thread: &Thread, at: &Dentry) -> bool {
    if overlays(thread).is_empty() || !matches!(at.entry(), Ok(None)) {
        return false;
    }
    let path = path_of(at.parent()).join(at.name());
    if !overlays(thread).iter().any(|folder| path.starts_with(folder) || folder.starts_with(&path)) {
        if over_disk(thread, at.path.trim_start_matches('/')).is_none() {
            declined::note_hidden(&Path::new("/").join(&*at.path));
        }
        return false;
    }
    // What the program has removed does not come back.
    thread.process.fs.copied.borrow_mut().insert(path.clone())
        && files::open(thread.process.root(), &path).is_ok_and(|file| provide(at, file.as_ref()).is_ok())
}

/// Copies the entries of a directory that is about to be listed, removed or moved, down to a depth.
pub(crate) fn copy_entries(thread: &Thread, dir: DirNo, depth: usize) {
    if overlays(thread).is_empty() || depth == 0 {
        return;
    }
    let path = path_of(dir);
    let inner = overlays(thread).iter().filter_map(|folder| folder.strip_prefix(&path).ok()?.iter().next());
    let mut entries: Vec<PathBuf> = inner.map(|name| path.join(name)).collect();
    if overlays(thread).iter().any(|folder| path.starts_with(folder)) {
        entries.extend(files::list(thread.process.root(), &path).into_iter().flatten().map(|name| path.join(name)));
    }
    for entry in entries {
        let found = walk(thread, AT_FDCWD, &entry.to_string_lossy(), Follow::Never);
        if let Ok(dentry) = found
            && let Ok(below) = dentry.directory()
        {
            copy_entries(thread, below, depth - 1);
        }
    }
}

/// Puts a copy of a file, or else a directory, on the disk.
fn provide(at: &Dentry, file: Option<&files::File>) -> std::io::Result<()> {
    let (bytes, original) = file.map(files::File::copy).unzip();
    world::with(|world| {
        if let (Entry::File(inode), Some(original)) = (world.disk().provide(at, bytes.as_deref())?, original) {
            world.machine.files.copies.insert((world.kernel.here(), inode.number), original);
        }
        Ok(())
    })
}

fn path_of(dir: DirNo) -> PathBuf {
    Path::new("/").join(world::with(|world| world.disk().namespace().path_of(dir)).unwrap_or_default())
}
