//! mmap(2) and the other system calls that change the mappings of an address space.

use std::fs::File;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::rc::Rc;
use std::sync::Arc;

use libc::{
    EFAULT, EINVAL, ENOMEM, MAP_ANONYMOUS, MAP_FIXED, MAP_NORESERVE, MAP_PRIVATE, MAP_SHARED, MREMAP_FIXED,
    MREMAP_MAYMOVE,
};
use rangemap::RangeSet;

use super::host_pages::is_deferred;
use super::{AddressSpace, Text};
use crate::banks::{self, check_errno, check_mapping};
use crate::base::{Area, Backing, OnFork, PAGE, intersection};
use crate::code::OneShots;
use crate::elf::MappedFile;

/// The contents of a new mapping. The number that follows a file is the offset at which the mapping begins.
#[derive(Clone, Copy)]
pub enum Source<'a> {
    /// Zeros.
    Zeros,
    /// A file of the host, which stores never change.
    Host(&'a Arc<MappedFile>, u64),
    /// A [file in memory](crate::mutable_memory_file), and its name in the list of
    /// [areas](AddressSpace::areas). It must stay open for as long as it is mapped.
    Memory(&'a File, u64, &'a str),
}

/// The first four arguments of mmap(2).
#[derive(Clone, Copy, Debug)]
pub struct MapRequest {
    /// The first address. Without `MAP_FIXED` and `MAP_FIXED_NOREPLACE` it is a hint.
    pub address: usize,
    /// The length in bytes.
    pub len: usize,
    /// The `PROT_` flags.
    pub protection: i32,
    /// The `MAP_` flags.
    pub flags: i32,
}

impl MapRequest {
    pub(crate) fn fixed(range: Range<usize>, protection: i32) -> MapRequest {
        MapRequest { address: range.start, len: range.len(), protection, flags: MAP_FIXED | MAP_PRIVATE }
    }

    /// Whether it asks for `MAP_SHARED` or `MAP_SHARED_VALIDATE`.
    pub fn is_shared(&self) -> bool {
        self.flags & MAP_SHARED != 0
    }
}

impl AddressSpace {
    /// Like [`AddressSpace::mmap`], but sets no breakpoints. If the code coverage of the source is measured,
    /// `one_shots` are its breakpoints, and the pages are mapped from their copy of the file.
    pub(crate) fn map(
        &mut self,
        request: MapRequest,
        source: Source<'_>,
        one_shots: Option<&Arc<OneShots>>,
    ) -> Result<usize, i32> {
        let protection = request.protection;
        let range = self.place(request)?;
        self.claim(&range)?;

        let sharing = if request.is_shared() { MAP_SHARED } else { MAP_PRIVATE };
        let of_file = |name: &str, offset: u64| Backing::File {
            name: name.into(),
            origin: range.start.wrapping_sub(offset as usize),
            in_memory: if let Source::Memory(file, ..) = source { Some(file.as_raw_fd()) } else { None },
        };
        let reopened;
        let (kind, descriptor, offset, backing) = match source {
            Source::Zeros if !request.is_shared() && is_deferred(range.len(), protection) => {
                self.map_deferred(&range, protection)?;
                return Ok(range.start);
            }
            Source::Zeros => (sharing | MAP_ANONYMOUS, -1, 0, Backing::Anonymous),
            Source::Host(file, offset) => {
                let open = if let Some(one_shots) = one_shots {
                    &one_shots.copy
                } else if let Some(open) = &file.file {
                    open
                } else {
                    reopened = file.reopen().map_err(|error| error.raw_os_error().unwrap_or(libc::ESTALE))?;
                    &reopened
                };
                (MAP_PRIVATE, open.as_raw_fd(), offset, of_file(&file.path().to_string_lossy(), offset))
            }
            Source::Memory(file, offset, name) => (sharing, file.as_raw_fd(), offset, of_file(name, offset)),
        };

        let flags = kind | MAP_FIXED | MAP_NORESERVE;
        let len = range.len();
        let area = Area { protection, is_shared: request.is_shared(), backing, on_fork: OnFork::default() };
        self.change(&range, |space| -> Result<(), i32> {
            // SAFETY: the range lies in the slot, or in common addresses that this address space has claimed. The
            // simulator has no memory there, so the call affects no Rust value.
            let mapped = unsafe { libc::mmap(range.start as _, len, protection, flags, descriptor, offset as i64) };
            check_mapping(mapped, len)?;
            space.pages.forget_deferred(&range);
            space.areas.insert(range.clone(), area);
            Ok(())
        })?;

        if let Source::Host(file, offset) = source
            && protection & libc::PROT_EXEC != 0
        {
            self.texts.push(Text {
                range: range.clone(),
                file: file.clone(),
                offset,
                breakpoints: Rc::default(),
                one_shots: one_shots.cloned(),
            });
        }
        Ok(range.start)
    }

