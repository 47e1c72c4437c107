//! A date and a time of day as text: `"2026-01-01"` or `"2026-01-01T12:30:00Z"`.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;
use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A time in UTC between the years 1970 and 2200. The default is 2026-01-01.
///
/// ```
/// let date: seedbed::Date = "2030-06-01T12:00:00Z".parse()?;
/// assert_eq!(date.nanos(), 1_906_545_600_000_000_000);
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Date(i64);

/// The start of the year 2200 in seconds, which leaves a run decades before its clocks overflow.
const LATEST: u64 = 7_258_118_400;

const MIDNIGHT: &str = "T00:00:00Z";

impl Date {
    /// Nanoseconds since the start of 1970.
    #[inline]
    pub fn nanos(self) -> i64 {
        self.0
    }
}

impl Default for Date {
    fn default() -> Date {
        Date(1_767_225_600_000_000_000)
    }
}

impl FromStr for Date {
    type Err = String;

    fn from_str(text: &str) -> Result<Date, String> {
        let whole = if text.contains(':') { text.to_owned() } else { format!("{text}{MIDNIGHT}") };
        let since_epoch = humantime::parse_rfc3339(&whole).ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        match since_epoch.filter(|span| span.as_secs() <= LATEST) {
            Some(span) => Ok(Date(span.as_nanos() as i64)),
            None => Err(format!(
                "expected a date from 1970 to 2200 such as \"2026-01-01\" or \"2026-01-01T12:30:00Z\", found {text:?}"
            )),
        }
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = humantime::format_rfc3339(UNIX_EPOCH + Duration::from_nanos(self.0 as u64)).to_string();
        f.pad(text.strip_suffix(MIDNIGHT).unwrap_or(&text))
    }
}

impl Serialize for Date {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Date {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Date, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

impl schemars::JsonSchema for Date {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "Date".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({ "type": "string" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_date_is_shown_as_it_is_written() {
        for text in ["2026-01-01", "1970-01-01", "2038-01-19T03:14:07Z"] {
            assert_eq!(text.parse::<Date>().unwrap().to_string(), text);
        }
        assert_eq!("2026-01-01".parse(), Ok(Date::default()));
        for text in ["today", "2026-13-01", "1969-12-31", "2201-01-01", "2026-01-01 12:00"] {
            assert!(text.parse::<Date>().unwrap_err().ends_with(&format!("found {text:?}")));
        }
    }
}
