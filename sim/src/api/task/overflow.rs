//! Names the code that overflows the stack of `task::blocking`. The standard library guards only the thread's own
//! stack.

#![allow(unsafe_code)]

use std::cell::OnceCell;
use std::ffi::{c_int, c_void};
use std::sync::OnceLock;

use super::blocking::overflowed;
use crate::world::fatal;

/// The handler needs a stack, and the standard library's is too small to look for a place in the source.
const STACK: usize = 512 << 10;

/// The previous action of the signal.
static BEFORE: OnceLock<libc::sigaction> = OnceLock::new();

thread_local! {
    /// The handler's stack on this thread.
    static HANDLER: OnceCell<Box<[u8]>> = const { OnceCell::new() };
}

/// From now on an overflow on this thread reports node, task and source line before the process ends.
pub(super) fn name_overflows() {
    HANDLER.with(|stack| stack.get_or_init(take_stack).len());
    BEFORE.get_or_init(|| {
        // SAFETY: all fields of the struct may be zero.
        let (mut action, mut before): (libc::sigaction, libc::sigaction) = unsafe { std::mem::zeroed() };
        action.sa_sigaction = faulted as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
        // SAFETY: both are whole, and the handler touches nothing but this module's statics and the thread's own world.
        unsafe { libc::sigaction(libc::SIGSEGV, &raw const action, &raw mut before) };
        before
    });
}

/// Memory for the handler, which it uses from now on.
fn take_stack() -> Box<[u8]> {
    let mut memory = vec![0; STACK].into_boxed_slice();
    let stack = libc::stack_t { ss_sp: memory.as_mut_ptr().cast(), ss_flags: 0, ss_size: STACK };
    // SAFETY: the memory is there as long as the thread runs code: it is dropped with the thread's variables.
    unsafe { libc::sigaltstack(&raw const stack, std::ptr::null_mut()) };
    memory
}

extern "C" fn faulted(signal: c_int, info: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the system passes what the signal is about.
    if overflowed(unsafe { (*info).si_addr() } as usize) {
        fatal::exit_interrupted("stack-overflow", "overflowed the stack of `task::blocking`");
    }
    let Some(before) = BEFORE.get() else { return };
    match before.sa_sigaction {
        // The fault comes again when this returns, and ends the process.
        // SAFETY: it is a whole action.
        libc::SIG_DFL | libc::SIG_IGN => unsafe {
            libc::sigaction(signal, &raw const *before, std::ptr::null_mut());
        },
        handler => {
            // SAFETY: the standard library installs a handler of this kind, and so does whoever else asks for the
            // address of a fault.
            let handler: extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void) =
                unsafe { std::mem::transmute(handler) };
            handler(signal, info, context);
        }
    }
}
