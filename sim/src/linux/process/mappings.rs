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

use libc::{MS_ASYNC, MS_INVALIDATE, MS_SYNC, PROT_READ, PROT_WRITE};
use loader::{LoadError, PAGE, Source, Trap};

use crate::api::fs;
use crate::linux::descriptors::OpenFile;
use crate::linux::errno::*;
use crate::linux::{Result, Thread, require};
use crate::world::{self, Passthrough};

/// Each writable page may split a mapping of the machine, and Linux limits their number.
pub(super) const MAX_DIRTY: usize = 256;

#[derive(Clone)]
struct Mapping {
    /// Whole pages, and the offset of the first in the file.
    range: Range<usize>,
    offset: u64,
    /// What the program has asked for.
    protection: i32,
    file: fs::File,
    /// Both last as long as a mapping of them. The open file may hold locks.
    open: Rc<OpenFile>,
    _mirror: Rc<std::fs::File>,
}

impl Mapping {
    fn offset_of(&self, address: usize) -> u64 {
        self.offset + (address - self.range.start) as u64
    }

    /// The part within a range, if there is one.
    fn part(&self, range: &Range<usize>) -> Option<Mapping> {
        let range = self.range.start.max(range.start)..self.range.end.min(range.end);
        (!range.is_empty()).then(|| Mapping { offset: self.offset_of(range.start), range, ..self.clone() })
    }
}

/// The protection of a clean page.
fn clean(protection: i32) -> i32 {
    if protection & PROT_WRITE == 0 { protection } else { protection & !PROT_WRITE | PROT_READ }
}

/// The pages that have a part of these bytes.
pub(super) fn pages(address: usize, len: usize) -> Range<usize> {
    address / PAGE * PAGE..address.saturating_add(len).saturating_add(PAGE - 1) / PAGE * PAGE
}

/// The shared mappings of a process.
#[derive(Default)]
pub(super) struct Mappings {
    all: RefCell<Vec<Mapping>>,
    /// The addresses of the pages that are writable now.
    dirty: RefCell<BTreeSet<usize>>,
}

impl Mappings {
    fn within(&self, range: &Range<usize>) -> Vec<Mapping> {
        self.all.borrow().iter().filter_map(|mapping| mapping.part(range)).collect()
    }

    fn at(&self, address: usize) -> Option<Mapping> {
        self.within(&pages(address, 1)).pop()
    }

    pub(super) fn overlap(&self, range: &Range<usize>) -> bool {
        !self.within(range).is_empty()
    }

    /// The file and the offset that an address shows.
    pub(super) fn place(&self, address: usize) -> Option<(fs::File, u64)> {
        self.at(address).map(|mapping| (mapping.file.clone(), mapping.offset_of(address)))
    }

    /// Forgets pages that were unmapped or replaced.
    pub(super) fn remove(&self, range: &Range<usize>) {
        if self.overlap(range) {
            let rest = [0..range.start, range.end..usize::MAX].map(|side| self.within(&side));
            drop(self.all.replace(rest.concat()));
        }
    }

    /// Follows mremap(2), which either shortens a mapping or moves it.
    pub(super) fn remap(&self, old: Range<usize>, new: Range<usize>) {
        let moved = self.at(old.start).filter(|_| new.start != old.start);
        self.remove(&(if new.start == old.start { new.end } else { old.start }..old.end));
        self.all.borrow_mut().extend(moved.map(|mapping| Mapping { range: new, ..mapping }));
    }
}

impl Thread {
    /// mmap(2) with `MAP_SHARED`.
    pub(super) fn map_shared(
        &self,
        range: (usize, usize),
        (protection, flags): (i32, i32),
        (open, file): (&Rc<OpenFile>, &fs::File),
        offset: u64,
    ) -> Result {
        // The flag needs persistent memory.
        require(flags & libc::MAP_SYNC == 0 || flags & libc::MAP_TYPE == libc::MAP_SHARED, EOPNOTSUPP)?;
        let mirror = file.mirror(|| {
            let _passthrough = Passthrough::begin();
            loader::memory_file()
        });
        let mirror = mirror.map_err(|error| {
            world::fail_machine(LoadError::denied("a file from memfd_create for each mapped file", &error));
            ENODEV
        })?;
        let address = self.map(range, (clean(protection), flags), Source::Shared(&mirror, offset))?;
        let (range, file, open) = (pages(address, range.1), file.clone(), open.clone());
        self.process.mappings.all.borrow_mut().push(Mapping { range, offset, protection, file, open, _mirror: mirror });
        Ok(address)
    }

