//! The signals by which a program returns to the simulator: system calls, faults, and reads of the counter.
//!
//! One handler stands in front of those that the process had. If a program was running, the handler never returns: it
//! copies the registers out of the signal's frame, and switches to the simulator. That frame is on an alternate
//! stack, so a system call uses none of the program's own.

use std::arch::naked_asm;
use std::cell::RefCell;
use std::ffi::{c_int, c_void};
use std::io;
use std::mem::offset_of;
use std::sync::OnceLock;

use libc::{SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP, sigaction, siginfo_t, ucontext_t};

use super::ticks::{TICK, on_tick};
use super::{COPYING, FIXED_FLAGS, HOST, Host, copy, is_of_program, leave};
use crate::arch::registers::{Fault, RIP, Registers, complete_counter_read, counter_read};
use crate::base::{LoadError, PARKING, simulator_libraries};

// From `linux/prctl.h`.
pub(super) const PR_SET_SYSCALL_USER_DISPATCH: c_int = 59;
const PR_SYS_DISPATCH_ON: usize = 1;

const SYNCHRONOUS: [c_int; 6] = [SIGSYS, SIGSEGV, SIGBUS, SIGILL, SIGFPE, SIGTRAP];

/// The action that each signal had before.
static PREVIOUS: [OnceLock<sigaction>; 65] = [const { OnceLock::new() }; 65];

/// The size of the alternate signal stack. The one that std installs is too small to symbolize a backtrace.
const SIGNAL_STACK_SIZE: usize = 512 << 10;

thread_local! {
    static SIGNAL_STACK: RefCell<Vec<u8>> = RefCell::new(Vec::with_capacity(SIGNAL_STACK_SIZE));
}

/// Turns each system call of this thread into a `SIGSYS`, until the thread ends. Only the calls of the simulator's
/// shared libraries pass. Returns whether Linux can do that: Syscall User Dispatch came with 5.11.
///
/// The process must have a handler for the calls of its own executable.
pub fn trap_system_calls() -> bool {
    // A host that denies this is reported once a program needs it.
    set_alternate_stack();
    let libraries = simulator_libraries();
    // In the usual layout, everything above the parking area is the simulator's, including the host's vDSO.
    let passing =
        if libraries.start > PARKING.start { PARKING.end.min(libraries.start)..usize::MAX } else { libraries };
    let (start, len) = (passing.start, passing.len());
    // SAFETY: the call takes numbers, and no selector.
    len > 0 && unsafe { libc::prctl(PR_SET_SYSCALL_USER_DISPATCH, PR_SYS_DISPATCH_ON, start, len, 0usize) } == 0
}

/// Gives this thread its alternate stack. Each thread that traps needs one, since any other may install the handler.
fn set_alternate_stack() -> bool {
    let ss_sp = SIGNAL_STACK.with_borrow_mut(|stack| stack.as_mut_ptr().cast());
    let stack = libc::stack_t { ss_sp, ss_flags: 0, ss_size: SIGNAL_STACK_SIZE };
    // SAFETY: the stack is a thread-local, so it lives as long as the thread runs code.
    unsafe { libc::sigaltstack(&raw const stack, std::ptr::null_mut()) == 0 }
}

