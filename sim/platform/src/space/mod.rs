//! The address space of a process: mmap(2) and its relatives, within ranges of this process.
//!
//! Each address space has a slot. An address there depends only on the slot and on the program's own calls, so it is
//! the same in every run and under any layout of the simulator. A mapping that is too large for the slot gets a range
//! of the pool, which all address spaces of a run share. Errors are Linux's numbers.
//!
//! | file | contents |
//! |---|---|
//! | `regions` | the slots and the pool |
//! | `memory` | reads and writes through a program's pointers, which may be bad |
//! | `text` | the code that was mapped from files |
//! | `fork` | the address spaces that share their addresses: forks, and executables with fixed addresses |
//! | `turn` | what all address spaces of a run share, and the switch between them |

mod fork;
mod memory;
mod regions;
mod text;
mod turn;

use std::fs::File;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::rc::Rc;
use std::sync::Arc;

use libc::{
    EEXIST, EFAULT, EINVAL, ENOMEM, MAP_ANONYMOUS, MAP_FIXED, MAP_FIXED_NOREPLACE, MAP_NORESERVE, MAP_PRIVATE,
    MAP_SHARED, MREMAP_FIXED, MREMAP_MAYMOVE,
};
pub use memory::{BadAddress, Memory, Plain};
use rangemap::RangeMap;
use regions::Regions;
pub use regions::SLOTS;
pub(crate) use text::Text;
use turn::Banks;
pub use turn::SpaceId;
pub(crate) use turn::Turn;

use crate::banks::{self, allocated, checked};
use crate::base::{Area, Backing, FIXED, LoadError, OnFork, PAGE};
use crate::breakpoints::Selection;
use crate::code::OneShots;
use crate::elf::MappedFile;

