//! The memory of a process: its address space, and the [mappings](super::mappings) of files in it.

use std::cell::{Cell, Ref, RefCell};
use std::io;
use std::ops::Range;
use std::rc::Rc;

use libc::PROT_WRITE;
use loader::{self, AddressSpace, Area, Backing, LoadError, MapRequest, Memory, PAGE, Source};
use rangemap::RangeSet;
use seedbed_core::base::Errno;
use seedbed_core::world::{self, Passthrough};

use super::mappings::{Mapping, Mappings, pages};
use crate::abi::errno::*;
use crate::abi::{MEMORY, Result, require};
use crate::fd::{Object, OpenFile};
use crate::host::files::memory_file;

/// The memory of a process. The default value has no address space, and stands for a process that has ended.
#[derive(Default)]
pub(crate) struct VirtualMemory {
    space: RefCell<Option<AddressSpace>>,
    pub mappings: Mappings,
    /// The ranges that were mapped with `MAP_STACK`.
    thread_stacks: RefCell<RangeSet<usize>>,
    /// The greatest [resident size](VirtualMemory::resident) that has been reported, in bytes.
    peak: Cell<usize>,
}

/// A dirty page of a shared mapping could not be written to the page cache, for example because the disk is full.
pub(crate) struct FailedStore {
    pub address: usize,
    pub error: io::Error,
}

impl VirtualMemory {
    pub(super) fn new(space: AddressSpace) -> Rc<VirtualMemory> {
        Rc::new(VirtualMemory { space: RefCell::new(Some(space)), ..VirtualMemory::default() })
    }

    /// Copies the memory for a child. If the host cannot do that, the run ends with an error of the harness.
    pub(crate) fn fork(&self) -> Result<Rc<VirtualMemory>> {
        let _passthrough = Passthrough::begin();
        let mut own = self.space.borrow_mut();
        let own = own.as_mut().expect("a process ends after its threads");
        let space = match own.fork() {
            Ok(space) => space,
            Err(error) => {
                world::fail_host(error);
                return Err(ENOMEM);
            }
        };

        let mappings = self.mappings.clone();
        for (range, area) in own.areas() {
            // The child does not get the areas that are marked with `MADV_DONTFORK`.
            if area.on_fork.is_omitted {
                mappings.remove(range);
            }
        }
        let thread_stacks = self.thread_stacks.clone();
        Ok(Rc::new(VirtualMemory { space: RefCell::new(Some(space)), mappings, thread_stacks, peak: Cell::new(0) }))
    }

    /// The resident set size that the process reports, in bytes: all that it has allocated, up to the node's memory.
    ///
    /// Which pages are really resident depends on the host. So each private, writable page counts, except for those of
    /// stacks, which are mostly untouched.
    pub(crate) fn resident(&self) -> usize {
        let Some(space) = self.space() else { return 0 };
        let allocated: usize = space.areas().map(|(range, area)| self.resident_in(range, area)).sum();
        let resident = allocated.min(MEMORY as usize);
        self.peak.update(|peak| peak.max(resident));
        resident
    }

    /// The bytes of one area that count as [resident](VirtualMemory::resident).
    pub(crate) fn resident_in(&self, range: &Range<usize>, area: &Area) -> usize {
        if is_data(area) { self.thread_stacks.borrow().gaps(range).map(|part| part.len()).sum() } else { 0 }
    }

    /// The greatest resident set size that the process has reported, including the present one.
    pub(crate) fn peak_resident(&self) -> usize {
        self.resident().max(self.peak.get())
    }

