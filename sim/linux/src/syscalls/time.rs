//! The calls that read clocks, and sleeps.

use libc::{CLOCK_PROCESS_CPUTIME_ID, CLOCK_REALTIME};
use seedbed_core::api::time;

use crate::abi::Result;
use crate::abi::errno::EINTR;
use crate::abi::time::{TIME_SIZE, read_timespec, read_timeval, timespec, timeval};
use crate::process::Thread;

pub(super) fn clock_gettime(thread: &Thread, clock: i32, address: usize) -> Result {
    Ok(thread.memory.write(address, timespec(thread.read_clock(clock)?)).map(|()| 0)?)
}

pub(super) fn gettimeofday(thread: &Thread, address: usize, zone: usize) -> Result {
    thread
        .write_optional(address, timeval(thread.read_clock(CLOCK_REALTIME)?))
        .and(thread.write_optional(zone, [0i32; 2]))
}

pub(super) fn time(thread: &Thread, address: usize) -> Result {
    let seconds = thread.read_clock(CLOCK_REALTIME)?.as_secs() as usize;
    thread.write_optional(address, seconds).map(|_| seconds)
}

/// clock_nanosleep(2). If a signal interrupts a relative sleep, the remaining time is stored at `left`.
pub(super) async fn nanosleep(thread: &Thread, clock: i32, flags: i32, request: usize, left: usize) -> Result {
    let request = read_timespec(thread.memory, request)?;
    thread.clock(clock)?;
    let is_absolute = flags & libc::TIMER_ABSTIME != 0;
    let deadline = if is_absolute { thread.instant_of(clock, request)? } else { thread.process.clocks.after(request) };
    if thread.wait(Some(deadline), &mut |_| None).await.is_ok() {
        return Ok(0);
    }
    if !is_absolute {
        thread.write_optional(left, timespec(deadline.duration_since(time::now())))?;
    }
    Err(EINTR)
}

/// A timer can only be switched off.
pub(super) fn setitimer(thread: &Thread, new: usize, old: usize) -> Result {
    if new != 0 && !read_timeval(thread.memory, new.wrapping_add(TIME_SIZE))?.is_zero() {
        return Err(thread.refuse("timers that send signals are not simulated: switch off the watchdog or profiler"));
    }
    thread.write_optional(old, [0u64; 4])
}

/// Only the user time is counted.
pub(super) fn getrusage(thread: &Thread, address: usize) -> Result {
    let mut usage = [0; size_of::<libc::rusage>() / 8];
    usage[..2].copy_from_slice(&timeval(thread.clock(CLOCK_PROCESS_CPUTIME_ID)?));
    Ok(thread.memory.write(address, usage).map(|()| 0)?)
}
