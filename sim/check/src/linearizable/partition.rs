//! The split of a history into parts that can be checked alone.
//!
//! Operations on different keys are independent: a history is linearizable exactly when each key's part is. An
//! operation on a range joins all keys of the range into one part. No operation belongs to two parts, so their
//! linearizations combine into a linearization of the history. Like ranges, parts are intervals of keys.

use std::collections::BTreeMap;

use super::{Keys, Model, Operation, Outcome};

/// Operations that must be checked together.
pub(crate) struct Part<K> {
    /// The keys of the part, ascending.
    pub keys: Vec<K>,
    /// The operations.
    pub members: Vec<Member>,
}

/// An operation of a part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Member {
    /// The index in the history.
    pub index: usize,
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

    /// The keys of both.
    pub(crate) fn with(self, other: KeySet) -> KeySet {
        KeySet(self.0 | other.0)
    }

    /// The intersection.
    pub(crate) fn and(self, other: KeySet) -> KeySet {
        KeySet(self.0 & other.0)
    }

    /// Whether the two have a key in common.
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
    pub(crate) fn has(self, place: usize) -> bool {
        self.0 >> (place % 64) & 1 == 1
    }
}

/// The name of the part with these keys, for explanations.
pub(crate) fn name<M: Model>(keys: &[M::Key]) -> String {
    let names: Vec<String> = keys.iter().map(ToString::to_string).collect();
    format!("{}{} {}", M::KEY, if names.len() == 1 { "" } else { "s" }, names.join(", "))
}

/// Partitions the operations that may have taken effect. Parts are sorted by size, then by first key.
pub(crate) fn partition<M: Model>(history: &[Operation<M::Op, M::Ret>]) -> Vec<Part<M::Key>> {
    let mut by_key: BTreeMap<M::Key, Vec<usize>> = BTreeMap::new();
    let (mut ranges, mut of_all) = (Vec::new(), Vec::new());
    for (index, operation) in history.iter().enumerate() {
        let Operation { op, invoked, outcome, .. } = operation;
        if let Outcome::Ok { at, .. } | Outcome::Failed { at } = outcome {
            assert!(
                invoked <= at,
                "operation {index} ({}) completed at {at} ns, before its invocation at {invoked} ns: \
                 the history was recorded wrongly",
                M::describe(op, None),
            );
        }
        let ret = match outcome {
            Outcome::Ok { ret, .. } => Some(ret),
            Outcome::Failed { .. } => continue,
            // A read with an unknown result changes nothing and rules out nothing.
            Outcome::Unknown if M::is_read_only(op, None) => continue,
            Outcome::Unknown => None,
        };
        match M::keys(op, ret) {
            Keys::One(key) => by_key.entry(key).or_default().push(index),
            Keys::Range { from, to } => {
                // A range needs a part even if no other operation accesses its keys.
                by_key.entry(from.clone()).or_default();
                ranges.push((from, to, index));
            }
            Keys::All => of_all.push(index),
        }
    }

    let by_key: Vec<(M::Key, Vec<usize>)> = by_key.into_iter().collect();
    let place = |bound: &M::Key| by_key.partition_point(|(key, _)| key < bound);
    let ranges: Vec<_> =
        ranges.iter().map(|(from, to, index)| (place(from)..place(to).max(place(from) + 1), *index)).collect();
    // Whether a key and the one before are in one part.
    let mut is_joined = vec![!M::HINTS.is_partitioned || !of_all.is_empty(); by_key.len()];
    for (range, _) in &ranges {
        is_joined[range.start + 1..range.end].fill(true);
    }
    let mut parts: Vec<Part<M::Key>> = Vec::new();
    // The part of each key, and the key's index in that part.
    let mut places = Vec::with_capacity(by_key.len());
    for ((key, indexes), is_joined) in by_key.into_iter().zip(is_joined) {
        if !is_joined || parts.is_empty() {
            parts.push(Part { keys: Vec::new(), members: Vec::new() });
        }
        let number = parts.len() - 1;
        let part = &mut parts[number];
        let keys = KeySet::of([part.keys.len()]);
        places.push((number, part.keys.len()));
        part.keys.push(key);
        part.members.extend(indexes.into_iter().map(|index| Member { index, keys }));
    }
    for (range, index) in ranges {
        let keys = KeySet::of(places[range.clone()].iter().map(|(_, place)| *place));
        parts[places[range.start].0].members.push(Member { index, keys });
    }
    if !of_all.is_empty() {
        if parts.is_empty() {
            parts.push(Part { keys: Vec::new(), members: Vec::new() });
        }
        parts[0].members.extend(of_all.into_iter().map(|index| Member { index, keys: KeySet::ALL }));
    }
    parts.sort_by_key(|part| part.members.len());
    parts
}
