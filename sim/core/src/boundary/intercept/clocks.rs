//! The clocks that native code reads: those of the C library, and the processor's time-stamp counter.
//!
//! They all show madsim's clock, which follows true time between polls. That alone would let a busy wait spin for ever,
//! so the clock also advances when one poll reads it again and again. It keeps that lead over true time, so it never
//! stands still to make up for a wait, and the kernel's time is not affected.
//!
//! madsim defines `clock_gettime` and `gettimeofday` itself, and has no hook for a reading. A program cannot define a
//! symbol twice, so a constructor overwrites the first instruction of each with a jump to the version here.

use std::cell::Cell;
use std::ops::Range;
use std::sync::OnceLock;
use std::time::{Duration, SystemTime};

use madsim::time::TimeHandle;
use platform::counter;

use super::*;
use crate::base::seed::{Purpose, Seed};
use crate::world::with_if_released;

/// The clock advances by one step after this many readings in a poll. Readings in between are equal, so code that
/// calibrates one clock against another finds exactly the right rate.
const READINGS_PER_STEP: u32 = 100;

/// A step is this fraction of the time for which the poll has waited, within [`STEPS`]. A long wait thus needs few
/// readings, and overshoots by little.
const STEP_DIVISOR: u32 = 1000;
const STEPS: Range<Duration> = Duration::from_micros(1)..Duration::from_millis(1);

/// The most seconds for which the host has been up when a run begins: about half a year.
const MAX_UPTIME_SECONDS: u64 = 1 << 24;

/// The code of the vDSO lies within this many bytes from its start.
const VDSO_LEN: usize = 2 * PAGE;
const PAGE: usize = 4096;

/// The readings of the latest poll that has made any.
#[derive(Clone, Copy)]
struct BusyWait {
    poll: u64,
    readings: u32,
    waited: Duration,
}

impl BusyWait {
    const fn in_poll(poll: u64) -> BusyWait {
        BusyWait { poll, readings: 0, waited: Duration::ZERO }
    }
}

thread_local! {
    static BUSY_WAIT: Cell<BusyWait> = const { Cell::new(BusyWait::in_poll(0)) };
    /// The monotonic clock at the start of the run. It depends on the seed, since generators such as `fastrand` take
    /// their own seed from that clock.
    static UPTIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// The action of `SIGSEGV` before the first run, which is normally std's report of a stack overflow.
static PREVIOUS_ACTION: OnceLock<libc::sigaction> = OnceLock::new();

/// Gives this thread the clocks of a run. If the host cannot trap the counter, that shows real time.
pub(super) fn catch(seed: Seed) {
    UPTIME.set(Duration::from_secs(seed.key(Purpose::Host, "uptime").draw(0, 0).below(MAX_UPTIME_SECONDS)));

    counter::virtualize(read_counter);
    // SAFETY: all fields of the structs may be zero, and the handler has the type that `SA_SIGINFO` asks for.
    PREVIOUS_ACTION.get_or_init(|| unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = on_fault as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_ONSTACK;
        let mut previous: libc::sigaction = std::mem::zeroed();
        libc::sigaction(libc::SIGSEGV, &raw const action, &raw mut previous);
        previous
    });
    counter::trap();
}

extern "C" fn on_fault(signal: c_int, information: *mut libc::siginfo_t, context: *mut libc::ucontext_t) {
    // SAFETY: the arguments come from the kernel. The loader handles the faults of programs before they get here.
    if unsafe { counter::handle_fault(signal, information, context) } {
        return;
    }
    let previous = PREVIOUS_ACTION.wait();
    // SAFETY: sigaction(2) has returned the action, so any value but these two is the address of a handler. One that
    // was installed without `SA_SIGINFO` ignores the further arguments.
    unsafe {
        if let libc::SIG_DFL | libc::SIG_IGN = previous.sa_sigaction {
            libc::sigaction(signal, previous, std::ptr::null_mut());
            libc::raise(signal);
        } else {
            let handler: extern "C" fn(c_int, *mut libc::siginfo_t, *mut libc::ucontext_t) =
                std::mem::transmute(previous.sa_sigaction);
            handler(signal, information, context);
        }
    }
}

/// The counter for the instruction at an address. It runs at 1 GHz. The host's vDSO gets the real counter, which it
/// combines with the kernel's real time.
fn read_counter(instruction: usize) -> Option<u64> {
    if !is_inside() || is_in_vdso(instruction) {
        return None;
    }
    Some(monotonic(&TimeHandle::try_current()?).as_nanos() as u64)
}

