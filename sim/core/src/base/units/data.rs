//! Units of data as text: `"64KiB"`, `"10Mbit/s"`, `"unlimited"`.

use std::fmt;
use std::str::FromStr;

use bytesize::ByteSize;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::Diagnostic;

/// An amount of data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Size(u64);

impl Size {
    /// Creates a size from a number of bytes.
    pub const fn from_bytes(bytes: u64) -> Size {
        Size(bytes)
    }

    /// Returns the size in bytes.
    pub fn bytes(self) -> u64 {
        self.0
    }
}

/// A bandwidth.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Rate(u64);

impl Rate {
    /// No limit.
    pub const UNLIMITED: Rate = Rate(u64::MAX);

    /// Creates a bandwidth from a number of bytes per second.
    pub const fn from_bytes_per_second(bytes: u64) -> Rate {
        Rate(bytes)
    }

    /// The nanoseconds needed to transfer `bytes`.
    pub(crate) fn time_for(self, bytes: u64) -> u64 {
        let nanos = u128::from(bytes) * 1_000_000_000 / u128::from(self.0.max(1));
        u64::try_from(nanos).unwrap_or(u64::MAX)
    }

    /// The bytes transferred in `nanos` nanoseconds.
    pub(crate) fn bytes_in(self, nanos: u64) -> u64 {
        u64::try_from(u128::from(nanos) * u128::from(self.0) / 1_000_000_000).unwrap_or(u64::MAX)
    }
}

/// A storage capacity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Capacity(u64);

impl Capacity {
    /// No limit.
    pub const UNLIMITED: Capacity = Capacity(u64::MAX);

    /// Creates a capacity from a number of bytes.
    pub const fn from_bytes(bytes: u64) -> Capacity {
        Capacity(bytes)
    }

    /// Returns the capacity in bytes.
    pub fn bytes(self) -> u64 {
        self.0
    }
}

/// I/O operations per second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Iops(u64);

impl Iops {
    /// No limit.
    pub const UNLIMITED: Iops = Iops(u64::MAX);

    /// Creates a limit from a number of operations per second. The minimum is one.
    pub fn per_second(operations: u64) -> Iops {
        Iops(operations.max(1))
    }

    /// The nanoseconds between two operations.
    pub(crate) fn interval(self) -> u64 {
        1_000_000_000 / self.0
    }
}

/// Units of data, largest first. Sizes are printed in the first exact unit.
pub(crate) const SIZES: [(&str, u64); 7] = [
    ("GiB", 1 << 30),
    ("GB", 1_000_000_000),
    ("MiB", 1 << 20),
    ("MB", 1_000_000),
    ("KiB", 1 << 10),
    ("kB", 1_000),
    ("B", 1),
];

const EXPECTED_SIZE: &str =
    "an amount of data is a number and a unit (B, kB, KiB, MB, MiB, GB, GiB), such as \"64KiB\"";
const EXPECTED_RATE: &str = "a bandwidth is a number and a unit (kbit/s, Mbit/s, Gbit/s, B/s, kB/s, KiB/s, MB/s, MiB/s), \
                             such as \"10Mbit/s\", or \"unlimited\"";

const EXPECTED_CAPACITY: &str = "a capacity is a number and a unit (B, kB, KiB, MB, MiB, GB, GiB), such as \"64KiB\", or \"unlimited\"; \
                                 for a full disk, use the fault `disk_full`";
const EXPECTED_IOPS: &str = "IOPS are a whole number, such as 200, or \"unlimited\"; \
                             to stop all I/O, use the fault `disk_stall`";

fn parse_capacity(text: &str) -> Option<u64> {
    if text.trim() == "unlimited" {
        return Some(u64::MAX);
    }
    parse_size(text).filter(|bytes| *bytes > 0)
}

fn parse_size(text: &str) -> Option<u64> {
    // bytesize also takes a number without a unit, reads `Mb` as megabytes, and saturates.
    let text = Some(text.trim()).filter(|text| !text.ends_with(|c: char| c.is_ascii_digit() || c == 'b'))?;
    text.parse::<ByteSize>().ok().map(|size| size.as_u64()).filter(|bytes| *bytes < u64::MAX)
}

fn parse_rate(text: &str) -> Option<u64> {
    let text = text.trim();
    if text == "unlimited" {
        return Some(u64::MAX);
    }
    let bytes = match text.strip_suffix("bit/s") {
        Some(bits) => parse_size(&format!("{bits}B"))? / 8,
        None => parse_size(text.strip_suffix("/s")?)?,
    };
    (bytes > 0).then_some(bytes)
}

impl FromStr for Size {
    type Err = String;