    /// Maps private zeros that the host does not need to have yet.
    fn map_deferred(&mut self, range: &Range<usize>, protection: i32) -> Result<(), i32> {
        self.change(range, |space| {
            if space.areas.overlaps(range) {
                banks::unmap(range);
            }
            space.areas.insert(range.clone(), Area::anonymous(protection));
            space.pages.provide_zeros(range.clone(), protection)
        })
    }

    /// munmap(2). Addresses that are not mapped are not an error.
    pub fn munmap(&mut self, address: usize, len: usize) -> Result<(), i32> {
        /// Linux's `TASK_SIZE` on x86-64 with four levels of page tables.
        const USER_ADDRESSES: usize = (1 << 47) - PAGE;
        let end = address.checked_add(len).filter(|end| *end <= USER_ADDRESSES).ok_or(EINVAL)?;
        if !address.is_multiple_of(PAGE) || len == 0 {
            return Err(EINVAL);
        }
        let range = address..end.next_multiple_of(PAGE);

        // Only the program's areas are unmapped. Between them, the host may have mappings of other processes, or of the
        // simulator.
        let parts = self.areas.overlapping(&range).map(|(area, _)| intersection(area, &range));
        for own in RangeSet::from_iter(parts) {
            self.change(&own, |space| -> Result<(), i32> {
                // SAFETY: the range consists of areas of this address space, which hold no Rust value.
                check_errno(unsafe { libc::munmap(own.start as _, own.len()) })?;
                space.release(own.clone());
                Ok(())
            })?;
        }

        // The displaced copies of instructions are unmapped together with their code.
        let unmapped = Vec::from_iter(self.texts.extract_if(.., |text| range.contains(&text.range.start)));
        for copies in unmapped.iter().flat_map(|text| &text.breakpoints.mappings) {
            self.munmap(copies.start, copies.len())?;
        }
        Ok(())
    }

    /// mprotect(2). It changes nothing if the range has a hole.
    pub fn mprotect(&mut self, address: usize, len: usize, protection: i32) -> Result<(), i32> {
        let Some(range) = self.mapped(address, len)? else { return Ok(()) };
        self.change(&range, |space| {
            for part in space.pages.undeferred(&range) {
                // SAFETY: the range consists of areas of this address space, which hold no Rust value.
                let result = unsafe { libc::mprotect(part.start as _, part.len(), protection) };
                check_mapping(result as isize as _, len)?;
            }
            for (part, _) in space.pages.deferred(&range) {
                space.pages.provide_zeros(part, protection)?;
            }
            space.update(&range, |area| area.protection = protection);
            Ok(())
        })
    }

    /// The pages that contain `len` bytes at an aligned address, or `None` if `len` is 0. Fails with `ENOMEM` if any of
    /// them is not mapped.
    pub fn mapped(&self, address: usize, len: usize) -> Result<Option<Range<usize>>, i32> {
        if len == 0 && address.is_multiple_of(PAGE) {
            return Ok(None);
        }
        let range = self.pages(address, len)?;
        let has_hole = self.areas.gaps(&range).next().is_some()
            || self.areas.overlapping(&range).any(|(_, area)| area.backing == Backing::Reserved);
        if has_hole { Err(ENOMEM) } else { Ok(Some(range)) }
    }

