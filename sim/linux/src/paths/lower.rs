//! The files of the host that lie below the node's disk, as the lower layer of an overlay file system does.
//!
//! A name that the disk lacks is looked up here. The layer is either a whole root directory, or else the host's `/usr`
//! with the installations of the program, its overlays, and the targets of the symbolic links in all of these. Nothing
//! here is ever written: a file is [copied to the disk](super::copy_up) before a program changes it.

use std::path::{Path, PathBuf};

use seedbed_core::base::Errno;
use seedbed_core::world;

use super::{MAX_SYMLINKS, Resolved, below, implied, mounts, next_name, normalize};
use crate::abi::Result;
use crate::abi::errno::{ELOOP, ENOENT, ENOTDIR};
use crate::host::files::{self, Entry, Found, Links, to_path, to_text};
use crate::process::{ProcessTree, Spawn};

/// The default of the variable `PATH`.
pub(crate) const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The host's own software. Most distributions have all of it in `/usr`, to which the other names are links.
const SYSTEM: [&str; 5] = ["usr", "bin", "sbin", "lib", "lib64"];

/// The directories of an installation that have executables, themselves or in a subdirectory.
const EXECUTABLE_DIRECTORIES: [&str; 5] = ["bin", "sbin", "libexec", "lib", "lib64"];

/// The time zone of the host, which no run may see. `/usr/share/zoneinfo` has a link to it.
const TIME_ZONE: &str = "etc/localtime";

/// The *installation* of an executable, if its path shows one: `/usr`, its directory in `/opt`, or else the parent of a
/// directory such as `bin` that is at most two levels above the executable. The root is never an installation.
pub(crate) fn installation(executable: &Path) -> Option<&Path> {
    if executable.starts_with("/usr") {
        return Some(Path::new("/usr"));
    }
    let directories = || executable.ancestors().skip(1);
    if let Some(package) = directories().find(|directory| directory.parent() == Some(Path::new("/opt"))) {
        return Some(package);
    }
    let has_executables = |directory: &&Path| EXECUTABLE_DIRECTORIES.iter().any(|name| directory.ends_with(name));
    let prefix = directories().take(2).find(has_executables)?.parent()?;
    (prefix.is_absolute() && prefix.parent().is_some()).then_some(prefix)
}

/// The installations of a program's executable, and of the further executables that it may use.
fn installations(program: &Spawn) -> impl Iterator<Item = &Path> {
    program.installed.iter().chain([&program.path]).filter_map(|executable| installation(executable))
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
        return tree.lower.borrow_mut().push((String::new(), directory.clone()));
    }

    for top in SYSTEM {
        add(tree, top, &Path::new("/").join(top));
    }
    for directory in installations(program).chain(program.overlays.iter().map(PathBuf::as_path)) {
        add_at_own_path(tree, directory);
    }
    // A relocated executable takes the other files of its directory with it.
    if let Some((at, directory)) = mounts::relocation(program).zip(program.path.parent()) {
        add(tree, &at, directory);
    }
}

/// Adds a file or a directory of the host at a normalized path, unless the layer has something there already.
fn add(tree: &ProcessTree, at: &str, real: &Path) {
    if real_path(tree, at).is_none() && !super::generated::is_kernel_path(at) && !["", TIME_ZONE].contains(&at) {
        tree.lower.borrow_mut().push((at.to_owned(), real.to_owned()));
    }
}

fn add_at_own_path(tree: &ProcessTree, real: &Path) {
    add(tree, &normalize(&to_text(real)), real);
}

/// Adds the target of a symbolic link of the host to the layer, so that the link works on the node too. Debian's Java,
/// for example, reaches its configuration in `/etc` in this way. `link` is the normalized path of the link on the node,
/// and `real_link` is its path on the host.
pub(super) fn add_target(tree: &ProcessTree, link: &str, real_link: &Path, target: &Path) {
    let at = normalize(&to_text(&Path::new(link).with_file_name("").join(target)));
    let real = real_link.with_file_name("").join(target);
    // If the target has the same path on the host as on the node, its normalized path is used. A path with `..` would
    // fail in a bundle, which has no copy of a directory that the run has only passed through.
    let has_same_path = real.is_absolute() && (target.is_absolute() || real_link == Path::new("/").join(to_path(link)));
    let real = if has_same_path { Path::new("/").join(to_path(&at)) } else { real };

    let is_new = real_path(tree, &at).is_none() && mounts::real_path(&tree.program, &at).is_none();
    if is_new && files::status(&tree.program.host, &real, Links::Keep).is_ok() {
        add(tree, &at, &real);
    }
}

