//! Times, with no more digits than a reader needs.

use seedbed::Stamp;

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
        Stamp(at_ns).truncated(self.0)
    }

    pub(super) fn places(self) -> usize {
        self.0
    }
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
}
