//! Raw system calls, which bypass the C library, such as those of `rustix` and so of `tempfile`.
//!
//! Linux 5.11 and later can turn the system calls of a thread into signals, except for those of the shared libraries
//! (Syscall User Dispatch). The handler passes each call of the simulator's own executable to the intercepted
//! `syscall`.

use std::ffi::{c_int, c_void};
use std::sync::Once;

/// Catches the raw system calls of this thread until it ends. On an older kernel they pass through.
pub(super) fn catch() {
    static HANDLER: Once = Once::new();
    // SAFETY: all fields of the struct may be zero, and the handler has the type that `SA_SIGINFO` asks for.
    HANDLER.call_once(|| unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = dispatch as *const () as usize;
        // A refusal reads debug information, which may take further raw calls.
        action.sa_flags = libc::SA_SIGINFO | libc::SA_NODEFER;
        libc::sigaction(libc::SIGSYS, &raw const action, std::ptr::null_mut());
    });
    platform::dispatch::trap_system_calls();
}

extern "C" fn dispatch(_: c_int, information: *mut libc::siginfo_t, context: *mut c_void) {
    use libc::{REG_R8, REG_R9, REG_R10, REG_RAX, REG_RDI, REG_RDX, REG_RSI};
    /// The `si_code` of a call that a seccomp filter has trapped.
    const SYS_SECCOMP: c_int = 1;
    // SAFETY: the kernel passes the registers of the caller, which has put the arguments of its call there. The signal
    // is synchronous.
    unsafe {
        let registers = &mut (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs;
        // Making such a call again would trap again. Its caller reports the error.
        if (*information).si_code == SYS_SECCOMP {
            registers[REG_RAX as usize] = -i64::from(libc::EPERM);
            return;
        }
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
