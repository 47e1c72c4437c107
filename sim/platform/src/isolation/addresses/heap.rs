//! The smallest allocations of an isolated run, at addresses that do not depend on its other allocations.
//!
//! A hasher that wants entropy from the allocator takes the address of a `Box` of a few bytes. In an ordinary heap that
//! address depends on all earlier allocations, so it changes as soon as a run is traced, or a scenario is frozen. Here
//! it depends on the stack pointer instead: each stack depth has a *bin* of its own, and an allocation gets the first
//! free cell in that bin. If the bin is full, the C library's allocator takes over.
//!
//! Only the executable's own calls are redirected. So a global allocator other than the system's is not covered, and C
//! code in the executable must not hand the ownership of such a small block to a shared library.

use std::ffi::c_void;
use std::ops::Range;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Acquire, Release};

use super::executable::{originals, redirect};
use super::{map_zeros, stack};

/// The size of the largest allocation. C requires no alignment beyond the size of an object.
const CELL: usize = 8;

/// The cells of one stack depth.
#[repr(C)]
struct Bin {
    /// Bit `n` is set if cell `n` is in use.
    used: AtomicU64,
    cells: [[u8; CELL]; 63],
}

/// The stack pointer is a multiple of this at each call.
const STACK_ALIGNMENT: usize = 16;

/// Enough bins for the topmost MiB of the stack. Only the pages of bins in use take memory.
const BINS: usize = (1 << 20) / STACK_ALIGNMENT;

const AREA: Range<usize> = 0x5548_0000_0000..0x5548_0000_0000 + BINS * size_of::<Bin>();

originals! {
    fn malloc(size: usize) -> *mut c_void;
    fn realloc(block: *mut c_void, size: usize) -> *mut c_void;
    fn free(block: *mut c_void) -> ();
    fn malloc_usable_size(block: *mut c_void) -> usize;
}

pub(super) fn take_over() {
    if !map_zeros(AREA.start, AREA.len(), libc::PROT_READ | libc::PROT_WRITE) {
        return;
    }
    let functions = [
        (libc::malloc as *const () as usize, allocate as *const () as usize),
        (libc::realloc as *const () as usize, reallocate as *const () as usize),
        (libc::free as *const () as usize, free as *const () as usize),
        (libc::reallocarray as *const () as usize, reallocate_array as *const () as usize),
        (libc::malloc_usable_size as *const () as usize, usable_size as *const () as usize),
    ];
    // SAFETY: the advice only keeps Linux from zeroing 2 MiB for a bin. The replacements have these signatures, and
    // pass on all blocks that are not theirs. No such block exists yet, so the order of the replacements is irrelevant.
    unsafe {
        libc::madvise(AREA.start as *mut c_void, AREA.len(), libc::MADV_NOHUGEPAGE);
        redirect(&functions);
    }
}

unsafe extern "C" fn allocate(size: usize) -> *mut c_void {
    let local = 0_u8;
    let stack_pointer = (&raw const local).addr();
    if size <= CELL
        && stack::AREA.contains(&stack_pointer)
        && let Some(cell) = take_cell(stack_pointer / STACK_ALIGNMENT % BINS)
    {
        return cell;
    }
    // SAFETY: the function takes any size.
    unsafe { original::malloc(size) }
}

/// Takes the first free cell of a bin. Only the thread of the run allocates, but any thread may free.
fn take_cell(index: usize) -> Option<*mut c_void> {
    let bin = (AREA.start as *mut Bin).wrapping_add(index);
    // SAFETY: the area is mapped for ever, and its zeros are valid bins.
    let used = unsafe { &(*bin).used };
    let cell = used.load(Acquire).trailing_ones() as usize;
    let address = bin.addr() + std::mem::offset_of!(Bin, cells) + cell * CELL;
    let is_in_bin = address < bin.addr() + size_of::<Bin>();
    is_in_bin.then(|| {
        used.fetch_or(1 << cell, Acquire);
        address as *mut c_void
    })
}

unsafe extern "C" fn free(block: *mut c_void) {
    if !AREA.contains(&block.addr()) {
        // SAFETY: the block is null, or comes from the C library.
        return unsafe { original::free(block) };
    }
    let offset = block.addr() % size_of::<Bin>();
    let cell = (offset - std::mem::offset_of!(Bin, cells)) / CELL;
    // SAFETY: the block is a cell, and bins are aligned to their size.
    let used = unsafe { &(*block.byte_sub(offset).cast::<Bin>()).used };
    used.fetch_and(!(1 << cell), Release);
}

unsafe extern "C" fn reallocate(block: *mut c_void, size: usize) -> *mut c_void {
    // SAFETY: a block in the area is a cell in use, and any other is null or comes from the C library. The copy exceeds
    // neither the cell nor the new block.
    unsafe {
        if !AREA.contains(&block.addr()) {
            return original::realloc(block, size);
        }
        let moved = original::malloc(size);
        if !moved.is_null() {
            moved.copy_from_nonoverlapping(block, size.min(CELL));
            free(block);
        }
        moved
    }
}

unsafe extern "C" fn reallocate_array(block: *mut c_void, count: usize, size: usize) -> *mut c_void {
    // SAFETY: the caller passes a block in use, or null. No allocator can provide the saturated size.
    unsafe { reallocate(block, count.saturating_mul(size)) }
}

unsafe extern "C" fn usable_size(block: *mut c_void) -> usize {
    // SAFETY: a block outside of the area is null, or comes from the C library.
    if AREA.contains(&block.addr()) { CELL } else { unsafe { original::malloc_usable_size(block) } }
}
