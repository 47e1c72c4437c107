//! Follows the symbolic links in a path by their text, outside of a system call.
//!
//! The host's kernel must never follow a link of a root directory or a mount, since it would resolve the target among
//! the host's files. So such a path is resolved here first, and [`Links::beneath`] refuses one that still has a link.

use std::path::{Path, PathBuf};

use seedbed_core::devices::disk::{Follow, ROOT};
use seedbed_core::programs::Executables;

use super::{MAX_SYMLINKS, Resolved, follow_link, is_missing, link_at, lower, mounts, normalize, walk_disk};
use crate::abi::Result;
use crate::abi::errno::ELOOP;
use crate::host::files::{self, Found, Links, to_path, to_text};
use crate::process::{ProcessTree, Thread};

/// Returns the normalized path without links. `target_of` reads the link at a normalized path, if there is one. The
/// path need not exist.
pub(super) fn resolve(path: &str, follows_last: bool, target_of: impl Fn(&str) -> Option<String>) -> Result<String> {
    let mut path = path.to_owned();
    for _ in 0..=MAX_SYMLINKS {
        let mut ends = path.match_indices('/').map(|(end, _)| end).chain(follows_last.then_some(path.len()));
        let followed = ends.find_map(|end| {
            let link = normalize(&path[..end]);
            Some(follow_link(&link, &target_of(&link)?, &path[end..]))
        });
        match followed {
            Some(next) => path = next,
            None => return Ok(normalize(&path)),
        }
    }
    Err(ELOOP)
}

/// Resolves a path as a process would, but changes nothing on the disk.
pub(super) fn resolve_on_node(thread: &Thread, path: &str, follows_last: bool) -> Result<String> {
    resolve(path, follows_last, |link| match walk_disk(thread, ROOT, &format!("/{link}"), Follow::Never) {
        Ok(dentry) if !is_missing(&dentry) => dentry.read_link().ok().map(str::to_owned),
        _ => link_at(thread, link),
    })
}

/// Resolves a path in the mounts and the lower layer, which needs no node.
pub(crate) fn resolve_off_disk(tree: &ProcessTree, path: &str, follows_last: bool) -> Result<String> {
    resolve(path, follows_last, |link| find_off_disk(tree, link)?.target())
}

/// What a mount or the lower layer has at a normalized path without links.
pub(super) fn find_off_disk(tree: &ProcessTree, path: &str) -> Option<Found> {
    mounts::find(tree, path).or_else(|| lower::find(tree, path))?.ok()
}

/// The text of a file that a program was given, or has in its lower layer. This needs no process.
pub(crate) fn read_off_disk(tree: &ProcessTree, path: &str) -> Option<String> {
    let path = resolve_off_disk(tree, path, true).ok()?;
    let found = mounts::look_up(tree, &path).or_else(|| lower::look_up(tree, &path))?;
    let Ok(Resolved::File(file)) = found else { return None };
    let mut bytes = Vec::new();
    file.read_at(0, usize::MAX, &mut bytes).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// Resolves an absolute path of the host itself. Unlike realpath(3), this notes the links, so it works in a bundle too.
pub(crate) fn resolve_on_host(host: &Executables, path: &Path) -> PathBuf {
    let absolute = |path: &str| to_path(&format!("/{path}"));
    let target_of = |link: &str| files::status(host, &absolute(link), Links::Keep).ok()?.target();
    resolve(&to_text(path), true, target_of).map_or_else(|_| path.to_owned(), |path| absolute(&path))
}
