//! The signals by which a program returns to the simulator: system calls, faults, and reads of the counter.
//!
//! One handler replaces those that the process had. If a program was running, the handler never returns: it copies the
//! registers out of the signal's frame, and switches to the simulator. That frame is on an alternate stack, so a system
//! call uses none of the program's stack. If the simulator was running, the handler deals with the few faults that the
//! loader expects there, and passes all other signals to the previous handler.

use std::arch::naked_asm;
use std::ffi::{c_int, c_void};
use std::io;
use std::mem::offset_of;
use std::sync::OnceLock;

use libc::{SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP, sigaction, siginfo_t, ucontext_t};
use platform::counter;
use platform::dispatch::set_alternate_stack;

use super::ticks::{TICK, on_tick};
use super::{FIXED_FLAGS, HOST, Host, REP_MOVSB_LEN, REP_MOVSB_OFFSET, copy, is_of_program, leave};
use crate::arch::registers::{Fault, RIP, Registers};
use crate::base::LoadError;

/// The signals that an instruction of the thread itself raises.
const SYNCHRONOUS: [c_int; 6] = [SIGSYS, SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGTRAP];

/// The action that each signal had before [`install_handlers`], indexed by the number of the signal.
static PREVIOUS: [OnceLock<sigaction>; 65] = [const { OnceLock::new() }; 65];

/// Installs the handlers, and makes this thread's `rdtsc` a fault. The thread blocks all other signals from now on,
/// because their handlers would run with the thread-locals of a program.
pub(super) fn install_handlers(interrupt: Option<c_int>) -> Result<(), LoadError> {
    let denied = |call| LoadError::denied(call, &io::Error::last_os_error());
    let check = |call, result| if result == 0 { Ok(()) } else { Err(denied(call)) };

    // SAFETY: zero is a valid value for these C structs, and all pointers refer to locals that outlive the calls. Each
    // handler takes the three arguments of `SA_SIGINFO` in their registers.
    unsafe {
        if !set_alternate_stack() {
            return Err(denied("sigaltstack"));
        }

        let mut blocked: libc::sigset_t = std::mem::zeroed();
        libc::sigfillset(&raw mut blocked);
        for signal in SYNCHRONOUS.into_iter().chain([TICK]).chain(interrupt) {
            libc::sigdelset(&raw mut blocked, signal);

            // Actions belong to the whole process, so only the first thread that comes here installs one.
            let mut installed = Ok(());
            PREVIOUS[signal as usize].get_or_init(|| {
                let is_interrupt = Some(signal) == interrupt;
                let handler = match signal {
                    TICK => on_tick,
                    _ if is_interrupt => on_interrupt,
                    _ => on_signal,
                };

                let mut action: sigaction = std::mem::zeroed();
                action.sa_sigaction = handler as *const () as usize;
                action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
                // Without this flag, Linux blocks the signal until its handler returns. These handlers often do not
                // return, and may make calls that trap again.
                if !is_interrupt {
                    action.sa_flags |= libc::SA_NODEFER;
                }
                if !SYNCHRONOUS.contains(&signal) {
                    action.sa_flags |= libc::SA_RESTART;
                }

                let mut previous: sigaction = std::mem::zeroed();
                libc::sigaction(signal, std::ptr::null(), &raw mut previous);
                installed = check("sigaction", libc::sigaction(signal, &raw const action, std::ptr::null_mut()));
                previous
            });
            installed?;
        }

        // On Linux this changes only the calling thread, and unlike `pthread_sigmask` it sets `errno`.
        check("sigprocmask", libc::sigprocmask(libc::SIG_SETMASK, &raw const blocked, std::ptr::null_mut()))?;
    }
    if counter::trap() { Ok(()) } else { Err(denied("prctl(PR_SET_TSC)")) }
}

/// The handler of the [`SYNCHRONOUS`] signals. It saves the registers and continues the simulator if a program was
/// running, and otherwise goes on to [`in_simulator`].
///
/// A program was running if the thread pointer lies at an address of programs. That need not be in a slot: a static Go
/// executable has its thread-locals in its data.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn on_signal() {
    naked_asm!(
        "rdfsbase rax; call {is_of_program}; jnc {in_simulator}",
        // The kernel does not clear the alignment check flag, with which a program makes unaligned accesses fault.
        "push {flags}; popfq",
        // The frame is copied first: once the stack pointer has left the alternate stack, the timer may overwrite it.
        "mov rax, [rip + {host} + {fs}]; wrfsbase rax",
        "push rdi; call {save}; pop rax; jmp {leave}",
        flags = const FIXED_FLAGS,
        host = sym HOST,
        fs = const offset_of!(Host, fs),
        save = sym save,
        is_of_program = sym is_of_program,
        in_simulator = sym in_simulator,
        leave = sym leave,
    )
}

