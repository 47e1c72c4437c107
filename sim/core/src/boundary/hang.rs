//! Support for a watchdog: detects whether a run is making progress, and reports where it hangs.

#![allow(unsafe_code)]

use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicI32, AtomicU32, AtomicUsize, Ordering};
use std::time::Duration;

use super::refuse;
use crate::world::caller::caller;
use crate::world::profile::{self, Consumer};
use crate::world::{Passthrough, fatal, progress};

/// The thread of the run that began last; 0 if that has ended.
static RUN: AtomicUsize = AtomicUsize::new(0);

/// The id that Linux has for that thread.
static RUN_ID: AtomicI32 = AtomicI32::new(0);

/// What the run in this process is currently doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// The run has taken a step since the previous query, or the simulator is doing its own work.
    Advancing,
    /// A check is examining the history of the run.
    Checking,
    /// The code under test has not returned to the simulator since the previous query.
    Stuck,
    /// The code under test waits for a real lock. The run has only one thread, so nothing will release that lock.
    Locked,
}

/// Returns what the run is currently doing. Call it periodically from another thread, in a process that executes one
/// run at a time. `cpu` is the CPU time that the run has used since the previous call, and is added to its
/// [profile](super::Profile).
pub fn activity(cpu: Duration) -> Activity {
    let is_in_simulator = progress::is_in_simulator();
    let is_in_check = progress::is_in_check();
    let consumer = match (is_in_simulator, is_in_check) {
        (true, _) => Some(Consumer::Simulator { call: None }),
        (false, true) => Some(Consumer::Checks),
        (false, false) => None,
    };
    profile::add(cpu, consumer);
    if progress::take() || is_in_simulator || RUN.load(Ordering::Relaxed) == 0 {
        Activity::Advancing
    } else if waits_for_futex() {
        Activity::Locked
    } else if is_in_check {
        Activity::Checking
    } else {
        Activity::Stuck
    }
}

/// Whether the thread of the run is blocked in futex(2), according to proc_pid_syscall(5).
#[allow(clippy::disallowed_methods, reason = "the caller is outside of the run")]
fn waits_for_futex() -> bool {
    #[cfg(target_os = "linux")]
    return std::fs::read_to_string(format!("/proc/self/task/{}/syscall", RUN_ID.load(Ordering::Relaxed)))
        .is_ok_and(|call| call.split(' ').next().and_then(|number| number.parse().ok()) == Some(libc::SYS_futex));
    #[cfg(not(target_os = "linux"))]
    false
}

/// The number of signals to skip while the code is in the C library, where it may hold the allocator's lock, or at
/// another place that cannot be reported. Code that stays there longer is blocked on something else.
const MAX_SKIPPED: u32 = 20;

/// The number of skipped signals.
static SKIPPED: AtomicU32 = AtomicU32::new(0);

/// Installs a handler that reports a hang when the given signal arrives.
///
/// If a run is in progress, the handler reports a fatal failure with the node, the task and the current source line,
/// and terminates the process. The signal is ignored while the code is in the allocator, so send it repeatedly until
/// the process has exited.
///
/// # Errors
///
/// Fails if `signal` is not a valid signal number.
pub fn report_hangs_on(signal: i32) -> std::io::Result<()> {
    // SAFETY: all fields of the struct may be zero.
    let mut action: libc::sigaction = unsafe { std::mem::zeroed() };
    action.sa_sigaction = on_signal as *const () as usize;
    action.sa_flags = libc::SA_RESTART | libc::SA_SIGINFO;
    // SAFETY: the action is initialized, and its handler touches only this module's statics and the thread's own world.
    match unsafe { libc::sigaction(signal, &raw const action, std::ptr::null_mut()) } {
        0 => {
            fatal::set_hang_signal(signal);
            Ok(())
        }
        _ => Err(std::io::Error::last_os_error()),
    }
}

/// Formatting and unwinding are not async-signal-safe. The process is lost already, and its parent waits for a limited
/// time.
extern "C" fn on_signal(signal: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    if refuse::is_inside() {
        let is_in_c_library = object_of(interrupted(context)) == object_of(libc::malloc as *const () as usize);
        // A signal that interrupts a program goes to the loader. This one has interrupted the loader itself, as it
        // looks at the program after a tick of its timer, and could name neither the program nor its loop.
        let is_in_loader = progress::work() == progress::Work::Program;
        // The stack cannot be unwound from every instruction. A stub of the PLT, for example, may have no unwind table.
        if (is_in_c_library || is_in_loader || is_place_unknown())
            && SKIPPED.fetch_add(1, Ordering::Relaxed) < MAX_SKIPPED
        {
            return;
        }
        fatal::exit_hanging();
    }
    let run = RUN.load(Ordering::Relaxed);
    if run != 0 {
        // SAFETY: the thread of a run lives until `RUN` is zero again, and only then ends.
        unsafe { libc::pthread_kill(run as libc::pthread_t, signal) };
    }
}

/// Whether the report of a hang would have no source line.
fn is_place_unknown() -> bool {
    let _passthrough = Passthrough::begin();
    caller().is_unknown()
}

/// The instruction pointer of the interrupted code; 0 on other platforms.
#[cfg_attr(not(target_os = "linux"), allow(unused_variables))]
fn interrupted(context: *mut c_void) -> usize {
    // SAFETY: the kernel passes a valid `ucontext_t`.
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    return unsafe { (*context.cast::<libc::ucontext_t>()).uc_mcontext.gregs[libc::REG_RIP as usize] as usize };
    // SAFETY: as above.
    #[cfg(all(target_os = "linux", target_arch = "aarch64"))]
    return unsafe { (*context.cast::<libc::ucontext_t>()).uc_mcontext.pc as usize };
    #[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
    0
}

/// The base address of the shared object or executable that contains this code; 0 if there is none.
fn object_of(code: usize) -> usize {
    // SAFETY: all fields of the struct may be zero.
    let mut info: libc::Dl_info = unsafe { std::mem::zeroed() };
    // SAFETY: `dladdr` accepts any address.
    unsafe { libc::dladdr(code as *const c_void, &raw mut info) };
    info.dli_fbase as usize
}

/// Marks this thread's run as in progress, until it is dropped.
pub(super) struct Running;

impl Running {
    pub(super) fn begin() -> Running {
        profile::reset();
        // SAFETY: `gettid` has no preconditions. The thread has no world yet, so it gets its real id.
        #[cfg(target_os = "linux")]
        RUN_ID.store(unsafe { libc::gettid() }, Ordering::Relaxed);
        // SAFETY: `pthread_self` has no preconditions.
        RUN.store(unsafe { libc::pthread_self() } as usize, Ordering::Relaxed);
        Running
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        RUN.store(0, Ordering::Relaxed);
    }
}
