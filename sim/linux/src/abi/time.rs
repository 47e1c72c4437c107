//! `struct timespec` and `struct timeval`, and the settings of timers, which consist of two of them.

use std::time::Duration;

use super::errno::EINVAL;
use super::{Result, require, structures};

/// The unit of `clock_t`. There are 100 ticks in a second, as `AT_CLKTCK` tells programs.
pub(crate) const TICK: Duration = Duration::from_millis(10);

structures! {
    #[derive(Default)]
    struct Timespec {
        pub seconds: i64,
        pub nanos: i64,
    }

    #[derive(Default)]
    struct Timeval {
        pub seconds: i64,
        pub micros: i64,
    }

    /// The setting of a POSIX timer or a timerfd.
    struct Itimerspec {
        pub period: Timespec,
        /// The first expiration. Zero disarms the timer.
        pub value: Timespec,
    }

    /// The setting of an interval timer.
    #[derive(Default)]
    struct Itimerval {
        pub period: Timeval,
        pub value: Timeval,
    }
}

/// Linux keeps times as signed 64-bit nanoseconds, and clamps any later time to the largest such value, `KTIME_MAX`.
fn saturated(seconds: i64, nanos: i64) -> Duration {
    Duration::new(seconds as u64, nanos as u32).min(Duration::from_nanos(i64::MAX as u64))
}

impl Timespec {
    /// Fails with `EINVAL` if the time is negative, or if `nanos` is not a fraction of a second.
    pub(crate) fn duration(self) -> Result<Duration> {
        require(self.seconds >= 0 && (0..1_000_000_000).contains(&self.nanos), EINVAL)?;
        Ok(saturated(self.seconds, self.nanos))
    }
}

impl Timeval {
    /// Fails with `EINVAL` if the time is negative, or if `micros` is not a fraction of a second.
    pub(crate) fn duration(self) -> Result<Duration> {
        require(self.seconds >= 0 && (0..1_000_000).contains(&self.micros), EINVAL)?;
        Ok(saturated(self.seconds, self.micros * 1000))
    }

    /// Carries whole seconds from `micros` over to `seconds`. Unlike other calls, select(2) accepts such a timeout.
    pub(crate) fn carried(self) -> Timeval {
        Timeval { seconds: self.seconds.saturating_add(self.micros / 1_000_000), micros: self.micros % 1_000_000 }
    }
}

impl From<Duration> for Timespec {
    fn from(span: Duration) -> Timespec {
        Timespec { seconds: span.as_secs() as i64, nanos: span.subsec_nanos().into() }
    }
}

impl From<Duration> for Timeval {
    fn from(span: Duration) -> Timeval {
        Timeval { seconds: span.as_secs() as i64, micros: span.subsec_micros().into() }
    }
}

/// A time as a `clock_t`.
pub(crate) fn ticks(span: Duration) -> u64 {
    (span.as_nanos() / TICK.as_nanos()) as u64
}
