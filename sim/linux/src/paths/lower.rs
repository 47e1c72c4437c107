//! The files of the host that lie below the node's disk, as the lower layer of an overlay file system does.
//!
//! A name that the disk lacks is looked up here. The layer is either a whole root directory, or else the host's `/usr`
//! with the installations of the program, its overlays, and the targets of the symbolic links in all of these. Nothing
//! here is ever written: a file is [copied to the disk](super::copy_up) before a program changes it.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use seedbed_core::devices::disk::{Attributes, Owner};
use seedbed_core::world;

use super::{Resolved, below, implied, installation, links, mounts, next_name, normalize};
use crate::abi::Result;
use crate::abi::errno::{ENOENT, ENOTDIR, EXDEV};
use crate::host::files::{self, Entry, Found, Links, to_path, to_text};
use crate::process::{ProcessTree, Spawn};

/// The default of the variable `PATH`.
pub(crate) const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The host's own software. Most distributions have all of it in `/usr`, to which the other names are links.
const SYSTEM: [&str; 5] = ["usr", "bin", "sbin", "lib", "lib64"];

/// The time zone of the host, which no run may see. `/usr/share/zoneinfo` has a link to it.
const TIME_ZONE: &str = "etc/localtime";

/// The installations of a program's executable, and of the further executables that it may use.
fn installations(program: &Spawn) -> impl Iterator<Item = PathBuf> {
    let executables = program.installed.iter().chain(&program.started_as).chain([&program.path]);
    executables.flat_map(|executable| installation::of(&program.host, executable))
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
        return set_up_root(tree, directory);
    }

    for top in SYSTEM {
        add(tree, top, &Path::new("/").join(top));
    }
    for directory in installations(program).chain(program.overlays.iter().cloned()) {
        add_at_own_path(tree, &directory);
    }
    // A relocated executable takes the other files of its directory with it.
    if let Some((at, directory)) = mounts::relocation(program).zip(installation::own_directory(&program.path)) {
        add(tree, &at, directory);
    }
}

/// Makes the layer of a root directory and the volumes over it. The first entry that covers a path provides it.
fn set_up_root(tree: &ProcessTree, root: &Path) {
    tree.lower.borrow_mut().push((String::new(), root.to_owned()));
    let place = |(at, original): (&String, &Option<PathBuf>)| {
        // The result has none of the root directory's links, which the host must not follow.
        let at = resolve(tree, at, true)?;
        let real = original.clone().unwrap_or_else(|| root.join(to_path(&at)));
        Some((at, real))
    };
    let mut volumes = Vec::from_iter(tree.program.volumes.iter().filter_map(place));
    volumes.sort_by_key(|(at, real)| (Reverse(at.len()), real.starts_with(root)));
    tree.lower.borrow_mut().splice(..0, volumes);
}

