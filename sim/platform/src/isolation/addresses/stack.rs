//! The stack of an isolated run, at an address that its seed determines.
//!
//! std cannot start a thread on a given stack. So its call of `pthread_attr_setstacksize` is redirected, and sets the
//! whole stack. The C library then puts the thread-locals at the top of that stack.

use std::ffi::{c_int, c_void};
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use libc::pthread_attr_t;

use super::executable::{originals, redirect};
use super::{PAGE, map_zeros};

/// The addresses at which a stack may lie: a million pages, and room for the stack itself.
pub(super) const AREA: Range<usize> = 0x5540_0000_0000..0x5542_0000_0000;
const POSITIONS: u64 = 1 << 20;

/// The lowest address of the stack that the next thread gets, or 0.
static NEXT_STACK: AtomicUsize = AtomicUsize::new(0);

originals! {
    fn pthread_attr_setstacksize(attributes: *mut pthread_attr_t, size: usize) -> c_int;
    fn pthread_attr_getguardsize(attributes: *const pthread_attr_t, size: *mut usize) -> c_int;
}

pub(super) fn take_over() {
    let functions = [
        (libc::pthread_attr_setstacksize as *const () as usize, set_stack_size as *const () as usize),
        (libc::pthread_attr_getguardsize as *const () as usize, get_guard_size as *const () as usize),
    ];
    // SAFETY: the replacements have these signatures, and fall back on the originals.
    unsafe { redirect(&functions) };
}

/// Calls `spawn_and_join`, which must start one thread with a stack of `size` bytes, and join it. If the addresses are
/// taken, that thread gets an ordinary stack.
pub(in crate::isolation) fn with_stack<R>(random: u64, size: usize, spawn_and_join: impl FnOnce() -> R) -> R {
    let guard = AREA.start + (random % POSITIONS) as usize * PAGE;
    let stack = guard + PAGE;
    assert!(stack + size <= AREA.end, "a stack of {size} bytes does not fit");
    if !map_zeros(guard, PAGE + size, libc::PROT_READ | libc::PROT_WRITE) {
        return spawn_and_join();
    }
    // SAFETY: the page was just mapped, and is not in use.
    unsafe { libc::mprotect(guard as *mut c_void, PAGE, libc::PROT_NONE) };

    NEXT_STACK.store(stack, Relaxed);
    let result = spawn_and_join();
    NEXT_STACK.store(0, Relaxed);
    // SAFETY: the thread has been joined, so nothing refers to its stack.
    unsafe { libc::munmap(guard as *mut c_void, PAGE + size) };
    result
}

unsafe extern "C" fn set_stack_size(attributes: *mut pthread_attr_t, size: usize) -> c_int {
    // SAFETY: the caller passes valid attributes, and `with_stack` has mapped `size` bytes for this thread.
    unsafe {
        match NEXT_STACK.swap(0, Relaxed) {
            0 => original::pthread_attr_setstacksize(attributes, size),
            stack => libc::pthread_attr_setstack(attributes, stack as *mut c_void, size),
        }
    }
}

/// The C library reports no guard for a stack that it has not mapped itself. std insists on one, and needs it to
/// recognise a stack overflow.
unsafe extern "C" fn get_guard_size(attributes: *const pthread_attr_t, size: *mut usize) -> c_int {
    // SAFETY: the caller passes valid attributes, and a valid pointer for the result.
    unsafe {
        let error = original::pthread_attr_getguardsize(attributes, size);
        if error == 0 && AREA.contains(&size.addr()) {
            *size = PAGE;
        }
        error
    }
}
