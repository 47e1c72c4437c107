//! Durations as text: `"200us"`, `"1m 30s"`, `"-50ms"`.

mod data;
mod date;

use std::fmt;
use std::time::Duration;

use humantime::DurationError;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Diagnostic;

pub(super) use data::SIZES;
pub use data::{Capacity, Iops, Rate, Size};
pub use date::Date;

/// A duration in virtual time. In a scenario it is written as a string with a unit, such as `"50ms"`.
///
/// A system parameter of this type can declare bounds with
/// `#[schemars(extend("minDuration" = "1ms", "maxDuration" = "1h"))]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(u64);

impl Time {
    /// A duration of zero.
    pub const ZERO: Time = Time(0);

    /// Converts a `Duration`, saturating at 584 years.
    pub fn new(duration: Duration) -> Time {
        Time(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX))
    }

    /// The nearest time with three significant digits, or with whole seconds.
    pub(crate) fn approximate(self) -> Time {
        let unit = 10_u64.pow(self.0.checked_ilog10().unwrap_or(0).saturating_sub(2).min(9));
        Time(self.0.saturating_add(unit / 2) / unit * unit)
    }

    /// Creates a duration from nanoseconds.
    pub const fn from_nanos(nanos: u64) -> Time {
        Time(nanos)
    }

    /// Creates a duration from microseconds, saturating at 584 years.
    pub const fn from_micros(micros: u64) -> Time {
        Time(micros.saturating_mul(1_000))
    }

    /// Creates a duration from milliseconds, saturating at 584 years.
    pub const fn from_millis(millis: u64) -> Time {
        Time(millis.saturating_mul(1_000_000))
    }

    /// Creates a duration from seconds, saturating at 584 years.
    pub const fn from_secs(secs: u64) -> Time {
        Time(secs.saturating_mul(1_000_000_000))
    }

    /// Returns the duration in nanoseconds.
    pub const fn nanos(self) -> u64 {
        self.0
    }

    /// Converts the value to a [`Duration`].
    pub fn duration(self) -> Duration {
        Duration::from_nanos(self.0)
    }

    /// Returns the duration rounded to three digits, for people to read.
    ///
    /// ```
    /// assert_eq!(seedbed::Time::from_nanos(2_177_682_923).rounded(), "2.18s");
    /// ```
    pub fn rounded(self) -> String {
        const UNITS: [(u64, &str); 4] = [(1_000_000_000, "s"), (1_000_000, "ms"), (1_000, "us"), (1, "ns")];
        let value = |per: u64| self.0 as f64 / per as f64;
        // A value that would round up to 1000 uses the next unit.
        let (per, unit) = UNITS.into_iter().find(|(per, _)| value(*per) >= 0.9995).unwrap_or(UNITS[3]);
        let decimals = match value(per) {
            _ if per == 1 => 0,
            value if value < 9.995 => 2,
            value if value < 99.95 => 1,
            _ => 0,
        };
        format!("{:.decimals$}{unit}", value(per))
    }
}

impl From<Duration> for Time {
    /// Saturates at the longest time, which is 584 years.
    fn from(duration: Duration) -> Time {
        Time::from_nanos(duration.as_nanos().try_into().unwrap_or(u64::MAX))
    }
}

impl fmt::Display for Time {
    /// Uses the largest exact unit, so that the text parses back. With `#`, a time with a fraction of a microsecond is
    /// shown in seconds: `1.891249949s`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if f.alternate() && !self.0.is_multiple_of(1_000) {
            return write!(f, "{}", Stamp(self.0));
        }
        for (unit, size) in [("s", 1_000_000_000), ("ms", 1_000_000), ("us", 1_000)] {
            if self.0 != 0 && self.0.is_multiple_of(size) {
                return write!(f, "{}{unit}", self.0 / size);
            }
        }
        write!(f, "{}ns", self.0)
    }
}

