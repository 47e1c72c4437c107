//! A sparse, mergeable histogram, with percentiles accurate to one percent.
//!
//! Values below 128 have a bucket each; above, each power of two is split into 64 buckets of equal width. A percentile
//! is the middle of its bucket, so its relative error is at most 1/128. This is the layout of HdrHistogram, but only
//! nonempty buckets are stored: each run has several histograms of few values, and all are serialized. The crates
//! `hdrhistogram` and `histogram` record only into dense arrays, which take 30 kB at this precision, and keep no exact
//! maximum. `sketches-ddsketch` counts in floats.

use serde::{Deserialize, Serialize};

/// The base-2 logarithm of the number of buckets per power of two.
const BITS: u32 = 6;

/// A distribution of values. Histograms can be merged, and their percentiles are accurate to one percent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Histogram {
    /// The exact minimum and maximum.
    bounds: Option<(u64, u64)>,
    /// Bucket and count, ascending, none of them empty.
    #[serde(with = "columns")]
    buckets: Vec<(u16, u64)>,
}

impl Histogram {
    /// Adds a value.
    pub fn record(&mut self, value: u64) {
        self.widen((value, value));
        self.put(bucket_of(value), 1);
    }

    /// Merges another histogram into this histogram.
    pub fn add(&mut self, other: &Histogram) {
        if let Some(bounds) = other.bounds {
            self.widen(bounds);
        }
        for &(bucket, count) in &other.buckets {
            self.put(bucket, count);
        }
    }

    /// The number of values.
    pub fn count(&self) -> u64 {
        self.buckets.iter().fold(0, |sum, (_, count)| sum.saturating_add(*count))
    }

    /// The exact maximum.
    pub fn max(&self) -> Option<u64> {
        self.bounds.map(|(_, max)| max)
    }

    /// Returns the nearest-rank percentile, accurate to one percent, or `None` if there are no values.
    pub fn percentile(&self, percent: u32) -> Option<u64> {
        let (min, max) = self.bounds?;
        let rank = (u128::from(self.count()) * u128::from(percent)).div_ceil(100).max(1);
        let mut seen = 0;
        for &(bucket, count) in &self.buckets {
            seen += u128::from(count);
            if seen >= rank {
                return Some(middle_of(bucket).min(max).max(min));
            }
        }
        None
    }

    fn widen(&mut self, (low, high): (u64, u64)) {
        let (min, max) = self.bounds.unwrap_or((low, high));
        self.bounds = Some((min.min(low), max.max(high)));
    }

    fn put(&mut self, bucket: u16, count: u64) {
        match self.buckets.binary_search_by_key(&bucket, |(known, _)| *known) {
            Ok(at) => self.buckets[at].1 = self.buckets[at].1.saturating_add(count),
            Err(at) => self.buckets.insert(at, (bucket, count)),
        }
    }
}

