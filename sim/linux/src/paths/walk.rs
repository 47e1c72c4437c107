//! Walks a path through the [three layers](super), and follows its symbolic links.
//!
//! A walk begins on the disk, which follows its own links, and stops at the first name that the disk lacks. The rest of
//! the path is then examined off the disk. A link or a `..` there is a *detour*: it may lead back to the disk, so the
//! walk begins again with the rewritten path.
//!
//! For example, a walk of `/bin/sh` stops at `bin` if the disk lacks that name. The host's files below the disk have a
//! link from `bin` to `usr/bin`, so the walk begins again with `/usr/bin/sh`.
//!
//! [`locate`] is the entry point. It returns a [`Dentry`], which has the name at which the disk's walk has stopped, and
//! the `rest` of the path.

use seedbed_core::devices::disk::{Dentry, DirNo, Follow, ROOT};
use seedbed_core::world;

use super::{MAX_SYMLINKS, Resolved, generated, implied, lower, mounts, normalize, off_disk, parent_of, shared};
use crate::abi::errno::ELOOP;
use crate::abi::{Fd, Result, require};
use crate::fd::directory::Place;
use crate::process::Thread;

/// Walks a path on the disk alone, and stops at the first component that the disk lacks. The path of the result is
/// relative to the root, but is not normalized.
pub(super) fn walk_disk(thread: &Thread, dir: DirNo, path: &str, follow: Follow) -> Result<Dentry> {
    let caller = thread.caller();
    world::with(|world| {
        let names = world.disk().namespace();
        let mut dentry = names.walk(dir, path, follow, caller)?;
        dentry.path = names.spell(&dentry).into();
        Ok(dentry)
    })
}

/// The directory of the disk at which a path begins, and the path from there.
pub(super) fn start_of(thread: &Thread, at: Fd, path: &str) -> Result<(DirNo, String)> {
    let from = match at {
        _ if path.starts_with('/') => Place::Disk(ROOT),
        Fd::CWD => thread.process.fs.directory.borrow().place()?,
        _ => thread.file(at)?.directory()?.place()?,
    };
    Ok(match from {
        Place::Disk(dir) => (dir, path.to_owned()),
        Place::OffDisk(above, _) => (ROOT, format!("/{above}/{path}")),
    })
}

/// As [`walk_disk`], and creates the [implied] directories, such as `/tmp`, that are needed on the way.
fn walk_creating_implied(thread: &Thread, dir: DirNo, path: &str, follow: Follow) -> Result<Dentry> {
    loop {
        let dentry = walk_disk(thread, dir, path, follow)?;
        let has_created = implied::provide(thread, &dentry, path, follow);
        if !has_created {
            return Ok(dentry);
        }
    }
}

/// Whether a walk has ended at a name that the disk does not have.
pub(super) fn is_missing(dentry: &Dentry) -> bool {
    matches!(dentry.entry(), Ok(None))
}

/// Whether the disk lacks a located name that the lower layer has.
pub(super) fn is_only_in_lower_layer(thread: &Thread, dentry: &Dentry) -> bool {
    is_missing(dentry) && matches!(lower::find(&thread.process.tree, &dentry.path), Some(Ok(_)))
}

/// Walks a path through all three layers. The path of the result is normalized, and has no links. The exception is a
/// [link to an open file](generated::is_link_to_open_file) in the last component, which the caller must follow.
pub(super) fn locate(thread: &Thread, at: Fd, path: &str, follow: Follow) -> Result<Dentry> {
    let (dir, from_dir) = start_of(thread, at, path)?;
    let mut dentry = walk_creating_implied(thread, dir, &from_dir, follow)?;
    let mut links = 0;
    while is_missing(&dentry) {
        let next = match find_detour(thread, &dentry, follows_last(path, follow))? {
            Some(Detour::Link(next)) => {
                links += 1;
                require(links <= MAX_SYMLINKS, ELOOP)?;
                next
            }
            Some(Detour::Parent(next)) => next,
            None => break,
        };
        dentry = walk_creating_implied(thread, ROOT, &next, follow)?;
    }
    dentry.path = normalize(&dentry.path).into();
    if is_missing(&dentry) {
        shared::note_if_elsewhere(thread, &dentry.path);
    }
    Ok(dentry)
}

/// A symbolic link or a `..` off the disk. Either may lead back to the disk, so the walk must begin again, with the
/// absolute path that is given here.
enum Detour {
    Link(String),
    Parent(String),
}

/// Continues a walk from where it has left the disk, and returns the first symbolic link or `..` on the way.
fn find_detour(thread: &Thread, dentry: &Dentry, follows_last: bool) -> Result<Option<Detour>> {
    let path = &*dentry.path;
    let mut rest = dentry.rest();
    loop {
        // `here` is the part of the path that has been walked, and `rest` is the remainder. For `usr/lib/a`, they are
        // first `usr` and `/lib/a`, and then `usr/lib` and `/a`.
        let here = normalize(&path[..path.len() - rest.len()]);
        let next = rest.trim_start_matches('/');
        let is_last = next.is_empty();
        let is_followed = !is_last || (follows_last && !generated::is_link_to_open_file(&here));
        if is_followed && let Some(target) = link_at(thread, &here) {
            return Ok(Some(Detour::Link(follow_link(&here, &target, rest))));
        }
        if is_last {
            return Ok(None);
        }
        check_search(thread, &here)?;

        let (name, after) = next.split_at(next.find('/').unwrap_or(next.len()));
        if name == ".." {
            // As on Linux, `a/..` can only be resolved if `a` is a directory.
            if !is_directory(thread, &here) {
                return Ok(None);
            }
            return Ok(Some(Detour::Parent(format!("/{}{after}", parent_of(&here)))));
        }
        rest = after;
    }
}

/// Checks the search permission for a normalized path that the disk lacks, if that is a directory.
fn check_search(thread: &Thread, path: &str) -> Result<()> {
    // Only the directories in `/dev/shm` and in the table of owners of a root directory can deny a search.
    let has_own_mode = path.starts_with("dev/shm/") || lower::ownership(&thread.process.tree, path).is_some();
    if has_own_mode
        && let Some(Ok(resolved)) = off_disk(thread, path)
        && let Ok(directory) = resolved.directory()
    {
        thread.caller().may(libc::X_OK, directory.metadata().attributes)?;
    }
    Ok(())
}

/// The absolute path that results from following a link at a normalized path, and then the rest of a path.
pub(super) fn follow_link(link: &str, target: &str, rest: &str) -> String {
    let start = if target.starts_with('/') { "" } else { parent_of(link) };
    format!("/{start}/{target}{rest}")
}

/// The target of a symbolic link that is not on the disk, at a normalized path.
pub(super) fn link_at(thread: &Thread, path: &str) -> Option<String> {
    let tree = &thread.process.tree;
    let found = match mounts::find(tree, path) {
        Some(mounted) => mounted,
        None if generated::is_responsible_for(thread, path) => return generated::link_at(thread, path),
        None => lower::find(tree, path)?,
    };
    found.ok()?.target()
}

/// Whether a normalized path that the disk lacks is a directory.
fn is_directory(thread: &Thread, path: &str) -> bool {
    implied::is_implied(thread, path)
        || off_disk(thread, path).is_some_and(|found| found.and_then(Resolved::directory).is_ok())
}

/// Whether a symbolic link in the last component of a path is followed.
pub(super) fn follows_last(path: &str, follow: Follow) -> bool {
    match follow {
        Follow::Always => true,
        Follow::BeforeSlash => path.ends_with('/'),
        Follow::UnlessSlash => !path.ends_with('/'),
        Follow::Never => false,
    }
}