    /// The address space, unless the process has ended.
    #[inline]
    pub(crate) fn space(&self) -> Option<Ref<'_, AddressSpace>> {
        Ref::filter_map(self.space.borrow(), Option::as_ref).ok()
    }

    /// Applies a change to the address space. If the host denies it, the run ends with an error of the harness, whose
    /// message names the host's system call `call`.
    pub(crate) fn change<T>(&self, call: &str, change: impl FnOnce(&mut AddressSpace) -> SpaceResult<T>) -> Result<T> {
        self.try_change(change, |errno| LoadError::denied(call, &io::Error::from_raw_os_error(errno)))
    }

    fn try_change<T>(
        &self,
        change: impl FnOnce(&mut AddressSpace) -> SpaceResult<T>,
        explain_denial: impl FnOnce(i32) -> LoadError,
    ) -> Result<T> {
        let mut space = self.space.borrow_mut();
        let space = space.as_mut().expect("a process ends after its threads");
        let result = {
            // A file of the host may have to be opened: one that is mapped, or `/proc/self/pagemap` for a fixed
            // address.
            let _passthrough = Passthrough::begin();
            change(space)
        };
        if let Err(errno) = result
            && loader::is_denial(errno)
        {
            world::fail_host(space.host_error().unwrap_or_else(|| explain_denial(errno)));
        }
        result.map_err(Errno)
    }

    /// Maps pages in place of those that were there, and returns their address.
    pub(crate) fn map(&self, request: MapRequest, source: Source<'_>) -> Result {
        let map = |space: &mut AddressSpace| space.mmap(request, source);
        let address = match source {
            Source::Host(file, _) => self.try_change(map, |errno| file.cannot_map(errno))?,
            Source::Zeros | Source::Memory(..) => self.change("mmap", map)?,
        };
        self.forget(pages(address, request.len));
        if request.flags & libc::MAP_STACK != 0 {
            self.thread_stacks.borrow_mut().insert(pages(address, request.len));
        }
        Ok(address)
    }

    /// munmap(2).
    pub(crate) fn unmap(&self, address: usize, len: usize) -> Result<()> {
        self.change("munmap", |space| space.munmap(address, len))?;
        self.forget(pages(address, len));
        Ok(())
    }

    fn forget(&self, range: Range<usize>) {
        self.mappings.remove(&range);
        self.thread_stacks.borrow_mut().remove(range);
    }

    /// Maps a file of the disk or in memory, and returns the address.
    pub(crate) fn map_file(&self, request: MapRequest, open: &Rc<OpenFile>, offset: u64) -> Result {
        let (mirror, name) = match &open.object {
            Object::Regular(regular) => {
                let mirror = regular.file.mirror(memory_file).map_err(|error| {
                    world::fail_host(LoadError::denied("memfd_create for each mapped file", &error));
                    ENODEV
                })?;
                (Some(mirror), format!("/{}", regular.file.path()))
            }
            Object::Memory(file) => (None, file.path.clone()),
            _ => return Err(ENODEV),
        };
        let contents = match (&open.object, &mirror) {
            (Object::Memory(file), _) => &file.contents,
            (_, mirror) => mirror.as_deref().expect("a file of the disk has a mirror"),
        };

        let MapRequest { len, protection, .. } = request;
        let is_shared = request.is_shared();
        // The range is not known until the pages are mapped.
        let mapping =
            Mapping { range: 0..0, offset, protection, is_shared, open: open.clone(), _mirror: mirror.clone() };
        let request = MapRequest { protection: mapping.clean_protection(), ..request };
        let address = self.map(request, Source::Memory(contents, offset, &name))?;
        self.mappings.extend([Mapping { range: pages(address, len), ..mapping }]);
        Ok(address)
    }

    /// mprotect(2), of any memory. The pages of a shared mapping of the disk stay read-only until their next store.
    pub(crate) fn mprotect(&self, address: usize, len: usize, protection: i32) -> Result<()> {
        let range = pages(address, len);
        let mut mappings = self.mappings.within(&range);
        // A shared mapping can only become writable if its file is open for writing, and is not sealed against that.
        let may_write = |mapping: &Mapping| {
            let is_sealed = matches!(&mapping.open.object, Object::Memory(file) if file.is_sealed_for_writing());
            !mapping.is_shared || mapping.protection & PROT_WRITE != 0 || (mapping.open.is_writable() && !is_sealed)
        };
        require(protection & PROT_WRITE == 0 || mappings.iter().all(may_write), EACCES)?;

        self.change("mprotect", |space| space.mprotect(address, len, protection))?;
        for mapping in &mut mappings {
            mapping.protection = protection;
            self.protect(&mapping.range, mapping.clean_protection());
        }
        self.mappings.remove(&range);
        self.mappings.extend(mappings);
        Ok(())
    }

    fn protect(&self, range: &Range<usize>, protection: i32) {
        self.change("mprotect", |space| space.mprotect(range.start, range.len(), protection))
            .expect("the pages are mapped");
    }

    /// Marks the pages of these bytes as dirty and makes them writable, as far as they are in writable shared mappings
    /// of the disk. Returns whether any of them was clean.
    pub(crate) fn make_dirty(&self, address: usize, len: usize) -> bool {
        let mappings = &self.mappings;
        let before = mappings.dirty.borrow().len();
        for mapping in &mappings.within(&pages(address, len)) {
            let is_write_protected = mapping.protection != mapping.clean_protection();
            if is_write_protected {
                self.protect(&mapping.range, mapping.protection);
                mappings.dirty.borrow_mut().extend(mapping.range.clone().step_by(PAGE));
            }
        }
        mappings.dirty.borrow().len() > before
    }

    #[inline]
    pub(crate) fn dirty_pages(&self) -> usize {
        self.mappings.dirty.borrow().len()
    }

    /// Writes the dirty pages to the page cache, and makes them read-only again. Returns the first error.
    pub(crate) async fn save_stores(&self, memory: Memory) -> std::result::Result<(), FailedStore> {
        // All pages are read first, since a write may evict other pages.
        let mut dirty = Vec::new();
        for address in self.mappings.dirty.take() {
            let mut bytes = Vec::new();
            // A page beyond the end of its file has no bytes.
            _ = memory.read_bytes(address, PAGE, &mut bytes);
            if let Some(page) = self.mappings.at(address)
                && page.written_back().is_some()
            {
                dirty.push((page, bytes));
            }
        }

        let mut result = Ok(());
        for (page, mut bytes) in dirty {
            let stored = page.written_back().expect("only such pages are dirty").store(&mut bytes, page.offset).await;
            if let Err(error) = stored
                && result.is_ok()
            {
                result = Err(FailedStore { address: page.range.start, error });
            }
            // What has not reached the file must not stay in the mapping, such as bytes beyond its end.
            _ = memory.write_bytes(page.range.start, &bytes);
            self.protect(&page.range, page.clean_protection());
        }
        result
    }
}

/// Whether an area is private and writable, and is not the main thread's stack: Linux's `is_data_mapping`.
pub(crate) fn is_data(area: &Area) -> bool {
    area.protection & PROT_WRITE != 0 && !area.is_shared && area.backing != Backing::Stack
}

/// The errors of an address space are Linux's numbers.
type SpaceResult<T> = std::result::Result<T, i32>;
