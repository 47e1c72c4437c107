//! The calls on the three kinds of timer: the interval timers of setitimer(2) and alarm(2), the POSIX timers of
//! timer_create(2), and timerfd. All of them are built on [`Timer`].

use std::time::Duration;

use libc::{CLOCK_BOOTTIME, CLOCK_MONOTONIC, CLOCK_REALTIME, TFD_TIMER_ABSTIME, TFD_TIMER_CANCEL_ON_SET};

use super::events::DESCRIPTOR_FLAGS;
use crate::abi::errno::*;
use crate::abi::signal::{SIGNALS, SigEvent};
use crate::abi::time::{Itimerspec, Itimerval};
use crate::abi::{Fd, Ptr, Result, require};
use crate::fd::Object;
use crate::fd::timerfd::TimerFd;
use crate::process::Thread;
use crate::time::{Clock, Deadline, Timer};

/// The first expiration of a timer that is set to `time`, which is absolute if `flags` has `TIMER_ABSTIME`. A time of
/// zero disarms the timer.
fn first_expiration(thread: &Thread, clock: &Clock, flags: i32, time: Duration) -> Option<Deadline> {
    if time.is_zero() { None } else { Some(thread.process.clocks.deadline(clock, flags, time)) }
}

fn setting_of(timer: &Timer) -> Itimerspec {
    Itimerspec { period: timer.period().into(), value: timer.remaining().into() }
}

fn interval_of(timer: &Timer) -> Itimerval {
    // Zero would mean that the timer is disarmed, so less than a microsecond is rounded up.
    let remaining = timer.remaining();
    let remaining = if remaining.is_zero() { remaining } else { remaining.max(Duration::from_micros(1)) };
    Itimerval { period: timer.period().into(), value: remaining.into() }
}

/// Sets an interval timer, and returns its previous setting.
fn set_interval(thread: &Thread, which: i32, value: Duration, period: Duration) -> Result<Itimerval> {
    let timer = thread.process.interval_timer(which)?;
    let before = interval_of(&timer.countdown);
    let first = first_expiration(thread, &timer.clock, 0, value);
    // Disarming an interval timer also clears its period.
    timer.countdown.set(first, if value.is_zero() { Duration::ZERO } else { period });
    Ok(before)
}

pub(super) fn setitimer(thread: &Thread, which: i32, new: Ptr<Itimerval>, old: Ptr<Itimerval>) -> Result<()> {
    // Linux treats a null pointer as a setting of zero, which disarms the timer: see setitimer(2).
    let Itimerval { period, value } = thread.read_optional(new)?.unwrap_or_default();
    let before = set_interval(thread, which, value.duration()?, period.duration()?)?;
    thread.write_optional(old, before)
}

pub(super) fn getitimer(thread: &Thread, which: i32, into: Ptr<Itimerval>) -> Result<()> {
    thread.write(into, interval_of(&thread.process.interval_timer(which)?.countdown))
}

/// alarm(2). Returns the time that was left of the previous alarm, rounded to the nearest second. That is at least 1 if
/// an alarm was pending, because 0 means that there was none.
pub(super) fn alarm(thread: &Thread, seconds: u32) -> Result<u32> {
    let left = set_interval(thread, libc::ITIMER_REAL, Duration::from_secs(seconds.into()), Duration::ZERO)?.value;
    let rounds_up = left.micros >= 500_000 || (left.seconds == 0 && left.micros > 0);
    Ok(left.seconds as u32 + u32::from(rounds_up))
}

pub(super) fn timer_create(thread: &Thread, clock: i32, event: Ptr<SigEvent>, id_at: Ptr<i32>) -> Result<()> {
    let event = thread.read_optional(event)?;
    let clock = thread.clock(clock)?;
    let is_valid = |event: SigEvent| match event.notify {
        libc::SIGEV_NONE => true,
        // Threads for notification are a feature of the C library. The kernel treats `SIGEV_THREAD` as a signal.
        libc::SIGEV_SIGNAL | libc::SIGEV_THREAD => SIGNALS.contains(&event.signal),
        libc::SIGEV_THREAD_ID => SIGNALS.contains(&event.signal) && thread.process.thread(event.thread).is_ok(),
        _ => false,
    };
    require(event.is_none_or(is_valid), EINVAL)?;

    let id = thread.process.create_timer(clock, event)?;
    if let Err(error) = thread.write(id_at, id) {
        // The caller cannot learn the id, so it could never delete the timer.
        _ = thread.process.timers.delete(id);
        return Err(error);
    }
    Ok(())
}

pub(super) fn timer_settime(
    thread: &Thread,
    id: i32,
    flags: i32,
    new: Ptr<Itimerspec>,
    old: Ptr<Itimerspec>,
) -> Result<()> {
    let Itimerspec { period, value } = thread.read_optional(new)?.ok_or(EINVAL)?;
    let timer = thread.process.timers.posix(id)?;
    let period = period.duration()?;
    let value = value.duration()?;

    let before = setting_of(&timer.countdown);
    thread.process.discard_signal_of_timer(id);
    timer.overrun.set(0);
    let first = first_expiration(thread, &timer.clock, flags, value);
    // Disarming a POSIX timer also clears its period, whereas a timerfd keeps it.
    timer.countdown.set(first, if value.is_zero() { Duration::ZERO } else { period });
    thread.write_optional(old, before)
}

pub(super) fn timer_gettime(thread: &Thread, id: i32, into: Ptr<Itimerspec>) -> Result<()> {
    thread.write(into, setting_of(&thread.process.timers.posix(id)?.countdown))
}

pub(super) fn timer_delete(thread: &Thread, id: i32) -> Result<()> {
    thread.process.timers.delete(id)?;
    thread.process.discard_signal_of_timer(id);
    Ok(())
}

pub(super) fn timerfd_create(thread: &Thread, clock: i32, flags: i32) -> Result<Fd> {
    require(flags & !DESCRIPTOR_FLAGS == 0, EINVAL)?;
    require([CLOCK_REALTIME, CLOCK_MONOTONIC, CLOCK_BOOTTIME].contains(&clock), EINVAL)?;
    thread.process.install(Object::stream(TimerFd::new(thread.clock(clock)?)), flags | libc::O_RDWR)
}

pub(super) fn timerfd_settime(
    thread: &Thread,
    fd: Fd,
    flags: i32,
    new: Ptr<Itimerspec>,
    old: Ptr<Itimerspec>,
) -> Result<()> {
    const ALL_FLAGS: i32 = TFD_TIMER_ABSTIME | TFD_TIMER_CANCEL_ON_SET;
    let Itimerspec { period, value } = thread.read(new)?;
    require(flags & !ALL_FLAGS == 0, EINVAL)?;
    let period = period.duration()?;
    let value = value.duration()?;
    let file = thread.open_file(fd)?;
    let timerfd: &TimerFd = file.downcast().ok_or(EINVAL)?;

    let before = setting_of(&timerfd.timer);
    timerfd.set(first_expiration(thread, &timerfd.clock, flags, value), period);
    // `TFD_TIMER_CANCEL_ON_SET` applies only to an absolute time on the wall clock.
    if flags == ALL_FLAGS && matches!(timerfd.clock, Clock::Realtime) {
        timerfd.cancel_on_step();
    }
    thread.write_optional(old, before)
}

pub(super) fn timerfd_gettime(thread: &Thread, fd: Fd, into: Ptr<Itimerspec>) -> Result<()> {
    thread.write(into, setting_of(&thread.open_file(fd)?.downcast::<TimerFd>().ok_or(EINVAL)?.timer))
}
