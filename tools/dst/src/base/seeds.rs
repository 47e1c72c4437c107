//! The seeds that `--seeds` names.
//!
//! They are a set: the order in which they were written and any repetitions do not matter, so each seed runs once, and
//! two spellings of the same seeds resume and merge with each other.

use std::fmt::{self, Display};
use std::ops::Range;
use std::str::FromStr;

use check::sort;
use serde::{Deserialize, Serialize};

/// Seeds in ascending order. The *position* of a seed is the number of those before it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub struct SeedSet {
    /// None is empty, and each begins beyond the end of the one before it.
    ranges: Vec<Range<u64>>,
}

/// The form in files. A version that knows only ranges can read all consecutive seeds, and refuses the others.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Stored {
    // First, since serde would also read a range from an array.
    Several(Vec<Range<u64>>),
    Consecutive(Range<u64>),
}

impl SeedSet {
    /// The union of ranges.
    pub(crate) fn of(ranges: impl IntoIterator<Item = Range<u64>>) -> SeedSet {
        let mut given = Vec::from_iter(ranges.into_iter().filter(|range| !range.is_empty()));
        sort::by_key(&mut given, |range| range.start);

        let mut ranges: Vec<Range<u64>> = Vec::new();
        for range in given {
            match ranges.last_mut() {
                Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
                _ => ranges.push(range),
            }
        }
        SeedSet { ranges }
    }

    /// The first `count` seeds of a sweep that is recorded as its first seed and, if its seeds have gaps, their set.
    pub(crate) fn first(count: u64, first_seed: u64, listed: Option<&SeedSet>) -> SeedSet {
        match listed {
            Some(seeds) => seeds.continued().slice(0..count),
            None => (first_seed..first_seed.saturating_add(count)).into(),
        }
    }

    pub(crate) fn ranges(&self) -> impl Iterator<Item = Range<u64>> {
        self.ranges.iter().cloned()
    }

    pub fn iter(&self) -> impl Iterator<Item = u64> {
        self.ranges().flatten()
    }

    pub fn len(&self) -> u64 {
        self.ranges().map(|range| range.end - range.start).sum()
    }

    pub fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    pub(crate) fn has_gaps(&self) -> bool {
        self.ranges.len() > 1
    }

    /// The smallest range that contains all seeds.
    pub(crate) fn bounds(&self) -> Range<u64> {
        self.ranges.first().zip(self.ranges.last()).map_or(0..0, |(first, last)| first.start..last.end)
    }

    /// The seed at a position.
    pub fn nth(&self, mut position: u64) -> Option<u64> {
        for Range { start, end } in self.ranges() {
            if position < end - start {
                return Some(start + position);
            }
            position -= end - start;
        }
        None
    }

    /// The position of a seed, counting on after the last one as [`SeedSet::continued`] does.
    pub(crate) fn position(&self, seed: u64) -> u64 {
        let within: u64 = self.ranges().map(|range| seed.clamp(range.start, range.end) - range.start).sum();
        within + seed.saturating_sub(self.bounds().end)
    }

    /// The seeds at these positions, as far as there are any.
    pub fn slice(&self, positions: Range<u64>) -> SeedSet {
        let [start, end] = [positions.start, positions.end].map(|position| self.nth(position).unwrap_or(u64::MAX));
        SeedSet::of(self.ranges().map(|range| range.start.max(start)..range.end.min(end)))
    }

    /// These seeds and all that follow the last, for a search that needs more than were asked for.
    pub fn continued(&self) -> SeedSet {
        SeedSet::of(self.ranges().chain(std::iter::once(self.bounds().end..u64::MAX)))
    }
}

impl From<Range<u64>> for SeedSet {
    fn from(range: Range<u64>) -> SeedSet {
        SeedSet::of([range])
    }
}

impl From<Stored> for SeedSet {
    fn from(stored: Stored) -> SeedSet {
        match stored {
            Stored::Several(ranges) => SeedSet::of(ranges),
            Stored::Consecutive(range) => range.into(),
        }
    }
}