/// What a mapping shows. A file comes with an offset.
#[derive(Clone, Copy)]
pub enum Source<'a> {
    /// Zeros.
    Zeros,
    /// A file of the host, which stores never change.
    Host(&'a Arc<MappedFile>, u64),
    /// A [`memory_file`](crate::loader::memory_file), and its name in the list of [areas](AddressSpace::areas).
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

/// No gap of at least `len` bytes lies below `address`. This keeps a long series of mappings from taking quadratic
/// time.
#[derive(Clone, Copy, Default)]
struct Cursor {
    address: usize,
    len: usize,
}

/// Where the start of a program has put its parts.
#[derive(Clone, Default)]
pub(crate) struct Layout {
    /// From the start of the heap to the program break, and the limit of the break.
    pub heap: Range<usize>,
    pub heap_limit: usize,
    pub linker: Range<usize>,
    /// The strings of the arguments. Those of the environment follow them.
    pub arguments: Range<usize>,
}

/// The memory of one process. Dropping it unmaps all of it, and runs none of its code.
pub struct AddressSpace {
    memory: Memory,
    /// They are dropped before the regions in which they lie.
    banks: Rc<Banks>,
    regions: Rc<Regions>,
    areas: RangeMap<usize, Area>,
    /// Where the search for a free range may begin.
    cursor: Cursor,
    /// The latest mapping last.
    pub(crate) texts: Vec<Text>,
    pub(crate) layout: Layout,
    /// The breakpoints that libraries get when they are mapped.
    pub(crate) selection: Option<Rc<Selection>>,
}

impl AddressSpace {
    /// An empty address space in the first free one of some slots below [`SLOTS`], or else in the pool. It waits while
    /// another thread has address spaces.
    ///
    /// From now on the calling thread gets no asynchronous signal but `interrupt`, which ends
    /// [`Context::resume`](crate::loader::Context::resume), and otherwise goes to the handler that it has now.
    pub fn new(slots: impl Iterator<Item = usize>, interrupt: Option<i32>) -> Result<AddressSpace, LoadError> {
        let exhausted = || LoadError::Host("no address space is left for another program: run fewer at a time".into());
        let regions = Regions::new(Turn::take(interrupt)?, slots).ok_or_else(exhausted)?;
        let (banks, slot) = (Rc::<Banks>::default(), regions.all.borrow()[0].clone());
        Ok(AddressSpace {
            memory: Memory::new(regions.turn.add(banks.clone()), slot),
            banks,
            regions: Rc::new(regions),
            areas: RangeMap::new(),
            cursor: Cursor::default(),
            texts: Vec::new(),
            layout: Layout::default(),
            selection: None,
        })
    }

    /// What the pointers of the program may reach.
    #[inline]
    pub fn memory(&self) -> Memory {
        self.memory
    }

    /// Makes its addresses show its memory, until another address space is entered.
    #[inline(always)]
    pub(crate) fn enter(&self) {
        assert!(self.memory.space.enter(), "an address space is known as long as it exists");
    }

    /// The addresses of the dynamic linker; empty for a static executable.
    #[inline]
    pub fn linker(&self) -> Range<usize> {
        self.layout.linker.clone()
    }

    /// The arguments as proc_pid_cmdline(5) shows them, each followed by a NUL. A program may have written a title over
    /// them, and on into its environment.
    pub fn command_line(&self) -> Vec<u8> {
        let (Range { start, end }, mut bytes) = (self.layout.arguments.clone(), Vec::new());
        if self.memory.read_bytes(start, end - start, &mut bytes).is_ok() && !bytes.ends_with(&[0]) {
            bytes = self.memory.read_string(start, PAGE - 1).unwrap_or_default();
            bytes.push(0);
        }
        bytes
    }

    /// The mapped areas, in the order of their addresses.
    pub fn areas(&self) -> impl Iterator<Item = (&Range<usize>, &Area)> {
        self.areas.iter().filter(|(_, area)| area.backing != Backing::Reserved)
    }

    /// The writable pages that are in the host's memory. They include all that the program has recently used.
    pub fn resident_pages(&self) -> Vec<usize> {
        self.enter();
        let (mut pages, mut states) = (Vec::new(), vec![0u8; 64 << 10]);
        let step = states.len() * PAGE;
        for (range, _) in self.areas().filter(|(_, area)| area.protection & libc::PROT_WRITE != 0) {
            for start in range.clone().step_by(step) {
                let part = start..range.end.min(start + step);
                // SAFETY: the buffer has a byte for each page of the part.
                if unsafe { libc::mincore(start as _, part.len(), states.as_mut_ptr()) } != 0 {
                    states.fill(1);
                }
                pages
                    .extend(part.step_by(PAGE).zip(&states).filter(|(_, state)| *state & 1 == 1).map(|(page, _)| page));
            }
        }
        pages
    }

    /// The mapped area that has an address.
    pub fn area_at(&self, address: usize) -> Option<(&Range<usize>, &Area)> {
        self.areas.get_key_value(&address).filter(|(_, area)| area.backing != Backing::Reserved)
    }

    /// The ranges in which it may have mappings.
    fn own_ranges(&self) -> Vec<Range<usize>> {
        self.regions.all.borrow().iter().cloned().chain(self.memory.has_fixed_addresses.then_some(FIXED)).collect()
    }

    /// Whole pages from an aligned address on, if there are any and they are the address space's own.
    fn pages(&self, address: usize, len: usize) -> Result<Range<usize>, i32> {
        if !address.is_multiple_of(PAGE) || len == 0 {
            return Err(EINVAL);
        }
        let is_own = |end: &usize| self.own_ranges().iter().any(|own| own.start <= address && *end <= own.end);
        Ok(address..address.checked_add(len).filter(is_own).ok_or(ENOMEM)?.next_multiple_of(PAGE))
    }

    /// The first free range of this length, with an unused page on each side.
    fn find(&mut self, len: usize) -> Result<Range<usize>, i32> {
        let needed = len.checked_next_multiple_of(PAGE).and_then(|len| len.checked_add(2 * PAGE)).ok_or(ENOMEM)?;
        let lowest = if needed >= self.cursor.len { self.cursor.address } else { 0 };
        let in_region = |region: &Range<usize>| {
            let usable = region.start.max(lowest).min(region.end)..region.end;
            self.areas.gaps(&usable).find(|gap| gap.len() >= needed)
        };
        let gap = self.regions.all.borrow().iter().find_map(in_region);
        let gap = gap.or_else(|| self.regions.grow(needed)).ok_or(ENOMEM)?;
        if self.regions.all.borrow()[0].contains(&gap.start) {
            self.cursor = Cursor { address: gap.start, len: needed };
        }
        self.pages(gap.start + PAGE, len)
    }

    /// A free range of this length that a displacement of 32 bits reaches from an address, or else any free range.
    pub(crate) fn find_near(&mut self, address: usize, len: usize) -> Result<Range<usize>, i32> {
        /// It leaves room for the data of the file that has the address.
        const REACH: usize = 3 << 29;
        let own = self.own_ranges().into_iter().find(|own| own.contains(&address)).ok_or(ENOMEM)?;
        let near = address..own.end.min(address + REACH);
        let needed = len.next_multiple_of(PAGE) + 2 * PAGE;
        let gap = self.areas.gaps(&near).find(|gap| gap.len() >= needed);
        match gap {
            Some(gap) => self.pages(gap.start + PAGE, len),
            None => self.find(len),
        }
    }

    /// The last free range of this length in the slot. Unlike the others, it does not change where later mappings go.
    pub(crate) fn find_last(&self, len: usize) -> Result<Range<usize>, i32> {
        let (slot, len) = (self.regions.all.borrow()[0].clone(), len.next_multiple_of(PAGE));
        let gap = self.areas.gaps(&slot).filter(|gap| gap.len() >= len + 2 * PAGE).last().ok_or(ENOMEM)?;
        self.pages(gap.end - PAGE - len, len)
    }

    /// Sets addresses aside without mapping them.
    pub(crate) fn reserve(&mut self, len: usize) -> Result<Range<usize>, i32> {
        let range = self.find(len)?;
        let area = Area { protection: 0, is_shared: false, backing: Backing::Reserved, on_fork: OnFork::default() };
        self.areas.insert(range.clone(), area);
        Ok(range)
    }

    /// Changes the areas of a range, which must be mapped.
    pub(crate) fn update(&mut self, range: &Range<usize>, change: impl Fn(&mut Area)) {
        let clip =
            |(part, area): (&Range<usize>, &Area)| (part.start.max(range.start)..part.end.min(range.end), area.clone());
        for (part, mut area) in Vec::from_iter(self.areas.overlapping(range).map(clip)) {
            change(&mut area);
            self.areas.insert(part, area);
        }
    }

    /// The pages that a request gets.
    fn place(&mut self, MapRequest { address, len, flags, .. }: MapRequest) -> Result<Range<usize>, i32> {
        if flags & (MAP_FIXED | MAP_FIXED_NOREPLACE) == 0 {
            let hinted = self.pages(address / PAGE * PAGE, len).ok().filter(|range| !self.areas.overlaps(range));
            return hinted.map_or_else(|| self.find(len), Ok);
        }
        let range = self.pages(address, len)?;
        if flags & MAP_FIXED_NOREPLACE != 0 && self.areas.overlaps(&range) { Err(EEXIST) } else { Ok(range) }
    }

    /// Maps pages, and sets no breakpoints in them. With `one_shots`, which are those of the source, the pages come from their copy.
    pub(crate) fn map(
        &mut self,
        request: MapRequest,
        source: Source<'_>,
        one_shots: Option<&Arc<OneShots>>,
    ) -> Result<usize, i32> {
        let (range, protection) = (self.place(request)?, request.protection);
        let sharing = if request.is_shared() { MAP_SHARED } else { MAP_PRIVATE };
        let of_file = |name: &str, offset: u64| Backing::File {
            name: name.into(),
            origin: range.start.wrapping_sub(offset as usize),
            can_change: matches!(source, Source::Memory(..)),
        };
        let reopened;
        let (kind, descriptor, offset, backing) = match source {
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
            allocated(mapped, len).map(|()| space.areas.insert(range.clone(), area))
        })?;
        if let Source::Host(file, offset) = source
            && protection & libc::PROT_EXEC != 0
        {
            let (breakpoints, one_shots) = (Rc::default(), one_shots.cloned());
            self.texts.push(Text { range: range.clone(), file: file.clone(), offset, breakpoints, one_shots });
        }
        Ok(range.start)
    }

    /// munmap(2). Addresses that the process cannot have are not mapped, which is not an error.
    pub fn munmap(&mut self, address: usize, len: usize) -> Result<(), i32> {
        const USER_ADDRESSES: usize = (1 << 47) - PAGE;
        let end = address.checked_add(len).filter(|end| *end <= USER_ADDRESSES).ok_or(EINVAL)?;
        if !address.is_multiple_of(PAGE) || len == 0 {
            return Err(EINVAL);
        }
        let range = address..end.next_multiple_of(PAGE);
        for region in self.own_ranges() {
            let own = range.start.max(region.start)..range.end.min(region.end);
            if !own.is_empty() {
                self.change(&own, |space| {
                    // SAFETY: as in `mmap`.
                    checked(unsafe { libc::munmap(own.start as _, own.len()) }).map(|()| space.release(own.clone()))
                })?;
            }
        }
        let unmapped = Vec::from_iter(self.texts.extract_if(.., |text| range.contains(&text.range.start)));
        let mut copies = unmapped.iter().flat_map(|text| &text.breakpoints.mappings);
        copies.try_for_each(|copies| self.munmap(copies.start, copies.len()))
    }

    fn release(&mut self, range: Range<usize>) {
        if range.start <= self.cursor.address {
            self.cursor = Cursor::default();
        }
        self.areas.remove(range);
    }

    /// mprotect(2). It changes nothing if the range has a hole.
    pub fn mprotect(&mut self, address: usize, len: usize, protection: i32) -> Result<(), i32> {
        let Some(range) = self.mapped(address, len)? else { return Ok(()) };
        self.change(&range, |space| {
            // SAFETY: as in `mmap`.
            allocated(unsafe { libc::mprotect(address as _, len, protection) } as isize as _, len)?;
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
        let (new, flags) = match self.pages(old.start, new_len).ok().filter(is_free) {
            _ if flags & MREMAP_FIXED != 0 => (self.pages(target, new_len)?, flags),
            Some(in_place) => (in_place, 0),
            None if flags & MREMAP_MAYMOVE != 0 => (self.find(new_len)?, MREMAP_MAYMOVE | MREMAP_FIXED),
            None => return Err(ENOMEM),
        };
        if let Backing::File { origin, .. } = &mut area.backing {
            *origin = origin.wrapping_add(new.start.wrapping_sub(old.start));
        }
        let remap = |space: &mut AddressSpace| {
            // SAFETY: as in `mmap`, for both ranges.
            match allocated(unsafe { libc::mremap(old.start as _, old.len(), new.len(), flags, new.start) }, new_len) {
                Err(EFAULT) => banks::remap_in_parts(&old, &new)?,
                result => result?,
            }
            space.release(old.clone());
            space.areas.insert(new.clone(), area);
            Ok(new.start)
        };
        self.change(&old, |space| space.change(&new, remap))
    }

    /// `MADV_DONTNEED`: private pages are fresh again.
    pub fn discard(&mut self, address: usize, len: usize) -> Result<(), i32> {
        let Some(range) = self.mapped(address, len)? else { return Ok(()) };
        // SAFETY: as in `mmap`.
        self.change(&range, |_| checked(unsafe { libc::madvise(address as _, len, libc::MADV_DONTNEED) }))
    }

    /// brk(2): moves the program break if it can, and returns it.
    pub fn brk(&mut self, wanted: usize) -> usize {
        if (self.layout.heap.start..=self.layout.heap_limit).contains(&wanted) {
            let [old, new] = [self.layout.heap.end, wanted].map(|end| end.next_multiple_of(PAGE));
            let protection = if new > old { libc::PROT_READ | libc::PROT_WRITE } else { libc::PROT_NONE };
            if old == new
                || self.map(MapRequest::fixed(old.min(new)..old.max(new), protection), Source::Zeros, None).is_ok()
            {
                self.layout.heap.end = wanted;
            }
        }
        self.layout.heap.end
    }

    /// From the start of the heap to the program break.
    pub fn heap(&self) -> Range<usize> {
        self.layout.heap.clone()
    }
}

impl Drop for AddressSpace {
    fn drop(&mut self) {
        self.regions.turn.remove(self.memory.space);
    }
}
