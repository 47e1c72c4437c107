//! Finds the executables that the simulator itself starts, in the mounts and the lower layer.
//!
//! The disk is not searched, so these functions work without a node.
//!
//! The *lower layer* is the part of the host's files that a program sees below its disk. A search may extend it: an
//! executable becomes visible together with its *installation*, such as the `lib` beside its `bin`.

use std::path::{Path, PathBuf};

use super::links::{self, LastLink};
use super::{installation, lower, mounts, normalize};
use crate::abi::Result;
use crate::abi::errno::ENOENT;
use crate::host::files::{to_path, to_text};
use crate::process::{ProcessTree, Spawn};

/// The default of the variable `PATH`.
pub(crate) const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

pub(crate) struct FoundCommand {
    /// The absolute path on the node, which may contain links.
    pub named: PathBuf,
    /// The path of the executable on the host.
    pub real: PathBuf,
}

pub(crate) struct FoundExecutable {
    /// The normalized path on the node, without links.
    pub path: String,
    /// The path on the host.
    pub real: PathBuf,
}

/// Finds a command as execvp(3) would, with the program's `PATH` and its working directory.
pub(crate) fn find_command(tree: &ProcessTree, command: &str) -> Option<FoundCommand> {
    let Spawn { env, directory, .. } = &tree.program;
    let working_directory = directory.as_deref().unwrap_or_default();
    let variable = env.iter().find_map(|variable| variable.strip_prefix("PATH="));
    // A command with a slash is a path. It is tried once, with an empty directory.
    let search_path = if command.contains('/') { "" } else { variable.unwrap_or(PATH) };

    for searched in search_path.split(':') {
        // An absolute part replaces all parts before it.
        let named = PathBuf::from_iter(["/", working_directory, searched, command].map(to_path));
        if let Ok(found) = find_executable(tree, &to_text(&named)) {
            return Some(FoundCommand { named, real: found.real });
        }
    }
    None
}

/// Finds an executable by its path, or by its name in the default `PATH`.
pub(crate) fn find_executable(tree: &ProcessTree, command: &str) -> Result<FoundExecutable> {
    if !command.contains('/') {
        let mut paths = PATH.split(':').map(|directory| format!("{directory}/{command}"));
        return paths.find_map(|path| find_executable(tree, &path).ok()).ok_or(ENOENT);
    }

    // The interpreter of a script may be installed anywhere, so it must be made visible before it can be resolved. If
    // it is a link, its target may belong to another installation, which is added afterwards.
    add_installation(tree, &normalize(command));
    let path = links::resolve_off_disk(tree, command, LastLink::Follow)?;
    if links::find_off_disk(tree, &path).is_none() {
        return Err(ENOENT);
    }
    add_installation(tree, &path);

    let real = mounts::real_path(&tree.program, &path).or_else(|| lower::real_path(tree, &path)).ok_or(ENOENT)?;
    Ok(FoundExecutable { path, real })
}

/// Adds the host's executable at a normalized path to the lower layer, together with its installation. Nothing is added
/// if a root directory or a mount hides that path of the host.
fn add_installation(tree: &ProcessTree, path: &str) {
    if tree.program.root_directory.is_some() || mounts::real_path(&tree.program, path).is_some() {
        return;
    }
    let executable = Path::new("/").join(to_path(path));
    for installed in installation::paths_of(&tree.program.host, &executable) {
        lower::add_at_own_path(tree, &installed);
    }
    lower::add_at_own_path(tree, &executable);
}
