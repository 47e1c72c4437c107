//! Follows the symbolic links in a path by their text, outside of a system call.
//!
//! The host's kernel must never follow a link of a root directory or a mount, since it would resolve the target among
//! the host's files. So such a path is resolved here first, and [`Links::beneath`] refuses one that still has a link.
//!
//! [`resolve`] has the algorithm. Its variants differ in where they read links: on the whole node, on the host, or *off
//! the disk*, which means in the mounts and in the lower layer of host files below the node's disk. A *normalized* path
//! has no leading slash, `.` or `..`.

use std::path::{Path, PathBuf};

use seedbed_core::devices::disk::{Follow, ROOT};
use seedbed_core::programs::Executables;

use super::walk::{follow_link, is_missing, link_at, walk_disk};
use super::{MAX_SYMLINKS, Resolved, lower, mounts, normalize};
use crate::abi::Result;
use crate::abi::errno::ELOOP;
use crate::host::files::{self, Found, Links, to_path, to_text};
use crate::process::{ProcessTree, Thread};

/// Whether a symbolic link in the last component of a path is followed. Links in the other components always are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LastLink {
    Follow,
    Keep,
}

/// Returns the normalized path without links. `target_of` reads the link at a normalized path, if there is one. The
/// path need not exist.
pub(super) fn resolve(path: &str, last_link: LastLink, target_of: impl Fn(&str) -> Option<String>) -> Result<String> {
    let mut path = path.to_owned();
    for _ in 0..=MAX_SYMLINKS {
        match follow_first_link(&path, last_link, &target_of) {
            Some(next) => path = next,
            None => return Ok(normalize(&path)),
        }
    }
    Err(ELOOP)
}

/// Replaces the first link in a path by its target. Returns `None` if the path has no link to follow.
fn follow_first_link(path: &str, last_link: LastLink, target_of: &impl Fn(&str) -> Option<String>) -> Option<String> {
    let mut component_ends: Vec<usize> = path.match_indices('/').map(|(end, _)| end).collect();
    if last_link == LastLink::Follow {
        component_ends.push(path.len());
    }

    for end in component_ends {
        let (prefix, rest) = path.split_at(end);
        let prefix = normalize(prefix);
        if let Some(target) = target_of(&prefix) {
            return Some(follow_link(&prefix, &target, rest));
        }
    }
    None
}

/// Resolves a path as a process would, but changes nothing on the disk.
pub(super) fn resolve_on_node(thread: &Thread, path: &str, last_link: LastLink) -> Result<String> {
    resolve(path, last_link, |link| match walk_disk(thread, ROOT, &format!("/{link}"), Follow::Never) {
        Ok(dentry) if !is_missing(&dentry) => dentry.read_link().ok().map(str::to_owned),
        // The disk lacks the name, so the other layers are asked.
        _ => link_at(thread, link),
    })
}

/// Resolves a path in the mounts and the lower layer, which needs no node.
pub(crate) fn resolve_off_disk(tree: &ProcessTree, path: &str, last_link: LastLink) -> Result<String> {
    resolve(path, last_link, |link| find_off_disk(tree, link)?.target())
}

/// Looks up a normalized path without links in the mounts, and then in the lower layer.
pub(super) fn find_off_disk(tree: &ProcessTree, path: &str) -> Option<Found> {
    // An error within a mount is final, because the mount hides the lower layer.
    let result = mounts::find(tree, path).or_else(|| lower::find(tree, path))?;
    result.ok()
}

/// The text of a file that a program was given, or has in its lower layer. This needs no process.
pub(crate) fn read_off_disk(tree: &ProcessTree, path: &str) -> Option<String> {
    let path = resolve_off_disk(tree, path, LastLink::Follow).ok()?;
    let found = mounts::look_up(tree, &path).or_else(|| lower::look_up(tree, &path))?;
    let Ok(Resolved::File(file)) = found else { return None };
    let mut bytes = Vec::new();
    file.read_at(0, usize::MAX, &mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Resolves an absolute path of the host itself. Unlike realpath(3), this records each link as an input of the run, so
/// that it also works in a replay from saved files.
pub(crate) fn resolve_on_host(host: &Executables, path: &Path) -> PathBuf {
    let absolute = |path: &str| to_path(&format!("/{path}"));
    let target_of = |link: &str| files::status(host, &absolute(link), Links::Keep).ok()?.target();
    match resolve(&to_text(path), LastLink::Follow, target_of) {
        Ok(resolved) => absolute(&resolved),
        Err(_) => path.to_owned(),
    }
}
