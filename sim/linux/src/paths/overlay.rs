//! Directories of the host that a program may change: each name is copied to the node's disk when it is first used.

use std::path::{Path, PathBuf};

use seedbed_core::devices::disk::{Dentry, DirNo, Follow};
use seedbed_core::world;

use super::{commands, generated, over_disk, path_of_name, walk};
use crate::abi::Fd;
use crate::host::declined;
use crate::host::files::{self, Found, to_path, to_text};
use crate::process::Thread;

fn overlays(thread: &Thread) -> &[PathBuf] {
    &thread.process.program().overlays
}

/// Copies the name at which a walk has ended, if only the host has it. Returns whether it did.
pub(super) fn copy_up(thread: &Thread, at: &Dentry) -> bool {
    if overlays(thread).is_empty() || !matches!(at.entry(), Ok(None)) {
        return false;
    }
    let path = Path::new("/").join(to_path(&path_of_name(at)));
    if !overlays(thread).iter().any(|directory| path.starts_with(directory) || directory.starts_with(&path)) {
        let named = at.path.trim_start_matches('/');
        if !generated::is_of_kernel(named) && !commands::is_command(named) && over_disk(thread, named).is_none() {
            declined::note_hidden(&Path::new("/").join(&*at.path));
        }
        return false;
    }
    // What the program has removed does not come back.
    thread.process.tree.copied.borrow_mut().insert(path.clone())
        && files::open_with_time(thread.process.root(), &path).is_ok_and(|found| provide(at, &found).unwrap_or(false))
}

/// Copies the entries of a directory that is about to be listed, removed or moved, down to a depth.
pub(crate) fn copy_entries(thread: &Thread, dir: DirNo, depth: usize) {
    if overlays(thread).is_empty() || depth == 0 {
        return;
    }
    let path = path_of(dir);
    let inner = overlays(thread).iter().filter_map(|directory| directory.strip_prefix(&path).ok()?.iter().next());
    let mut entries: Vec<PathBuf> = inner.map(|name| path.join(name)).collect();
    if overlays(thread).iter().any(|directory| path.starts_with(directory)) {
        entries.extend(
            files::list(thread.process.root(), &path).into_iter().flatten().map(|name| path.join(to_path(&name))),
        );
    }
    for entry in entries {
        let found = walk(thread, Fd::CWD, &to_text(&entry), Follow::Never);
        if let Ok(dentry) = found
            && let Ok(below) = dentry.directory()
        {
            copy_entries(thread, below, depth - 1);
        }
    }
}

/// Puts a copy of a file or a directory on the disk. Returns whether it did.
fn provide(at: &Dentry, Found { file, modified, is_executable }: &Found) -> std::io::Result<bool> {
    let Some(file) = file else { return Ok(world::with(|world| world.disk().provide_directory(at, 0o755, *modified))) };
    let (bytes, original) = file.copy()?;
    world::with(|world| {
        let inode = world.disk().provide_file(at, &bytes, if *is_executable { 0o755 } else { 0o644 }, *modified)?;
        world.host.files.copies.insert((world.kernel.here(), inode), original);
        Ok(true)
    })
}

fn path_of(dir: DirNo) -> PathBuf {
    Path::new("/").join(to_path(&world::with(|world| world.disk().namespace().path_of(dir)).unwrap_or_default()))
}
