//! The directories that every Linux has, and those above the files that a program was given.
//!
//! They are real directories of the node's disk, so a program can create files in them. Each appears, durably, when a
//! call names it or is about to create something in it. Until then the disk has only what the program has made.

use seedbed_core::devices::disk::{Dentry, Follow};
use seedbed_core::world;

use super::{below, lower, mounts, normalize, over_disk, path_of_name};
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

/// Provides the directory at which the walk of a path has ended, if it is missing and is needed now. Returns whether it
/// did.
pub(super) fn provide(thread: &Thread, at: &Dentry, path: &str, follow: Follow) -> bool {
    // A relative `tmp` or `run` is a fine name for a file of a server that works in the root.
    if !matches!(at.entry(), Ok(None)) || !path.starts_with('/') && !at.path.trim_matches('/').contains('/') {
        return false;
    }
    let (name, whole) = (path_of_name(at), normalize(&at.path));
    let may_create = matches!(follow, Follow::Never | Follow::UnlessSlash);
    let parent = whole.rsplit_once('/').map_or("", |(parent, _)| parent);
    let is_needed = is_implied(thread, &whole) || may_create && is_implied(thread, parent);
    if !is_needed || !is_implied(thread, &name) || over_disk(thread, &whole).is_some() {
        return false;
    }
    // The lower layer may have the directory, or a link in its place.
    if lower::find(&thread.process.tree, if is_implied(thread, &whole) { &whole } else { parent }).is_some() {
        return false;
    }
    world::with(|world| {
        let start = world.date.nanos();
        world.disk().provide_directory(at, mode_of(&name), start)
    })
}
