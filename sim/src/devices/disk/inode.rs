//! Inodes and their metadata.

use std::cell::RefCell;
use std::rc::Rc;

use super::content::Content;
use super::space::Space;

/// An inode exists as long as a cached or durable directory entry or an open handle refers to it.
#[derive(Debug)]
pub(crate) struct Inode {
    /// Unique on its disk, in order of creation.
    pub number: u64,
    pub content: RefCell<Content>,
    /// Held by the sync in progress: the syncs of one file are serialized.
    pub syncs: tokio::sync::Mutex<()>,
}

impl Inode {
    pub(super) fn new(number: u64, space: &Rc<Space>) -> Rc<Inode> {
        let content = RefCell::new(Content::new(space.clone()));
        Rc::new(Inode { number, content, syncs: tokio::sync::Mutex::new(()) })
    }

    pub(crate) fn metadata(&self) -> Metadata {
        Metadata { len: self.content.borrow().len(), is_dir: false, inode: self.number }
    }
}

/// The metadata of a file or directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Metadata {
    pub(super) len: u64,
    pub(super) is_dir: bool,
    /// Unique on its disk.
    pub(super) inode: u64,
}

impl Metadata {
    /// The length in bytes, including unsynced writes; 0 for a directory.
    #[allow(clippy::len_without_is_empty, reason = "as std's")]
    pub fn len(&self) -> u64 {
        self.len
    }

    /// Whether it is a directory.
    pub fn is_dir(&self) -> bool {
        self.is_dir
    }

    /// Whether it is a file.
    pub fn is_file(&self) -> bool {
        !self.is_dir
    }

    pub(crate) fn inode(&self) -> u64 {
        self.inode
    }
}
