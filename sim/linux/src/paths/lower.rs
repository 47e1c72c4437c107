//! The files of the host that lie below the node's disk, as the lower layer of an overlay file system does.
//!
//! A name that the disk lacks is looked up here. The layer is either a whole root directory, or else the host's `/usr`
//! and its [data in `/etc`](package_data), with the installations of the program, its overlays, and the targets of the
//! symbolic links in all of these. Nothing here is ever written: a file is [copied to the disk](super::copy_up) before
//! a program changes it.
//!
//! In this file, `real` is a path on the host, and `at` and `path` are [normalized](super) paths on the node.
//!
//! The layer is a list of *entries*, each of which shows the host's `real` at the node's `at`. With an entry for
//! `/build/out` at `opt/server`, for example, the path `opt/server/a.so` is the host's `/build/out/a.so`. The first
//! entry that covers a path provides it. The list grows during a run: whenever [`find`] meets a symbolic link, it adds
//! the target, unless that is in `/etc`.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use seedbed_core::devices::disk::{Attributes, Owner};
use seedbed_core::world;

use super::links::{self, LastLink};
use super::{Resolved, below, implied, installation, mounts, next_name, normalize, package_data};
use crate::abi::Result;
use crate::abi::errno::{ENOENT, ENOTDIR, EXDEV};
use crate::host::files::{self, Entry, Found, Links, to_path, to_text};
use crate::host::owners::Ownership;
use crate::process::{LowerEntry, ProcessTree, Spawn};

/// The host's own software. Most distributions have all of it in `/usr`, to which the other names are links.
const SYSTEM: [&str; 5] = ["usr", "bin", "sbin", "lib", "lib64"];

/// The installations of a program's executable, and of the further executables that it may use.
fn installations(program: &Spawn) -> impl Iterator<Item = PathBuf> {
    let executables = program.installed.iter().chain(&program.started_as).chain([&program.path]);
    executables.flat_map(|executable| installation::paths_of(&program.host, executable))
}

/// Whether a program sees a file of the host at the same path.
pub(super) fn is_at_own_path(program: &Spawn, real: &Path) -> bool {
    SYSTEM.iter().any(|top| real.starts_with(Path::new("/").join(top)))
        || program.overlays.iter().any(|directory| real.starts_with(directory))
        || installations(program).any(|directory| real.starts_with(directory))
}

/// Gives a new program its lower layer.
pub(crate) fn set_up(tree: &ProcessTree) {
    let program = &tree.program;
    if let Some(directory) = &program.root_directory {
        set_up_root(tree, directory);
        return;
    }

    for top in SYSTEM {
        add(tree, top, &Path::new("/").join(top));
    }
    for directory in installations(program).chain(program.overlays.iter().cloned()) {
        add_at_own_path(tree, &directory);
    }
    // An executable that is not installed appears in `opt/NAME`, together with the other files of its directory.
    if let Some(at) = mounts::relocation(program)
        && let Some(directory) = installation::own_directory(&program.path)
    {
        add(tree, &at, directory);
    }
}

/// Makes the layer of a root directory and the volumes over it.
fn set_up_root(tree: &ProcessTree, root: &Path) {
    // The empty path is the root, so this entry covers everything. The volumes are inserted before it.
    tree.lower.borrow_mut().push(LowerEntry { at: String::new(), real: root.to_owned() });

    let mut volumes = Vec::new();
    for (at, bound) in &tree.program.volumes {
        // The links of the root directory are resolved here, because the host must not follow them.
        let Some(at) = resolve(tree, at, LastLink::Follow) else { continue };
        // A volume that is not bound to a path of the host shows the root directory's own files.
        let real = bound.clone().unwrap_or_else(|| root.join(to_path(&at)));
        volumes.push(LowerEntry { at, real });
    }

    // An inner volume precedes an outer one. At the same path, a bind mount precedes the root directory's own files.
    volumes.sort_by_key(|volume| (Reverse(volume.at.len()), volume.real.starts_with(root)));
    tree.lower.borrow_mut().splice(..0, volumes);
}

/// Whether a container runtime would create a missing directory, for a volume or for the working directory.
fn is_created_by_runtime(tree: &ProcessTree, path: &str) -> bool {
    let program = &tree.program;
    if program.root_directory.is_none() {
        return false;
    }
    let leads_to_volume = tree.lower.borrow().iter().any(|entry| below(&entry.at, path).is_some());
    leads_to_volume || program.directory.as_ref().is_some_and(|working| below(&normalize(working), path).is_some())
}

