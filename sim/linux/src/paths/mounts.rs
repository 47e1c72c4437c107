//! The read-only files and directories that a program was *given* with `Program::mount` and `Program::file`. They lie
//! over the disk. This file also decides at which path a program sees its own executable.

use std::path::{Path, PathBuf};
use std::rc::Rc;

use seedbed_core::devices::disk::Attributes;

use super::{Resolved, below, links, lower, next_name, normalize};
use crate::abi::Result;
use crate::abi::errno::{ENOENT, EXDEV};
use crate::fd::regular::ReadOnly;
use crate::host::files::{self, Entry, Found, Links, to_path, to_text};
use crate::process::{ProcessTree, Spawn};

/// The permissions of everything in a mount.
const MODE: u32 = 0o555;

/// Moves the mounts and the given files to where their paths lead, if the layers below them have links on the way.
pub(crate) fn place(tree: &mut Rc<ProcessTree>) {
    let resolved = |tree: &ProcessTree, at: &str| {
        links::resolve_off_disk(tree, at.trim_end_matches('/'), false)
            .map_or_else(|_| at.to_owned(), |at| format!("/{at}"))
    };
    // A mount may lie within an earlier one, so each is placed before the next is resolved.
    for index in 0..tree.program.mounts.len() {
        let at = resolved(tree, &tree.program.mounts[index].1);
        ProcessTree::settings(tree).mounts[index].1 = at;
    }
    for index in 0..tree.program.files.len() {
        let at = resolved(tree, &tree.program.files[index].0);
        ProcessTree::settings(tree).files[index].0 = at;
    }
}

/// The path on the host, if a normalized path is in a mounted directory. A later mount hides an earlier one.
pub(crate) fn real_path(program: &Spawn, path: &str) -> Option<PathBuf> {
    on_host(program, path).map(|(real, _)| real)
}

/// As [`real_path`], with the links in it that the host may follow. The host's path of a mount may itself be a link.
fn on_host(program: &Spawn, path: &str) -> Option<(PathBuf, Links)> {
    program.mounts.iter().rev().find_map(|(directory, at)| {
        let rest = below(path, &normalize(at))?;
        let links = if rest.is_empty() { Links::Follow } else { Links::beneath(rest) };
        Some((directory.iter().chain(&to_path(rest)).collect(), links))
    })
}

/// The normalized path at which a program sees a file of the host, if it sees it.
pub(crate) fn visible_path(program: &Spawn, real: &Path) -> Option<String> {
    let in_mount = |(directory, at): &(PathBuf, String)| Some(Path::new(at).join(real.strip_prefix(directory).ok()?));
    let below_disk =
        || match &program.root_directory {
            Some(root) => real.strip_prefix(root).ok().map(Path::to_owned).or_else(|| {
                program.volumes.iter().find_map(|(at, original)| in_mount(&(original.clone()?, at.clone())))
            }),
            None => lower::is_at_own_path(program, real).then(|| real.to_owned()),
        };
    program.mounts.iter().rev().find_map(in_mount).or_else(below_disk).map(|path| normalize(&to_text(&path)))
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
    // A mount may have a relative path. That begins at the working directory.
    let base = &program.host.places_of_programs().project;
    let as_relative = real.strip_prefix(base).ok().and_then(|relative| visible_path(program, relative));
    let visible = as_relative.or_else(|| visible_path(program, real));
    let in_lib = || format!("lib/{}", to_text(real.file_name().unwrap_or_default().as_ref()));
    format!("/{}", visible.unwrap_or_else(in_lib))
}

/// The path of a program's command on its node, if that must keep its links.
pub(crate) fn path_as_started(program: &Spawn) -> Option<String> {
    let written = program.started_as.as_ref()?;
    let on_node = if program.root_directory.is_none() { visible_path(program, written) } else { None };
    Some(on_node.map_or_else(|| to_text(written), |path| format!("/{path}")))
}

/// The arguments of a program. `argv[0]` is its name, with its directory if the program would not find it in `PATH`.
/// The name may be that of a link to the executable, because programs such as BusyBox choose their behaviour by it.
pub(crate) fn command_line(program: &Spawn) -> Vec<String> {
    let path = to_path(&format!("/{}", executable_path(program)));
    let is_searched = lower::PATH.split(':').any(|directory| path.parent() == Some(directory.as_ref()));
    let name_exists = || files::status(&program.host, &program.path.with_file_name(&program.name), Links::Keep).is_ok();
    let is_named_by_path = !is_searched && (relocation(program).is_some() || name_exists());
    let first = if let Some(path) = path_as_started(program) {
        path
    } else if is_named_by_path {
        to_text(&path.with_file_name(&program.name))
    } else if program.is_test && !is_searched {
        // A test is named after its package, and not after its file. Many tests execute their own `argv[0]`.
        to_text(&path)
    } else {
        program.name.clone()
    };
    [first].into_iter().chain(program.args.iter().cloned()).collect()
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
    let found =
        files::status(&tree.program.host, &real, links).map_err(|error| if error == EXDEV { ENOENT } else { error });
    // A link is resolved on the node. Its target becomes visible only if the lower layer has that very link too.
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
    if let Some((_, contents)) = program.files.iter().rfind(|(at, _)| normalize(at) == path) {
        let mut file = ReadOnly::generated(path, contents.clone());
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
fn given(program: &Spawn) -> impl Iterator<Item = String> {
    program.mounts.iter().map(|(_, at)| at).chain(program.files.iter().map(|(at, _)| at)).map(|at| normalize(at))
}

/// Whether a normalized path is an ancestor of a mount or a file that the program was given.
pub(super) fn is_above_given(program: &Spawn, path: &str) -> bool {
    given(program).any(|given| next_name(&given, path).is_some())
}

/// The entries of a mounted directory, and those of any directory that lead to something that the program was given.
pub(super) fn names(program: &Spawn, directory: &str) -> Result<Vec<String>> {
    let listed = on_host(program, directory).map(|(real, links)| files::list(&program.host, &real, links));
    let mut names = listed.transpose()?.unwrap_or_default();
    names.extend(given(program).filter_map(|path| next_name(&path, directory).map(str::to_owned)));
    if relocation(program).is_some_and(|at| at == directory) {
        names.push(program.name.clone());
    }
    Ok(names)
}
