//! The node's clocks as a program reads them, and its sleeps.

use std::time::Duration;

use libc::{CLOCK_BOOTTIME, CLOCK_MONOTONIC, CLOCK_MONOTONIC_COARSE, CLOCK_MONOTONIC_RAW};
use libc::{CLOCK_PROCESS_CPUTIME_ID, CLOCK_REALTIME, CLOCK_REALTIME_COARSE, CLOCK_TAI, CLOCK_THREAD_CPUTIME_ID};

use super::Process;
use super::threads::cpu_time;
use crate::api::time::{self, Instant, SystemTime};
use crate::linux::errno::*;
use crate::linux::{Result, Thread, require};

/// What the monotonic clock shows when a run begins, in nanoseconds. Programs subtract from it.
const UPTIME: u64 = 86_400_000_000_000;

/// A `struct timespec`.
pub(crate) fn timespec(span: Duration) -> [u64; 2] {
    [span.as_secs(), span.subsec_nanos().into()]
}

/// A `struct timeval`.
pub(crate) fn timeval(span: Duration) -> [u64; 2] {
    [span.as_secs(), span.subsec_micros().into()]
}

/// What the monotonic clock shows, in nanoseconds.
#[inline]
fn monotonic() -> u64 {
    UPTIME + time::now().as_nanos()
}

impl Process {
    /// The next reading of the monotonic clock is a nanosecond after this. Virtual time stands still in a poll, but two
    /// readings must differ, as on a real machine.
    #[inline]
    pub(super) fn last_reading(&self) -> u64 {
        self.last_reading.get().max(monotonic() - 1)
    }
}

impl Thread {
    /// Reads a `struct timespec`.
    pub(crate) fn duration(&self, address: usize) -> Result<Duration> {
        let [seconds, nanos]: [i64; 2] = self.memory.read(address)?;
        require(seconds >= 0 && (0..1_000_000_000).contains(&nanos), EINVAL)?;
        Ok(Duration::new(seconds as u64, nanos as u32))
    }

    pub(crate) fn duration_of_timeval(&self, address: usize) -> Result<Duration> {
        let [seconds, micros]: [i64; 2] = self.memory.read(address)?;
        require(seconds >= 0 && micros >= 0, EINVAL)?;
        Ok(Duration::from_secs(seconds as u64).saturating_add(Duration::from_micros(micros as u64)))
    }

    /// What a clock shows.
    pub(crate) fn clock(&self, clock: i32) -> Result<Duration> {
        let steps = match clock {
            CLOCK_MONOTONIC | CLOCK_MONOTONIC_RAW | CLOCK_MONOTONIC_COARSE | CLOCK_BOOTTIME => {
                return Ok(Duration::from_nanos(monotonic()));
            }
            CLOCK_REALTIME | CLOCK_REALTIME_COARSE | CLOCK_TAI => {
                return Ok(Duration::from_nanos(SystemTime::now().as_nanos().max(0) as u64));
            }
            CLOCK_PROCESS_CPUTIME_ID => self.process.steps.get(),
            CLOCK_THREAD_CPUTIME_ID => self.steps.get(),
            _ => return Err(EINVAL),
        };
        Ok(cpu_time(steps))
    }

    /// As [`Thread::clock`], but later than the last reading.
    fn read_clock(&self, clock: i32) -> Result<Duration> {
        self.process.last_reading.set(self.process.last_reading() + 1);
        // The lead shrinks as virtual time passes, which would turn CPU time back.
        let is_cpu_time = matches!(clock, CLOCK_PROCESS_CPUTIME_ID | CLOCK_THREAD_CPUTIME_ID);
        Ok(self.clock(clock)? + if is_cpu_time { Duration::ZERO } else { self.lead() })
    }

    /// How far the readings of clocks are ahead of the clocks.
    fn lead(&self) -> Duration {
        Duration::from_nanos(self.process.last_reading.get().saturating_sub(monotonic()))
    }

    /// The processor's time-stamp counter, which runs at 1 GHz.
    pub(super) fn counter(&self) -> u64 {
        if self.is_in_linker() { 0 } else { self.read_clock(CLOCK_MONOTONIC).map_or(0, time::nanos) }
    }

    /// The end of a span, or the time at which a clock will show it. A later step of the wall clock does not move it.
    pub(crate) fn deadline(&self, clock: i32, span: Duration, is_absolute: bool) -> Result<Instant> {
        let shown = self.clock(clock)?;
        Ok(if is_absolute { time::now() + span.saturating_sub(shown) } else { self.after(span) })
    }

    /// The end of a span. It begins no earlier than the last reading of a clock, so that no wait seems too short.
    pub(crate) fn after(&self, span: Duration) -> Instant {
        time::now() + self.lead() + span
    }

    pub(crate) fn clock_gettime(&self, clock: i32, address: usize) -> Result {
        Ok(self.memory.write(address, timespec(self.read_clock(clock)?)).map(|()| 0)?)
    }

    pub(crate) fn gettimeofday(&self, address: usize, zone: usize) -> Result {
        self.put(address, timeval(self.read_clock(CLOCK_REALTIME)?)).and(self.put(zone, [0i32; 2]))
    }

    pub(crate) fn time(&self, address: usize) -> Result {
        let seconds = self.read_clock(CLOCK_REALTIME)?.as_secs() as usize;
        self.put(address, seconds).map(|_| seconds)
    }

    pub(crate) async fn nanosleep(&self, clock: i32, flags: i32, span: usize, left: usize) -> Result {
        let is_absolute = flags & libc::TIMER_ABSTIME != 0;
        let deadline = self.deadline(clock, self.duration(span)?, is_absolute)?;
        if self.wait(Some(deadline), &mut |_| None).await.is_ok() {
            return Ok(0);
        }
        self.put(if is_absolute { 0 } else { left }, timespec(deadline.duration_since(time::now()))).and(Err(EINTR))
    }

    /// A timer can only be switched off.
    pub(crate) fn setitimer(&self, new: usize, old: usize) -> Result {
        if new != 0 && !self.duration_of_timeval(new.wrapping_add(16))?.is_zero() {
            return Err(self.refuse("timers that send signals are not simulated: switch off the watchdog or profiler"));
        }
        self.put(old, [0u64; 4])
    }

    /// Only the user time is counted.
    pub(crate) fn getrusage(&self, address: usize) -> Result {
        let mut usage = [0; size_of::<libc::rusage>() / 8];
        usage[..2].copy_from_slice(&timeval(self.clock(CLOCK_PROCESS_CPUTIME_ID)?));
        Ok(self.memory.write(address, usage).map(|()| 0)?)
    }
}