/// The path on the host of a normalized path in the layer.
fn real_path(tree: &ProcessTree, path: &str) -> Option<PathBuf> {
    let lower = tree.lower.borrow();
    lower.iter().find_map(|(at, real)| {
        let rest = to_path(below(path, at)?);
        // Unlike `join`, this adds no trailing slash if the rest is empty.
        Some(real.iter().chain(&rest).collect())
    })
}

/// Looks up a normalized path without links. Returns `None` if the layer lacks it, or if a program has removed it.
/// The only error is `ENOTDIR`, for a path that leads through a file.
pub(super) fn find(tree: &ProcessTree, path: &str) -> Option<Result<Found>> {
    let Some(real) = real_path(tree, path) else {
        let is_ancestor = tree.lower.borrow().iter().any(|(at, _)| next_name(at, path).is_some());
        return is_ancestor.then_some(Ok(Found::ANCESTOR));
    };
    if world::try_with(|world| world.disk().whiteouts.contains(path)) == Some(true) {
        return None;
    }

    // An ancestor of a mount must appear as a directory. As a link, it would lead away from the mount.
    let links =
        if path.is_empty() || mounts::is_above_given(&tree.program, path) { Links::Follow } else { Links::Keep };
    match files::status(&tree.program.host, &real, links) {
        Ok(found) => {
            if let Entry::Link(target) = &found.entry {
                add_target(tree, path, &real, target);
            }
            Some(Ok(found))
        }
        Err(ENOTDIR) => Some(Err(ENOTDIR)),
        // Any other error counts as absence. A container image may have device files, for example.
        Err(_) => None,
    }
}

/// The permissions of an entry. They do not depend on the host's umask, and the program owns all files.
pub(super) fn mode_of(path: &str, found: &Found) -> u32 {
    match found.entry {
        Entry::Directory => implied::mode_of(path),
        Entry::File(_) if found.is_executable => 0o755,
        Entry::File(_) => 0o644,
        Entry::Link(_) => 0o777,
    }
}

/// As [`find`], but returns the entry in the form that system calls use.
pub(super) fn look_up(tree: &ProcessTree, path: &str) -> Option<Result<Resolved>> {
    Some(find(tree, path)?.map(|found| Resolved::of_host(path, mode_of(path, &found), found)))
}

/// The names in a directory. The host's own software is left out of the root, since servers keep their data there and
/// may not expect other files beside it.
pub(super) fn names(tree: &ProcessTree, directory: &str) -> Vec<String> {
    let program = &tree.program;
    let listed = real_path(tree, directory).and_then(|real| files::list(&program.host, &real).ok());
    let mut names = listed.unwrap_or_default();
    if !directory.is_empty() || !program.overlays.is_empty() {
        names.extend(tree.lower.borrow().iter().filter_map(|(at, _)| next_name(at, directory).map(str::to_owned)));
    }
    // This leaves out the entries that a program has removed, and those that cannot be looked up.
    names.retain(|name| find(tree, &normalize(&format!("{directory}/{name}"))).is_some());
    names
}

/// Finds an executable that the simulator starts, by its path or by its name in the default `PATH`. Only this layer is
/// searched, so no node is needed. Returns its normalized path without links, and its path on the host.
pub(crate) fn find_executable(tree: &ProcessTree, command: &str) -> Result<(String, PathBuf)> {
    if !command.contains('/') {
        let mut paths = PATH.split(':').map(|directory| format!("{directory}/{command}"));
        return paths.find_map(|path| find_executable(tree, &path).ok()).ok_or(ENOENT);
    }

    let mut path = command.to_owned();
    for _ in 0..=MAX_SYMLINKS {
        // The interpreter of a script may be installed anywhere.
        let real = Path::new("/").join(to_path(&normalize(&path)));
        add_at_own_path(tree, installation(&real).unwrap_or(&real));
        match follow_first_link(tree, &path)? {
            Some(next) => path = next,
            None => return real_path(tree, &normalize(&path)).map(|real| (normalize(&path), real)).ok_or(ENOENT),
        }
    }
    Err(ELOOP)
}

/// The path that results from following the first link in a path; `None` if it has no link.
fn follow_first_link(tree: &ProcessTree, path: &str) -> std::result::Result<Option<String>, Errno> {
    for end in path.match_indices('/').map(|(end, _)| end).chain([path.len()]) {
        let (link, rest) = (normalize(&path[..end]), &path[end..]);
        if let Entry::Link(target) = find(tree, &link).ok_or(ENOENT)??.entry {
            return Ok(Some(super::follow_link(&link, &to_text(&target), rest)));
        }
    }
    Ok(None)
}
