//! What the programs of a run have learned about the files of the real machine. A copy of the run needs the contents of
//! the files that were read, but only the names and lengths of the others.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::base::NodeId;

/// What stands for the hash of a directory.
const DIRECTORY: u128 = 0;

/// A file of the machine that was copied to the disk of a node.
#[derive(Clone)]
pub(crate) struct Original {
    pub path: PathBuf,
    /// `None` if the contents are not available.
    pub hash: Option<u128>,
}

#[derive(Default)]
pub(crate) struct MachineFiles {
    /// The hash of each file that was read.
    pub read: BTreeMap<PathBuf, u128>,
    /// The length of each other file that was found.
    pub unread: BTreeMap<PathBuf, u64>,
    /// The copies that nobody has read yet, by node and inode number.
    pub copies: BTreeMap<(NodeId, u64), Original>,
}

impl MachineFiles {
    pub(crate) fn note_directory(&mut self, path: &Path) {
        self.note_read(path, DIRECTORY);
    }

    pub(crate) fn note_found(&mut self, path: &Path, len: u64) {
        if !self.read.contains_key(path) {
            self.unread.insert(path.to_owned(), len);
        }
    }

    pub(crate) fn note_read(&mut self, path: &Path, hash: u128) {
        if self.read.get(path) != Some(&hash) {
            self.read.insert(path.to_owned(), hash);
            self.unread.remove(path);
        }
    }
}
