//! The read-only files and directories that a program was *given* with `Program::mount` and `Program::file`. They lie
//! over the disk. This file also decides at which path a program sees its own executable.
//!
//! As in [`lower`], `real` is a path on the host, and `at` and `path` are paths on the node.
//!
//! An executable has up to three paths:
//!
//! | path | an installed script | a relocated build |
//! |---|---|---|
//! | on the host, `Spawn::path` | `/usr/share/tool/main.sh` | `/project/target/debug/server` |
//! | on the node, [`executable_path`] | `usr/share/tool/main.sh` | `opt/server/server` |
//! | the link by which it was started, [`path_as_started`] | `/usr/bin/tool` | none |

use std::path::{Path, PathBuf};
use std::rc::Rc;

use seedbed_core::devices::disk::Attributes;

use super::links::{self, LastLink};
use super::{Resolved, below, lower, next_name, normalize, search};
use crate::abi::Result;
use crate::abi::errno::{ENOENT, EXDEV};
use crate::fd::regular::ReadOnly;
use crate::host::files::{self, Entry, Found, Links, to_path, to_text};
use crate::process::{GivenFile, ProcessTree, Spawn};

/// The permissions of everything in a mount.
const MODE: u32 = 0o555;

/// Moves the mounts and the given files to where their paths lead, if the layers below them have links on the way.
pub(crate) fn place(tree: &mut Rc<ProcessTree>) {
    // A mount may lie within an earlier one, so each is placed before the next is resolved.
    for index in 0..tree.program.mounts.len() {
        let at = resolve_parents(tree, &tree.program.mounts[index].at);
        ProcessTree::settings(tree).mounts[index].at = at;
    }
    for index in 0..tree.program.files.len() {
        let at = resolve_parents(tree, &tree.program.files[index].at);
        ProcessTree::settings(tree).files[index].at = at;
    }
}

/// Follows the links in all but the last component of an absolute path. A path with a loop is returned unchanged.
pub(crate) fn resolve_parents(tree: &ProcessTree, at: &str) -> String {
    match links::resolve_off_disk(tree, at.trim_end_matches('/'), LastLink::Keep) {
        Ok(resolved) => format!("/{resolved}"),
        Err(_) => at.to_owned(),
    }
}

/// The path on the host, if a normalized path is in a mounted directory. A later mount hides an earlier one.
pub(crate) fn real_path(program: &Spawn, path: &str) -> Option<PathBuf> {
    on_host(program, path).map(|(real, _)| real)
}

/// As [`real_path`], with the links in it that the host may follow. The host's path of a mount may itself be a link.
fn on_host(program: &Spawn, path: &str) -> Option<(PathBuf, Links)> {
    program.mounts.iter().rev().find_map(|mount| {
        let rest = below(path, &normalize(&mount.at))?;
        let links = if rest.is_empty() { Links::Follow } else { Links::beneath(rest) };
        // Unlike `join`, this adds no trailing slash if the rest is empty.
        Some((mount.real.iter().chain(&to_path(rest)).collect(), links))
    })
}

/// The normalized path at which a program sees a file of the host, if it sees it.
pub(crate) fn visible_path(program: &Spawn, real: &Path) -> Option<String> {
    let in_mount = program.mounts.iter().rev().find_map(|mount| rebase(real, &mount.real, &mount.at));
    let path = in_mount.or_else(|| path_below_disk(program, real))?;
    Some(normalize(&to_text(&path)))
}

/// The path at which the lower layer has a file of the host.
fn path_below_disk(program: &Spawn, real: &Path) -> Option<PathBuf> {
    let Some(root) = &program.root_directory else {
        return lower::is_at_own_path(program, real).then(|| real.to_owned());
    };
    if let Ok(in_root) = real.strip_prefix(root) {
        return Some(in_root.to_owned());
    }
    for (at, bound) in &program.volumes {
        if let Some(bound) = bound
            && let Some(path) = rebase(real, bound, at)
        {
            return Some(path);
        }
    }
    None
}

/// Replaces the prefix `from` of a path by `to`. Returns `None` if the path lacks that prefix.
fn rebase(path: &Path, from: &Path, to: &str) -> Option<PathBuf> {
    let rest = path.strip_prefix(from).ok()?;
    Some(Path::new(to).join(rest))
}

/// The directory `opt/NAME` to which the executable is relocated, if it is neither mounted nor installed. Such an
/// executable lies in a build directory or the like, and a run must not depend on where that is.
pub(super) fn relocation(program: &Spawn) -> Option<String> {
    let is_relocated = program.root_directory.is_none() && visible_path(program, &program.path).is_none();
    is_relocated.then(|| format!("opt/{}", program.name))
}

/// The path at which a program sees its executable. Interpreters find their libraries from it.
pub(crate) fn executable_path(program: &Spawn) -> String {
    visible_path(program, &program.path).unwrap_or_else(|| format!("opt/{0}/{0}", program.name))
}

/// The path that a program sees for a file of the host that it has mapped. A library that it cannot open seems to be in
/// `/lib`, so that a run does not depend on where it is.
pub(super) fn path_of_mapped(program: &Spawn, real: &Path) -> String {
    // A mount may have been given by a path that is relative to the project's directory.
    let project = &program.host.places_of_programs().project;
    if let Ok(relative) = real.strip_prefix(project)
        && let Some(path) = visible_path(program, relative)
    {
        return format!("/{path}");
    }
    match visible_path(program, real) {
        Some(path) => format!("/{path}"),
        None => format!("/lib/{}", to_text(real.file_name().unwrap_or_default().as_ref())),
    }
}

