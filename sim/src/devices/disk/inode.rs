//! Inodes and their metadata.

use std::cell::{Cell, RefCell};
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
    /// The number of its names in the cached tree.
    pub links: Cell<u32>,
    /// The number of open handles.
    handles: Cell<u32>,
    /// The number of failed syncs, as Linux's `errseq_t`.
    errors: Cell<u32>,
}

/// An inode that is open.
#[derive(Debug)]
pub(crate) struct Handle {
    inode: Rc<Inode>,
    /// The failed syncs that it has reported, or that were over when it was opened.
    errors: Cell<u32>,
}

impl Handle {
    pub(crate) fn new(inode: Rc<Inode>) -> Handle {
        inode.handles.update(|handles| handles + 1);
        Handle { errors: inode.errors.clone(), inode }
    }

    /// Ends a sync. Returns whether it fails: each handle reports each failure of the file once.
    pub(crate) fn reports_failure(&self, has_failed: bool) -> bool {
        self.inode.errors.update(|errors| errors + u32::from(has_failed));
        self.errors.replace(self.inode.errors.get()) != self.errors.get()
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.inode.handles.update(|handles| handles - 1);
        self.inode.free_if_unused();
    }
}

impl Inode {
    pub(super) fn new(number: u64, space: &Rc<Space>) -> Rc<Inode> {
        let content = RefCell::new(Content::new(space.clone()));
        let [links, handles, errors] = Default::default();
        Rc::new(Inode { number, content, syncs: tokio::sync::Mutex::new(()), links, handles, errors })
    }

    /// Gives the space back after the last name and the last handle. The bytes stay, since a crash may bring a name
    /// back.
    pub(super) fn free_if_unused(&self) {
        if self.links.get() == 0 && self.handles.get() == 0 {
            let extents = &mut self.content.borrow_mut().extents;
            *extents = extents.clone_to(&Space::new(extents.space.model, u64::MAX));
        }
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