/// Whether a container runtime would create a missing directory, for a volume or for the working directory.
fn is_created(tree: &ProcessTree, path: &str) -> bool {
    let leads_to = |at: &str| below(at, path).is_some();
    tree.program.root_directory.is_some()
        && (tree.lower.borrow().iter().any(|(at, _)| leads_to(at))
            || tree.program.directory.as_ref().is_some_and(|at| leads_to(&normalize(at))))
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
pub(super) fn real_path(tree: &ProcessTree, path: &str) -> Option<PathBuf> {
    on_host(tree, path).map(|(real, _)| real)
}

/// As [`real_path`], with the links in it that the host may follow. Those are the links above the layer's own files.
fn on_host(tree: &ProcessTree, path: &str) -> Option<(PathBuf, Links)> {
    tree.lower.borrow().iter().find_map(|(at, real)| {
        let rest = below(path, at)?;
        let links = if path.is_empty() { Links::Follow } else { Links::beneath(rest) };
        // Unlike `join`, this adds no trailing slash if the rest is empty.
        Some((real.iter().chain(&to_path(rest)).collect(), links))
    })
}

/// Looks up a normalized path without links. Returns `None` if the layer lacks it, or if a program has removed it.
/// The only error is `ENOTDIR`, for a path that leads through a file.
pub(super) fn find(tree: &ProcessTree, path: &str) -> Option<Result<Found>> {
    let Some((real, links)) = on_host(tree, path) else {
        let is_ancestor = tree.lower.borrow().iter().any(|(at, _)| next_name(at, path).is_some());
        return is_ancestor.then_some(Ok(Found::ANCESTOR));
    };
    if world::try_with(|world| world.disk().whiteouts.contains(path)) == Some(true) {
        return None;
    }

    match files::status(&tree.program.host, &real, links) {
        Ok(found) => {
            if let Entry::Link(target) = &found.entry {
                add_target(tree, path, &real, target);
            }
            Some(Ok(found))
        }
        // The disk has a directory where the layer has a link. What lies below that directory is the link's target.
        Err(EXDEV) => find(tree, &resolve(tree, path, false).filter(|resolved| resolved != path)?),
        Err(ENOTDIR) => Some(Err(ENOTDIR)),
        Err(ENOENT) if is_created(tree, path) => Some(Ok(Found::ANCESTOR)),
        // Any other error counts as absence. A container image may have device files, for example.
        Err(_) => None,
    }
}

/// Follows the links in a path within the layer.
fn resolve(tree: &ProcessTree, path: &str, follows_last: bool) -> Option<String> {
    links::resolve(path, follows_last, |link| find(tree, link)?.ok()?.target()).ok()
}

/// The permissions and the owner that the table of a root directory states for a normalized path.
pub(super) fn stated(tree: &ProcessTree, path: &str) -> Option<(u32, Owner)> {
    tree.owners.as_ref()?.get(path).copied()
}

/// Whether an existing path is not the root directory's own, but was bound or created there. It then has no owner.
fn is_added_to_root(tree: &ProcessTree, path: &str) -> bool {
    let Some(((real, links), root)) = on_host(tree, path).zip(tree.program.root_directory.as_ref()) else {
        return false;
    };
    !real.starts_with(root) || matches!(files::status(&tree.program.host, &real, links), Err(ENOENT))
}

/// The attributes of an entry. They depend neither on the host's umask nor on its users.
pub(super) fn attributes(tree: &ProcessTree, path: &str, found: &Found) -> Attributes {
    let default = match found.entry {
        Entry::Directory => implied::mode_of(path),
        _ if found.is_executable => 0o755,
        _ => 0o644,
    };
    if tree.owners.is_some() && is_added_to_root(tree, path) {
        return found.attributes(default);
    }
    let (permissions, owner) = stated(tree, path).unwrap_or((default, Owner::ROOT));
    Attributes { owner: tree.owners.is_some().then_some(owner), ..found.attributes(permissions) }
}

/// As [`find`], but returns the entry in the form that system calls use.
pub(super) fn look_up(tree: &ProcessTree, path: &str) -> Option<Result<Resolved>> {
    Some(find(tree, path)?.map(|found| Resolved::of_host(path, attributes(tree, path, &found), found.entry)))
}

/// The names in a directory. The host's own software is left out of the root, since servers keep their data there and
/// may not expect other files beside it.
pub(super) fn names(tree: &ProcessTree, directory: &str) -> Vec<String> {
    let program = &tree.program;
    // A link that a program has removed stays in the path, and the host must not follow it.
    let on_host = resolve(tree, directory, true).and_then(|resolved| on_host(tree, &resolved));
    let listed = on_host.and_then(|(real, links)| files::list(&program.host, &real, links).ok());
    let mut names = listed.unwrap_or_default();
    if !directory.is_empty() || !program.overlays.is_empty() || !program.volumes.is_empty() {
        names.extend(tree.lower.borrow().iter().filter_map(|(at, _)| next_name(at, directory).map(str::to_owned)));
    }
    // This leaves out the entries that a program has removed, and those that cannot be looked up.
    names.retain(|name| find(tree, &normalize(&format!("{directory}/{name}"))).is_some());
    names
}

/// Finds a command off the disk, as execvp(3) would with the program's `PATH` and its working directory.
/// Returns the absolute path with its links, and the path on the host.
pub(crate) fn find_command(tree: &ProcessTree, command: &str) -> Option<(PathBuf, PathBuf)> {
    let Spawn { env, directory, .. } = &tree.program;
    let variable = env.iter().find_map(|variable| variable.strip_prefix("PATH="));
    let searched = if command.contains('/') { "" } else { variable.unwrap_or(PATH) };
    searched.split(':').find_map(|searched| {
        let path = PathBuf::from_iter(["/", directory.as_deref().unwrap_or_default(), searched, command].map(to_path));
        let (_, real) = find_executable(tree, &to_text(&path)).ok()?;
        Some((path, real))
    })
}

/// Finds an executable that the simulator starts, by its path or by its name in the default `PATH`. The disk is not
/// searched, so no node is needed. Returns its normalized path without links, and its path on the host.
pub(crate) fn find_executable(tree: &ProcessTree, command: &str) -> Result<(String, PathBuf)> {
    if !command.contains('/') {
        let mut paths = PATH.split(':').map(|directory| format!("{directory}/{command}"));
        return paths.find_map(|path| find_executable(tree, &path).ok()).ok_or(ENOENT);
    }

    // The interpreter of a script may be installed anywhere, and so may the target of a link.
    let add_installation = |path: &str| {
        if tree.program.root_directory.is_none() && mounts::real_path(&tree.program, path).is_none() {
            let real = Path::new("/").join(to_path(path));
            let installed = installation::of(&tree.program.host, &real);
            installed.iter().chain([&real]).for_each(|real| add_at_own_path(tree, real));
        }
    };
    add_installation(&normalize(command));
    let path = links::resolve_off_disk(tree, command, true)?;
    links::find_off_disk(tree, &path).ok_or(ENOENT)?;
    add_installation(&path);
    let real = mounts::real_path(&tree.program, &path).or_else(|| real_path(tree, &path));
    Ok((path, real.ok_or(ENOENT)?))
}
