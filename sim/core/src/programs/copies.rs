//! Copies of the files of a host, which stand in for that host in later runs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use super::HostFiles;

/// The directories to which the paths of a scenario may be relative.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Places {
    /// The working directory of the command.
    pub project: PathBuf,
    /// The user's home directory.
    pub home: PathBuf,
}

impl Places {
    /// The directories of this process. Call this function outside a run.
    pub fn current() -> Places {
        Places { project: std::env::current_dir().unwrap_or_default(), home: std::env::home_dir().unwrap_or_default() }
    }
}

/// A table of what runs have seen of a host, and a directory with the contents of the files that they have read.
///
/// Programs get all names, lengths, times, links and modes from the table. So the directory may pass through an archive
/// that keeps only the contents of regular files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Copies {
    /// The table.
    pub files: HostFiles,
    /// The directories of the command that has made those runs.
    pub places: Places,
    /// The absolute path of the directory with the contents, each at its [`Copies::location`].
    pub directory: PathBuf,
    /// The files that stand in for those that have no copy at their location, by their original paths.
    pub substitutes: BTreeMap<PathBuf, PathBuf>,
    /// How a path is looked up if the table does not have it.
    pub fallback: Fallback,
}

/// How a run from [`Copies`] treats a file of which there is no copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fallback {
    /// It uses the file of this host. The saved run itself never does, but its variants and a shell inside it may.
    Host,
    /// It never uses this host. If the table cannot tell what the original host has, the run ends with an error.
    None,
}

impl Copies {
    /// The path of the copy of a file, relative to the directory: `CONTENT_HASH-PATH_HASH/NAME`.
    ///
    /// The file keeps its name, for backtraces and debuggers. Files with equal contents get separate copies, so that
    /// the original path can be found from the copy that a program has mapped.
    pub fn location(path: &Path, hash: &str) -> PathBuf {
        let normalized: PathBuf = path.iter().collect();
        let path_hash = XxHash3_64::oneshot(normalized.as_os_str().as_encoded_bytes()) >> 32;
        Path::new(&format!("{hash}-{path_hash:08x}")).join(path.file_name().unwrap_or_default())
    }

    /// The path of the copy of a file, if there is one.
    pub fn copy_of(&self, path: &Path) -> Option<PathBuf> {
        let hash = self.files.read.get(path).filter(|hash| *hash != HostFiles::DIRECTORY)?;
        let substitute = self.substitutes.get(path).cloned();
        Some(substitute.unwrap_or_else(|| self.directory.join(Copies::location(path, hash))))
    }

    /// The absolute path of the original of a copy.
    pub(super) fn original_of(&self, copy: &Path) -> Option<PathBuf> {
        // Only a substitute can have another name than its original.
        let namesakes = self.files.read.keys().filter(|path| path.file_name() == copy.file_name());
        let original =
            namesakes.chain(self.substitutes.keys()).find(|path| self.copy_of(path).as_deref() == Some(copy))?;
        Some(self.places.project.join(original).components().collect())
    }
}
