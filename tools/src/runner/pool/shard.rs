//! Shards: the parts of a sweep, for several machines. The n-th of N shards makes every N-th run of the plan, starting
//! with the n-th.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// One of several parts of a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Shard {
    /// The index of the shard, from 1.
    pub index: u64,
    /// The number of shards.
    pub of: u64,
}

impl Shard {
    /// The number that this shard's n-th run has in the plan.
    pub(crate) fn number(self, nth: u64) -> u64 {
        nth.saturating_mul(self.of).saturating_add(self.index - 1)
    }

    /// How many of `total` runs are this shard's.
    pub(crate) fn part_of(self, total: u64) -> u64 {
        total / self.of + u64::from(total % self.of >= self.index)
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        let parts = text.strip_prefix("slice:").and_then(|parts| parts.split_once('/'));
        let numbers = parts.and_then(|(index, of)| Some((index.parse().ok()?, of.parse().ok()?)));
        match numbers {
            Some((index, of)) if (1..=of).contains(&index) => Ok(Shard { index, of }),
            Some((index, of)) => Err(format!("there is no shard {index} of {of}: shards are counted from 1")),
            None => Err("expected slice:I/N, such as slice:1/4".to_owned()),
        }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "shard {} of {}", self.index, self.of)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_part_the_runs_among_them() {
        for (total, of) in [(10, 3), (3, 5), (12, 4), (0, 2)] {
            let mut all: Vec<u64> = Vec::new();
            for index in 1..=of {
                let shard = Shard { index, of };
                all.extend((0..shard.part_of(total)).map(|nth| shard.number(nth)));
            }
            all.sort_unstable();
            assert_eq!(all, (0..total).collect::<Vec<_>>(), "{total} runs, {of} shards");
        }
    }

    #[test]
    fn a_shard_is_a_slice_counted_from_one() {
        assert_eq!("slice:2/4".parse(), Ok(Shard { index: 2, of: 4 }));
        for text in ["2/4", "slice:2", "slice:0/4", "slice:5/4", "slice:a/4", "slice:1/0", ""] {
            assert!(text.parse::<Shard>().is_err(), "{text}");
        }
    }
}
