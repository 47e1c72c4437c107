//! Shards: the parts of a sweep, for several machines.
//!
//! The runs are numbered scenario by scenario, and the I-th of N shards makes every N-th of them, starting with the
//! I-th. So each shard has every N-th seed of each scenario, and the numbers of their runs differ by one at most.

use std::fmt;
use std::str::FromStr;

use serde::Serialize;

/// The maximum number of shards of a sweep, which is the limit on the pods of an Indexed Job in Kubernetes.
pub(crate) const MAX_SHARDS: u64 = 100_000;

/// One of several parts of a sweep.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Shard {
    /// The index of the shard, from 1.
    pub index: u64,
    /// The number of shards.
    pub of: u64,
}

impl Shard {
    /// All runs of a sweep.
    pub const WHOLE: Shard = Shard { index: 1, of: 1 };

    /// The number of runs from run `number` of the whole sweep to the next run of this shard. It is 0 if that run
    /// itself belongs to this shard.
    pub(super) fn distance(self, number: u128) -> u64 {
        let of = u128::from(self.of);
        ((u128::from(self.index - 1) + of - number % of) % of) as u64
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        let parts = text.strip_prefix("slice:").and_then(|parts| parts.split_once('/'));
        let numbers = parts.and_then(|(index, of)| Some((index.parse().ok()?, of.parse().ok()?)));
        match numbers {
            Some((_, of)) if of > MAX_SHARDS => Err(format!("expected at most {MAX_SHARDS} shards, found {of}")),
            Some((index, of)) if (1..=of).contains(&index) => Ok(Shard { index, of }),
            Some((index, of)) => Err(format!("there is no shard {index} of {of}: shards are numbered from 1")),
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
    fn a_shard_is_a_slice_counted_from_one() {
        assert_eq!("slice:2/4".parse(), Ok(Shard { index: 2, of: 4 }));
        for text in ["2/4", "slice:2", "slice:0/4", "slice:5/4", "slice:a/4", "slice:1/0", "slice:1/100001", ""] {
            assert!(text.parse::<Shard>().is_err(), "{text}");
        }
    }
}
