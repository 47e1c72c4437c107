//! Wrappers of the host's system calls that map, move, protect and copy the pages of programs, and the allocator of the
//! parking area.
//!
//! The wrappers are safe because [`program_pointer`] asserts that each range lies at addresses of programs, where there
//! is no Rust value that they could invalidate.

use std::alloc::{self, handle_alloc_error};
use std::cell::RefCell;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use libc::{
    EINVAL, ENOMEM, MAP_FAILED, MAP_FIXED_NOREPLACE, MAP_PRIVATE, MREMAP_DONTUNMAP, MREMAP_FIXED, MREMAP_MAYMOVE,
    PROT_NONE,
};
use rangemap::RangeSet;
use zerocopy::IntoBytes;

use crate::arch;
use crate::base::{FIXED, LoadError, PAGE, PARKING, SLOTTED, contains, is_common, memory_file};

/// The number of bytes that one page table maps. Linux moves a whole table at once if both addresses are aligned.
const PAGE_TABLE: usize = 2 << 20;

/// The addresses for the segments that are not shown.
pub(crate) struct Parking {
    /// The addresses that are allocated to segments.
    taken: RefCell<RangeSet<usize>>,
    /// See proc_pid_pagemap(5).
    pagemap: RefCell<File>,
}

fn open_pagemap() -> Result<File, LoadError> {
    const PAGEMAP: &str = "/proc/self/pagemap";
    File::open(PAGEMAP).map_err(|error| LoadError::denied(PAGEMAP, &error))
}

impl Parking {
    /// Creates the parking area, after checking that the host can switch banks. Only one may exist at a time.
    pub(crate) fn new() -> Result<Parking, LoadError> {
        let pagemap = RefCell::new(open_pagemap()?);
        let file = memory_file().map_err(|error| LoadError::denied("memfd_create", &error))?;
        let claim = |range: &Range<usize>| {
            let flags = MAP_PRIVATE | MAP_FIXED_NOREPLACE;
            // SAFETY: with `MAP_FIXED_NOREPLACE`, the call replaces no existing mapping.
            let mapped = unsafe { libc::mmap(range.start as _, range.len(), PROT_NONE, flags, file.as_raw_fd(), 0) };
            if mapped == MAP_FAILED {
                return Err(LoadError::denied(&format!("the addresses {range:#x?}"), &io::Error::last_os_error()));
            }
            Ok(())
        };

        // The addresses of fixed executables must be free, and the host must allow mappings there.
        claim(&FIXED)?;
        unmap(&FIXED);

        // The probe maps a file, because before Linux 5.13 `MREMAP_DONTUNMAP` worked only on anonymous memory.
        let probe = PARKING.start..PARKING.start + 2 * PAGE;
        claim(&probe)?;
        let moved = try_relocate(&(probe.start..probe.start + PAGE), probe.start + PAGE, MREMAP_DONTUNMAP);
        unmap(&probe);
        let needed = "mremap with MREMAP_DONTUNMAP (Linux 5.13) if they fork or choose their addresses";
        moved.map_err(|errno| LoadError::denied(needed, &io::Error::from_raw_os_error(errno)))?;
        Ok(Parking { taken: RefCell::default(), pagemap })
    }

    /// Opens the pagemap again in the child of a fork(2), whose inherited descriptor still shows the parent.
    pub(crate) fn reopen_pagemap(&self) -> Result<(), LoadError> {
        self.pagemap.replace(open_pagemap()?);
        Ok(())
    }

    /// Allocates room for these pages, and returns its first address. An unused page follows, so that Linux merges no
    /// parked mappings.
    pub(super) fn allocate(&self, pages: &Range<usize>) -> usize {
        let alignment = if pages.len() >= PAGE_TABLE { PAGE_TABLE } else { PAGE };
        let place_in = |gap: Range<usize>| {
            // Large mappings keep their offset within a page table, so that Linux can move whole tables.
            let start = gap.start + pages.start.wrapping_sub(gap.start) % alignment;
            let end = start + pages.len() + PAGE;
            (end <= gap.end).then_some(start..end)
        };
        let mut taken = self.taken.borrow_mut();
        let place = taken.gaps(&PARKING).find_map(place_in).unwrap_or_else(|| out_of_memory(pages.len()));
        taken.insert(place.clone());
        place.start
    }

    /// Frees the room of some parked pages, together with the unused page after them.
    pub(super) fn free(&self, place: Range<usize>) {
        self.taken.borrow_mut().remove(place.start..place.end + PAGE);
    }

    /// Copies the pages of a private mapping that may differ from its file, or from zeros. Unlike mincore(2), the
    /// pagemap also shows those that are swapped out.
    pub(super) fn copy_private_pages(&self, from: Range<usize>, to: usize) {
        const PRESENT: u64 = 1 << 63;
        const SWAPPED: u64 = 1 << 62;
        const OF_FILE: u64 = 1 << 61;
        /// The number of entries that are read at a time.
        const BATCH: usize = 1 << 14;
        let is_private = |entry: &u64| entry & (PRESENT | SWAPPED) != 0 && entry & OF_FILE == 0;

        let mut address = from.start;
        while address < from.end {
            let mut entries = vec![0u64; BATCH.min((from.end - address) / PAGE)];
            let offset = (address / PAGE * size_of::<u64>()) as u64;
            let read = self.pagemap.borrow().read_exact_at(entries.as_mut_bytes(), offset);
            read.expect("a process can read its own pagemap");

            for run in entries.chunk_by(|one, next| is_private(one) == is_private(next)) {
                let pages = address..address + run.len() * PAGE;
                if is_private(&run[0]) {
                    copy(&pages, to + (address - from.start));
                }
                address = pages.end;
            }
        }
    }
}

