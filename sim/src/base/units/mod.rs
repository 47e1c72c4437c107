//! Durations as text: `"200us"`, `"1m 30s"`, `"-50ms"`.

mod data;

use std::fmt;
use std::time::Duration;

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Diagnostic;

pub(super) use data::{BITS, SIZES};
pub use data::{Capacity, Iops, Rate, Size};

/// A duration in virtual time. A scenario writes it as a string with a unit, such as `"50ms"`.
///
/// As a parameter of a system it may have bounds: `#[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(u64);

impl Time {
    /// No time.
    pub const ZERO: Time = Time(0);

    /// Saturates at 584 years.
    pub fn new(duration: Duration) -> Time {
        Time(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
    }

    /// From nanoseconds.
    pub const fn from_nanos(nanos: u64) -> Time {
        Time(nanos)
    }

    /// From microseconds. Saturates at 584 years.
    pub const fn from_micros(micros: u64) -> Time {
        Time(micros.saturating_mul(1_000))
    }

    /// From milliseconds. Saturates at 584 years.
    pub const fn from_millis(millis: u64) -> Time {
        Time(millis.saturating_mul(1_000_000))
    }

    /// From seconds. Saturates at 584 years.
    pub const fn from_secs(secs: u64) -> Time {
        Time(secs.saturating_mul(1_000_000_000))
    }

    /// In nanoseconds.
    pub const fn nanos(self) -> u64 {
        self.0
    }

    /// As a [`Duration`].
    pub fn duration(self) -> Duration {
        Duration::from_nanos(self.0)
    }
}

impl fmt::Display for Time {
    /// Uses the largest exact unit, so that the text parses back. With `#`, a time with a fraction of a microsecond is
    /// shown in seconds: `1.891249949s`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if f.alternate() && !self.0.is_multiple_of(1_000) {
            return write!(f, "{}.{:09}s", self.0 / 1_000_000_000, self.0 % 1_000_000_000);
        }
        for (unit, size) in [("s", 1_000_000_000), ("ms", 1_000_000), ("us", 1_000)] {
            if self.0 != 0 && self.0.is_multiple_of(size) {
                return write!(f, "{}{unit}", self.0 / size);
            }
        }
        write!(f, "{}ns", self.0)
    }
}

/// A timestamp: virtual nanoseconds since the run began, in the format of all reports, traces and diagrams:
/// `6.725263284s`. The nine fixed digits let a reader search a trace for a time from a report. [`Time`] parses this
/// format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp(pub u64);

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{}.{:09}s", self.0 / 1_000_000_000, self.0 % 1_000_000_000))
    }
}

const EXAMPLES: &str = "\"200us\", \"50ms\", \"5s\" or \"1m 30s\"";

/// The units that durations are written in.
pub(super) const UNITS: [(&str, u64); 6] = [
    ("ns", 1),
    ("us", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60 * 1_000_000_000),
    ("h", 3600 * 1_000_000_000),
];

/// Not humantime's parser: that takes `M` for a month.
fn parse(text: &str) -> Result<Time, String> {
    let wrong = |why: &str| format!("{text:?}: {why}");
    let mut nanos = 0_u64;
    let mut rest = text.trim();
    if rest.is_empty() {
        return Err(wrong("nothing"));
    }
    while !rest.is_empty() {
        let digits = rest.len() - rest.trim_start_matches(|c: char| c.is_ascii_digit()).len();
        let (number, after) = rest.split_at(digits);
        if number.is_empty() {
            return Err(wrong("each unit needs a number before it"));
        }
        let decimals = after
            .strip_prefix('.')
            .map_or("", |after| &after[..after.len() - after.trim_start_matches(|c: char| c.is_ascii_digit()).len()]);
        let after = if decimals.is_empty() { after } else { &after[1 + decimals.len()..] }.trim_start();
        let letters = after.find(|c: char| c.is_ascii_digit() || c.is_whitespace()).unwrap_or(after.len());
        let (unit, after) = after.split_at(letters);
        let Some((_, size)) = UNITS.iter().find(|(name, _)| *name == unit) else {
            let names = UNITS.map(|(name, _)| name).join(", ");
            return Err(wrong(&match unit {
                "" => format!("`{number}` has no unit: {names}"),
                _ => format!("`{unit}` is not one of the units {names}"),
            }));
        };
        let fraction = fraction(decimals, *size).ok_or_else(|| wrong("the resolution is one nanosecond"))?;
        let part = number.parse::<u64>().ok().and_then(|number| number.checked_mul(*size)?.checked_add(fraction));
        nanos = part.and_then(|part| nanos.checked_add(part)).ok_or_else(|| wrong("more than 584 years"))?;
        rest = after.trim_start();
    }
    Ok(Time(nanos))
}