/// The serialized form of the buckets: the differences between their numbers, and then their counts. Both are mostly
/// small and alike, so they take one byte each as varints, and compress well.
mod columns {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(buckets: &[(u16, u64)], to: S) -> Result<S::Ok, S::Error> {
        let mut last = 0;
        let rows = buckets.iter().map(|&(bucket, count)| (bucket - std::mem::replace(&mut last, bucket), count));
        rows.collect::<(Vec<u16>, Vec<u64>)>().serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<(u16, u64)>, D::Error> {
        let (steps, counts) = <(Vec<u16>, Vec<u64>)>::deserialize(from)?;
        let is_valid =
            steps.len() == counts.len() && !counts.contains(&0) && !steps.iter().skip(1).any(|step| *step == 0);
        let mut last = 0_u16;
        let buckets = steps.into_iter().zip(counts).map(|(step, count)| {
            last = last.checked_add(step)?;
            Some((last, count))
        });
        let buckets = buckets.collect::<Option<_>>().filter(|_| is_valid);
        buckets
            .ok_or_else(|| D::Error::custom("expected the ascending buckets of a histogram, each with a count above 0"))
    }
}

fn bucket_of(value: u64) -> u16 {
    let shift = value.checked_ilog2().unwrap_or(0).saturating_sub(BITS);
    ((u64::from(shift) << BITS) + (value >> shift)) as u16
}

/// The value in the middle of a bucket.
fn middle_of(bucket: u16) -> u64 {
    let shift = u32::from(bucket >> BITS).saturating_sub(1).min(u64::BITS - BITS - 1);
    let least = (u64::from(bucket) - (u64::from(shift) << BITS)) << shift;
    least + (1u64 << shift) / 2
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn of(values: &[u64]) -> Histogram {
        let mut histogram = Histogram::default();
        values.iter().for_each(|value| histogram.record(*value));
        histogram
    }

    #[test]
    fn small_values_and_the_ends_are_exact() {
        let histogram = of(&(1..=100).collect::<Vec<_>>());
        let percentiles = [1, 50, 90, 99, 100].map(|percent| histogram.percentile(percent));
        assert_eq!(percentiles, [1, 50, 90, 99, 100].map(Some));
        assert_eq!((histogram.count(), histogram.max()), (100, Some(100)));
        let one = of(&[1_234_567_890]);
        assert_eq!(one.percentile(50), Some(1_234_567_890));
        assert_eq!((of(&[]).percentile(50), of(&[]).max(), of(&[]).count()), (None, None, 0));
    }

    #[test]
    fn buckets_follow_each_other_without_a_gap() {
        let edges: Vec<u64> = (0..64).flat_map(|bit| [(1u64 << bit) - 1, 1 << bit]).chain([u64::MAX]).collect();
        assert!(edges.windows(2).all(|pair| bucket_of(pair[1]) - bucket_of(pair[0]) <= 64), "{edges:?}");
        assert!(
            edges
                .windows(2)
                .filter(|pair| pair[1] == pair[0] + 1)
                .all(|pair| { (0..=1).contains(&(bucket_of(pair[1]) - bucket_of(pair[0]))) })
        );
        assert_eq!(bucket_of(u64::MAX), 58 * 64 - 1 + 64);
    }

    #[test]
    fn a_bucket_that_cannot_be_is_no_panic() {
        let histogram = Histogram { bounds: Some((9, 3)), buckets: vec![(u16::MAX, 1)] };
        assert!(histogram.percentile(50).is_some());
    }

    #[test]
    fn buckets_are_serialized_as_differences_and_counts() {
        let json = serde_json::to_string(&of(&[100, 101, 101, 104])).unwrap();
        assert_eq!(json, r#"{"bounds":[100,104],"buckets":[[100,1,3],[1,2,1]]}"#);
    }

    #[test]
    fn nonsense_is_an_error_or_harmless() {
        let read =
            |buckets: &str| serde_json::from_str::<Histogram>(&format!(r#"{{"bounds":[1,2],"buckets":{buckets}}}"#));
        for buckets in ["[[1,1],[1]]", "[[1],[1,1]]", "[[1,0],[1,1]]", "[[1],[0]]", "[[65535,1],[1,1]]"] {
            assert!(read(buckets).unwrap_err().to_string().starts_with("expected the ascending buckets"), "{buckets}");
        }
        let mut huge = read(&format!("[[1,1],[{0},{0}]]", u64::MAX)).unwrap();
        huge.add(&huge.clone());
        assert_eq!((huge.count(), huge.percentile(50)), (u64::MAX, Some(1)));
    }

    proptest! {
        #![proptest_config(seeds::cases(32, 1_000))]

        #[test]
        fn it_is_read_as_it_was_written(values in prop::collection::vec(any::<u64>(), 0..200)) {
            use bincode::Options;
            let bytes = bincode::options().serialize(&of(&values)).unwrap();
            prop_assert_eq!(bincode::options().deserialize::<Histogram>(&bytes).unwrap(), of(&values));
        }

        #[test]
        fn percentiles_are_within_one_percent(mut values in prop::collection::vec(any::<u64>().prop_map(|v| v >> (v % 64)), 1..200)) {
            let histogram = of(&values);
            values.sort_unstable();
            for percent in [1u32, 50, 90, 99, 100] {
                let exact = values[(values.len() * percent as usize).div_ceil(100).max(1) - 1];
                let found = histogram.percentile(percent).unwrap();
                prop_assert!(found.abs_diff(exact) <= exact / 128, "{found} for {exact}");
            }
        }

        #[test]
        fn the_sum_of_parts_is_the_whole(values in prop::collection::vec(any::<u64>(), 0..100), at in 0usize..100) {
            let (one, two) = values.split_at(at.min(values.len()));
            let mut sum = of(one);
            let mut other_way = of(two);
            sum.add(&of(two));
            other_way.add(&of(one));
            prop_assert_eq!(&sum, &of(&values));
            prop_assert_eq!(&other_way, &sum);
        }
    }
}
