//! Raw system calls, which bypass the C library, such as those of `rustix` and so of `tempfile`.
//!
//! Linux 5.11 and later can turn the system calls of a thread into signals, except for one range of addresses (Syscall
//! User Dispatch). That range holds the shared libraries. The handler passes each call of the program's own code to the
//! intercepted `syscall`.

use std::ffi::{c_int, c_void};
use std::sync::Once;

// From `linux/prctl.h`.
const PR_SET_SYSCALL_USER_DISPATCH: c_int = 59;
const PR_SYS_DISPATCH_ON: usize = 1;

unsafe extern "C" {
    // The linker puts the program's code between these two.
    static __executable_start: u8;
    static _end: u8;
}

/// Catches the raw system calls of this thread until it ends. On an older kernel they pass through.
pub(super) fn catch() {
    static HANDLER: Once = Once::new();
    // SAFETY: all fields of the struct may be zero, and the handler has the type that `SA_SIGINFO` asks for.
    HANDLER.call_once(|| unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = dispatch as *const () as usize;
        // The handler may block on the caller's stack, and other tasks make their calls meanwhile.
        action.sa_flags = libc::SA_SIGINFO | libc::SA_NODEFER;
        libc::sigaction(libc::SIGSYS, &raw const action, std::ptr::null_mut());
    });
    let (start, end) = ((&raw const __executable_start).addr(), (&raw const _end).addr());
    // SAFETY: the call only reads a value of the process.
    let (loader, vdso) = unsafe { (libc::getauxval(libc::AT_BASE), libc::getauxval(libc::AT_SYSINFO_EHDR)) };
    let passes = [end..usize::MAX, 1..start];
    // With an unlimited stack, libraries may lie on both sides of the program. No range fits then.
    if let Some(range) = passes.iter().find(|range| [loader, vdso].iter().all(|&at| range.contains(&(at as usize)))) {
        // SAFETY: the call takes numbers, and no selector.
        unsafe { libc::prctl(PR_SET_SYSCALL_USER_DISPATCH, PR_SYS_DISPATCH_ON, range.start, range.len(), 0usize) };
    }
}

extern "C" fn dispatch(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    use libc::{REG_R8, REG_R9, REG_R10, REG_RAX, REG_RDI, REG_RDX, REG_RSI};
    // SAFETY: the kernel passes the registers of the caller, which has put the arguments of its call there. The signal
    // is synchronous.
    unsafe {
        let registers = &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs;
        let [number, a, b, c, d, e, f] =
            [REG_RAX, REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8, REG_R9].map(|name| registers[name as usize]);
        let errno = libc::__errno_location();
        let before = *errno;
        registers[REG_RAX as usize] = match super::syscall(number, a, b, c, d, e, f) {
            -1 => -i64::from(*errno),
            result => result,
        };
        *errno = before;
    }
}