impl From<SeedSet> for Stored {
    fn from(seeds: SeedSet) -> Stored {
        if seeds.has_gaps() { Stored::Several(seeds.ranges) } else { Stored::Consecutive(seeds.bounds()) }
    }
}

/// Parses a count `N`, or a list of seeds and ranges `A..B`. A single seed needs a comma after it, or it is a count.
impl FromStr for SeedSet {
    type Err = String;

    fn from_str(text: &str) -> Result<SeedSet, String> {
        let number = |part: &str| {
            let part = part.trim();
            let expected = "expected A..B or N or a list, such as 100..200 or 1000 or 3,17,40..50";
            part.parse::<u64>().map_err(|_| format!("{expected}; `{part}` is not a seed"))
        };
        let is_list = text.contains(',');

        let mut ranges = Vec::new();
        for part in text.trim_end().strip_suffix(',').unwrap_or(text).split(',') {
            // A count with a separator for thousands would otherwise run two seeds, and pass.
            if is_list && part.len() > 1 && part.starts_with('0') && !part.starts_with("0..") {
                return Err(format!("`{part}` in a list has a leading zero; write a count without commas"));
            }
            let range = match part.split_once("..") {
                Some((from, to)) => number(from)?..number(to)?,
                None if is_list => {
                    let seed = number(part)?;
                    seed..seed
                        .checked_add(1)
                        .ok_or(format!("expected a seed below {seed}; only a replay takes that"))?
                }
                None => 0..number(part)?,
            };
            if range.is_empty() {
                let what = if is_list { format!("`{}`", part.trim()) } else { "this range".to_owned() };
                return Err(format!("{what} contains no seeds"));
            }
            ranges.push(range);
        }
        Ok(SeedSet::of(ranges))
    }
}

/// Writes a value for `--seeds`.
impl Display for SeedSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.has_gaps() {
            return write!(f, "{:?}", self.bounds());
        }
        let item = |Range { start, end }| if end - start == 1 { format!("{start}") } else { format!("{start}..{end}") };
        f.write_str(&Vec::from_iter(self.ranges().map(item)).join(","))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn set(text: &str) -> SeedSet {
        text.parse().unwrap()
    }

    #[test]
    fn a_number_is_a_count_unless_it_is_in_a_list() {
        for (text, expected) in [
            ("3", &[0, 1, 2][..]),
            ("3,", &[3]),
            ("5..7", &[5, 6]),
            ("0,17,40..42", &[0, 17, 40, 41]),
            ("9, 0..2, 1..3, 9, 1", &[0, 1, 2, 9]),
        ] {
            assert_eq!(Vec::from_iter(set(text).iter()), expected, "{text}");
            assert_eq!(set(&set(text).to_string()), set(text), "{text}");
        }
        for wrong in ["", ",", "0", "7..5", "-1", "5..", "1,,2", ",1", "1,5..5", "10,000", "18446744073709551615,"] {
            assert!(wrong.parse::<SeedSet>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn positions_skip_the_gaps() {
        let seeds = set("3,17,40..43");
        assert_eq!((seeds.len(), seeds.bounds(), seeds.nth(5)), (5, 3..43, None));
        for (position, seed) in (0..).zip([3, 17, 40, 41, 42, 43, 44]) {
            assert_eq!((seeds.continued().nth(position), seeds.position(seed)), (Some(seed), position));
        }
        assert_eq!(seeds.slice(1..4), set("17,40,41"));
        assert_eq!(seeds.slice(4..u64::MAX), set("42,"));
        assert!(seeds.slice(2..2).is_empty() && seeds.slice(Range { start: 9, end: 3 }).is_empty());
    }

    #[test]
    fn consecutive_seeds_are_stored_as_a_range() {
        for (text, stored) in [
            ("2,1", json!({ "start": 1, "end": 3 })),
            ("1,3", json!([{ "start": 1, "end": 2 }, { "start": 3, "end": 4 }])),
        ] {
            assert_eq!(json!(set(text)), stored);
            assert_eq!(serde_json::from_value::<SeedSet>(stored).unwrap(), set(text));
        }
    }
}