/// The path of a program's command on its node, if that must keep its links.
pub(crate) fn path_as_started(program: &Spawn) -> Option<String> {
    let written = program.started_as.as_ref()?;
    // In a root directory, the command was found by its path on the node. Otherwise, `written` is a path of the host.
    if program.root_directory.is_none()
        && let Some(path) = visible_path(program, written)
    {
        return Some(format!("/{path}"));
    }
    Some(to_text(written))
}

/// The arguments of a program, beginning with `argv[0]`.
pub(crate) fn command_line(program: &Spawn) -> Vec<String> {
    let mut args = vec![argv0(program)];
    args.extend_from_slice(&program.args);
    args
}

/// The name of the program, with its directory if the program would not find it in `PATH`. The name may be that of a
/// link to the executable, because programs such as BusyBox choose their behaviour by it.
fn argv0(program: &Spawn) -> String {
    let path = to_path(&format!("/{}", executable_path(program)));
    let is_in_default_path = search::PATH.split(':').any(|directory| path.parent() == Some(directory.as_ref()));
    // `DIRECTORY/NAME` can be used only if it exists. A relocated executable always has that path.
    let is_named_by_path = !is_in_default_path && (relocation(program).is_some() || has_name_on_host(program));

    if let Some(path) = path_as_started(program) {
        path
    } else if is_named_by_path {
        to_text(&path.with_file_name(&program.name))
    } else if program.is_test && !is_in_default_path {
        // A test is named after its package, and not after its file. Many tests execute their own `argv[0]`.
        to_text(&path)
    } else {
        program.name.clone()
    }
}

/// Whether the directory of the executable has an entry with the program's name.
fn has_name_on_host(program: &Spawn) -> bool {
    files::status(&program.host, &program.path.with_file_name(&program.name), Links::Keep).is_ok()
}

/// The file of an executable that has been loaded. Its modification time is 0, since the real one changes with each
/// build.
pub(super) fn executable(program: &Spawn, path: &str, real: &Path) -> Result<Resolved> {
    let file = files::open(&program.host, real)?.expect("the executable was loaded");
    Ok(Resolved::File(ReadOnly::of_host(path, file, Attributes::new(libc::S_IFREG | MODE, 0))))
}

/// Looks up a normalized path without links in the mounts. Returns `None` if it is in no mount.
pub(super) fn find(tree: &ProcessTree, path: &str) -> Option<Result<Found>> {
    let (real, links) = on_host(&tree.program, path)?;
    let found = match files::status(&tree.program.host, &real, links) {
        // The path leads through a link that the host may not follow.
        Err(EXDEV) => Err(ENOENT),
        found => found,
    };

    // A link in a mount normally leads only to files that the node has anyway. But if the mount covers the same files
    // of the lower layer, such as `/usr`, the link must keep working, so its target is added to that layer.
    if let Ok(Found { entry: Entry::Link(target), .. }) = &found
        && lower::real_path(tree, path).as_ref() == Some(&real)
    {
        lower::add_target(tree, path, &real, target);
    }
    Some(found)
}

/// Resolves a normalized path to a given file, an entry of a mount, or the relocated executable, in that order.
/// Returns `None` if it is none of these, and `Some(Err(_))` if it is in a mount but cannot be found there.
pub(super) fn look_up(tree: &ProcessTree, path: &str) -> Option<Result<Resolved>> {
    let program = &tree.program;
    if let Some(GivenFile { contents, .. }) = program.files.iter().rfind(|file| normalize(&file.at) == path) {
        let mut file = ReadOnly::generated(path, contents.clone());
        // A script is executable.
        if contents.starts_with(b"#!") {
            file.metadata.attributes.mode |= 0o111;
        }
        return Some(Ok(Resolved::File(file)));
    }
    if let Some(found) = find(tree, path) {
        return Some(found.map(|found| Resolved::of_host(path, found.attributes(MODE), found.entry)));
    }
    let is_relocated = path.starts_with("opt/") && relocation(program).is_some() && path == executable_path(program);
    if is_relocated { Some(executable(program, path, &program.path)) } else { None }
}

/// The normalized paths of the mounts and the files that the program was given.
fn given_paths(program: &Spawn) -> impl Iterator<Item = String> {
    let mounts = program.mounts.iter().map(|mount| normalize(&mount.at));
    let files = program.files.iter().map(|file| normalize(&file.at));
    mounts.chain(files)
}

/// Whether a normalized path is an ancestor of a mount or a file that the program was given.
pub(super) fn is_above_given(program: &Spawn, path: &str) -> bool {
    given_paths(program).any(|given| next_name(&given, path).is_some())
}

/// The entries of a mounted directory, and those of any directory that lead to something that the program was given.
pub(super) fn names(program: &Spawn, directory: &str) -> Result<Vec<String>> {
    let mut names = match on_host(program, directory) {
        Some((real, links)) => files::list(&program.host, &real, links)?,
        None => Vec::new(),
    };
    names.extend(given_paths(program).filter_map(|path| next_name(&path, directory).map(str::to_owned)));
    if relocation(program).is_some_and(|at| at == directory) {
        names.push(program.name.clone());
    }
    Ok(names)
}
