//! The address space of a process: mmap(2) and its relatives, within a range of this process.
//!
//! An address depends only on the slot and on the program's own calls, so it is the same in every run and under any
//! layout of the simulator. Errors are Linux's numbers.

use std::alloc::{Layout, handle_alloc_error};
use std::cell::RefCell;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::rc::{Rc, Weak};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use libc::{EEXIST, EINVAL, ENOMEM, MAP_FIXED, MAP_FIXED_NOREPLACE, MAP_NORESERVE, MAP_PRIVATE};

use crate::loader::{ADDRESSES, LoadError, MappedFile, Memory, PAGE, arch};

/// The number of address spaces that can exist at once.
pub const SLOTS: usize = 1024;

/// The distance between slots: 32 GiB.
const STRIDE: usize = (ADDRESSES.end - ADDRESSES.start) / SLOTS;

/// The right of one thread to have address spaces. Addresses are fixed, so other threads wait until its last address
/// space is gone.
struct Turn {
    taken: RefCell<Vec<usize>>,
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
    /// Zeros, which are private: the process has no children.
    Zeros,
    /// A private copy of an ELF file.
    Elf(&'a Arc<MappedFile>, u64),
    /// A [`memory_file`](crate::loader::memory_file), which stores change.
    Shared(&'a File, u64),
}

/// The first four arguments of mmap(2).
#[derive(Clone, Copy, Debug)]
pub struct MapRequest {
    /// The first address. It matters only with `MAP_FIXED` or `MAP_FIXED_NOREPLACE`.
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
        MapRequest { address: range.start, len: range.len(), protection, flags: MAP_FIXED }
    }
}

/// The memory of one process. Dropping it unmaps all of it, and runs none of its code.
pub struct AddressSpace {
    turn: Rc<Turn>,
    slot: usize,
    range: Range<usize>,
    /// The ranges in use: sorted, and neither overlapping nor adjacent.
    used: Vec<Range<usize>>,
    /// The latest mapping last.
    pub(crate) texts: Vec<Text>,
    /// From the start of the heap to the program break, and the limit of the break.
    pub(crate) heap: Range<usize>,
    pub(crate) heap_limit: usize,
    pub(crate) linker: Range<usize>,
}

impl AddressSpace {
    /// An empty address space in a slot below [`SLOTS`]; `None` if the slot is taken. It waits while another thread has
    /// address spaces.
    ///
    /// The calling thread needs an alternate signal stack. From now on it gets no asynchronous signal but `interrupt`,
    /// which ends [`Context::resume`](crate::loader::Context::resume), and otherwise goes to the handler that it has
    /// now.
    pub fn new(slot: usize, interrupt: Option<i32>) -> Result<Option<AddressSpace>, LoadError> {
        assert!(slot < SLOTS);
        let turn = Turn::take(interrupt)?;
        if turn.taken.borrow().contains(&slot) {
            return Ok(None);
        }
        turn.taken.borrow_mut().push(slot);
        // Copies of one program should differ in the low bits of their addresses too, which index the CPU's caches.
        let first = ADDRESSES.start + slot * STRIDE;
        let range = first + (16 + slot * 0x357 % 0x1_0000) * PAGE..first + STRIDE;
        Ok(Some(AddressSpace {
            turn,
            slot,
            range,
            used: Vec::new(),
            texts: Vec::new(),
            heap: 0..0,
            heap_limit: 0,
            linker: 0..0,
        }))
    }

    /// What the pointers of the program may reach.
    pub fn memory(&self) -> Memory {
        Memory { start: self.range.start, end: self.range.end, unprotect: |_, _| false }
    }

    /// The addresses of the dynamic linker; empty for a static executable.
    pub fn linker(&self) -> Range<usize> {
        self.linker.clone()
    }

    /// Whole pages from an aligned address on, if they are the address space's own.
    fn pages(&self, address: usize, len: usize) -> Result<Range<usize>, i32> {
        if !address.is_multiple_of(PAGE) {
            return Err(EINVAL);
        }
        let end = address.checked_add(len).filter(|end| address >= self.range.start && *end <= self.range.end);
        Ok(address..end.ok_or(ENOMEM)?.next_multiple_of(PAGE))
    }

    /// The first free range of this length, with an unused page on each side.
    fn find(&self, len: usize) -> Result<Range<usize>, i32> {
        let mut start = self.range.start + PAGE;
        for used in &self.used {
            if used.start.saturating_sub(start) > len.saturating_add(PAGE) {
                break;
            }
            start = used.end + PAGE;
        }
        self.pages(start, len)
    }

    /// Removes the used ranges that overlap `range` or adjoin it. Returns their index, and their union with `range`.
    fn take_touching(&mut self, range: &Range<usize>) -> (usize, Range<usize>) {
        let first = self.used.partition_point(|used| used.end < range.start);
        let after = self.used.partition_point(|used| used.start <= range.end);
        let join = |union: Range<usize>, used: Range<usize>| union.start.min(used.start)..union.end.max(used.end);
        (first, self.used.drain(first..after).fold(range.clone(), join))
    }

