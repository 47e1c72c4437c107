//! The table of the executables that runs can start.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use serde::{Deserialize, Serialize};

/// The executables that the runs of this process can start.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Executables {
    /// The absolute path of each executable, by name.
    pub paths: BTreeMap<String, PathBuf>,
    /// The directory from which relative paths of mounts are resolved. It is the working directory
    /// of the process that prepared the executables.
    pub directory: PathBuf,
    /// A directory that stands in for `/` when executables, libraries and mounted directories are looked up. If it
    /// contains copies of the [files that a run has read](super::HostFiles::read), that run can be replayed on another
    /// host.
    pub root: Option<PathBuf>,
    /// The [unread files](super::HostFiles::unread) of the run that is being replayed. There are no copies of these
    /// files, but programs see them with the given lengths. Reading one of them stops the run with an error.
    pub unread: Arc<BTreeMap<PathBuf, u64>>,
    /// The [modification times](super::HostFiles::modified) of the run that is being replayed. Programs see these times
    /// instead of the modification times of the copies.
    pub modified: Arc<BTreeMap<PathBuf, i64>>,
    /// The [symbolic links](super::HostFiles::links) of the run that is being replayed.
    pub links: Arc<BTreeMap<PathBuf, PathBuf>>,
    /// The files of the replayed run that their owner has permission to execute.
    pub runnable: Arc<BTreeSet<PathBuf>>,
    /// The directories whose entries are unknown. Looking into one of them stops the run with an error.
    pub unlisted: Arc<BTreeSet<PathBuf>>,
}

static PROVIDED: LazyLock<Mutex<Executables>> = LazyLock::new(Mutex::default);

impl Executables {
    /// Returns the executables that have been provided or prepared so far.
    pub fn provided() -> Executables {
        PROVIDED.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Replaces the executables of this process with these. A run prepares only the executables that are not included.
    pub fn provide(self) {
        *PROVIDED.lock().unwrap_or_else(PoisonError::into_inner) = self;
    }

    /// Returns the path of a file's copy below [`root`](Executables::root), or `None` if there is no such directory.
    pub fn copy_of(&self, path: &Path) -> Option<PathBuf> {
        Some(self.root.as_ref()?.join(path.strip_prefix("/").unwrap_or(path)))
    }

    /// Returns the original path of a copy below [`root`](Executables::root). Any other path is returned as it is.
    pub fn original_of(&self, real: &Path) -> PathBuf {
        let below = self.root.as_ref().and_then(|root| real.strip_prefix(root).ok());
        below.map_or_else(|| real.to_owned(), |below| Path::new("/").join(below))
    }

    /// Adds one executable to those of this process.
    pub fn add(name: &str, path: &Path) {
        let mut provided = PROVIDED.lock().unwrap_or_else(PoisonError::into_inner);
        provided.paths.insert(name.to_owned(), path.to_owned());
        provided.directory = std::env::current_dir().unwrap_or_default();
    }
}
