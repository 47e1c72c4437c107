//! The projections of a part onto its single keys.
//!
//! A part with multi-key reads is linearizable only if its projection onto each key is. Projections are cheap to check,
//! reveal most violations, and name one key. The search of the whole part finds the other violations, such as a read
//! that saw two keys at different times.

use super::Keys;
use super::partition::{Entry, KeySet, Part};
use super::typed::DynHistory;

/// A part for each key of `part`, valid until the next call. None if it has one key, or some operation has no
/// projection.
pub(super) fn project(history: &mut dyn DynHistory, part: &Part) -> Vec<Part> {
    if part.keys.len() < 2 || !history.model().is_partitioned {
        return Vec::new();
    }
    let mut parts: Vec<Part> = part.keys.iter().map(|&key| Part { keys: vec![key], entries: Vec::new() }).collect();
    let mut add = |place: usize, entry: &Entry, projection| {
        let entries = &mut parts[place].entries;
        entries.push(Entry { rank: entries.len() as u32, projection, keys: KeySet::ALL, ..*entry });
    };
    let mut reads = Vec::new();
    for entry in &part.entries {
        let place = |key| part.keys.partition_point(|&other| history.compare(other, key).is_lt());
        let places = match history.keys()[entry.index] {
            Some(Keys::One(key)) => {
                add(place(key), entry, None);
                continue;
            }
            _ if entry.at.is_none() => return Vec::new(),
            Some(Keys::Range { from, to }) => place(from)..place(to),
            _ => 0..part.keys.len(),
        };
        for place in places {
            add(place, entry, Some(reads.len() as u32));
            reads.push((entry.index, part.keys[place]));
        }
    }
    if history.project(&reads) { parts } else { Vec::new() }
}
