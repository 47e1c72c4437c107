//! The files of the host on which a run depends.
//!
//! The lists here record each answer that the host has given to a run, so that a replay can give the same answers
//! without that host. A path that exists is in `read`, `unread` or `links`. A file moves from `unread` to `read` when a
//! program first uses its contents. A directory has no contents to copy, and is in `read` as soon as it is found.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_128;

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
    /// The files in `modified` that their owner may execute.
    pub runnable: BTreeSet<PathBuf>,
    /// The symbolic links that were found. A path that was also followed is in one of the other lists too.
    pub links: BTreeMap<PathBuf, HostLink>,
    /// The error number of each lookup that has failed.
    pub absent: BTreeMap<PathBuf, i32>,
    /// The directories whose entries were listed.
    pub listed: BTreeSet<PathBuf>,
    /// The paths that were read, listed or absent, in the order of their first use.
    pub order: Vec<PathBuf>,
}

/// A symbolic link of the host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostLink {
    /// What readlink(2) returns.
    pub target: PathBuf,
    /// The modification time of the link itself, in nanoseconds since 1970.
    pub modified: i64,
}

impl HostFiles {
    /// The placeholder that a directory has instead of a hash.
    pub const DIRECTORY: &str = "00000000000000000000000000000000";

    /// The hash of a file's contents. Crates that are not optimised call this, and not the library, whose functions are
    /// inline and would be compiled like their caller.
    #[doc(hidden)]
    #[inline(never)]
    pub fn hash(contents: &[u8]) -> u128 {
        XxHash3_128::oneshot(contents)
    }

    /// Adds the files of another run.
    pub fn include(&mut self, other: &HostFiles) {
        let is_new = |path: &&PathBuf| !self.read.contains_key(*path) && !self.absent.contains_key(*path);
        self.order.extend(other.order.iter().filter(is_new).cloned());
        self.read.extend(other.read.clone());
        self.unread.extend(other.unread.clone());
        self.unread.retain(|path, _| !self.read.contains_key(path));
        self.modified.extend(other.modified.clone());
        self.runnable.extend(other.runnable.clone());
        self.links.extend(other.links.clone());
        self.absent.extend(other.absent.clone());
        self.listed.extend(other.listed.clone());
    }

    /// Notes that the lookup of a path has failed.
    pub fn note_absent(&mut self, path: &Path, errno: i32) {
        let previous = self.absent.insert(path.to_owned(), errno);
        if previous.is_none() {
            self.order.push(path.to_owned());
        }
    }

    /// Notes that a program has listed a directory.
    pub fn note_listed(&mut self, path: &Path) {
        let is_new = self.listed.insert(path.to_owned());
        if is_new {
            self.order.push(path.to_owned());
        }
    }

    /// The files that were read, with their hashes.
    pub fn contents(&self) -> impl Iterator<Item = (&PathBuf, &String)> {
        self.read.iter().filter(|(_, hash)| *hash != HostFiles::DIRECTORY)
    }

    /// The paths at and below a directory that are known to exist.
    pub fn below<'a>(&'a self, directory: &'a Path) -> impl Iterator<Item = &'a Path> {
        let read = within(&self.read, directory).map(|(path, _)| path);
        let unread = within(&self.unread, directory).map(|(path, _)| path);
        let links = within(&self.links, directory).map(|(path, _)| path);
        // The lookup of a device, a FIFO or a socket fails with `EACCES`, so it is in `absent` although it exists.
        let denied = within(&self.absent, directory).filter(|(_, errno)| **errno == libc::EACCES);
        let special = denied.map(|(path, _)| path);
        read.chain(unread).chain(links).chain(special)
    }

    /// The known entries of a directory. They are complete if it was [listed](HostFiles::listed).
    pub fn names_in<'a>(&'a self, directory: &'a Path) -> BTreeSet<&'a OsStr> {
        self.below(directory).filter(|path| path.parent() == Some(directory)).filter_map(Path::file_name).collect()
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
            if hash != HostFiles::DIRECTORY {
                self.order.push(path.to_owned());
            }
        }
    }
}

/// The entries of a table whose paths are at or below a directory.
fn within<'a, T>(table: &'a BTreeMap<PathBuf, T>, directory: &'a Path) -> impl Iterator<Item = (&'a Path, &'a T)> {
    // The table may cover all of `/usr`, so the search ends at the first path outside of the directory.
    let entries = table.range(directory.to_owned()..).map(|(path, value)| (path.as_path(), value));
    entries.take_while(move |(path, _)| path.starts_with(directory))
}