/// Adds a file or a directory of the host at a normalized path, unless an entry covers that already.
fn add(tree: &ProcessTree, at: &str, real: &Path) {
    // The host's root and its kernel's files never become visible, not even as the target of a link.
    let is_forbidden = at.is_empty() || super::generated::is_kernel_path(at);
    if !is_forbidden && in_entry(tree, at).is_none() {
        tree.lower.borrow_mut().push(LowerEntry { at: at.to_owned(), real: real.to_owned() });
    }
}

/// Adds a file or a directory at the same path that it has on the host.
pub(super) fn add_at_own_path(tree: &ProcessTree, real: &Path) {
    add(tree, &normalize(&to_text(real)), real);
}

/// Adds the target of a symbolic link of the host to the layer, so that the link works on the node too. An example is
/// a link from `/opt/kafka` to the directory of one release. `link` is the normalized path of the link on the node, and
/// `real_link` is its path on the host.
pub(super) fn add_target(tree: &ProcessTree, link: &str, real_link: &Path, target: &Path) {
    // A relative target begins in the directory of the link.
    let directory = Path::new(link).with_file_name("");
    let at = normalize(&to_text(&directory.join(target)));
    let real = real_link.with_file_name("").join(target);

    // What a node has in `/etc` is settled at its start.
    if below(&at, package_data::DIRECTORY).is_some() {
        return;
    }

    // If the target has the same path on the host as on the node, its normalized path is used. A path with `..` would
    // fail in a replay from saved files, which have no copy of a directory that the run has only passed through.
    let has_same_path = real.is_absolute() && (target.is_absolute() || real_link == Path::new("/").join(to_path(link)));
    let real = if has_same_path { Path::new("/").join(to_path(&at)) } else { real };

    let is_new = real_path(tree, &at).is_none() && mounts::real_path(&tree.program, &at).is_none();
    if is_new && files::status(&tree.program.host, &real, Links::Keep).is_ok() {
        add(tree, &at, &real);
    }
}

/// The path on the host of a normalized path in the layer.
pub(super) fn real_path(tree: &ProcessTree, path: &str) -> Option<PathBuf> {
    on_host(tree, path).map(|(real, _)| real)
}

/// As [`real_path`], and also says which links in that path the host may follow: only those above the layer's entry.
fn on_host(tree: &ProcessTree, path: &str) -> Option<(PathBuf, Links)> {
    in_entry(tree, path).or_else(|| {
        let rest = below(path, package_data::DIRECTORY)?;
        package_data::includes(path).then(|| (Path::new("/").join(to_path(path)), Links::beneath(rest)))
    })
}

/// As [`on_host`], without the data of packages.
fn in_entry(tree: &ProcessTree, path: &str) -> Option<(PathBuf, Links)> {
    tree.lower.borrow().iter().find_map(|LowerEntry { at, real }| {
        let rest = below(path, at)?;
        // Like a mount, a volume shows the very file to which it is bound, even a private one.
        let is_bound = rest.is_empty() && tree.program.volumes.iter().any(|(_, bound)| bound.as_ref() == Some(real));
        let links = if path.is_empty() || is_bound { Links::Follow } else { Links::beneath(rest) };
        // Unlike `join`, this adds no trailing slash if the rest is empty.
        Some((real.iter().chain(&to_path(rest)).collect(), links))
    })
}

