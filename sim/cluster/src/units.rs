//! Quantities with their units, for the arguments of faults and bounds.

use serde_json::Value;

/// A size in bytes, as in `Link::new().mtu(Bytes(1400))`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bytes(pub u64);

/// A bandwidth, as in `Disk::new().bandwidth(BytesPerSecond(1 << 20))`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BytesPerSecond(pub u64);

/// A number of sectors of a disk, as in `cluster.bit_rot(a, "*.log", Sectors(1))`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sectors(pub u64);

/// A number of operations per virtual second, as in `window.assert_throughput_at_least(PerSecond(100.0))`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PerSecond(pub f64);

/// A multiple of the value before a fault, as in `window.assert_p90_at_most(Times(2.0))`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Times(pub f64);

/// Writes a duration as a scenario file would.
pub(crate) fn time(duration: std::time::Duration) -> Value {
    format!("{}ns", duration.as_nanos()).into()
}

pub(crate) fn size(Bytes(bytes): Bytes) -> Value {
    format!("{bytes}B").into()
}

pub(crate) fn rate(BytesPerSecond(bytes): BytesPerSecond) -> Value {
    format!("{bytes}B/s").into()
}
