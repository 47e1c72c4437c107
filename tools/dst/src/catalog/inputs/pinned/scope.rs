//! Tells the files of the project from installed ones, which are many and rarely change, and so are not pinned.

use std::path::{Path, PathBuf};

use seedbed::host::Executables;
use seedbed::host::image::digest_of;

const SYSTEM_DIRECTORIES: [&str; 11] =
    ["/usr", "/lib", "/etc", "/lib64", "/bin", "/sbin", "/opt", "/nix", "/proc", "/sys", "/dev"];

/// The paths that are pinned: those in the working directory, and all others outside of the system's directories and
/// the container images.
pub(crate) struct Scope {
    project: PathBuf,
    /// The directories in which the images are unpacked.
    images: Vec<PathBuf>,
}

impl Scope {
    /// The scope of the runs with these executables. Native runs, and runs from saved inputs, have none.
    pub(crate) fn of_runs(executables: &Executables) -> Option<Scope> {
        (!executables.paths.is_empty() && executables.copies.is_none()).then(|| Scope::new(executables))
    }

    pub(crate) fn new(executables: &Executables) -> Scope {
        let images = executables.paths.values().filter(|path| digest_of(path).is_some());
        let images = images.filter_map(|path| path.parent()).map(Path::to_owned).collect();
        Scope { project: executables.places.project.clone(), images }
    }

    pub(crate) fn contains(&self, path: &Path) -> bool {
        if self.images.iter().any(|directory| is_within(path, directory)) {
            return false;
        }
        is_within(path, &self.project) || !SYSTEM_DIRECTORIES.iter().any(|system| is_within(path, system.as_ref()))
    }
}

/// As [`Path::starts_with`], which is too slow for each path of each run. The root contains only itself.
fn is_within(path: &Path, directory: &Path) -> bool {
    let rest = path.as_os_str().as_encoded_bytes().strip_prefix(directory.as_os_str().as_encoded_bytes());
    matches!(rest, Some([] | [b'/', ..]))
}
