//! Times and durations, with no more digits than a reader needs.

use std::sync::LazyLock;

use regex_lite::{Captures, Regex};
use seedbed::Stamp;

use crate::base::text;

/// The number of decimal places of the times in a story.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Precision(usize);

impl Precision {
    /// The fewest places that tell ascending times apart, but at least milliseconds.
    pub(super) fn separating(times: impl Iterator<Item = u64>) -> Precision {
        let times = Vec::from_iter(times);
        let separates = |unit: u64| times.windows(2).all(|two| two[0] == two[1] || two[0] / unit != two[1] / unit);
        Precision((3..9).find(|places| separates(10_u64.pow(9 - *places as u32))).unwrap_or(9))
    }

    /// A time. It is truncated and not rounded, so that its digits can be searched for in a trace.
    pub(super) fn time(self, at_ns: u64) -> String {
        self.applied_to(&Stamp(at_ns).to_string())
    }

    /// A text of the simulator, with its [`Stamp`]s at this precision.
    pub(super) fn applied_to(self, text: &str) -> String {
        static STAMP: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"(\d\.)(\d{9})s\b").expect("it is valid"));
        STAMP.replace_all(text, |stamp: &Captures<'_>| format!("{}{}s", &stamp[1], &stamp[2][..self.0])).into_owned()
    }
}

/// Rounds the long durations in a text: `-2635s` for `-2635425509884ns`. This has to be done on the text, because the
/// trace has the arguments of a fault only in its description, which must be exact since it enters the digest.
pub(crate) fn with_short_durations(text: &str) -> String {
    static DURATION: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"\b(\d{4,})(ns|us|ms)\b").expect("it is valid"));
    let shortened = |found: &Captures<'_>| {
        let exact = humantime::parse_duration(&found[0]).ok().and_then(|it| u64::try_from(it.as_nanos()).ok());
        exact.map_or(found[0].to_owned(), text::short)
    };
    DURATION.replace_all(text, shortened).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_the_fewest_places_that_tell_them_apart() {
        let last = |times: [u64; 3]| Precision::separating(times.into_iter()).time(times[2]);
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
