//! Shared mappings of files on the node's disk.
//!
//! All mappings of a file show one file in the machine's memory, which follows its page cache. Stores go the other way
//! as on Linux: a clean page is read-only, and the fault of the first store makes it dirty and writable. When the
//! thread next stops, its dirty pages are written to the page cache, and are read-only again. So whoever looks at the
//! disk finds all stores there, and the cost depends on the pages that were changed, not on the size of a mapping.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;

use libc::{PROT_READ, PROT_WRITE};
use platform::loader::PAGE;
use seedbed_core::api::fs;

use crate::fd::OpenFile;

/// Each writable page may split a mapping of the machine, and Linux limits their number.
pub(crate) const MAX_DIRTY: usize = 256;

#[derive(Clone)]
pub(crate) struct Mapping {
    /// Whole pages, and the offset of the first in the file.
    pub range: Range<usize>,
    pub offset: u64,
    /// What the program has asked for.
    pub protection: i32,
    pub file: fs::File,
    /// Both last as long as a mapping of them. The open file may hold locks.
    pub open: Rc<OpenFile>,
    pub _mirror: Rc<std::fs::File>,
}

impl Mapping {
    pub(crate) fn offset_of(&self, address: usize) -> u64 {
        self.offset + (address - self.range.start) as u64
    }

    /// The part within a range, if there is one.
    fn part(&self, range: &Range<usize>) -> Option<Mapping> {
        let range = self.range.start.max(range.start)..self.range.end.min(range.end);
        (!range.is_empty()).then(|| Mapping { offset: self.offset_of(range.start), range, ..self.clone() })
    }
}

/// The protection of a clean page.
pub(super) fn clean(protection: i32) -> i32 {
    if protection & PROT_WRITE == 0 { protection } else { protection & !PROT_WRITE | PROT_READ }
}

/// The pages that have a part of these bytes.
pub(crate) fn pages(address: usize, len: usize) -> Range<usize> {
    address / PAGE * PAGE..address.saturating_add(len).saturating_add(PAGE - 1) / PAGE * PAGE
}

/// The shared mappings of a process.
#[derive(Default)]
pub(crate) struct Mappings {
    all: RefCell<Vec<Mapping>>,
    /// The addresses of the pages that are writable now.
    pub(super) dirty: RefCell<BTreeSet<usize>>,
}

impl Mappings {
    pub(super) fn extend(&self, mappings: impl IntoIterator<Item = Mapping>) {
        self.all.borrow_mut().extend(mappings);
    }

    /// The parts of the mappings that lie in a range.
    pub(crate) fn within(&self, range: &Range<usize>) -> Vec<Mapping> {
        self.all.borrow().iter().filter_map(|mapping| mapping.part(range)).collect()
    }

    pub(super) fn at(&self, address: usize) -> Option<Mapping> {
        self.within(&pages(address, 1)).pop()
    }

    pub(crate) fn overlap(&self, range: &Range<usize>) -> bool {
        !self.within(range).is_empty()
    }

    /// The file and the offset that an address shows.
    pub(crate) fn place(&self, address: usize) -> Option<(fs::File, u64)> {
        self.at(address).map(|mapping| (mapping.file.clone(), mapping.offset_of(address)))
    }

    /// Forgets pages that were unmapped or replaced.
    pub(crate) fn remove(&self, range: &Range<usize>) {
        if self.overlap(range) {
            let rest = [0..range.start, range.end..usize::MAX].map(|side| self.within(&side));
            drop(self.all.replace(rest.concat()));
        }
    }

    /// Follows mremap(2), which either shortens a mapping or moves it.
    pub(crate) fn remap(&self, old: Range<usize>, new: Range<usize>) {
        if new.start == old.start {
            return self.remove(&(new.end..old.end));
        }
        let moved = self.at(old.start);
        self.remove(&old);
        self.extend(moved.map(|mapping| Mapping { range: new, ..mapping }));
    }
}
