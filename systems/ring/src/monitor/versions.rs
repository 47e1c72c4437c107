//! The rules of dotted version vectors.

use seedbed::always;
use seedbed::collections::Map;

use crate::version::{Actor, Conflicts, Context, Dot, Sibling, Versions, Write};

/// Whether the version vector of `mine` has all dots of that of `theirs`.
pub(super) fn has_seen(mine: &Versions, theirs: &Versions) -> bool {
    theirs.seen.dots().all(|Dot(actor, count)| mine.seen.count(actor) >= count)
}

/// A merge has seen what its parts have. It has the siblings that no part has seen and replaced.
pub(crate) fn merged(key: &str, parts: &[&Versions], merge: &Versions, conflicts: Conflicts) {
    let mut siblings: Map<Dot, Sibling> = parts.iter().flat_map(|part| part.siblings.clone()).collect();
    if conflicts == Conflicts::Siblings {
        let has_replaced =
            |part: &Versions, dot: &Dot| part.seen.count(dot.0) >= dot.1 && !part.siblings.contains_key(dot);
        siblings.retain(|dot, _| !parts.iter().any(|part| has_replaced(part, dot)));
    }
    let seen = highest(parts.iter().map(|part| &part.seen));
    always!(
        is_result(merge, &seen, &siblings, conflicts),
        "ring.merge-is-a-join",
        key,
        "merges the versions {parts:?} of {key} into {merge:?}"
    );
}

/// A write takes the next dot of its actor, and replaces exactly the siblings that its client has seen.
pub(crate) fn written(
    key: &str,
    before: &Versions,
    actor: Actor,
    write: &Write,
    at: u64,
    after: &Versions,
    conflicts: Conflicts,
) {
    let mut siblings = before.siblings.clone();
    let mut seen = highest([&before.seen, &write.context].into_iter());
    siblings.retain(|dot, _| conflicts != Conflicts::Siblings || write.context.count(dot.0) < dot.1);
    let count = seen.entry(actor).or_default();
    *count += 1;
    siblings.insert(Dot(actor, *count), Sibling { value: write.value, at });
    let is_right = is_result(after, &seen, &siblings, conflicts);
    always!(is_right, "ring.write-replaces-what-was-seen", key, "{write:?} changes {key} from {before:?} to {after:?}");
}

fn highest<'c>(contexts: impl Iterator<Item = &'c Context>) -> Map<Actor, u64> {
    let mut all = Map::new();
    for Dot(actor, count) in contexts.flat_map(Context::dots) {
        let highest = all.entry(actor).or_default();
        *highest = count.max(*highest);
    }
    all
}

/// Whether versions have this vector, and these siblings or the last of them.
fn is_result(versions: &Versions, seen: &Map<Actor, u64>, siblings: &Map<Dot, Sibling>, conflicts: Conflicts) -> bool {
    let is_last =
        |(dot, sibling): &(&Dot, &Sibling)| siblings.iter().all(|(of, other)| (other.at, of) <= (sibling.at, dot));
    let left = siblings.iter().filter(|sibling| conflicts == Conflicts::Siblings || is_last(sibling));
    versions.siblings.iter().eq(left) && versions.seen.dots().eq(seen.iter().map(|(actor, count)| Dot(*actor, *count)))
}
