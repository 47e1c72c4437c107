//! The timer that interrupts a program which does not return to the simulator by itself.

use std::arch::naked_asm;
use std::cell::Cell;
use std::ffi::c_int;
use std::io;
use std::mem::offset_of;

use super::is_of_program;
use super::signals::on_signal;
use crate::arch::registers::RIP;
use crate::base::LoadError;

/// The signal of the timer. gdb passes it on without a stop.
pub(crate) const TICK: c_int = libc::SIGVTALRM;

/// The interval in CPU time. Linux rounds it up to its own tick, which is 1 to 10 ms.
const INTERVAL: libc::timespec = libc::timespec { tv_sec: 0, tv_nsec: 2_000_000 };

/// A timer of the thread that has created it. Dropping it deletes it.
pub(crate) struct Ticks(Cell<libc::timer_t>);

impl Ticks {
    /// Starts the timer of the calling thread, which must have the handler.
    pub(super) fn start() -> Result<Ticks, LoadError> {
        let denied = |call| LoadError::denied(call, &io::Error::last_os_error());
        // SAFETY: all fields of the event may be zero, and the pointers are valid during the calls.
        unsafe {
            let (mut event, mut timer): (libc::sigevent, libc::timer_t) = std::mem::zeroed();
            (event.sigev_notify, event.sigev_signo) = (libc::SIGEV_THREAD_ID, TICK);
            event.sigev_notify_thread_id = libc::gettid();
            if libc::timer_create(libc::CLOCK_THREAD_CPUTIME_ID, &raw mut event, &raw mut timer) != 0 {
                return Err(denied("timer_create"));
            }
            let (ticks, setting) =
                (Ticks(Cell::new(timer)), libc::itimerspec { it_interval: INTERVAL, it_value: INTERVAL });
            match libc::timer_settime(timer, 0, &raw const setting, std::ptr::null_mut()) {
                0 => Ok(ticks),
                _ => Err(denied("timer_settime")),
            }
        }
    }

    /// Starts the timer again in the child of a fork(2), which has none.
    pub(crate) fn restart(&self) -> Result<(), LoadError> {
        // The old id must not be deleted, since the new timer may have the same one.
        self.0.set(std::mem::ManuallyDrop::new(Ticks::start()?).0.get());
        Ok(())
    }
}

impl Drop for Ticks {
    fn drop(&mut self) {
        // SAFETY: the timer is this value's.
        unsafe { libc::timer_delete(self.0.get()) };
    }
}

/// The handler. It returns at once unless the interrupted instruction is a program's. The thread pointer does not tell
/// that, because the timer may expire in the middle of a switch.
#[unsafe(naked)]
pub(super) unsafe extern "C" fn on_tick() {
    naked_asm!(
        "mov rax, [rdx + {instruction}]; call {is_of_program}; jc {on_signal}",
        "ret",
        instruction = const offset_of!(libc::ucontext_t, uc_mcontext.gregs) + 8 * RIP,
        is_of_program = sym is_of_program,
        on_signal = sym on_signal,
    )
}