    fn mark_used(&mut self, range: &Range<usize>) {
        let (index, union) = self.take_touching(range);
        if !union.is_empty() {
            self.used.insert(index, union);
        }
    }

    fn mark_free(&mut self, range: &Range<usize>) {
        let (index, union) = self.take_touching(range);
        let rest = [union.start..range.start, range.end..union.end];
        self.used.splice(index..index, rest.into_iter().filter(|part| !part.is_empty()));
    }

    /// Sets addresses aside without mapping them.
    pub(crate) fn reserve(&mut self, len: usize) -> Result<Range<usize>, i32> {
        self.find(len).inspect(|range| self.mark_used(range))
    }

    /// mmap(2). Returns the address of the mapping.
    pub fn mmap(&mut self, request: MapRequest, source: Source<'_>) -> Result<usize, i32> {
        let MapRequest { address, len, protection, flags } = request;
        let is_fixed = flags & (MAP_FIXED | MAP_FIXED_NOREPLACE) != 0;
        let range = if is_fixed { self.pages(address, len) } else { self.find(len) }?;
        if flags & MAP_FIXED_NOREPLACE != 0 && self.used.iter().any(|used| used.start < range.end && address < used.end)
        {
            return Err(EEXIST);
        }
        let (kind, descriptor, offset) = match source {
            Source::Zeros => (MAP_PRIVATE | libc::MAP_ANONYMOUS, -1, 0),
            Source::Elf(file, offset) => (MAP_PRIVATE, file.file.as_ref().ok_or(libc::ENODEV)?.as_raw_fd(), offset),
            Source::Shared(file, offset) => (libc::MAP_SHARED, file.as_raw_fd(), offset),
        };
        let flags = kind | MAP_FIXED | MAP_NORESERVE;
        // SAFETY: the range is the address space's own, and holds no Rust value.
        allocated(unsafe { libc::mmap(range.start as _, len, protection, flags, descriptor, offset as i64) }, len)?;
        self.mark_used(&range);
        if let Source::Elf(file, offset) = source
            && protection & libc::PROT_EXEC != 0
        {
            self.texts.push(Text { range: range.clone(), file: file.clone(), offset });
        }
        Ok(range.start)
    }

    /// munmap(2).
    pub fn munmap(&mut self, address: usize, len: usize) -> Result<(), i32> {
        let range = self.pages(address, len).map_err(|_| EINVAL)?;
        // SAFETY: as in `mmap`.
        checked(unsafe { libc::munmap(address as _, len) })?;
        self.texts.retain(|text| !range.contains(&text.range.start));
        self.mark_free(&range);
        Ok(())
    }

    /// mprotect(2).
    pub fn mprotect(&mut self, address: usize, len: usize, protection: i32) -> Result<(), i32> {
        self.pages(address, len)?;
        // SAFETY: as in `mmap`.
        let result = unsafe { libc::mprotect(address as _, len, protection) };
        if result == -1 {
            // `ENOMEM` may mean a hole in the range, and not a lack of memory.
            self.check_mapped(address, len)?;
        }
        allocated(result as isize as _, len)
    }

    /// Fails with `ENOMEM` if the range has a hole.
    pub fn check_mapped(&self, address: usize, len: usize) -> Result<(), i32> {
        self.pages(address, len)?;
        // SAFETY: with this flag the call has no effect.
        checked(unsafe { libc::msync(address as _, len, libc::MS_ASYNC) })
    }

    /// mremap(2). A mapping grows only by moving, so `MREMAP_MAYMOVE` is the one flag that matters.
    pub fn mremap(&mut self, address: usize, len: usize, new_len: usize, flags: i32) -> Result<usize, i32> {
        let old = self.pages(address, len).map_err(|_| libc::EFAULT)?;
        let (new, flags) = match new_len > old.len() {
            true if flags & libc::MREMAP_MAYMOVE != 0 => {
                (self.find(new_len)?, libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED)
            }
            true => return Err(ENOMEM),
            false => (self.pages(address, new_len)?, 0),
        };
        // SAFETY: as in `mmap`, for both ranges.
        allocated(unsafe { libc::mremap(address as _, len, new_len, flags, new.start) }, new_len)?;
        self.mark_free(&old);
        self.mark_used(&new);
        Ok(new.start)
    }

    /// `MADV_DONTNEED`: the pages are fresh again.
    pub fn discard(&mut self, address: usize, len: usize) -> Result<(), i32> {
        self.pages(address, len)?;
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
        // SAFETY: as in `mmap`. No thread of the address space runs: that would borrow it.
        unsafe { libc::munmap(self.range.start as _, self.range.len()) };
        self.turn.taken.borrow_mut().retain(|slot| *slot != self.slot);
    }
}