/// The nanoseconds in `0.DECIMALS` of a unit, if they are a whole number.
fn fraction(decimals: &str, size: u64) -> Option<u64> {
    let decimals = decimals.trim_end_matches('0');
    if decimals.is_empty() {
        return Some(0);
    }
    let parts = 10_u128.checked_pow(u32::try_from(decimals.len()).ok()?)?;
    let nanos = decimals.parse::<u128>().ok()?.checked_mul(u128::from(size))?;
    nanos.is_multiple_of(parts).then(|| u64::try_from(nanos / parts).ok()).flatten()
}

impl std::str::FromStr for Time {
    type Err = String;

    /// As in a scenario: `"200us"`, `"1m 30s"`.
    fn from_str(text: &str) -> Result<Time, String> {
        parse(text).map_err(|found| format!("expected a duration such as {EXAMPLES}, found {found}"))
    }
}

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl serde::de::Visitor<'_> for Visitor {
            type Value = Time;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "a duration such as {EXAMPLES}")
            }
            fn visit_str<E: Error>(self, text: &str) -> Result<Time, E> {
                parse(text).map_err(|found| not_a_duration(&found))
            }
        }
        deserializer.deserialize_str(Visitor)
    }
}

fn not_a_duration<E: Error>(found: &str) -> E {
    let units = UNITS.map(|(name, _)| name).join(", ");
    Diagnostic::error("not a duration")
        .label(found)
        .help(format!("a duration is a number and a unit ({units}), such as {EXAMPLES}"))
        .into_serde()
}

/// A signed duration, for clock offsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Offset(i64);

impl Offset {
    /// In nanoseconds; positive is ahead of true time.
    pub fn nanos(self) -> i64 {
        self.0
    }

    /// From nanoseconds.
    pub fn from_nanos(nanos: i64) -> Offset {
        Offset(nanos)
    }

    /// Whether the offset is zero.
    pub fn is_zero(&self) -> bool {
        self.0 == 0
    }
}

impl fmt::Display for Offset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.0 < 0 { "-" } else { "+" };
        write!(f, "{sign}{}", Time(self.0.unsigned_abs()))
    }
}

impl Serialize for Offset {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Offset {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let (sign, rest) = match text.strip_prefix('-') {
            Some(rest) => (-1, rest),
            None => (1, text.strip_prefix('+').unwrap_or(&text)),
        };
        let time = parse(rest.trim()).map_err(|found| not_a_duration(&found))?;
        let nanos = i64::try_from(time.0).map_err(|_| D::Error::custom(format!("{text:?} is more than 292 years")))?;
        Ok(Offset(sign * nanos))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn prints_the_largest_exact_unit() {
        for (nanos, text) in
            [(0, "0ns"), (1, "1ns"), (1_500, "1500ns"), (2_000, "2us"), (1_500_000, "1500us"), (3_000_000_000, "3s")]
        {
            assert_eq!(Time(nanos).to_string(), text);
        }
        assert_eq!(format!("{:#} {:#}", Time(1_891_249_949), Time(1_500_000)), "1.891249949s 1500us");
        assert_eq!(Offset(-50_000_000).to_string(), "-50ms");
    }

    #[test]
    fn a_duration_is_numbers_with_units() {
        for (text, nanos) in [
            ("1m 30s", 90_000_000_000),
            ("1.5s", 1_500_000_000),
            ("0.50ms 1.0ns", 500_001),
            ("1m30s", 90_000_000_000),
            (" 5 us ", 5_000),
            ("0s", 0),
        ] {
            assert_eq!(text.parse(), Ok(Time(nanos)), "{text}");
        }
        for (text, why) in [
            ("", "nothing"),
            ("5", "`5` has no unit: ns, us, ms, s, m, h"),
            ("s", "each unit needs a number before it"),
            ("-5s", "each unit needs a number before it"),
            (".5s", "each unit needs a number before it"),
            ("1.s", "`.s` is not one of the units"),
            ("1.5ns", "the resolution is one nanosecond"),
            ("0.0000000001s", "the resolution is one nanosecond"),
            ("18446744073.709551616s", "more than 584 years"),
            ("1M", "`M` is not one of the units"),
            ("1sec", "`sec` is not one of the units"),
            ("1y", "`y` is not one of the units"),
            ("99999999999999999999s", "more than 584 years"),
            ("18446744074s", "more than 584 years"),
            ("18446744073s 999999999ns", "more than 584 years"),
        ] {
            let error = text.parse::<Time>().unwrap_err();
            assert!(error.starts_with("expected a duration such as") && error.contains(why), "{text}: {error}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn reads_back_what_it_prints(nanos in any::<u64>()) {
            prop_assert_eq!(parse(&Stamp(nanos).to_string()), Ok(Time(nanos)));
            prop_assert_eq!(parse(&Time(nanos).to_string()), Ok(Time(nanos)));
        }
    }
}