fn is_in_vdso(address: usize) -> bool {
    let _passthrough = crate::world::Passthrough::begin();
    // SAFETY: the call only reads a value of the process.
    let start = unsafe { libc::getauxval(libc::AT_SYSINFO_EHDR) } as usize;
    (start..start + VDSO_LEN).contains(&address)
}

fn monotonic(clock: &TimeHandle) -> Duration {
    count_reading(clock);
    UPTIME.get() + clock.elapsed()
}

fn since_epoch(clock: &TimeHandle) -> Duration {
    count_reading(clock);
    clock.now_time().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

/// Advances the clock if the code under test is waiting for it. The simulator's own readings do not count, since they
/// may depend on whether the run is traced.
fn count_reading(clock: &TimeHandle) {
    let Some(poll) = with_if_released(|world| world.kernel.polls).filter(|_| is_inside()) else { return };
    let mut wait = Some(BUSY_WAIT.get()).filter(|wait| wait.poll == poll).unwrap_or(BusyWait::in_poll(poll));
    if wait.readings == READINGS_PER_STEP {
        let step = (wait.waited / STEP_DIVISOR).clamp(STEPS.start, STEPS.end);
        clock.advance(step);
        wait.waited += step;
        wait.readings = 0;
    }
    wait.readings += 1;
    BUSY_WAIT.set(wait);
}

/// As `clock_gettime` in the C library.
unsafe extern "C" fn get_time(id: libc::clockid_t, into: *mut libc::timespec) -> c_int {
    static ORIGINAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
    let time = match TimeHandle::try_current() {
        Some(clock) if matches!(id, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE) => since_epoch(&clock),
        Some(clock) if is_virtual(id) => monotonic(&clock),
        _ if is_inside() && is_refused(Kind::Clocks, "clock_gettime", None) => return denied(-1),
        // SAFETY: the C library's function of this name has this signature, and takes what the caller passed.
        _ => unsafe {
            let original: unsafe extern "C" fn(libc::clockid_t, *mut libc::timespec) -> c_int =
                std::mem::transmute(original(&ORIGINAL, c"clock_gettime"));
            return original(id, into);
        },
    };
    // SAFETY: the caller passes a valid pointer for the result.
    unsafe { into.write(libc::timespec { tv_sec: time.as_secs() as i64, tv_nsec: time.subsec_nanos().into() }) };
    0
}

/// As `gettimeofday` in the C library. The time zone is obsolete, and madsim ignores it too.
unsafe extern "C" fn get_time_of_day(into: *mut libc::timeval, _zone: *mut c_void) -> c_int {
    let now = wall_clock();
    if !into.is_null() {
        // SAFETY: the caller passes a valid pointer for the result.
        unsafe { into.write(libc::timeval { tv_sec: now.tv_sec, tv_usec: now.tv_nsec / 1000 }) };
    }
    0
}

#[used]
#[unsafe(link_section = ".init_array.00002")]
static CONSTRUCTOR: unsafe extern "C" fn() = replace_madsims_functions;

/// # Safety
///
/// The process must have only one thread.
unsafe extern "C" fn replace_madsims_functions() {
    // SAFETY: guaranteed by the caller. Each pair has the same signature.
    unsafe {
        write_jump(libc::clock_gettime as *mut u8, get_time as *const u8);
        write_jump(libc::gettimeofday as *mut u8, get_time_of_day as *const u8);
    }
}

/// Makes the function `from` jump to `to`. It stays as it is if it is not in this executable, or if the host forbids
/// writable code. A busy wait then hangs.
///
/// # Safety
///
/// The functions must have the same signature, and no thread may be executing `from`.
unsafe fn write_jump(from: *mut u8, to: *const u8) {
    const JMP_REL32: u8 = 0xE9;
    const LEN: usize = 5;
    let Ok(distance) = i32::try_from(to.addr() as i64 - (from.addr() + LEN) as i64) else { return };
    let page = from.map_addr(|address| address / PAGE * PAGE);
    let len = from.addr() + LEN - page.addr();
    let executable = libc::PROT_READ | libc::PROT_EXEC;
    // SAFETY: the pages stay executable, since this very code may lie in them. Both functions are longer than the jump.
    unsafe {
        if libc::mprotect(page.cast(), len, executable | libc::PROT_WRITE) == 0 {
            from.write(JMP_REL32);
            from.add(1).cast::<i32>().write_unaligned(distance);
            libc::mprotect(page.cast(), len, executable);
        }
    }
}
