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
use crate::banks::{self, allocated, checked};
use crate::base::{Area, Backing, OnFork, PAGE, intersection};
use crate::code::OneShots;
use crate::elf::MappedFile;

/// What a mapping shows. A file comes with an offset.
#[derive(Clone, Copy)]
pub enum Source<'a> {
    /// Zeros.
    Zeros,
    /// A file of the host, which stores never change.
    Host(&'a Arc<MappedFile>, u64),
    /// A [file in memory](crate::loader::mutable_memory_file), and its name in the list of
    /// [areas](AddressSpace::areas).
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
    /// Maps pages, and sets no breakpoints in them. With `one_shots`, which are those of the source, the pages come
    /// from their copy.
    pub(crate) fn map(
        &mut self,
        request: MapRequest,
        source: Source<'_>,
        one_shots: Option<&Arc<OneShots>>,
    ) -> Result<usize, i32> {
        let (range, protection) = (self.place(request)?, request.protection);
        self.claim(&range)?;
        let sharing = if request.is_shared() { MAP_SHARED } else { MAP_PRIVATE };
        let of_file = |name: &str, offset: u64| Backing::File {
            name: name.into(),
            origin: range.start.wrapping_sub(offset as usize),
            can_change: matches!(source, Source::Memory(..)),
        };
        let reopened;
        let (kind, descriptor, offset, backing) = match source {
            Source::Zeros if !request.is_shared() && is_deferred(range.len(), protection) => {
                return self.map_deferred(&range, protection).map(|()| range.start);
            }
            Source::Zeros => (sharing | MAP_ANONYMOUS, -1, 0, Backing::Anonymous),
            Source::Host(file, offset) => {
                let open = if let Some(open) = one_shots.map(|it| &it.copy).or(file.file.as_ref()) {
                    open
                } else {
                    reopened = file.reopen().map_err(|error| error.raw_os_error().unwrap_or(libc::ESTALE))?;
                    &reopened
                };
                (MAP_PRIVATE, open.as_raw_fd(), offset, of_file(&file.path().to_string_lossy(), offset))
            }
            Source::Memory(file, offset, name) => (sharing, file.as_raw_fd(), offset, of_file(name, offset)),
        };
        let (flags, len) = (kind | MAP_FIXED | MAP_NORESERVE, range.len());
        let area = Area { protection, is_shared: request.is_shared(), backing, on_fork: OnFork::default() };
        self.change(&range, |space| {
            // SAFETY: the range is the address space's own, and holds no Rust value.
            let mapped = unsafe { libc::mmap(range.start as _, len, protection, flags, descriptor, offset as i64) };
            allocated(mapped, len).map(|()| {
                space.pages.forget_deferred(&range);
                space.areas.insert(range.clone(), area);
            })
        })?;
        if let Source::Host(file, offset) = source
            && protection & libc::PROT_EXEC != 0
        {
            let (breakpoints, one_shots) = (Rc::default(), one_shots.cloned());
            self.texts.push(Text { range: range.clone(), file: file.clone(), offset, breakpoints, one_shots });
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
        const USER_ADDRESSES: usize = (1 << 47) - PAGE;
        let end = address.checked_add(len).filter(|end| *end <= USER_ADDRESSES).ok_or(EINVAL)?;
        if !address.is_multiple_of(PAGE) || len == 0 {
            return Err(EINVAL);
        }
        let range = address..end.next_multiple_of(PAGE);
        // Between its own areas, the host may have the mappings of other processes, or of the simulator.
        let parts = self.areas.overlapping(&range).map(|(area, _)| intersection(area, &range));
        for own in RangeSet::from_iter(parts) {
            self.change(&own, |space| {
                // SAFETY: as in `map`.
                checked(unsafe { libc::munmap(own.start as _, own.len()) }).map(|()| space.release(own.clone()))
            })?;
        }
        let unmapped = Vec::from_iter(self.texts.extract_if(.., |text| range.contains(&text.range.start)));
        let mut copies = unmapped.iter().flat_map(|text| &text.breakpoints.mappings);
        copies.try_for_each(|copies| self.munmap(copies.start, copies.len()))
    }

    /// mprotect(2). It changes nothing if the range has a hole.
    pub fn mprotect(&mut self, address: usize, len: usize, protection: i32) -> Result<(), i32> {
        let Some(range) = self.mapped(address, len)? else { return Ok(()) };
        self.change(&range, |space| {
            for part in space.pages.undeferred(&range) {
                // SAFETY: as in `map`.
                allocated(unsafe { libc::mprotect(part.start as _, part.len(), protection) } as isize as _, len)?;
            }
            for (part, _) in space.pages.deferred(&range) {
                space.pages.provide_zeros(part, protection)?;
            }
            space.update(&range, |area| area.protection = protection);
            Ok(())
        })
    }

    /// The pages of these bytes, if there are any. Fails with `ENOMEM` if they have a hole.
    pub fn mapped(&self, address: usize, len: usize) -> Result<Option<Range<usize>>, i32> {
        if len == 0 && address.is_multiple_of(PAGE) {
            return Ok(None);
        }
        let range = self.pages(address, len)?;
        let has_hole = self.areas.gaps(&range).next().is_some()
            || self.areas.overlapping(&range).any(|(_, area)| area.backing == Backing::Reserved);
        if has_hole { Err(ENOMEM) } else { Ok(Some(range)) }
    }

    /// mremap(2), with the flags `MREMAP_MAYMOVE` and `MREMAP_FIXED`. `target` matters only with the second.
    pub fn mremap(&mut self, old: (usize, usize), new_len: usize, flags: i32, target: usize) -> Result<usize, i32> {
        let old = self.mapped(old.0, old.1).map_err(|errno| if errno == ENOMEM { EFAULT } else { errno })?;
        let old = old.filter(|_| new_len > 0).ok_or(EINVAL)?;
        let (whole, area) = self.areas.get_key_value(&old.start).expect("the range is mapped");
        // Only recent versions of Linux move several areas at once, and a run must not depend on that.
        if whole.end < old.end {
            return Err(EFAULT);
        }
        let mut area = area.clone();
        let is_free = |new: &Range<usize>| new.end <= old.end || !self.areas.overlaps(&(old.end..new.end));
        let new = match self.pages(old.start, new_len).ok().filter(is_free) {
            _ if flags & MREMAP_FIXED != 0 => self.pages(target, new_len)?,
            Some(in_place) => in_place,
            None if flags & MREMAP_MAYMOVE != 0 => self.find(new_len)?,
            None => return Err(ENOMEM),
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
            deferred.into_iter().try_for_each(|part| space.pages.provide_zeros(part, area.protection))?;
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
            // SAFETY: as in `map`, for both ranges.
            let moved = unsafe { libc::mremap(old.start as _, old.len(), new.len(), flags, new.start) };
            return match allocated(moved, new.len()) {
                Err(EFAULT) => banks::remap_in_parts(old, new),
                result => result,
            }
            .map(|()| Vec::new());
        }
        // The area is anonymous, so only the pieces that were used have contents.
        let (kept, mut arrived) = (old.start..old.start + old.len().min(new.len()), RangeSet::new());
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

    /// `MADV_DONTNEED`: private pages are fresh again.
    pub fn discard(&mut self, address: usize, len: usize) -> Result<(), i32> {
        let Some(range) = self.mapped(address, len)? else { return Ok(()) };
        // SAFETY: as in `map`.
        let discard =
            |part: Range<usize>| checked(unsafe { libc::madvise(part.start as _, part.len(), libc::MADV_DONTNEED) });
        self.change(&range, |space| space.pages.undeferred(&range).into_iter().try_for_each(discard))
    }

    /// brk(2): moves the program break if it can, and returns it.
    pub fn brk(&mut self, wanted: usize) -> usize {
        if (self.layout.heap.start..=self.layout.heap_limit).contains(&wanted) {
            let [old, new] = [self.layout.heap.end, wanted].map(|end| end.next_multiple_of(PAGE));
            let protection = if new > old { libc::PROT_READ | libc::PROT_WRITE } else { libc::PROT_NONE };
            let request = MapRequest::fixed(old.min(new)..old.max(new), protection);
            if old == new || self.map(request, Source::Zeros, None).is_ok() {
                self.layout.heap.end = wanted;
            }
        }
        self.layout.heap.end
    }
}
