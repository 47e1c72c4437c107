//! The mappings of files that can change: those on the node's disk, and those in memory.
//!
//! All mappings of a file on the disk are backed by its *mirror*: a file in the host's memory, which receives every
//! change to the page cache. So a private mapping sees later writes in the pages that it has not changed.
//!
//! Stores to a shared mapping reach the page cache as they do on Linux. A clean page is read-only, and the fault of the
//! first store makes it dirty and writable. When the thread next stops, its dirty pages are written to the page cache,
//! and become read-only again. So any code that looks at the disk finds all stores there, and the cost depends on the
//! pages that were changed, not on the size of a mapping.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

use libc::{PROT_READ, PROT_WRITE};
use loader::PAGE;
use seedbed_core::api::fs;

use crate::fd::{Object, OpenFile};

/// The most pages that stay dirty while a thread keeps running. Each writable page may split a mapping of the host into
/// three, and Linux limits the number of mappings (`vm.max_map_count`, by default 65,530).
pub(crate) const MAX_DIRTY: usize = 256;

#[derive(Clone)]
pub(crate) struct Mapping {
    /// The addresses, in whole pages.
    pub range: Range<usize>,
    /// The offset of the first page in the file.
    pub offset: u64,
    /// The protection that the program has asked for. Clean pages may have less: see [`Mapping::clean_protection`].
    pub protection: i32,
    pub is_shared: bool,
    /// A mapping keeps its file open, and so keeps the locks of that open file.
    pub open: Rc<OpenFile>,
    /// Keeps the mirror of a file on the disk alive. The page cache updates a mirror only while it is in use.
    pub _mirror: Option<Rc<std::fs::File>>,
}

impl Mapping {
    /// The file, if it is on the disk.
    pub(crate) fn on_disk(&self) -> Option<&fs::File> {
        if let Object::Regular(regular) = &self.open.object { Some(&regular.file) } else { None }
    }

    /// The file to which stores are written back, if this is a shared mapping of the disk.
    pub(crate) fn written_back(&self) -> Option<&fs::File> {
        self.on_disk().filter(|_| self.is_shared)
    }

    /// The protection of its pages while none of them is dirty.
    pub(super) fn clean_protection(&self) -> i32 {
        let is_watched = self.protection & PROT_WRITE != 0 && self.written_back().is_some();
        if is_watched { self.protection & !PROT_WRITE | PROT_READ } else { self.protection }
    }

    pub(crate) fn offset_of(&self, address: usize) -> u64 {
        self.offset + (address - self.range.start) as u64
    }

    /// The part within a range, if there is one.
    fn part(&self, range: &Range<usize>) -> Option<Mapping> {
        let range = self.range.start.max(range.start)..self.range.end.min(range.end);
        (!range.is_empty()).then(|| Mapping { offset: self.offset_of(range.start), range, ..self.clone() })
    }
}

/// The smallest range of whole pages that contains these bytes.
pub(crate) fn pages(address: usize, len: usize) -> Range<usize> {
    let start = address / PAGE * PAGE;
    let end = address.saturating_add(len).saturating_add(PAGE - 1) / PAGE * PAGE;
    start..end
}

/// The mappings of a process.
#[derive(Clone, Default)]
pub(crate) struct Mappings {
    /// They are keyed by their end addresses, so that a search finds the first one that ends after an address.
    all: RefCell<BTreeMap<usize, Mapping>>,
    /// The addresses of the pages that are writable now.
    pub(super) dirty: RefCell<BTreeSet<usize>>,
}

impl Mappings {
    pub(super) fn extend(&self, mappings: impl IntoIterator<Item = Mapping>) {
        self.all.borrow_mut().extend(mappings.into_iter().map(|mapping| (mapping.range.end, mapping)));
    }

    /// The parts of the mappings that lie in a range.
    pub(crate) fn within(&self, range: &Range<usize>) -> Vec<Mapping> {
        self.all.borrow().range(range.start.saturating_add(1)..).map_while(|(_, mapping)| mapping.part(range)).collect()
    }

    /// The single page of a mapping that contains an address.
    pub(crate) fn at(&self, address: usize) -> Option<Mapping> {
        self.within(&pages(address, 1)).pop()
    }

    /// The inode and the offset that an address shows, if its mapping is shared.
    pub(crate) fn shared_place(&self, address: usize) -> Option<(u64, u64)> {
        let mapping = self.at(address).filter(|mapping| mapping.is_shared)?;
        let inode = match &mapping.open.object {
            Object::Memory(file) => file.inode,
            _ => mapping.on_disk()?.number(),
        };
        Some((inode, mapping.offset_of(address)))
    }

    /// Forgets pages that were unmapped or replaced.
    pub(crate) fn remove(&self, range: &Range<usize>) {
        for part in self.within(range) {
            let (&end, _) = self.all.borrow().range(part.range.end..).next().expect("the part has a mapping");
            let whole = self.all.borrow_mut().remove(&end).expect("it was just found");
            // The parts before and after the range stay mapped.
            self.extend(whole.part(&(0..range.start)));
            self.extend(whole.part(&(range.end..usize::MAX)));
        }
    }

    /// Records that mremap(2) has moved or resized a range.
    pub(crate) fn remap(&self, old: Range<usize>, new: Range<usize>) {
        let moved = self.at(old.start);
        self.remove(&old);
        self.remove(&new);
        self.extend(moved.map(|mapping| Mapping { range: new, ..mapping }));
    }
}
