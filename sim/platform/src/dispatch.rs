//! Syscall User Dispatch, by which Linux turns the system calls of a thread into signals.
//!
//! A run uses it to catch the calls of native code that bypass the C library, and the loader to catch all calls of
//! programs.

use std::cell::RefCell;
use std::ffi::c_int;
use std::ops::Range;

/// The option of prctl(2), from `linux/prctl.h`.
pub const PR_SET_SYSCALL_USER_DISPATCH: c_int = 59;
const PR_SYS_DISPATCH_ON: usize = 1;

/// The addresses at which the loader keeps the pages of processes that are not running. No program has a higher one.
pub const PARKING: Range<usize> = 0x6600_0000_0000..0x6F00_0000_0000;

/// How far the simulator's heap and mappings are assumed to reach from the place where Linux begins them: 256 GiB.
pub const REACH: usize = 0x40_0000_0000;

/// The size of the alternate signal stack. The one that std installs is too small to symbolize a backtrace.
const SIGNAL_STACK_SIZE: usize = 512 << 10;

thread_local! {
    static SIGNAL_STACK: RefCell<Vec<u8>> = RefCell::new(Vec::with_capacity(SIGNAL_STACK_SIZE));
}

/// Turns each system call of this thread into a `SIGSYS`, until the thread ends. Only the calls of the simulator's
/// shared libraries pass. Returns whether Linux can do that: Syscall User Dispatch came with 5.11.
///
/// A `syscall` instruction in the simulator's own executable traps too, so the process must have a handler for
/// `SIGSYS`.
pub fn trap_system_calls() -> bool {
    // A failure is ignored here. The loader repeats the call, and reports it once a program needs the stack.
    set_alternate_stack();

    // Linux exempts the calls from a single range of addresses. That range must contain the simulator's libraries, and
    // no code of a program.
    let libraries = simulator_libraries();
    let exempt = if libraries.start > PARKING.start {
        // In the usual layout, everything above the parking area is the simulator's, including the host's vDSO.
        PARKING.end.min(libraries.start)..usize::MAX
    } else {
        // Programs may lie on both sides of the libraries, so the range cannot be extended.
        libraries
    };
    if exempt.is_empty() {
        return false;
    }

    let start = exempt.start;
    let len = exempt.len();
    // SAFETY: the kernel only compares addresses with the range, and the selector is null, so it accesses no memory.
    let result = unsafe { libc::prctl(PR_SET_SYSCALL_USER_DISPATCH, PR_SYS_DISPATCH_ON, start, len, 0usize) };
    result == 0
}

/// Gives this thread its alternate signal stack, and returns whether that has worked. Each thread that traps its system
/// calls needs one, since another thread may install the handler for the whole process at any time.
pub fn set_alternate_stack() -> bool {
    let ss_sp = SIGNAL_STACK.with_borrow_mut(|stack| stack.as_mut_ptr().cast());
    let stack = libc::stack_t { ss_sp, ss_flags: 0, ss_size: SIGNAL_STACK_SIZE };
    // SAFETY: the stack is a thread-local, so it lives as long as the thread runs code.
    unsafe { libc::sigaltstack(&raw const stack, std::ptr::null_mut()) == 0 }
}

/// The addresses that the simulator's libraries and its other mappings may have. These grow up or down from the
/// dynamic linker. The range is empty if the simulator is linked statically.
pub fn simulator_libraries() -> Range<usize> {
    // SAFETY: the call only reads a value of the process.
    let linker = unsafe { libc::getauxval(libc::AT_BASE) } as usize;
    if linker == 0 { 0..0 } else { linker.saturating_sub(REACH)..linker + REACH }
}
