//! The split of a history into parts that can be checked alone.
//!
//! Operations on different keys are independent: a history is linearizable exactly when each key's part is. An
//! operation on a range joins all keys of the range into one part. No operation belongs to two parts, so their
//! linearizations combine into a linearization of the history. Like ranges, parts are intervals of keys.

use std::ops::Range;

use super::Keys;
use super::typed::{DynHistory, KeyId};
use crate::sort;

/// Operations that must be checked together.
#[derive(Default)]
pub(super) struct Part {
    /// The keys of the part, ascending.
    pub keys: Vec<KeyId>,
    /// The operations.
    pub entries: Vec<Entry>,
}

/// An operation of a part.
#[derive(Clone, Copy)]
pub(crate) struct Entry {
    /// The index in the history.
    pub index: usize,
    /// Orders operations with equal times.
    pub rank: u32,
    /// The number of the [projection](super::projected) that stands for the operation, if any.
    pub projection: Option<u32>,
    /// The invocation time, in nanoseconds.
    pub invoked: u64,
    /// The completion time, in nanoseconds; `None` for a pending operation, which may stay unplaced.
    pub at: Option<u64>,
    /// The keys that the operation accesses.
    pub keys: KeySet,
}

/// A set of the keys of a part, a bit each. Keys share bits where there are more than 64 of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KeySet(u64);

impl KeySet {
    /// All keys.
    pub(crate) const ALL: KeySet = KeySet(u64::MAX);

    /// The keys with these indexes in the part.
    pub(crate) fn of(places: impl IntoIterator<Item = usize>) -> KeySet {
        KeySet(places.into_iter().fold(0, |bits, place| bits | 1 << (place % 64)))
    }

    pub(crate) fn union(self, other: KeySet) -> KeySet {
        KeySet(self.0 | other.0)
    }

    pub(crate) fn intersection(self, other: KeySet) -> KeySet {
        KeySet(self.0 & other.0)
    }

    /// Whether the two have a key in common.
    #[inline]
    pub(crate) fn intersects(self, other: KeySet) -> bool {
        self.0 & other.0 != 0
    }

    /// Whether the set has more than one key.
    pub(crate) fn is_multi_key(self) -> bool {
        self.0 & self.0.wrapping_sub(1) != 0
    }

    /// The set of only the first key.
    pub(crate) fn first(self) -> KeySet {
        KeySet(self.0 & self.0.wrapping_neg())
    }

    /// Whether the set contains the key with this index.
    pub(crate) fn contains(self, place: usize) -> bool {
        self.0 >> (place % 64) & 1 == 1
    }
}

/// The name of the part with these keys, for explanations.
pub(super) fn name(history: &dyn DynHistory, keys: &[KeyId]) -> String {
    let names: Vec<String> = keys.iter().map(|&key| history.key_name(key)).collect();
    format!("{}{} {}", history.model().key, if names.len() == 1 { "" } else { "s" }, names.join(", "))
}

/// Partitions the operations that may have taken effect. Parts are sorted by size, then by first key.
pub(super) fn partition(history: &dyn DynHistory) -> Vec<Part> {
    let mut singles = Vec::new();
    let mut ranges = Vec::new();
    let mut of_all = Vec::new();
    for (index, keys) in history.keys().iter().enumerate() {
        match *keys {
            None => {}
            Some(Keys::One(key)) => singles.push((key, Some(index))),
            Some(Keys::Range { from, to }) => {
                // A range needs a part even if no other operation accesses its keys.
                singles.push((from, None));
                ranges.push((from, to, index));
            }
            Some(Keys::All) => of_all.push(index),
        }
    }
    sort::by(&mut singles, |one, other| history.compare(one.0, other.0));
    let by_key: Vec<_> = singles.chunk_by(|one, other| history.compare(one.0, other.0).is_eq()).collect();
    let place = |bound| by_key.partition_point(|group| history.compare(group[0].0, bound).is_lt());
    let ranges: Vec<(Range<usize>, usize)> =
        ranges.iter().map(|&(from, to, index)| (place(from)..place(to).max(place(from) + 1), index)).collect();
    // Whether a key and the one before are in one part.
    let mut is_joined = vec![!history.model().is_partitioned || !of_all.is_empty(); by_key.len()];
    for (range, _) in &ranges {
        is_joined[range.start + 1..range.end].fill(true);
    }
    let mut parts: Vec<Part> = Vec::new();
    // The part of each key, and the key's index in that part.
    let mut places = Vec::with_capacity(by_key.len());
    for (group, is_joined) in by_key.into_iter().zip(is_joined) {
        if !is_joined || parts.is_empty() {
            parts.push(Part::default());
        }
        let number = parts.len() - 1;
        let part = &mut parts[number];
        let keys = KeySet::of([part.keys.len()]);
        places.push((number, part.keys.len()));
        part.keys.push(group[0].0);
        part.entries.extend(group.iter().filter_map(|(_, index)| *index).map(|index| entry(history, index, keys)));
    }
    for (range, index) in ranges {
        let keys = KeySet::of(places[range.clone()].iter().map(|(_, place)| *place));
        parts[places[range.start].0].entries.push(entry(history, index, keys));
    }
    if !of_all.is_empty() {
        if parts.is_empty() {
            parts.push(Part::default());
        }
        parts[0].entries.extend(of_all.into_iter().map(|index| entry(history, index, KeySet::ALL)));
    }
    sort::by_key(&mut parts, |part| part.entries.len());
    parts
}

fn entry(history: &dyn DynHistory, index: usize, keys: KeySet) -> Entry {
    let timing = history.timing(index);
    Entry { index, rank: index as u32, projection: None, invoked: timing.invoked, at: timing.outcome.ok_at(), keys }
}

#[cfg(test)]
mod tests {
    use super::super::typed::Typed;
    use super::*;
    use crate::Operation;
    use crate::models::{Store, StoreOp, StoreRet};

    #[test]
    fn only_scans_connect_keys_and_only_as_far_as_they_saw() {
        let parts = |from: &str, to: &str, limit, found: &[&str]| {
            let put = |key: &str| StoreOp::Put { key: key.into(), value: "1".into() };
            let mut history = ["a", "b", "c"].map(|key| Operation::ok(0, 0..10, put(key), StoreRet::Done)).to_vec();
            let pairs = StoreRet::Pairs(found.iter().map(|&key| (key.into(), "1".into())).collect());
            history.push(Operation::ok(0, 20..30, StoreOp::Scan { from: from.into(), to: to.into(), limit }, pairs));
            let history = Typed::<Store>::new(&history);
            let shown = |part: &Part| format!("{}: {}", name(&history, &part.keys), part.entries.len());
            partition(&history).iter().map(shown).collect::<Vec<_>>()
        };
        assert_eq!(parts("a", "c", 9, &["a", "b"]), ["key c: 1", "keys a, b: 3"]);
        assert_eq!(parts("a", "z", 1, &["a"]), ["key b: 1", "key c: 1", "key a: 2"]);
        assert_eq!(parts("b", "z", 9, &["b", "c"]), ["key a: 1", "keys b, c: 3"]);
        assert_eq!(parts("a", "a", 9, &[]), ["key b: 1", "key c: 1", "key a: 2"]);
    }
}