/// Looks up a normalized path without links. Returns `None` if the layer lacks it, or if a program has removed it.
/// The only error is `ENOTDIR`, for a path that leads through a file.
pub(super) fn find(tree: &ProcessTree, path: &str) -> Option<Result<Found>> {
    // Every program looks into `/etc`, and no run should depend on when the host has last changed that directory.
    if path == package_data::DIRECTORY && in_entry(tree, path).is_none() {
        return Some(Ok(Found::ANCESTOR));
    }

    let Some((real, links)) = on_host(tree, path) else {
        // The directories above an entry exist too, such as `opt` for `opt/kafka`.
        let is_ancestor = tree.lower.borrow().iter().any(|entry| next_name(&entry.at, path).is_some());
        return is_ancestor.then_some(Ok(Found::ANCESTOR));
    };

    // The host's files cannot be removed, so the disk records a removal as a *whiteout*.
    let is_removed = world::try_with(|world| world.disk().whiteouts.contains(path)).unwrap_or(false);
    if is_removed {
        return None;
    }

    match files::status(&tree.program.host, &real, links) {
        Ok(found) => {
            if let Entry::Link(target) = &found.entry {
                add_target(tree, path, &real, target);
            }
            Some(Ok(found))
        }
        // `files::status` reports with `EXDEV` that a parent is a link, which the host may not follow. That happens if
        // the disk has a directory `lib`, for example, where the layer has a link to `usr/lib`. The lookup of `lib/a`
        // then goes on at `usr/lib/a`.
        Err(EXDEV) => {
            let resolved = resolve(tree, path, LastLink::Keep)?;
            if resolved == path { None } else { find(tree, &resolved) }
        }
        Err(ENOTDIR) => Some(Err(ENOTDIR)),
        Err(ENOENT) if is_created_by_runtime(tree, path) => Some(Ok(Found::ANCESTOR)),
        // Any other error counts as absence. A container image may have device files, for example.
        Err(_) => None,
    }
}

/// Follows the links in a path within the layer.
fn resolve(tree: &ProcessTree, path: &str, last_link: LastLink) -> Option<String> {
    links::resolve(path, last_link, |link| find(tree, link)?.ok()?.target()).ok()
}

/// The permissions and the owner that the table of a root directory states for a normalized path.
pub(super) fn ownership(tree: &ProcessTree, path: &str) -> Option<Ownership> {
    tree.owners.as_ref()?.get(path).copied()
}

/// Whether an existing path is not the root directory's own, but was bound or created there. It then has no owner.
fn is_added_to_root(tree: &ProcessTree, path: &str) -> bool {
    let Some(root) = &tree.program.root_directory else { return false };
    let Some((real, links)) = on_host(tree, path) else { return false };
    !real.starts_with(root) || matches!(files::status(&tree.program.host, &real, links), Err(ENOENT))
}

/// The attributes of a file. They depend neither on the host's umask nor on its users.
pub(super) fn attributes(tree: &ProcessTree, path: &str, found: &Found) -> Attributes {
    let default = match found.entry {
        Entry::Directory => implied::mode_of(path),
        _ if found.is_executable => 0o755,
        _ => 0o644,
    };

    // Files have owners only in a root directory that comes with a table of them.
    if tree.owners.is_none() || is_added_to_root(tree, path) {
        return found.attributes(default);
    }

    let unlisted = Ownership { permissions: default, owner: Owner::ROOT };
    let Ownership { permissions, owner } = ownership(tree, path).unwrap_or(unlisted);
    Attributes { owner: Some(owner), ..found.attributes(permissions) }
}

/// As [`find`], but returns the entry in the form that system calls use.
pub(super) fn look_up(tree: &ProcessTree, path: &str) -> Option<Result<Resolved>> {
    let found = find(tree, path)?;
    Some(found.map(|found| Resolved::of_host(path, attributes(tree, path, &found), found.entry)))
}

/// The names in a directory. The host's own software is left out of the root, since servers keep their data there and
/// may not expect other files beside it.
pub(super) fn names(tree: &ProcessTree, directory: &str) -> Vec<String> {
    let program = &tree.program;
    let mut names = list_on_host(tree, directory).unwrap_or_default();

    let is_plain_root = directory.is_empty() && program.overlays.is_empty() && program.volumes.is_empty();
    if !is_plain_root {
        for entry in tree.lower.borrow().iter() {
            names.extend(next_name(&entry.at, directory).map(str::to_owned));
        }
    }

    // This leaves out the entries that a program has removed, and those that cannot be looked up.
    names.retain(|name| find(tree, &normalize(&format!("{directory}/{name}"))).is_some());
    names
}

fn list_on_host(tree: &ProcessTree, directory: &str) -> Option<Vec<String>> {
    // A link that a program has removed stays in the path, and the host must not follow it.
    let resolved = resolve(tree, directory, LastLink::Follow)?;
    let (real, links) = on_host(tree, &resolved)?;
    // The other names in the host's `/etc` must not reach the saved inputs.
    let has_all_names = in_entry(tree, &resolved).is_some();
    let is_visible = |name: &str| has_all_names || package_data::includes(&format!("{resolved}/{name}"));
    files::list_only(&tree.program.host, &real, links, is_visible).ok()
}
