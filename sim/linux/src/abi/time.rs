//! `struct timespec` and `struct timeval`. Each is two words: the seconds, and a fraction of a second.

use std::time::Duration;

use platform::loader::Memory;

use super::errno::EINVAL;
use super::{Result, require};

/// The size of either structure in bytes. `struct itimerspec` and `struct itimerval` consist of two of them.
pub(crate) const TIME_SIZE: usize = 16;

/// A `struct timespec`.
pub(crate) fn timespec(span: Duration) -> [u64; 2] {
    [span.as_secs(), span.subsec_nanos().into()]
}

/// A `struct timeval`.
pub(crate) fn timeval(span: Duration) -> [u64; 2] {
    [span.as_secs(), span.subsec_micros().into()]
}

/// Reads a `struct timespec`.
pub(crate) fn read_timespec(memory: Memory, address: usize) -> Result<Duration> {
    let [seconds, nanos]: [i64; 2] = memory.read(address)?;
    require(seconds >= 0 && (0..1_000_000_000).contains(&nanos), EINVAL)?;
    Ok(Duration::new(seconds as u64, nanos as u32))
}

/// Reads a `struct timeval`. Its microseconds may exceed a second.
pub(crate) fn read_timeval(memory: Memory, address: usize) -> Result<Duration> {
    let [seconds, micros]: [i64; 2] = memory.read(address)?;
    require(seconds >= 0 && micros >= 0, EINVAL)?;
    Ok(Duration::from_secs(seconds as u64).saturating_add(Duration::from_micros(micros as u64)))
}
