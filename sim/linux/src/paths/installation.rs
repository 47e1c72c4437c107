//! The files of the host that belong to an executable, and that a program therefore sees without asking for them.

use std::path::{Path, PathBuf};

use seedbed_core::programs::Executables;

use super::links::resolve_on_host;
use crate::host::files::{self, Links};

/// The directories of a prefix that have executables, themselves or in a subdirectory.
const EXECUTABLE_DIRECTORIES: [&str; 6] = ["bin", "sbin", "libexec", "lib", "lib64", "shims"];

/// The other conventional entries of a prefix.
const DATA_DIRECTORIES: [&str; 5] = ["share", "etc", "conf", "include", "libs"];

/// The file that makes a directory a virtual environment of Python: see PEP 405.
const VIRTUAL_ENVIRONMENT: &str = "pyvenv.cfg";

/// The entries that together show that a prefix is nothing but an installation: an environment of conda or Python, a
/// JDK, Go, or the root of a version manager such as pyenv.
const MARKERS: [&[&str]; 6] = [
    &["conda-meta"],
    &[VIRTUAL_ENVIRONMENT],
    &["release", "bin/java"],
    &["VERSION", "bin/go"],
    &["shims", "versions"],
    &["shims", "installs"],
];

/// The directories in which unrelated files lie side by side, besides the home directories in `/home`.
const SHARED: [&str; 7] = ["/", "/home", "/opt", "/root", "/tmp", "/var", "/var/tmp"];

/// The *installation* of an executable, which is empty unless its path shows one. It is `/usr`, the executable's
/// directory in `/opt`, or else what belongs to its prefix. A virtual environment includes the Python that it is made
/// from. Some of the paths may not exist.
pub(crate) fn of(host: &Executables, executable: &Path) -> Vec<PathBuf> {
    let mut paths = own_files(host, executable);
    if is_in_virtual_environment(host, executable) {
        // Its interpreter is a link to that Python, or else a copy.
        let linked = resolve_on_host(host, &executable.with_file_name("python"));
        let copied = home_of_python(host, executable).map(|home| home.join("python"));
        paths.extend([linked].into_iter().chain(copied).flat_map(|python| own_files(host, &python)));
    }
    paths
}

fn own_files(host: &Executables, executable: &Path) -> Vec<PathBuf> {
    if executable.starts_with("/usr") {
        return vec!["/usr".into()];
    }
    let directories = || executable.ancestors().skip(1);
    if let Some(package) = directories().find(|directory| directory.parent() == Some(Path::new("/opt"))) {
        return vec![package.to_owned()];
    }

    // The prefix is the parent of a directory such as `bin` that is at most two levels above the executable.
    let has_executables = |directory: &&Path| EXECUTABLE_DIRECTORIES.iter().any(|name| directory.ends_with(name));
    let is_prefix = |it: &&Path| it.is_absolute() && it.parent().is_some() && *it != Path::new("/var");
    let Some(prefix) = directories().take(2).find(has_executables).and_then(Path::parent).filter(is_prefix) else {
        return Vec::new();
    };
    // It may just as well be a project or a home directory.
    if MARKERS.iter().any(|marker| marker.iter().all(|name| exists(host, &prefix.join(name)))) {
        return vec![prefix.to_owned()];
    }
    EXECUTABLE_DIRECTORIES.iter().chain(&DATA_DIRECTORIES).map(|name| prefix.join(name)).collect()
}

/// The directory of an executable, unless that is known to hold unrelated files.
pub(crate) fn own_directory(executable: &Path) -> Option<&Path> {
    let is_shared =
        |it: &Path| SHARED.iter().any(|shared| it == Path::new(shared)) || it.parent() == Some("/home".as_ref());
    executable.parent().filter(|directory| !is_shared(directory))
}

/// Whether an executable must be started by this path, even if that is a link. Python finds its virtual environment by
/// that path, and a script may choose its behaviour by it.
pub(crate) fn needs_own_path(host: &Executables, executable: &Path) -> bool {
    if is_in_virtual_environment(host, executable) {
        return true;
    }
    // Outside of an installation, the node would not have the link.
    if own_files(host, executable).is_empty() {
        return false;
    }
    let is_link = files::status(host, executable, Links::Keep).is_ok_and(|found| found.target().is_some());
    is_link && is_script(host, &resolve_on_host(host, executable))
}

fn is_script(host: &Executables, path: &Path) -> bool {
    let Ok(Some(file)) = files::open(host, path) else { return false };
    file.read().is_ok_and(|contents| contents.bytes().starts_with(b"#!"))
}

/// Whether an executable is in the `bin` of a virtual environment.
fn is_in_virtual_environment(host: &Executables, executable: &Path) -> bool {
    let bin = executable.parent().filter(|it| it.is_absolute() && it.ends_with("bin") && *it != Path::new("/usr/bin"));
    bin.is_some_and(|bin| exists(host, &bin.with_file_name(VIRTUAL_ENVIRONMENT)))
}

/// The directory of the Python from which the virtual environment of an executable was made.
fn home_of_python(host: &Executables, executable: &Path) -> Option<PathBuf> {
    let file = files::open(host, &executable.parent()?.with_file_name(VIRTUAL_ENVIRONMENT)).ok()??;
    let mut settings = str::from_utf8(file.read().ok()?.bytes()).ok()?.lines().filter_map(|line| line.split_once('='));
    settings.find(|(key, _)| key.trim() == "home").map(|(_, home)| home.trim().into())
}

fn exists(host: &Executables, path: &Path) -> bool {
    files::status(host, path, Links::Keep).is_ok()
}