/// The handler of the signal that asks where a run hangs. Like a tick, it may arrive in the middle of a switch, where
/// the thread pointer is a program's but the other registers are not. On a busy host that is common, because Linux
/// tends to deschedule the thread just as it enters the handler of a tick. The signal is then dropped, and its sender
/// repeats it.
#[unsafe(naked)]
unsafe extern "C" fn on_interrupt() {
    naked_asm!(
        "rdfsbase rax; call {is_of_program}; jc {on_tick}",
        "jmp {in_simulator}",
        is_of_program = sym is_of_program,
        on_tick = sym on_tick,
        in_simulator = sym in_simulator,
    )
}

/// Handles a signal that has interrupted the simulator's own code. It must not allocate, since it may have interrupted
/// the allocator.
///
/// # Safety
///
/// The arguments must be those that the kernel has passed to the handler.
unsafe extern "C" fn in_simulator(signal: c_int, information: *mut siginfo_t, context: *mut ucontext_t) {
    // SAFETY: the kernel passes valid structs, which only this handler uses. `gregs` begins with these 18 words.
    let general = unsafe { &mut *(&raw mut (*context).uc_mcontext.gregs).cast::<[usize; 18]>() };

    // A fault in `copy` only ends the copy.
    if matches!(signal, SIGSEGV | SIGBUS) && general[RIP] == copy as *const () as usize + REP_MOVSB_OFFSET {
        general[RIP] += REP_MOVSB_LEN;
        return;
    }

    // `rdtsc` faults in the simulator too, for example when the host's vDSO reads a real clock.
    // SAFETY: guaranteed by the caller.
    if unsafe { counter::handle_fault(signal, information, context) } {
        return;
    }

    // Any other signal is not the loader's, and gets the action that it had before.
    let previous = PREVIOUS[signal as usize].wait();
    // SAFETY: sigaction(2) has returned the action, so any value but these two is the address of a handler. One that
    // was installed without `SA_SIGINFO` ignores the further arguments.
    unsafe {
        if let libc::SIG_DFL | libc::SIG_IGN = previous.sa_sigaction {
            libc::sigaction(signal, previous, std::ptr::null_mut());
            libc::raise(signal);
        } else {
            let handler: extern "C" fn(c_int, *mut siginfo_t, *mut c_void) = std::mem::transmute(previous.sa_sigaction);
            handler(signal, information, context.cast());
        }
    }
}

/// Copies the registers from a signal's frame to the [`Registers`] of the running thread. It also records the signal in
/// `HOST.fault`, unless the thread has made a system call.
///
/// # Safety
///
/// The arguments must be those that the kernel has passed to a handler that has interrupted a program.
unsafe extern "C" fn save(signal: c_int, information: *const siginfo_t, context: *const ucontext_t) {
    /// The offset of `_fpx_sw_bytes.extended_size` in the saved vector registers.
    const EXTENDED_SIZE: usize = 468;
    // SAFETY: `HOST.registers` comes from the mutable reference that `switch` holds, and `switch` is suspended. The
    // kernel's frame is valid, and states the size of its vector registers. The copy exceeds neither side.
    unsafe {
        let thread = &mut *(HOST.registers as *mut Registers);
        let vectors = (*context).uc_mcontext.fpregs;
        let len = vectors.byte_add(EXTENDED_SIZE).cast::<u32>().read() as usize;
        thread.general = (&raw const (*context).uc_mcontext.gregs).cast::<[usize; 18]>().read();
        thread.mxcsr = (*vectors).mxcsr;
        thread.fcw = (*vectors).cwd.into();
        thread.vectors.0.as_mut_ptr().copy_from_nonoverlapping(vectors.cast(), len.min(thread.vectors.0.len()));

        let register = |name: c_int| (*context).uc_mcontext.gregs[name as usize] as usize;
        HOST.fault = (signal != SIGSYS).then(|| Fault {
            signal,
            code: (*information).si_code,
            address: (*information).si_addr().addr(),
            trap_number: register(libc::REG_TRAPNO),
            // The lowest bit says whether the page was present, which depends on the host.
            error_code: register(libc::REG_ERR) & !1,
        });
    }
}