/// A timestamp in virtual nanoseconds since the run began. It is displayed in the format that all reports, traces and
/// diagrams use, such as `6.725263284s`. The format always has nine decimal places, so a time from a report can be
/// searched for in a trace. [`Time`] parses this format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamp(pub u64);

impl Stamp {
    /// The time with up to nine decimal places. It is not rounded, so that its digits can be searched for in a trace.
    #[doc(hidden)]
    pub fn truncated(self, places: usize) -> String {
        let fraction = format!("{:09}", self.0 % 1_000_000_000);
        format!("{}.{fraction:.places$}s", self.0 / 1_000_000_000)
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{}.{:09}s", self.0 / 1_000_000_000, self.0 % 1_000_000_000))
    }
}

const EXAMPLES: &str = "\"200us\", \"50ms\", \"5s\" or \"1m 30s\"";

/// The usual units of durations, which messages and the schema list.
pub(super) const UNITS: [&str; 6] = ["ns", "us", "ms", "s", "m", "h"];

fn parse(text: &str) -> Result<Time, String> {
    let why = match humantime::parse_duration(text) {
        // To humantime `1M` is a month, which nobody means here.
        _ if text.contains('M') => "`M` is not a unit".to_owned(),
        Ok(duration) => match u64::try_from(duration.as_nanos()) {
            Ok(nanos) => return Ok(Time(nanos)),
            Err(_) => "more than 584 years".to_owned(),
        },
        // Its own message lists all spellings of all units.
        Err(DurationError::UnknownUnit { unit, value, .. }) if unit.is_empty() => format!("`{value}` has no unit"),
        Err(DurationError::UnknownUnit { unit, .. }) => format!("`{unit}` is not a unit"),
        Err(DurationError::NumberOverflow) => "too long, or finer than a nanosecond".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(format!("{text:?}: {why}"))
}

impl std::str::FromStr for Time {
    type Err = String;

    /// Parses a duration as it is written in a scenario, such as `"200us"` or `"1m 30s"`.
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
    let units = UNITS.join(", ");
    Diagnostic::error("not a duration")
        .label(found)
        .help(format!("a duration is a number and a unit ({units}), such as {EXAMPLES}"))
        .into_serde()
}

/// A signed duration, for clock offsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Offset(i64);

impl Offset {
    /// Returns the offset in nanoseconds. A positive offset is ahead of true time.
    pub fn nanos(self) -> i64 {
        self.0
    }

    /// Creates an offset from nanoseconds.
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
            ("0.50ms 1ns", 500_001),
            ("1m30s", 90_000_000_000),
            (" 5 us ", 5_000),
            ("0s", 0),
        ] {
            assert_eq!(text.parse(), Ok(Time(nanos)), "{text}");
        }
        for (text, why) in [
            ("", "empty"),
            ("5", "`5` has no unit"),
            ("s", "expected number"),
            ("-5s", "expected number"),
            (".5s", "expected number"),
            ("1.s", "invalid character"),
            ("1.5ns", "finer than a nanosecond"),
            ("0.0000000001s", "finer than a nanosecond"),
            ("18446744073.709551616s", "more than 584 years"),
            ("1M", "`M` is not a unit"),
            ("1x", "`x` is not a unit"),
            ("99999999999999999999s", "too long"),
            ("18446744074s", "more than 584 years"),
            ("18446744073s 999999999ns", "more than 584 years"),
        ] {
            let error = text.parse::<Time>().unwrap_err();
            assert!(error.starts_with("expected a duration such as") && error.contains(why), "{text}: {error}");
        }
    }

    proptest! {
        #![proptest_config(seeds::cases(32, 1_000))]

        #[test]
        fn reads_back_what_it_prints(nanos in any::<u64>()) {
            prop_assert_eq!(parse(&Stamp(nanos).to_string()), Ok(Time(nanos)));
            prop_assert_eq!(parse(&Time(nanos).to_string()), Ok(Time(nanos)));
        }
    }
}
