//! Makes the addresses repeatable from which hashers take their seeds.
//!
//! foldhash, which is hashbrown's default, mixes the addresses of a local variable, a function and a static. With its
//! feature `std` it adds the address of a new `Box`, as ahash does.
//!
//! | from | contents | module |
//! |---|---|---|
//! | 0x5540_0000_0000 | the stack of the run, which also holds its thread-locals | `stack` |
//! | 0x5548_0000_0000 | the run's allocations of up to 8 bytes | `heap` |
//! | 0x5555_5555_4000 | the executable | `reload` |
//!
//! Linux places nothing below the last address by itself, and the loader of programs stays below the first.

mod executable;
mod heap;
mod reload;
mod stack;

pub(super) use executable::static_data;
pub(super) use reload::{are_fixed, request, were_refused};
pub(super) use stack::with_stack;

const PAGE: usize = 4096;

/// Takes over the placement of the next run's stack, and of its small allocations.
pub(super) fn take_over() {
    stack::take_over();
    heap::take_over();
}

/// Maps zeros at exactly this address, or else nothing. Returns whether it has.
fn map_zeros(address: usize, len: usize, protection: i32) -> bool {
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE;
    // SAFETY: without `MAP_FIXED` the address is only a hint, so no mapping is replaced. Only the new one is unmapped.
    unsafe {
        let mapped = libc::mmap(address as *mut libc::c_void, len, protection, flags, -1, 0);
        if mapped != libc::MAP_FAILED && mapped.addr() != address {
            libc::munmap(mapped, len);
        }
        mapped.addr() == address
    }
}
