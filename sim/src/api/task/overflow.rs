//! Reports stack overflows in `task::blocking`. The standard library guards only the thread's own stack.

#![allow(unsafe_code)]

use std::cell::OnceCell;
use std::ffi::{c_int, c_void};
use std::sync::OnceLock;

use super::blocking::overflowed;
use crate::world::fatal;

/// The size of the alternate signal stack. The standard library's is too small to symbolize a backtrace.
const STACK: usize = 512 << 10;

/// The previous action of the signal.
static PREVIOUS: OnceLock<libc::sigaction> = OnceLock::new();

thread_local! {
    /// The handler's stack on this thread.
    static HANDLER: OnceCell<Box<[u8]>> = const { OnceCell::new() };
}

/// Installs a handler that reports node, task and source line of an overflow on this thread before the process ends.
pub(crate) fn report_overflows() {
    HANDLER.with(|stack| stack.get_or_init(install_signal_stack).len());
    PREVIOUS.get_or_init(|| {
        // SAFETY: all fields of the struct may be zero.
        let (mut action, mut before): (libc::sigaction, libc::sigaction) = unsafe { std::mem::zeroed() };
        action.sa_sigaction = on_segfault as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
        // SAFETY: both structs are initialized, and the handler touches only this module's statics and the thread's own
        // world.
        unsafe { libc::sigaction(libc::SIGSEGV, &raw const action, &raw mut before) };
        before
    });
}

/// Allocates and installs the alternate signal stack.
fn install_signal_stack() -> Box<[u8]> {
    let mut memory = vec![0; STACK].into_boxed_slice();
    let stack = libc::stack_t { ss_sp: memory.as_mut_ptr().cast(), ss_flags: 0, ss_size: STACK };
    // SAFETY: the memory lives as long as the thread runs code: it is dropped with the thread-locals.
    unsafe { libc::sigaltstack(&raw const stack, std::ptr::null_mut()) };
    memory
}

extern "C" fn on_segfault(signal: c_int, info: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel passes a valid `siginfo_t`.
    if overflowed(unsafe { (*info).si_addr() } as usize) {
        fatal::exit_interrupted("stack-overflow", "overflowed the stack of `task::blocking`");
    }
    let Some(before) = PREVIOUS.get() else { return };
    match before.sa_sigaction {
        // The fault recurs when the handler returns, and ends the process.
        // SAFETY: the action is initialized.
        libc::SIG_DFL | libc::SIG_IGN => unsafe {
            libc::sigaction(signal, &raw const *before, std::ptr::null_mut());
        },
        handler => {
            // SAFETY: the standard library installs an `SA_SIGINFO` handler, as must any code that needs the faulting
            // address.
            let handler: extern "C" fn(c_int, *mut libc::siginfo_t, *mut c_void) =
                unsafe { std::mem::transmute(handler) };
            handler(signal, info, context);
        }
    }
}