/// Converts an address to a pointer, and asserts that the `len` bytes there lie where only programs have memory.
fn program_pointer(address: usize, len: usize) -> *mut libc::c_void {
    let range = address..address + len;
    assert!(len == 0 || contains(&SLOTTED, &range) || contains(&PARKING, &range) || is_common(&range));
    address as _
}

fn try_relocate(from: &Range<usize>, to: usize, flags: i32) -> Result<(), i32> {
    let len = from.len();
    let flags = flags | MREMAP_MAYMOVE | MREMAP_FIXED;
    // SAFETY: both ranges are checked to belong to programs, so they hold no Rust value.
    let moved = unsafe { libc::mremap(program_pointer(from.start, len), len, len, flags, program_pointer(to, len)) };
    check_mapping(moved, len)
}

/// Moves pages with their mapping, by mremap(2) with these further flags.
pub(crate) fn relocate(from: Range<usize>, to: usize, flags: i32) {
    match try_relocate(&from, to, flags) {
        // Linux does not merge all adjacent mappings that look alike, and before 6.17 it moves only one at a time.
        Err(libc::EFAULT) if from.len() > PAGE => {
            let half = (from.len() / 2).next_multiple_of(PAGE);
            relocate(from.start..from.start + half, to, flags);
            relocate(from.start + half..from.end, to + half, flags);
        }
        result => result.expect("the pages of a segment are mapped"),
    }
}

/// mremap(2) for pages that the program sees as one mapping, but that copy-on-write has split into several on the host.
/// The new range must either begin where the old one does, or not overlap it.
pub(crate) fn remap_in_parts(old: &Range<usize>, new: &Range<usize>) -> Result<(), i32> {
    let kept = old.len().min(new.len());
    if new.start != old.start {
        unmap(new);
        relocate(old.start..old.start + kept, new.start, 0);
    }
    unmap(&(old.start + kept..old.end));

    // Growing the last page that is kept extends its mapping to the end of the new range.
    let last = new.start + kept - PAGE..new.end;
    // SAFETY: the range is checked to belong to programs, so it holds no Rust value. The page grows only within it.
    let grown = unsafe { libc::mremap(program_pointer(last.start, last.len()), PAGE, last.len(), 0) };
    check_mapping(grown, last.len())
}

pub(crate) fn protect(range: &Range<usize>, protection: i32) {
    // SAFETY: the range is checked to belong to programs, so it holds no Rust value.
    let result = unsafe { libc::mprotect(program_pointer(range.start, range.len()), range.len(), protection) };
    check_mapping(result as isize as _, range.len()).expect("the pages of a segment are mapped");
}

pub(crate) fn unmap(range: &Range<usize>) {
    // SAFETY: the range is checked to belong to programs, so it holds no Rust value.
    unsafe { libc::munmap(program_pointer(range.start, range.len()), range.len()) };
}

/// Maps private zeros in place of whatever is there.
pub(crate) fn map_zeros(range: &Range<usize>, protection: i32) -> Result<(), i32> {
    let len = range.len();
    let flags = MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED | libc::MAP_NORESERVE;
    // SAFETY: the range is checked to belong to programs, so it holds no Rust value.
    let mapped = unsafe { libc::mmap(program_pointer(range.start, len), len, protection, flags, -1, 0) };
    check_mapping(mapped, len)
}

fn copy(from: &Range<usize>, to: usize) {
    let source = program_pointer(from.start, from.len());
    let target = program_pointer(to, from.len());
    // The advice only saves a page fault for each page. Older kernels lack it, so its result is ignored.
    // SAFETY: both ranges are checked to belong to programs, so they hold no Rust value. A fault only ends the copy.
    let left = unsafe {
        libc::madvise(target, from.len(), libc::MADV_POPULATE_WRITE);
        arch::copy(target.cast(), source.cast(), from.len())
    };
    assert_eq!(left, 0, "a page that has taken stores cannot be copied");
}

/// Exchanges the bytes of two writable mappings. If they reach beyond the end of their file, it stops there.
pub(super) fn exchange(one: Range<usize>, other: usize) {
    let mut buffer = [0u8; PAGE];
    let buffer = buffer.as_mut_ptr();
    for offset in (0..one.len()).step_by(PAGE) {
        let one = program_pointer(one.start + offset, PAGE).cast::<u8>();
        let other = program_pointer(other + offset, PAGE).cast::<u8>();
        // SAFETY: each pointer is either the buffer, which has this length, or a page of a program, which holds no Rust
        // value. A fault only ends the copy.
        let copy_page = |to: *mut u8, from: *mut u8| unsafe { arch::copy(to, from, PAGE) } == 0;
        if !copy_page(buffer, one) || !copy_page(one, other) || !copy_page(other, buffer) {
            return;
        }
    }
}

/// Converts the result of a system call that returns -1 on failure. The error is the value of `errno`.
pub(crate) fn check_errno(result: i32) -> Result<(), i32> {
    if result == -1 { Err(io::Error::last_os_error().raw_os_error().unwrap_or(EINVAL)) } else { Ok(()) }
}

/// Converts the result of a system call that maps `len` bytes, and returns `MAP_FAILED` (-1) on failure.
///
/// `ENOMEM` counts as a failed allocation of the simulator. A program must not learn that the host is out of memory,
/// because its run would then depend on the host.
pub(crate) fn check_mapping(result: *mut libc::c_void, len: usize) -> Result<(), i32> {
    match check_errno(if result == libc::MAP_FAILED { -1 } else { 0 }) {
        Err(ENOMEM) => out_of_memory(len),
        result => result,
    }
}

fn out_of_memory(len: usize) -> ! {
    handle_alloc_error(alloc::Layout::from_size_align(len, 1).unwrap_or(alloc::Layout::new::<u8>()))
}
