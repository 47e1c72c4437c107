//! The clocks that a program can read: those of its node, the CPU-time clocks, and the time-stamp counter.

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

/// The nanoseconds that a reading adds while a probe tests whether the thread busy-waits: see `exec::polling`. The
/// lowest byte of a reading, and of a sum or a difference of readings, then stays the same. A second is a multiple of
/// it too.
pub(crate) const STEP_IN_PROBE: u64 = 1 << 8;

/// What a process has read of the clocks, and the processor time that it has used.
///
/// Virtual time stands still while a thread runs, but two readings of a clock must differ, as on real hardware. So each
/// reading adds a nanosecond, and the readings may be a little ahead of the node's clocks.
#[derive(Default)]
pub(crate) struct Clocks {
    /// The last reading of the monotonic clock, in nanoseconds. A child of fork(2) shares it with its parent, since
    /// they may compare their readings.
    last_reading: Rc<Cell<u64>>,
    /// The processor time of all its threads, in steps: see `exec::slices`.
    pub steps: Steps,
}

impl Clocks {
    pub(super) fn fork(&self) -> Clocks {
        Clocks { last_reading: self.last_reading.clone(), steps: Steps::default() }
    }

    /// One nanosecond less than the next reading of the monotonic clock. That is the last reading or, if virtual time
    /// has passed it, the current time minus one.
    #[inline]
    pub(crate) fn before_next_reading(&self) -> u64 {
        self.last_reading.get().max(monotonic() - 1)
    }

    #[inline]
    pub(crate) fn set_last_reading(&self, nanos: u64) {
        self.last_reading.set(nanos);
    }

    /// How far the added nanoseconds have put the readings ahead of virtual time.
    fn lead(&self) -> Duration {
        Duration::from_nanos(self.last_reading.get().saturating_sub(monotonic()))
    }

    /// The deadline at the end of a span. The span begins no earlier than the program's last reading of a clock, so
    /// that no wait seems too short to the program.
    #[inline]
    pub(crate) fn after(&self, span: Duration) -> Deadline {
        Deadline { clock: Clock::Monotonic, at: Duration::from_nanos(self.last_reading.get().max(monotonic())) + span }
    }

    /// The deadline of a call whose time is absolute with `TIMER_ABSTIME`, and otherwise relative. A relative wait uses
    /// the monotonic clock, so that a step of the wall clock does not affect it: see clock_settime(2).
    pub(crate) fn deadline(&self, clock: &Clock, flags: i32, time: Duration) -> Deadline {
        if flags & libc::TIMER_ABSTIME != 0 {
            return Deadline { clock: clock.clone(), at: time };
        }
        match clock {
            Clock::Cpu(_) => Deadline { clock: clock.clone(), at: clock.now() + time },
            Clock::Monotonic | Clock::Realtime => self.after(time),
        }
    }

    pub(crate) fn cpu_time(&self) -> Duration {
        cpu_time(self.steps.get())
    }
}

impl Thread {
    /// The clock for a `clockid_t`.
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

    /// Decodes a negative clock id from clock_getcpuclockid(3) or pthread_getcpuclockid(3), and returns the steps that
    /// this clock counts. The encoding is that of Linux's `posix-timers_types.h`.
    fn steps_of(&self, id: i32) -> Result<Steps> {
        /// In the lowest two bits, this marks the clock of a device that is open as a descriptor (`CLOCKFD`).
        const DESCRIPTOR: i32 = 3;
        const OF_THREAD: i32 = 4;
        if id & DESCRIPTOR == DESCRIPTOR {
            return Err(EINVAL);
        }

        // The other bits are the complement of the id of a thread or a process, where 0 stands for the caller.
        let owner = !(id >> 3);
        let is_of_thread = id & OF_THREAD != 0;
        let steps = match owner {
            0 if is_of_thread => self.cpu.steps.clone(),
            0 => self.process.clocks.steps.clone(),
            _ if is_of_thread => self.process.thread(owner).map_err(|_| EINVAL)?.cpu.steps.clone(),
            _ => self.process.table().get(owner).map_err(|_| EINVAL)?.clocks.steps.clone(),
        };
        Ok(steps)
    }

    /// Reads a clock. Each reading of the monotonic or the wall clock adds a nanosecond. During a probe it adds
    /// `step_in_probe`, which is zero for a call with a coarser unit: its readings can be equal on Linux too.
    pub(crate) fn read_clock(&self, clock: &Clock, step_in_probe: u64) -> Duration {
        // CPU time gets no lead. The lead shrinks as virtual time passes, which could make CPU time go backwards.
        if let Clock::Cpu(_) = clock {
            return clock.now();
        }
        let clocks = &self.process.clocks;
        let advance = if self.cpu.is_probed.get() { step_in_probe } else { 1 };
        clocks.set_last_reading(clocks.before_next_reading() + advance);
        clock.now() + clocks.lead()
    }

    /// The processor's time-stamp counter, which runs at 1 GHz. No two readings are equal, as on a real processor.
    pub(crate) fn time_stamp_counter(&self) -> u64 {
        // What the dynamic linker does depends on the host, so its readings must not advance the clock.
        if self.is_in_linker() {
            return 0;
        }
        let clocks = &self.process.clocks;
        clocks.set_last_reading(clocks.before_next_reading() + 1);
        nanos(Clock::Monotonic.now() + clocks.lead())
    }
}
