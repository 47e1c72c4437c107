//! The address space of a process: mmap(2) and its relatives, within ranges of this process.
//!
//! Each address space has a slot. An address there depends only on the slot and on the program's own calls, so it is
//! the same in every run and under any layout of the simulator. A mapping that is too large for the slot gets a range
//! of the pool, which all address spaces of a run share. Errors are Linux's numbers.

use std::alloc::{Layout, handle_alloc_error};
use std::cell::RefCell;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::rc::{Rc, Weak};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use libc::{
    EEXIST, EFAULT, EINVAL, ENOMEM, MAP_ANONYMOUS, MAP_FIXED, MAP_FIXED_NOREPLACE, MAP_NORESERVE, MAP_PRIVATE,
    MAP_SHARED, MREMAP_FIXED, MREMAP_MAYMOVE,
};
use rangemap::{RangeMap, RangeSet};

use crate::loader::go::Patches;
use crate::loader::{ADDRESSES, LoadError, MappedFile, Memory, PAGE, POOL, arch};

/// The number of address spaces that can exist at once.
pub const SLOTS: usize = 1024;

/// The size of a slot, and the unit in which the pool is handed out: 16 GiB.
const STRIDE: usize = (POOL.start - ADDRESSES.start) / SLOTS;

/// The right of one thread to have address spaces. Addresses are fixed, so other threads wait until its last address
/// space is gone.
struct Turn {
    /// The slots and the parts of the pool that belong to an address space.
    taken: RefCell<RangeSet<usize>>,
    _lock: MutexGuard<'static, ()>,
}

impl Turn {
    fn take(interrupt: Option<i32>) -> Result<Rc<Turn>, LoadError> {
        static LOCK: Mutex<()> = Mutex::new(());
        thread_local!(static HELD: RefCell<Weak<Turn>> = const { RefCell::new(Weak::new()) });
        if let Some(turn) = HELD.with_borrow(Weak::upgrade) {
            return Ok(turn);
        }
        let turn =
            Rc::new(Turn { taken: RefCell::default(), _lock: LOCK.lock().unwrap_or_else(PoisonError::into_inner) });
        // SAFETY: this thread holds the lock.
        unsafe { arch::prepare_thread(interrupt) }?;
        HELD.set(Rc::downgrade(&turn));
        Ok(turn)
    }
}

/// Code that was mapped from a file.
pub(crate) struct Text {
    pub range: Range<usize>,
    pub file: Arc<MappedFile>,
    pub offset: u64,
}

/// What a mapping shows. A file comes with an offset.
#[derive(Clone, Copy)]
pub enum Source<'a> {
    /// Zeros.
    Zeros,
    /// A file of the machine, which stores never change.
    Machine(&'a Arc<MappedFile>, u64),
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

/// Pages with the same properties: a line of proc_pid_maps(5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Area {
    /// The `PROT_` flags.
    pub protection: i32,
    /// Whether it was mapped with `MAP_SHARED`.
    pub is_shared: bool,
    /// What the pages show.
    pub backing: Backing,
}

/// What an [`Area`] shows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Backing {
    /// Nothing: the addresses are set aside, and are not mapped.
    Reserved,
    /// Anonymous memory.
    Anonymous,
    /// The stack of the main thread.
    Stack,
    /// A file.
    File {
        /// Its path on the machine, or the name that it was given.
        name: Rc<str>,
        /// The address that the first byte of the file would have. It may have wrapped around.
        origin: usize,
    },
}

/// No gap of at least `len` bytes lies below `address`. This keeps a long series of mappings from taking quadratic
/// time.
#[derive(Clone, Copy, Default)]
struct Cursor {
    address: usize,
    len: usize,
}

/// The memory of one process. Dropping it unmaps all of it, and runs none of its code.
pub struct AddressSpace {
    turn: Rc<Turn>,
    /// Its slot, followed by its parts of the pool.
    regions: Vec<Range<usize>>,
    /// The lowest address that it uses.
    start: usize,
    areas: RangeMap<usize, Area>,
    /// Where the search for a free range may begin.
    cursor: Cursor,
    /// The latest mapping last.
    pub(crate) texts: Vec<Text>,
    /// From the start of the heap to the program break, and the limit of the break.
    pub(crate) heap: Range<usize>,
    pub(crate) heap_limit: usize,
    pub(crate) linker: Range<usize>,
    pub(crate) patches: Patches,
}