    /// mremap(2), with the flags `MREMAP_MAYMOVE` and `MREMAP_FIXED`. `old` is the address and the length of the
    /// mapping, and `target` is its new address under `MREMAP_FIXED`.
    pub fn mremap(&mut self, old: (usize, usize), new_len: usize, flags: i32, target: usize) -> Result<usize, i32> {
        let (old_address, old_len) = old;
        let old = match self.mapped(old_address, old_len) {
            Ok(Some(old)) if new_len > 0 => old,
            Ok(_) => return Err(EINVAL),
            // Unlike its relatives, mremap(2) reports pages that are not mapped with `EFAULT`.
            Err(ENOMEM) => return Err(EFAULT),
            Err(errno) => return Err(errno),
        };
        let (whole, area) = self.areas.get_key_value(&old.start).expect("the range is mapped");
        // Only recent versions of Linux move several areas at once, and a run must not depend on that.
        if whole.end < old.end {
            return Err(EFAULT);
        }
        let mut area = area.clone();

        let is_free = |new: &Range<usize>| new.end <= old.end || !self.areas.overlaps(&(old.end..new.end));
        let new = if flags & MREMAP_FIXED != 0 {
            self.pages(target, new_len)?
        } else if let Some(in_place) = self.pages(old.start, new_len).ok().filter(is_free) {
            in_place
        } else if flags & MREMAP_MAYMOVE != 0 {
            self.find(new_len)?
        } else {
            return Err(ENOMEM);
        };
        if flags & MREMAP_FIXED != 0 && !intersection(&old, &new).is_empty() {
            return Err(EINVAL);
        }
        self.claim(&new)?;

        if let Backing::File { origin, .. } = &mut area.backing {
            *origin = origin.wrapping_add(new.start.wrapping_sub(old.start));
        }
        let remap = |space: &mut AddressSpace| {
            let deferred = space.move_pages(&old, &new)?;
            space.release(old.clone());
            space.pages.forget_deferred(&new);
            for part in deferred {
                space.pages.provide_zeros(part, area.protection)?;
            }
            space.areas.insert(new.clone(), area);
            Ok(new.start)
        };
        self.change(&old, |space| space.change(&new, remap))
    }

    /// Moves and resizes one area on the host. Returns the parts of the new range that the host has not mapped.
    fn move_pages(&self, old: &Range<usize>, new: &Range<usize>) -> Result<Vec<Range<usize>>, i32> {
        let is_moved = new.start != old.start;
        if self.pages.deferred(old).is_empty() {
            let flags = if is_moved { MREMAP_MAYMOVE | MREMAP_FIXED } else { 0 };
            // SAFETY: the old range is an area of this address space, and `mremap` has claimed the new one. So neither
            // holds a Rust value.
            let moved = unsafe { libc::mremap(old.start as _, old.len(), new.len(), flags, new.start) };
            match check_mapping(moved, new.len()) {
                // The area consists of several mappings on the host.
                Err(EFAULT) => banks::remap_in_parts(old, new)?,
                result => result?,
            }
            return Ok(Vec::new());
        }

        // A partly deferred area is anonymous, so only the pieces that were used have contents to move.
        let kept = old.start..old.start + old.len().min(new.len());
        let mut arrived = RangeSet::new();
        if is_moved {
            banks::unmap(new);
        }
        for piece in self.pages.undeferred(&kept) {
            let start = new.start + (piece.start - old.start);
            arrived.insert(start..start + piece.len());
            if is_moved {
                banks::relocate(piece, start, 0);
            }
        }
        banks::unmap(&(kept.end..old.end));
        Ok(arrived.gaps(new).collect())
    }

    /// madvise(2) with `MADV_DONTNEED`: private pages revert to the contents of their file, or to zeros.
    pub fn discard(&mut self, address: usize, len: usize) -> Result<(), i32> {
        let Some(range) = self.mapped(address, len)? else { return Ok(()) };
        self.change(&range, |space| {
            for part in space.pages.undeferred(&range) {
                // SAFETY: the range consists of areas of this address space, which hold no Rust value.
                check_errno(unsafe { libc::madvise(part.start as _, part.len(), libc::MADV_DONTNEED) })?;
            }
            Ok(())
        })
    }

    /// brk(2): moves the program break if it can, and returns it.
    pub fn brk(&mut self, wanted: usize) -> usize {
        if (self.layout.heap.start..=self.layout.heap_limit).contains(&wanted) {
            let old = self.layout.heap.end.next_multiple_of(PAGE);
            let new = wanted.next_multiple_of(PAGE);
            // Pages that the heap gives up become inaccessible instead of unmapped, so that no other mapping gets them.
            let protection = if new > old { libc::PROT_READ | libc::PROT_WRITE } else { libc::PROT_NONE };
            let request = MapRequest::fixed(old.min(new)..old.max(new), protection);
            if old == new || self.map(request, Source::Zeros, None).is_ok() {
                self.layout.heap.end = wanted;
            }
        }
        self.layout.heap.end
    }
}
