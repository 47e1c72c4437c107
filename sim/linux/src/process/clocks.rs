//! The node's clocks as a program reads them.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use libc::{
    CLOCK_BOOTTIME, CLOCK_MONOTONIC, CLOCK_MONOTONIC_COARSE, CLOCK_MONOTONIC_RAW, CLOCK_PROCESS_CPUTIME_ID,
    CLOCK_REALTIME, CLOCK_REALTIME_COARSE, CLOCK_TAI, CLOCK_THREAD_CPUTIME_ID,
};
use seedbed_core::api::time::nanos;

use super::Thread;
use crate::abi::Result;
use crate::abi::errno::EINVAL;
use crate::time::{Clock, Deadline, Steps, cpu_time, monotonic};

/// What a process has read of the clocks, and the processor time that it has used.
///
/// Virtual time stands still in a poll, but two readings of a clock must differ, as on real hardware. So each reading
/// adds a nanosecond, and the readings may be a little ahead of the node's clocks.
#[derive(Default)]
pub(crate) struct Clocks {
    /// The last reading of the monotonic clock, in nanoseconds. Relatives share it, since they compare their readings.
    last_reading: Rc<Cell<u64>>,
    /// The steps of all its threads.
    pub steps: Steps,
}

impl Clocks {
    pub(super) fn fork(&self) -> Clocks {
        Clocks { last_reading: self.last_reading.clone(), steps: Steps::default() }
    }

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
    #[inline]
    pub(crate) fn after(&self, span: Duration) -> Deadline {
        Deadline { clock: Clock::Monotonic, at: Duration::from_nanos(self.last_reading.get().max(monotonic())) + span }
    }

    /// The deadline of a call that takes a time and the flag `TIMER_ABSTIME`. A step of the wall clock does not move
    /// the end of a span.
    pub(crate) fn deadline(&self, clock: &Clock, flags: i32, time: Duration) -> Deadline {
        match clock {
            _ if flags & libc::TIMER_ABSTIME != 0 => Deadline { clock: clock.clone(), at: time },
            Clock::Cpu(_) => Deadline { clock: clock.clone(), at: clock.now() + time },
            Clock::Monotonic | Clock::Realtime => self.after(time),
        }
    }

    pub(crate) fn cpu_time(&self) -> Duration {
        cpu_time(self.steps.get())
    }
}

impl Thread {
    /// The clock with a number of clock_gettime(2).
    #[inline]
    pub(crate) fn clock(&self, id: i32) -> Result<Clock> {
        Ok(match id {
            CLOCK_MONOTONIC | CLOCK_MONOTONIC_RAW | CLOCK_MONOTONIC_COARSE | CLOCK_BOOTTIME => Clock::Monotonic,
            CLOCK_REALTIME | CLOCK_REALTIME_COARSE | CLOCK_TAI => Clock::Realtime,
            CLOCK_PROCESS_CPUTIME_ID => Clock::Cpu(self.process.clocks.steps.clone()),
            CLOCK_THREAD_CPUTIME_ID => Clock::Cpu(self.cpu.steps.clone()),
            ..0 => Clock::Cpu(self.steps_of(id)?),
            _ => return Err(EINVAL),
        })
    }

    /// The numbers of clock_getcpuclockid(3) and pthread_getcpuclockid(3): see Linux's `posix-timers_types.h`.
    fn steps_of(&self, id: i32) -> Result<Steps> {
        const DESCRIPTOR: i32 = 3;
        const OF_THREAD: i32 = 4;
        match (!(id >> 3), id & OF_THREAD != 0) {
            _ if id & DESCRIPTOR == DESCRIPTOR => Err(EINVAL),
            (0, true) => Ok(self.cpu.steps.clone()),
            (thread, true) => self.process.thread(thread).map(|thread| thread.cpu.steps.clone()).map_err(|_| EINVAL),
            (0, false) => Ok(self.process.clocks.steps.clone()),
            (id, false) => self.process.table().get(id).map(|process| process.clocks.steps.clone()).map_err(|_| EINVAL),
        }
    }

    /// What a clock shows. That is later than the last reading, unless the thread is being probed for polling.
    pub(crate) fn read_clock(&self, clock: &Clock) -> Duration {
        // The lead shrinks as virtual time passes, which would turn CPU time back.
        if let Clock::Cpu(_) = clock {
            return clock.now();
        }
        let clocks = &self.process.clocks;
        clocks.set_last_reading(clocks.last_reading() + u64::from(!self.cpu.is_probed.get()));
        clock.now() + clocks.lead()
    }

    /// The processor's time-stamp counter, which runs at 1 GHz. Unlike the clocks it also advances during a probe,
    /// since no two readings are equal on a real processor, and programs divide by their difference.
    pub(crate) fn time_stamp_counter(&self) -> u64 {
        if self.is_in_linker() {
            return 0;
        }
        let clocks = &self.process.clocks;
        clocks.set_last_reading(clocks.last_reading() + 1);
        nanos(Clock::Monotonic.now() + clocks.lead())
    }
}
