//! Finds the *installation* of an executable: the files of the host that belong to it, and that a program therefore
//! sees without asking for them.
//!
//! The installation is guessed from the path. A *prefix* is a directory with conventional entries such as `bin` and
//! `lib`, as for `configure --prefix`.
//!
//! | executable | installation |
//! |---|---|
//! | `/usr/bin/redis-server` | `/usr` |
//! | `/opt/kafka/bin/start` | `/opt/kafka` |
//! | `/srv/jdk/bin/java` | all of the prefix `/srv/jdk`, which has one of the [`MARKERS`] |
//! | `/srv/app/bin/server` | only the conventional entries of the prefix, such as `/srv/app/lib` |
//! | `/srv/app/target/debug/server` | none |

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

/// Returns the installation of an executable. That of a virtual environment includes the Python from which the
/// environment was made. Some of the paths may not exist.
pub(crate) fn paths_of(host: &Executables, executable: &Path) -> Vec<PathBuf> {
    let mut paths = own_files(host, executable);
    if is_in_virtual_environment(host, executable) {
        // The interpreter of the environment is either a link to the original Python, or a copy of it.
        let link_target = resolve_on_host(host, &executable.with_file_name("python"));
        let home = home_of_python(host, executable);
        paths.extend(own_files(host, &link_target));
        if let Some(home) = home {
            paths.extend(own_files(host, &home.join("python")));
        }
    }
    paths
}

/// As [`paths_of`], without the original Python of a virtual environment.
fn own_files(host: &Executables, executable: &Path) -> Vec<PathBuf> {
    if executable.starts_with("/usr") {
        return vec!["/usr".into()];
    }
    let mut directories = executable.ancestors().skip(1);
    if let Some(package) = directories.find(|directory| directory.parent() == Some(Path::new("/opt"))) {
        return vec![package.to_owned()];
    }

    let Some(prefix) = prefix_of(executable) else { return Vec::new() };
    if MARKERS.iter().any(|marker| marker.iter().all(|name| exists(host, &prefix.join(name)))) {
        return vec![prefix.to_owned()];
    }
    // Without a marker, the prefix may be a project or a home directory, whose other files must stay hidden.
    EXECUTABLE_DIRECTORIES.iter().chain(&DATA_DIRECTORIES).map(|name| prefix.join(name)).collect()
}

/// The parent of a directory such as `bin` that is at most two levels above the executable.
fn prefix_of(executable: &Path) -> Option<&Path> {
    let mut nearest = executable.ancestors().skip(1).take(2);
    let bin = nearest.find(|directory| EXECUTABLE_DIRECTORIES.iter().any(|name| directory.ends_with(name)))?;
    let prefix = bin.parent()?;
    // `/bin` and `/var/lib` have conventional names, but do not belong to one package.
    let is_system_directory = prefix == Path::new("/") || prefix == Path::new("/var");
    if prefix.is_absolute() && !is_system_directory { Some(prefix) } else { None }
}

/// The directory of an executable, unless that is known to hold unrelated files.
pub(crate) fn own_directory(executable: &Path) -> Option<&Path> {
    let directory = executable.parent()?;
    let is_home = directory.parent() == Some(Path::new("/home"));
    let is_shared = SHARED.iter().any(|shared| directory == Path::new(shared));
    if is_home || is_shared { None } else { Some(directory) }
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
    let is_link = files::status(host, executable, Links::Keep).is_ok_and(|found| found.is_link());
    is_link && is_script(host, &resolve_on_host(host, executable))
}

fn is_script(host: &Executables, path: &Path) -> bool {
    let Ok(Some(file)) = files::open(host, path) else { return false };
    file.read().is_ok_and(|contents| contents.bytes().starts_with(b"#!"))
}

/// Whether an executable is in the `bin` of a virtual environment.
fn is_in_virtual_environment(host: &Executables, executable: &Path) -> bool {
    let Some(directory) = executable.parent() else { return false };
    let is_candidate = directory.is_absolute() && directory.ends_with("bin") && directory != Path::new("/usr/bin");
    is_candidate && exists(host, &directory.with_file_name(VIRTUAL_ENVIRONMENT))
}

/// The directory of the Python from which the virtual environment of an executable was made.
fn home_of_python(host: &Executables, executable: &Path) -> Option<PathBuf> {
    let path = executable.parent()?.with_file_name(VIRTUAL_ENVIRONMENT);
    let Ok(Some(file)) = files::open(host, &path) else { return None };
    let contents = file.read().ok()?;
    let text = str::from_utf8(contents.bytes()).ok()?;

    // The file has a line such as `home = /usr/bin`.
    let mut settings = text.lines().filter_map(|line| line.split_once('='));
    let (_, home) = settings.find(|(key, _)| key.trim() == "home")?;
    Some(home.trim().into())
}

fn exists(host: &Executables, path: &Path) -> bool {
    files::status(host, path, Links::Keep).is_ok()
}