    /// Parses a size as it is written in a scenario, such as `"64KiB"` or `"1.5GB"`.
    fn from_str(text: &str) -> Result<Size, String> {
        parse_size(text).map(Size).ok_or_else(|| EXPECTED_SIZE.to_owned())
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let exact = SIZES.iter().find(|(_, size)| self.0 != 0 && self.0.is_multiple_of(*size));
        let (unit, size) = exact.unwrap_or(&("B", 1));
        write!(f, "{}{unit}", self.0 / size)
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Rate::UNLIMITED { f.write_str("unlimited") } else { write!(f, "{}/s", Size(self.0)) }
    }
}

impl fmt::Display for Capacity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == Capacity::UNLIMITED { f.write_str("unlimited") } else { Size(self.0).fmt(f) }
    }
}

impl Serialize for Iops {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if *self == Iops::UNLIMITED { serializer.serialize_str("unlimited") } else { serializer.serialize_u64(self.0) }
    }
}

/// Implements serde's traits for types that a scenario writes as text with a unit.
macro_rules! as_text {
    ($($type:ident: $visitor:expr;)+) => {$(
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                deserializer.deserialize_any($visitor).map($type)
            }
        }
    )+};
}

as_text! {
    Size: Data { what: "not an amount of data", help: EXPECTED_SIZE, read: parse_size };
    Rate: Data { what: "not a bandwidth", help: EXPECTED_RATE, read: parse_rate };
    Capacity: Data { what: "not a capacity", help: EXPECTED_CAPACITY, read: parse_capacity };
}

impl<'de> Deserialize<'de> for Iops {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl serde::de::Visitor<'_> for Visitor {
            type Value = Iops;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a whole number or \"unlimited\"")
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Iops, E> {
                if text == "unlimited" { Ok(Iops::UNLIMITED) } else { Err(wrong_iops(&format_args!("{text:?}"))) }
            }
            fn visit_i64<E: Error>(self, number: i64) -> Result<Iops, E> {
                match u64::try_from(number) {
                    Ok(number) if number > 0 => Ok(Iops(number)),
                    _ => Err(wrong_iops(&number)),
                }
            }
            fn visit_f64<E: Error>(self, number: f64) -> Result<Iops, E> {
                Err(wrong_iops(&number))
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

fn wrong_iops<E: Error>(found: &dyn fmt::Display) -> E {
    Diagnostic::error("not a number of operations per second")
        .label(format!("found {found}"))
        .help(EXPECTED_IOPS)
        .into_serde()
}

/// Reads a text with a unit. Any other value, such as a number without a unit, gives an error that names the expected
/// form.
struct Data {
    what: &'static str,
    help: &'static str,
    read: fn(&str) -> Option<u64>,
}

impl Data {
    fn error<E: Error>(&self, found: &dyn fmt::Display) -> E {
        Diagnostic::error(self.what).label(format!("found {found}")).help(self.help).into_serde()
    }
}

impl serde::de::Visitor<'_> for Data {
    type Value = u64;
    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }
    fn visit_str<E: Error>(self, text: &str) -> Result<u64, E> {
        (self.read)(text).ok_or_else(|| self.error(&format_args!("{text:?}")))
    }
    fn visit_i64<E: Error>(self, number: i64) -> Result<u64, E> {
        Err(self.error(&format_args!("{number} without a unit")))
    }
    fn visit_f64<E: Error>(self, number: f64) -> Result<u64, E> {
        Err(self.error(&format_args!("{number} without a unit")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn amounts_of_data_have_units() {
        for (text, bytes) in [("512B", 512), ("64KiB", 65_536), ("1.5 MB", 1_500_000), ("2GiB", 2 << 30), ("0B", 0)] {
            assert_eq!(parse_size(text), Some(bytes), "{text}");
        }
        for text in ["", "12", "B", "-1B", "1mb", "99999999999GiB"] {
            assert_eq!(parse_size(text), None, "{text:?}");
        }
        for (text, rate) in [("10Mbit/s", 1_250_000), ("1MB/s", 1_000_000), ("unlimited", u64::MAX), ("8kbit/s", 1_000)]
        {
            assert_eq!(parse_rate(text), Some(rate), "{text}");
        }
        for text in ["10", "10Mbit", "10Mb/s", "0B/s", "fast"] {
            assert_eq!(parse_rate(text), None, "{text:?}");
        }
    }

    proptest! {
        #![proptest_config(seeds::cases(32, 1_000))]

        #[test]
        fn reads_back_data_as_it_prints_it(bytes in any::<u64>(), zeros in 0u32..50) {
            let bytes = bytes >> zeros << (zeros / 2);
            prop_assert_eq!(parse_size(&Size(bytes).to_string()), Some(bytes));
            prop_assume!(bytes > 0);
            prop_assert_eq!(parse_rate(&Rate(bytes).to_string()), Some(bytes));
        }
    }
}
