//! The node's clocks as a program reads them.

use std::cell::Cell;
use std::time::Duration;

use libc::{
    CLOCK_BOOTTIME, CLOCK_MONOTONIC, CLOCK_MONOTONIC_COARSE, CLOCK_MONOTONIC_RAW, CLOCK_PROCESS_CPUTIME_ID,
    CLOCK_REALTIME, CLOCK_REALTIME_COARSE, CLOCK_TAI, CLOCK_THREAD_CPUTIME_ID,
};
use seedbed_core::api::time::{self, Instant, SystemTime};
use seedbed_core::kernel::{CALL_NS, CALL_STEPS};

use super::Thread;
use crate::abi::Result;
use crate::abi::errno::EINVAL;

/// What the monotonic clock shows when a run begins, in nanoseconds. Programs subtract from it.
const UPTIME: u64 = 86_400_000_000_000;

/// What the monotonic clock shows, in nanoseconds.
#[inline]
fn monotonic() -> u64 {
    UPTIME + time::now().as_nanos()
}

/// The time that steps take on a processor that no fault slows down.
pub(crate) fn cpu_time(steps: u64) -> Duration {
    Duration::from_nanos(steps * CALL_NS / u64::from(CALL_STEPS))
}

/// What a process has read of the clocks, and the processor time that it has used.
///
/// Virtual time stands still in a poll, but two readings of a clock must differ, as on a real machine. So each reading
/// adds a nanosecond, and the readings may be a little ahead of the node's clocks.
#[derive(Default)]
pub(crate) struct Clocks {
    /// The last reading of the monotonic clock, in nanoseconds.
    last_reading: Cell<u64>,
    /// The steps of all its threads.
    pub steps: Cell<u64>,
}

impl Clocks {
    /// The next reading of the monotonic clock is a nanosecond after this.
    #[inline]
    pub(crate) fn last_reading(&self) -> u64 {
        self.last_reading.get().max(monotonic() - 1)
    }

    #[inline]
    pub(crate) fn set_last_reading(&self, nanos: u64) {
        self.last_reading.set(nanos);
    }

    /// How far the readings of clocks are ahead of the clocks.
    fn lead(&self) -> Duration {
        Duration::from_nanos(self.last_reading.get().saturating_sub(monotonic()))
    }

    /// The end of a span. It begins no earlier than the last reading of a clock, so that no wait seems too short.
    pub(crate) fn after(&self, span: Duration) -> Instant {
        time::now() + self.lead() + span
    }
}

impl Thread {
    /// What a clock shows.
    pub(crate) fn clock(&self, clock: i32) -> Result<Duration> {
        let steps = match clock {
            CLOCK_MONOTONIC | CLOCK_MONOTONIC_RAW | CLOCK_MONOTONIC_COARSE | CLOCK_BOOTTIME => {
                return Ok(Duration::from_nanos(monotonic()));
            }
            CLOCK_REALTIME | CLOCK_REALTIME_COARSE | CLOCK_TAI => {
                return Ok(Duration::from_nanos(SystemTime::now().as_nanos().max(0) as u64));
            }
            CLOCK_PROCESS_CPUTIME_ID => self.process.clocks.steps.get(),
            CLOCK_THREAD_CPUTIME_ID => self.cpu.steps.get(),
            _ => return Err(EINVAL),
        };
        Ok(cpu_time(steps))
    }

    /// As [`Thread::clock`], but later than the last reading.
    pub(crate) fn read_clock(&self, clock: i32) -> Result<Duration> {
        let clocks = &self.process.clocks;
        clocks.set_last_reading(clocks.last_reading() + 1);
        // The lead shrinks as virtual time passes, which would turn CPU time back.
        let is_cpu_time = matches!(clock, CLOCK_PROCESS_CPUTIME_ID | CLOCK_THREAD_CPUTIME_ID);
        Ok(self.clock(clock)? + if is_cpu_time { Duration::ZERO } else { clocks.lead() })
    }

    /// The processor's time-stamp counter, which runs at 1 GHz.
    pub(crate) fn time_stamp_counter(&self) -> u64 {
        if self.is_in_linker() { 0 } else { self.read_clock(CLOCK_MONOTONIC).map_or(0, time::nanos) }
    }

    /// The instant at which a clock will show a reading. A later step of the wall clock does not move it.
    pub(crate) fn instant_of(&self, clock: i32, reading: Duration) -> Result<Instant> {
        Ok(time::now() + reading.saturating_sub(self.clock(clock)?))
    }
}
