//! The calls that read clocks and CPU time, and the calls that sleep.

use std::time::Duration;

use crate::abi::errno::*;
use crate::abi::time::{Timespec, Timeval, ticks};
use crate::abi::{Ptr, Result, require, structures};
use crate::process::Thread;
use crate::process::clocks::STEP_IN_PROBE;
use crate::time::{Clock, cpu_time};

/// The default of `PR_SET_TIMERSLACK`, in nanoseconds.
pub(super) const TIMER_SLACK: usize = 50_000;

/// The longest time to which a series of short sleeps grows.
const MAX_SHORT_SLEEP: Duration = Duration::from_millis(1);

/// The peak resident set size that a parent sees for its children, in bytes. Their memory is gone by then.
const CHILD_PEAK_RSS: usize = 16 << 20;

structures! {
    /// `struct rusage`.
    #[derive(Default)]
    struct Usage {
        user: Timeval,
        system: Timeval,
        /// In KiB.
        max_resident: usize,
        counters: [u64; 13],
    }
}

impl Usage {
    /// All processor time is user time. `peak_resident` is in bytes.
    fn new(time: Duration, peak_resident: usize) -> Usage {
        Usage { user: time.into(), max_resident: peak_resident >> 10, ..Usage::default() }
    }

    pub(super) fn of_children(time: Duration) -> Usage {
        Usage::new(time, CHILD_PEAK_RSS)
    }
}

pub(super) fn clock_gettime(thread: &Thread, clock: i32, into: Ptr<Timespec>) -> Result<()> {
    thread.write(into, thread.read_clock(&thread.clock(clock)?, STEP_IN_PROBE).into())
}

pub(super) fn clock_getres(thread: &Thread, clock: i32, into: Ptr<Timespec>) -> Result<()> {
    thread.clock(clock)?;
    thread.write_optional(into, Duration::from_nanos(1).into())
}

/// Only the wall clock can be set, and only with privileges.
pub(super) fn clock_settime(thread: &Thread, clock: i32, time: Ptr<Timespec>) -> Result<()> {
    require(clock == libc::CLOCK_REALTIME, EINVAL)?;
    // An invalid time is reported before the lack of privileges.
    thread.read(time)?.duration()?;
    Err(EPERM)
}

pub(super) fn gettimeofday(thread: &Thread, into: Ptr<Timeval>, zone: Ptr<[i32; 2]>) -> Result<()> {
    let stored_time = thread.write_optional(into, thread.read_clock(&Clock::Realtime, 0).into());
    // The time zone is always UTC.
    let stored_zone = thread.write_optional(zone, [0; 2]);
    stored_time.and(stored_zone)
}

pub(super) fn time(thread: &Thread, into: Ptr<u64>) -> Result<u64> {
    let seconds = thread.read_clock(&Clock::Realtime, 0).as_secs();
    thread.write_optional(into, seconds)?;
    Ok(seconds)
}

/// clock_nanosleep(2). If a signal interrupts a relative sleep, the remaining time is stored at `left`.
pub(super) async fn nanosleep(
    thread: &Thread,
    clock: i32,
    flags: i32,
    time: Ptr<Timespec>,
    left: Ptr<Timespec>,
) -> Result<()> {
    // A thread's own CPU time does not advance while it sleeps.
    require(clock != libc::CLOCK_THREAD_CPUTIME_ID, EOPNOTSUPP)?;
    let clock = thread.clock(clock)?;
    let time = thread.read(time)?.duration()?;

    let deadline = thread.process.clocks.deadline(&clock, flags, extend_sleep(thread, time));
    if thread.wait::<()>(Some(deadline.clone()), &mut |_| None).await.is_ok() {
        return Ok(());
    }

    // A signal has interrupted the sleep, which is never restarted after a handler.
    if flags & libc::TIMER_ABSTIME == 0 {
        thread.write_optional(left, deadline.remaining().min(time).into())?;
    }
    Err(EINTR)
}

/// The time by which Linux may delay the timers of a thread: see `PR_SET_TIMERSLACK` in prctl(2).
pub(super) fn timer_slack(thread: &Thread) -> Duration {
    let slack = thread.process.settings.borrow().get(&libc::PR_SET_TIMERSLACK).copied().unwrap_or(TIMER_SLACK);
    Duration::from_nanos(slack as u64)
}

/// How long a sleep lasts. Linux may extend any sleep by the timer slack. That matters only for a sleep that is shorter
/// than the slack, so only such a sleep is extended here.
fn extend_sleep(thread: &Thread, time: Duration) -> Duration {
    let slack = timer_slack(thread);
    if time.is_zero() || time >= slack {
        return time;
    }
    if !thread.process.exe().file.contents.is_go() {
        return time + slack;
    }

    // While any goroutine is in a system call, the monitor thread of Go's runtime sleeps for 20 µs again and again.
    // That would be more than half of all switches between the nodes of a cluster, so each sleep of a series lasts
    // four times as long as the one before. The monitor itself backs off to 10 ms, and goroutines sleep on timers.
    let now = Clock::Monotonic.now();
    let previous = thread.cpu.short_sleep.take();
    let follows_at_once = now.saturating_sub(previous.end) < slack;
    let grown = if follows_at_once { 4 * (previous.end - previous.start) } else { Duration::ZERO };
    let extended = grown.min(MAX_SHORT_SLEEP).max(time + slack);
    thread.cpu.short_sleep.set(now..now + extended);
    extended
}

pub(super) fn getrusage(thread: &Thread, who: i32, into: Ptr<Usage>) -> Result<()> {
    let own = |time| Usage::new(time, thread.process.memory().peak_resident());
    let usage = match (who, thread.process.relations.steps_of_children.get()) {
        (libc::RUSAGE_SELF, _) => own(thread.process.clocks.cpu_time()),
        (libc::RUSAGE_THREAD, _) => own(cpu_time(thread.cpu.steps.get())),
        (libc::RUSAGE_CHILDREN, 0) => Usage::default(),
        (libc::RUSAGE_CHILDREN, steps) => Usage::of_children(cpu_time(steps)),
        _ => return Err(EINVAL),
    };
    thread.write(into, usage)
}

/// times(2). A `struct tms` has the user and the system time of the process, and then those of its reaped children.
pub(super) fn times(thread: &Thread, into: Ptr<[u64; 4]>) -> Result<u64> {
    let of_children = cpu_time(thread.process.relations.steps_of_children.get());
    thread.write_optional(into, [ticks(thread.process.clocks.cpu_time()), 0, ticks(of_children), 0])?;
    Ok(ticks(Clock::Monotonic.now()))
}