/// Installs the handler, and makes this thread's `rdtsc` a fault. All other signals go to other threads from now on:
/// their handlers would run with the thread-locals of a program.
pub(super) fn catch(interrupt: Option<c_int>) -> Result<(), LoadError> {
    let check =
        |call, result| if result == 0 { Ok(()) } else { Err(LoadError::denied(call, &io::Error::last_os_error())) };
    // SAFETY: all fields of these structs may be zero, and the handler has the type that `SA_SIGINFO` asks for.
    unsafe {
        check("sigaltstack", if set_alternate_stack() { 0 } else { -1 })?;
        let mut blocked: libc::sigset_t = std::mem::zeroed();
        libc::sigfillset(&raw mut blocked);
        for signal in SYNCHRONOUS.into_iter().chain([TICK]).chain(interrupt) {
            libc::sigdelset(&raw mut blocked, signal);
            let mut installed = Ok(());
            PREVIOUS[signal as usize].get_or_init(|| {
                let (mut action, mut previous): (sigaction, sigaction) = std::mem::zeroed();
                action.sa_sigaction = match signal {
                    TICK => on_tick,
                    _ if Some(signal) == interrupt => on_interrupt,
                    _ => on_signal,
                } as *const () as usize;
                // Only the return of a handler would unblock the signal, and a handler may make calls that trap again.
                let unblocked = if Some(signal) == interrupt { 0 } else { libc::SA_NODEFER };
                let restarts = if SYNCHRONOUS.contains(&signal) { 0 } else { libc::SA_RESTART };
                action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK | unblocked | restarts;
                libc::sigaction(signal, std::ptr::null(), &raw mut previous);
                installed = check("sigaction", libc::sigaction(signal, &raw const action, std::ptr::null_mut()));
                previous
            });
            installed?;
        }
        // On Linux this changes only the calling thread, and unlike `pthread_sigmask` it sets `errno`.
        check("sigprocmask", libc::sigprocmask(libc::SIG_SETMASK, &raw const blocked, std::ptr::null_mut()))?;
        check("prctl(PR_SET_TSC)", libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV))
    }
}

/// A program was running if the thread pointer lies in an address space. A static Go executable has it in its data.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn on_signal() {
    naked_asm!(
        "rdfsbase rax; call {is_of_program}; jnc {in_simulator}",
        // The kernel leaves the flag with which a program asks for faults at unaligned accesses.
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

/// Handles a signal that has interrupted the simulator's own code.
unsafe extern "C" fn in_simulator(signal: c_int, information: *mut siginfo_t, context: *mut ucontext_t) {
    // SAFETY: the kernel passes valid structs, whose registers are words.
    let (general, code) =
        unsafe { (&mut *(&raw mut (*context).uc_mcontext.gregs).cast::<[usize; 18]>(), (*information).si_code) };
    if matches!(signal, SIGSEGV | SIGBUS) && general[RIP] == copy as *const () as usize + COPYING.0 {
        general[RIP] += COPYING.1;
        return;
    }
    let byte_of_instruction = |offset: usize| {
        let mut byte = 0;
        // SAFETY: the simulator's code is never written, and a bad address only ends the copy.
        let left = unsafe { copy(&raw mut byte, general[RIP].wrapping_add(offset) as *const u8, 1) };
        (left == 0).then_some(byte)
    };
    // The host's vDSO reads the counter for the real clocks.
    if (signal, code) == (SIGSEGV, libc::SI_KERNEL)
        && let Some(len) = counter_read(byte_of_instruction)
    {
        // SAFETY: the calls take numbers, and the instruction is allowed between them.
        unsafe {
            libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_ENABLE);
            complete_counter_read(general, len, std::arch::x86_64::_rdtsc());
            libc::prctl(libc::PR_SET_TSC, libc::PR_TSC_SIGSEGV);
        }
        return;
    }
    let previous = PREVIOUS[signal as usize].wait();
    // SAFETY: the action is one that the process had. A handler without `SA_SIGINFO` ignores the further arguments.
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

/// Moves the registers from a signal's frame to the running thread, and notes the signal unless it is a call.
///
/// # Safety
///
/// The arguments are those of the handler, which has interrupted a program.
unsafe extern "C" fn save(signal: c_int, information: *const siginfo_t, context: *const ucontext_t) {
    /// The offset of `_fpx_sw_bytes.extended_size` in the saved vector registers.
    const EXTENDED_SIZE: usize = 468;
    // SAFETY: the suspended simulator has lent the registers to the switch. The frame ends with the vector registers,
    // and states their size.
    unsafe {
        let thread = &mut *(HOST.registers as *mut Registers);
        let vectors = (*context).uc_mcontext.fpregs;
        let len = vectors.byte_add(EXTENDED_SIZE).cast::<u32>().read() as usize;
        thread.general = (&raw const (*context).uc_mcontext.gregs).cast::<[usize; 18]>().read();
        (thread.mxcsr, thread.fcw) = ((*vectors).mxcsr, (*vectors).cwd.into());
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
