//! The monotonic clock of a real node.

/// A lease must not outlive a suspended machine, so the clock has to keep running then. Std's `Instant` does not.
#[cfg(target_os = "linux")]
const CLOCK: libc::clockid_t = libc::CLOCK_BOOTTIME;
#[cfg(not(target_os = "linux"))]
const CLOCK: libc::clockid_t = libc::CLOCK_MONOTONIC;

/// Returns the nanoseconds since the machine was powered on, including any time for which it was suspended.
pub fn since_power_on_ns() -> u64 {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `now` is a valid place for the result.
    let status = unsafe { libc::clock_gettime(CLOCK, &mut now) };
    assert_eq!(status, 0, "every supported host has this clock");
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}
