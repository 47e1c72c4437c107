//! The read-only files and directories that a program was given, and its own executable.

use std::path::{Path, PathBuf};

use super::{Resolved, below, next_name, normalize};
use crate::abi::Result;
use crate::fd::directory::Directory;
use crate::fd::metadata;
use crate::fd::regular::ReadOnly;
use crate::host::files::{self, Found, to_path, to_text};
use crate::process::{Spawn, Thread};

/// The path on the host, if a normalized path is in a mounted directory. A later mount hides an earlier one.
pub(super) fn real_path(thread: &Thread, path: &str) -> Option<PathBuf> {
    thread.process.program().mounts.iter().rev().find_map(|(directory, at)| {
        let rest = to_path(below(path, &normalize(at))?);
        Some(directory.iter().chain(&rest).collect())
    })
}

/// Where the executable is if no mounted directory has it.
fn default_path(program: &Spawn) -> String {
    format!("bin/{}", program.name)
}

/// The normalized path of a file of the host, if a mounted directory or an overlay has it.
pub(crate) fn mounted_path(program: &Spawn, real: &Path) -> Option<String> {
    let in_mount = |(directory, at): &(PathBuf, String)| Some(Path::new(at).join(real.strip_prefix(directory).ok()?));
    let in_overlay = || program.overlays.iter().any(|it| real.starts_with(it)).then(|| real.to_owned());
    program.mounts.iter().rev().find_map(in_mount).or_else(in_overlay).map(|path| normalize(&to_text(&path)))
}

/// The path at which a program sees its executable. Interpreters find their libraries from it.
pub(crate) fn executable_path(program: &Spawn) -> String {
    mounted_path(program, &program.path).unwrap_or_else(|| default_path(program))
}

/// The path that a program sees for a file of the host that it has mapped. A library outside of the mounts seems to
/// be in `/lib`, so that a run does not depend on where it is.
pub(super) fn path_of_mapped(program: &Spawn, real: &Path) -> String {
    let relative = real.strip_prefix(&program.root.directory).ok().filter(|_| program.root.copy.is_none());
    let below_root = real.strip_prefix("/").ok().filter(|_| program.root.copy.is_some());
    let mounted = [Some(real), relative, below_root].into_iter().flatten().find_map(|real| mounted_path(program, real));
    let in_lib = || format!("lib/{}", to_text(real.file_name().unwrap_or_default().as_ref()));
    format!("/{}", mounted.unwrap_or_else(in_lib))
}

/// The arguments of a program. The first is the path of a mounted executable, and the name of any other.
pub(crate) fn command_line(program: &Spawn) -> Vec<String> {
    let first = mounted_path(program, &program.path).map_or_else(|| program.name.clone(), |path| format!("/{path}"));
    [first].into_iter().chain(program.args.iter().cloned()).collect()
}

/// An executable that has been loaded. Unless it is mounted it has no date, which would change with each build.
pub(super) fn executable(thread: &Thread, path: &str, real: &Path) -> Result<Resolved> {
    if let Some(real) = real_path(thread, path) {
        return of_host(thread, &real, path);
    }
    let file = files::open(thread.process.root(), real)?.expect("the executable was loaded");
    Ok(Resolved::File(ReadOnly::mounted(path, file, 0)))
}

fn of_host(thread: &Thread, real: &Path, path: &str) -> Result<Resolved> {
    let Found { file, modified, .. } = files::open_with_time(thread.process.root(), real)?;
    let directory =
        || Directory::over_disk(path.to_owned(), metadata::at_path(path, libc::S_IFDIR | 0o555, 0, modified));
    Ok(file.map_or_else(
        || Resolved::Directory(directory()),
        |file| Resolved::File(ReadOnly::mounted(path, file, modified)),
    ))
}

pub(super) fn look_up(thread: &Thread, path: &str) -> Option<Result<Resolved>> {
    let program = thread.process.program();
    if let Some((_, text)) = program.files.iter().rfind(|(at, _)| normalize(at) == path) {
        let mut file = ReadOnly::generated(path, text.clone());
        if text.starts_with("#!") {
            file.metadata.attributes.mode |= 0o111;
        }
        return Some(Ok(Resolved::File(file)));
    }
    if let Some(real) = real_path(thread, path) {
        return Some(of_host(thread, &real, path));
    }
    (path.strip_prefix("bin/") == Some(&program.name))
        .then(|| executable(thread, &executable_path(program), &program.path))
}

/// The normalized paths of everything that the program was given.
pub(super) fn paths(program: &Spawn) -> impl Iterator<Item = String> {
    let given = program.mounts.iter().map(|(_, at)| at).chain(program.files.iter().map(|(at, _)| at));
    given.map(|at| normalize(at)).chain([default_path(program)])
}

/// The entries of a mounted directory, and those of any directory that lead to something that the program was given.
pub(super) fn names(thread: &Thread, directory: &str) -> Result<Vec<String>> {
    let listed = real_path(thread, directory).map(|real| files::list(thread.process.root(), &real));
    let mut names = listed.transpose()?.unwrap_or_default();
    names.extend(paths(thread.process.program()).filter_map(|path| next_name(&path, directory).map(str::to_owned)));
    Ok(names)
}