impl AddressSpace {
    /// An empty address space in a slot below [`SLOTS`]; `None` if the slot is taken. It waits while another thread has
    /// address spaces.
    ///
    /// From now on the calling thread gets no asynchronous signal but `interrupt`, which ends
    /// [`Context::resume`](crate::loader::Context::resume), and otherwise goes to the handler that it has now.
    pub fn new(slot: usize, interrupt: Option<i32>) -> Result<Option<AddressSpace>, LoadError> {
        assert!(slot < SLOTS);
        let turn = Turn::take(interrupt)?;
        let first = ADDRESSES.start + slot * STRIDE;
        if turn.taken.borrow().contains(&first) {
            return Ok(None);
        }
        let region = first..first + STRIDE;
        turn.taken.borrow_mut().insert(region.clone());
        Ok(Some(AddressSpace {
            turn,
            regions: vec![region],
            // Copies of one program should differ in the low bits of their addresses too, which index the CPU's caches.
            start: first + (16 + slot * 0x357 % 0x1_0000) * PAGE,
            areas: RangeMap::new(),
            cursor: Cursor::default(),
            texts: Vec::new(),
            heap: 0..0,
            heap_limit: 0,
            linker: 0..0,
            patches: Patches::default(),
        }))
    }

    /// What the pointers of the program may reach.
    #[inline]
    pub fn memory(&self) -> Memory {
        Memory { start: self.start, end: self.regions[0].end, unprotect: |_, _| false }
    }

    /// The addresses of the dynamic linker; empty for a static executable.
    pub fn linker(&self) -> Range<usize> {
        self.linker.clone()
    }

    /// The mapped areas, in the order of their addresses.
    pub fn areas(&self) -> impl Iterator<Item = (&Range<usize>, &Area)> {
        self.areas.iter().filter(|(_, area)| area.backing != Backing::Reserved)
    }