    /// mprotect(2), of any memory.
    pub(crate) fn mprotect(&self, address: usize, len: usize, protection: i32) -> Result {
        let (mappings, range) = (&self.process.mappings, pages(address, len));
        let mut shared = mappings.within(&range);
        require(protection & PROT_WRITE == 0 || shared.iter().all(|mapping| mapping.open.is_writable()), EACCES)?;
        // A call that fails may have changed some pages.
        let result = self.image(|image| image.mprotect(address, len, protection));
        for mapping in &mut shared {
            mapping.protection = if result.is_ok() { protection } else { mapping.protection };
            self.protect(&mapping.range, clean(mapping.protection));
        }
        mappings.remove(&range);
        mappings.all.borrow_mut().extend(shared);
        result.map(|()| 0)
    }

    fn protect(&self, range: &Range<usize>, protection: i32) {
        self.image(|image| image.mprotect(range.start, range.len(), protection)).expect("the pages are mapped");
    }

    /// msync(2). Without `MS_SYNC` it does nothing, as on Linux.
    pub(crate) async fn msync(&self, address: usize, len: usize, flags: i32) -> Result {
        require(address.is_multiple_of(PAGE), EINVAL)?;
        require([0, MS_ASYNC, MS_SYNC].contains(&(flags & !MS_INVALIDATE)), EINVAL)?;
        let shared = self.process.mappings.within(&pages(address, len));
        // Linux skips a file that was opened for reading.
        for mapping in shared.iter().filter(|mapping| flags & MS_SYNC != 0 && mapping.open.is_writable()) {
            mapping.file.sync_range(mapping.offset..mapping.offset_of(mapping.range.end)).await?;
        }
        self.image(|image| image.check_mapped(address, len)).map(|()| 0)
    }

    /// Makes the clean pages of these bytes dirty, where the program may write. Returns whether there were any.
    pub(super) fn make_dirty(&self, address: usize, len: usize) -> bool {
        let mappings = &self.process.mappings;
        let before = mappings.dirty.borrow().len();
        for mapping in mappings.within(&pages(address, len)).iter().filter(|it| it.protection & PROT_WRITE != 0) {
            self.protect(&mapping.range, mapping.protection);
            mappings.dirty.borrow_mut().extend(mapping.range.clone().step_by(PAGE));
        }
        mappings.dirty.borrow().len() > before
    }

    /// Handles a trap if it is the first store to a clean page, which can then be repeated.
    #[inline]
    pub(super) fn handle_page_fault(&self, trap: Trap) -> bool {
        matches!(trap, Trap::Signal { number: libc::SIGSEGV, address } if self.make_dirty(address, 1))
    }

    #[inline]
    pub(super) fn dirty_pages(&self) -> usize {
        self.process.mappings.dirty.borrow().len()
    }

    /// Writes the dirty pages to the page cache. If that fails, as on a full disk, the process ends with `SIGBUS`.
    pub(super) async fn save_stores(&self) {
        let mappings = &self.process.mappings;
        // All are read first, since a write may evict other pages. One beyond the end of its file has no bytes.
        let read = |address| {
            let mut bytes = Vec::new();
            _ = self.memory.read_bytes(address, PAGE, &mut bytes);
            Some((mappings.at(address)?, bytes))
        };
        let mut failed = None;
        for (page, mut bytes) in Vec::from_iter(mappings.dirty.take().into_iter().filter_map(read)) {
            let stored = page.file.store(&mut bytes, page.offset).await;
            failed = failed.or(stored.err().map(|error| (page.range.start, error)));
            // What has not reached the file must not stay in the mapping, such as bytes beyond its end.
            _ = self.memory.write_bytes(page.range.start, &bytes);
            self.protect(&page.range, clean(page.protection));
        }
        if let Some((address, error)) = failed {
            self.fail_store(address, &error);
        }
    }
}
