//! The inodes of files and symbolic links, and their open handles.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use super::content::Content;
use super::metadata::{Attributes, Metadata};
use super::pages::Pages;
use super::space::Space;

/// An inode exists as long as a cached or durable directory entry or an open handle refers to it.
#[derive(Debug)]
pub struct Inode {
    /// Unique on its disk, in order of creation.
    pub number: u64,
    pub content: RefCell<Content>,
    pub attributes: Cell<Attributes>,
    /// What a symbolic link points to. Its content is empty.
    pub target: Option<Rc<str>>,
    /// Whether it may get a name although it has none: until the first link of an `O_TMPFILE`.
    pub is_linkable: Cell<bool>,
    /// Held by the sync in progress: the syncs of one file are serialized.
    pub syncs: tokio::sync::Mutex<()>,
    /// The number of its names in the cached tree.
    pub links: Cell<u32>,
    /// The true time of the last change of its contents, in nanoseconds. Only the trace reads it.
    pub written_ns: Cell<u64>,
    /// Likewise, the beginning of its last effective sync.
    pub synced_ns: Cell<Option<u64>>,
    /// Likewise, the beginning of its last failed sync.
    pub failed_sync_ns: Cell<Option<u64>>,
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
        let reported = self.errors.replace(self.inode.errors.get());
        reported != self.inode.errors.get()
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.inode.handles.update(|handles| handles - 1);
        self.inode.free_if_unused();
    }
}

impl Inode {
    pub(super) fn new(number: u64, space: &Rc<Space>, attributes: Attributes, target: Option<Rc<str>>) -> Rc<Inode> {
        let content = RefCell::new(Content::new(space.clone()));
        let attributes = Cell::new(attributes);
        Rc::new(Inode {
            number,
            content,
            attributes,
            target,
            is_linkable: Default::default(),
            syncs: Default::default(),
            links: Default::default(),
            written_ns: Default::default(),
            synced_ns: Default::default(),
            failed_sync_ns: Default::default(),
            handles: Default::default(),
            errors: Default::default(),
        })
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
        let content = self.content.borrow();
        let attributes = self.attributes.get();
        let len = self.target.as_ref().map_or(content.len(), |target| target.len() as u64);
        Metadata { inode: self.number, len, allocated: content.allocated(), links: self.links.get(), attributes }
    }

    /// What a crash state shows, given the bytes that are left: for a symbolic link, its target.
    pub(super) fn in_crash_state(&self, mut bytes: Pages) -> Pages {
        if let Some(target) = &self.target {
            bytes.write(0, target.as_bytes());
        }
        bytes
    }
}
