//! The *implied* directories: those that every Linux has, such as `/tmp`, and the ancestors of a program's mounts and
//! read-only files.
//!
//! They are real directories of the node's disk, so a program can create files in them. Each appears, durably, when a
//! call names it or is about to create something in it. Until then the disk has only what the program has made.

use seedbed_core::devices::disk::{Attributes, Dentry, Follow};
use seedbed_core::world;

use super::walk::is_missing;
use super::{below, lower, may_create, mounts, normalize, over_disk, parent_of, path_of_name};
use crate::process::Thread;

/// The standard directories with their modes.
const STANDARD: [(&str, u32); 5] =
    [("etc", 0o755), ("home/user", 0o755), ("run", 0o755), ("tmp", 0o1777), ("var/tmp", 0o1777)];

pub(super) fn is_implied(thread: &Thread, path: &str) -> bool {
    STANDARD.iter().any(|(standard, _)| below(standard, path).is_some())
        || mounts::is_above_given(thread.process.program(), path)
}

/// The permissions of a directory that no program has made.
pub(super) fn mode_of(path: &str) -> u32 {
    STANDARD.iter().find(|(standard, _)| *standard == path).map_or(0o755, |(_, mode)| *mode)
}

/// Creates the directory at which the walk of a path has ended, if it is missing, implied, and needed by this call.
/// Returns whether it did.
pub(super) fn provide(thread: &Thread, at: &Dentry, path: &str, follow: Follow) -> bool {
    // A server whose working directory is the root may well name one of its own files `tmp` or `run`.
    let is_relative_name_in_root = !path.starts_with('/') && !at.path.trim_matches('/').contains('/');
    if !is_missing(at) || is_relative_name_in_root {
        return false;
    }

    let name = path_of_name(at);
    let whole = normalize(&at.path);
    let parent = parent_of(&whole);
    let needed = if is_implied(thread, &whole) {
        &*whole
    } else if may_create(follow) && is_implied(thread, parent) {
        parent
    } else {
        return false;
    };
    if !is_implied(thread, &name) || over_disk(thread, &whole).is_some() {
        return false;
    }
    // The lower layer may have the directory, or a link in its place.
    if lower::find(&thread.process.tree, needed).is_some() {
        return false;
    }

    world::with(|world| {
        let start = world.date.nanos();
        world.disk().provide_directory(at, Attributes::new(libc::S_IFDIR | mode_of(&name), start), None)
    })
}
