//! Times and durations, with no more digits than a reader needs.

use std::sync::LazyLock;

use regex_lite::{Captures, Regex};
use seedbed::Stamp;

use crate::base::text;

const MILLISECOND_PLACES: usize = 3;
const NANOSECOND_PLACES: usize = 9;

/// The number of decimal places of the times in a narrative.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Precision(usize);

impl Precision {
    /// The fewest places that tell ascending times apart, but at least milliseconds.
    pub(super) fn separating(times: impl Iterator<Item = u64>) -> Precision {
        let mut times = Vec::from_iter(times);
        times.dedup();
        for places in MILLISECOND_PLACES..NANOSECOND_PLACES {
            let unit_ns = 10_u64.pow((NANOSECOND_PLACES - places) as u32);
            if times.windows(2).all(|pair| pair[0] / unit_ns != pair[1] / unit_ns) {
                return Precision(places);
            }
        }
        Precision(NANOSECOND_PLACES)
    }

    /// Formats a time. It is truncated and not rounded, so that its digits can be searched for in a trace.
    pub(super) fn format(self, at_ns: u64) -> String {
        self.truncate_times(&Stamp(at_ns).to_string())
    }

    /// Truncates each [`Stamp`] in a text to this precision, for example `2.177682923s` to `2.177s`.
    pub(super) fn truncate_times(self, text: &str) -> String {
        static STAMP: LazyLock<Regex> =
            LazyLock::new(|| Regex::new(r"(\d\.)(\d{9})s\b").expect("the pattern is valid"));
        STAMP.replace_all(text, |stamp: &Captures<'_>| format!("{}{}s", &stamp[1], &stamp[2][..self.0])).into_owned()
    }
}

/// Rounds the long durations in a text: `-2635s` for `-2635425509884ns`. This has to be done on the text, because the
/// trace has the arguments of a fault only in its description, which must be exact since it enters the digest.
pub(crate) fn with_short_durations(text: &str) -> String {
    static DURATION: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"\b(\d{4,})(ns|us|ms)\b").expect("the pattern is valid"));
    DURATION.replace_all(text, |found: &Captures<'_>| round_duration(&found[0])).into_owned()
}

/// Rounds a duration such as `1500us`. One that is out of range is returned unchanged.
fn round_duration(exact: &str) -> String {
    if let Ok(duration) = humantime::parse_duration(exact)
        && let Ok(ns) = u64::try_from(duration.as_nanos())
    {
        return text::short(ns);
    }
    exact.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_the_fewest_places_that_tell_them_apart() {
        let last = |times: [u64; 3]| Precision::separating(times.into_iter()).format(times[2]);
        assert_eq!(last([0, 0, 2_177_682_923]), "2.177s");
        assert_eq!(last([0, 2_177_612_000, 2_177_682_923]), "2.17768s");
        assert_eq!(last([0, 2_177_682_922, 2_177_682_923]), "2.177682923s");
    }

    #[test]
    fn long_durations_are_rounded() {
        let exact = "clock server-0 -2635425509884ns +50000 ppm, 2177682923ns, 1500us, 200ms";
        assert_eq!(with_short_durations(exact), "clock server-0 -2635s +50000 ppm, 2.18s, 1.50ms, 200ms");
    }
}