    /// The writable pages that are in the machine's memory. They include all that the program has recently used.
    pub fn resident_pages(&self) -> Vec<usize> {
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

    /// Whole pages from an aligned address on, if there are any and they are the address space's own.
    fn pages(&self, address: usize, len: usize) -> Result<Range<usize>, i32> {
        if !address.is_multiple_of(PAGE) || len == 0 {
            return Err(EINVAL);
        }
        let is_own =
            |end: &usize| self.regions.iter().any(|own| own.start.max(self.start) <= address && *end <= own.end);
        Ok(address..address.checked_add(len).filter(is_own).ok_or(ENOMEM)?.next_multiple_of(PAGE))
    }

    /// The first free range of this length, with an unused page on each side.
    fn find(&mut self, len: usize) -> Result<Range<usize>, i32> {
        let needed = len.checked_next_multiple_of(PAGE).and_then(|len| len.checked_add(2 * PAGE)).ok_or(ENOMEM)?;
        let lowest = self.start.max(if needed >= self.cursor.len { self.cursor.address } else { 0 });
        let in_region = |region: &Range<usize>| {
            let usable = region.start.max(lowest).min(region.end)..region.end;
            self.areas.gaps(&usable).find(|gap| gap.len() >= needed)
        };
        let gap = match self.regions.iter().find_map(in_region) {
            Some(gap) => gap,
            None => self.take_from_pool(needed)?,
        };
        if self.regions[0].contains(&gap.start) {
            self.cursor = Cursor { address: gap.start, len: needed };
        }
        self.pages(gap.start + PAGE, len)
    }

    fn take_from_pool(&mut self, len: usize) -> Result<Range<usize>, i32> {
        let len = len.checked_next_multiple_of(STRIDE).ok_or(ENOMEM)?;
        let mut taken = self.turn.taken.borrow_mut();
        let start = taken.gaps(&POOL).find(|gap| gap.len() >= len).ok_or(ENOMEM)?.start;
        taken.insert(start..start + len);
        self.regions.push(start..start + len);
        Ok(start..start + len)
    }

    /// Sets addresses aside without mapping them.
    pub(crate) fn reserve(&mut self, len: usize) -> Result<Range<usize>, i32> {
        let range = self.find(len)?;
        self.areas.insert(range.clone(), Area { protection: 0, is_shared: false, backing: Backing::Reserved });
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

    /// mmap(2). Returns the address of the mapping.
    pub fn mmap(&mut self, request: MapRequest, source: Source<'_>) -> Result<usize, i32> {
        let (range, protection) = (self.place(request)?, request.protection);
        let sharing = if request.is_shared() { MAP_SHARED } else { MAP_PRIVATE };
        let of_file = |name: &str, offset: u64| Backing::File {
            name: name.into(),
            origin: range.start.wrapping_sub(offset as usize),
        };
        let reopened;
        let (kind, descriptor, offset, backing) = match source {
            Source::Zeros => (sharing | MAP_ANONYMOUS, -1, 0, Backing::Anonymous),
            Source::Machine(file, offset) => {
                let open = if let Some(open) = &file.file {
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
        // SAFETY: the range is the address space's own, and holds no Rust value.
        allocated(unsafe { libc::mmap(range.start as _, len, protection, flags, descriptor, offset as i64) }, len)?;
        self.areas.insert(range.clone(), Area { protection, is_shared: request.is_shared(), backing });
        if let Source::Machine(file, offset) = source
            && protection & libc::PROT_EXEC != 0
        {
            self.texts.push(Text { range: range.clone(), file: file.clone(), offset });
        }
        Ok(range.start)
    }

    /// munmap(2). Addresses that the process cannot have are not mapped, which is no error.
    pub fn munmap(&mut self, address: usize, len: usize) -> Result<(), i32> {
        const USER_ADDRESSES: usize = (1 << 47) - PAGE;
        let end = address.checked_add(len).filter(|end| *end <= USER_ADDRESSES).ok_or(EINVAL)?;
        if !address.is_multiple_of(PAGE) || len == 0 {
            return Err(EINVAL);
        }
        let range = address..end.next_multiple_of(PAGE);
        for region in &self.regions {
            let own = range.start.max(region.start).max(self.start)..range.end.min(region.end);
            if !own.is_empty() {
                // SAFETY: as in `mmap`.
                checked(unsafe { libc::munmap(own.start as _, own.len()) })?;
            }
        }
        self.texts.retain(|text| !range.contains(&text.range.start));
        self.release(range);
        Ok(())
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
        // SAFETY: as in `mmap`.
        allocated(unsafe { libc::mprotect(address as _, len, protection) } as isize as _, len)?;
        self.update(&range, |area| area.protection = protection);
        Ok(())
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
        // SAFETY: as in `mmap`, for both ranges.
        allocated(unsafe { libc::mremap(old.start as _, old.len(), new.len(), flags, new.start) }, new_len)?;
        if let Backing::File { origin, .. } = &mut area.backing {
            *origin = origin.wrapping_add(new.start.wrapping_sub(old.start));
        }
        self.release(old);
        self.areas.insert(new.clone(), area);
        Ok(new.start)
    }

    /// `MADV_DONTNEED`: private pages are fresh again.
    pub fn discard(&mut self, address: usize, len: usize) -> Result<(), i32> {
        self.mapped(address, len)?;
        // SAFETY: as in `mmap`.
        checked(unsafe { libc::madvise(address as _, len, libc::MADV_DONTNEED) })
    }

    /// brk(2): moves the program break if it can, and returns it.
    pub fn brk(&mut self, wanted: usize) -> usize {
        if (self.heap.start..=self.heap_limit).contains(&wanted) {
            let [old, new] = [self.heap.end, wanted].map(|end| end.next_multiple_of(PAGE));
            let protection = if new > old { libc::PROT_READ | libc::PROT_WRITE } else { libc::PROT_NONE };
            if old == new || self.mmap(MapRequest::fixed(old.min(new)..old.max(new), protection), Source::Zeros).is_ok()
            {
                self.heap.end = wanted;
            }
        }
        self.heap.end
    }

    /// From the start of the heap to the program break.
    pub fn heap(&self) -> Range<usize> {
        self.heap.clone()
    }
}

fn checked(result: i32) -> Result<(), i32> {
    if result == -1 { Err(io::Error::last_os_error().raw_os_error().unwrap_or(EINVAL)) } else { Ok(()) }
}

/// A program must not learn that the machine is out of memory: its run would depend on the machine.
fn allocated(result: *mut libc::c_void, len: usize) -> Result<(), i32> {
    match checked(if result == libc::MAP_FAILED { -1 } else { 0 }) {
        Err(ENOMEM) => handle_alloc_error(Layout::from_size_align(len, 1).unwrap_or(Layout::new::<u8>())),
        result => result,
    }
}

impl Drop for AddressSpace {
    fn drop(&mut self) {
        for region in self.regions.drain(..) {
            // The first slot begins with a page of the simulator.
            let start = region.start.max(self.start);
            // SAFETY: as in `mmap`. No thread of the address space runs: that would borrow it.
            unsafe { libc::munmap(start as _, region.end - start) };
            self.turn.taken.borrow_mut().remove(region);
        }
    }
}
