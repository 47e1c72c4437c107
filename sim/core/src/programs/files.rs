//! The files of the host on which a run depends.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// The files of the host that programs have found, such as executables and libraries.
///
/// A digest is reproducible only with the same files. A copy of the run needs the contents of those that were read, but
/// only the names and lengths of the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostFiles {
    /// The XXH3-128 hash of each file that was read, in hexadecimal. A directory has [`HostFiles::DIRECTORY`].
    pub read: BTreeMap<PathBuf, String>,
    /// The length of each other file that was listed or looked up.
    pub unread: BTreeMap<PathBuf, u64>,
    /// The modification time of each mounted file and directory that was found, in nanoseconds since 1970.
    pub modified: BTreeMap<PathBuf, i64>,
    /// The target of each symbolic link that was found.
    pub links: BTreeMap<PathBuf, PathBuf>,
    /// The paths whose lookup has failed.
    pub absent: BTreeSet<PathBuf>,
    /// The directories whose entries were listed.
    pub listed: BTreeSet<PathBuf>,
    /// The files that were read or absent, in the order of their first use.
    pub order: Vec<PathBuf>,
}

impl HostFiles {
    /// What a directory has instead of a hash.
    pub const DIRECTORY: &str = "00000000000000000000000000000000";

    /// Adds the files of another run.
    pub fn include(&mut self, other: &HostFiles) {
        let is_new = |path: &&PathBuf| !self.read.contains_key(*path) && !self.absent.contains(*path);
        self.order.extend(other.order.iter().filter(is_new).cloned());
        self.read.extend(other.read.clone());
        self.unread.extend(other.unread.clone());
        self.unread.retain(|path, _| !self.read.contains_key(path));
        self.modified.extend(other.modified.clone());
        self.links.extend(other.links.clone());
        self.absent.extend(other.absent.clone());
        self.listed.extend(other.listed.clone());
    }

    /// Notes that the lookup of a path has failed.
    pub fn note_absent(&mut self, path: &Path) {
        if self.absent.insert(path.to_owned()) {
            self.order.push(path.to_owned());
        }
    }

    /// Notes that a program has found a directory.
    pub fn note_directory(&mut self, path: &Path) {
        self.note_read(path, HostFiles::DIRECTORY);
    }

    /// Notes that a program has found a file, and so knows its length.
    pub fn note_found(&mut self, path: &Path, len: u64) {
        if !self.read.contains_key(path) {
            self.unread.insert(path.to_owned(), len);
        }
    }

    /// Notes that a program has read a file whose contents have this hash.
    pub fn note_read(&mut self, path: &Path, hash: &str) {
        if self.read.get(path).is_none_or(|known| known != hash) {
            self.read.insert(path.to_owned(), hash.to_owned());
            self.unread.remove(path);
            self.order.extend((hash != HostFiles::DIRECTORY).then(|| path.to_owned()));
        }
    }
}
