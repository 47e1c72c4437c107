//! Facts that follow directly from the replies and the notifications of a test history.
//!
//! Both brute-force references, [`guarantee`] and [`eventual`], use them. The *numbers* of a value are the version and
//! the revision that the server has given to its write.

use std::collections::BTreeMap;

use super::*;

/// The numbers of each key and written value.
pub(super) type NumbersByValue = BTreeMap<(usize, i64), Numbers>;

/// Each watch with the notifications that count. A watch that may repeat changes may also begin too early, so its early
/// notifications are left out.
pub(super) fn deliveries(events: &[Event]) -> Vec<(&Watch, Vec<&Change>)> {
    let mut all = subscriptions(events);
    for (watch, changes) in &mut all {
        if watch.allows_duplicates {
            changes.retain(|change| !is_early(watch, change));
        }
    }
    all
}

/// The notifications that count, of all watches.
pub(super) fn notifications(events: &[Event]) -> impl Iterator<Item = &Change> {
    deliveries(events).into_iter().flat_map(|(_, changes)| changes)
}

/// Whether a notification precedes the number at which its watch was to begin.
pub(super) fn is_early(watch: &Watch, change: &Change) -> bool {
    let Some((scale, from)) = watch.from else { return false };
    change.numbers.on(scale).is_some_and(|number| number < from)
}

/// Whether a watch must deliver the changes of all keys in one order, and not only those of each key.
pub(super) fn orders_all_keys(watch: &Watch, changes: &[&Change]) -> bool {
    changes.iter().all(|change| change.numbers.revision.is_some()) || matches!(watch.from, Some((Scale::Revision, _)))
}

/// The numbers that one reply or notification gives to a written value.
struct Sighting {
    key: usize,
    value: i64,
    numbers: Numbers,
}

/// Collects the numbers of each value. Returns `None` if two replies or notifications disagree about them.
pub(super) fn numbers_by_value(events: &[Event], model: Model) -> Option<NumbersByValue> {
    let mut all = NumbersByValue::new();
    for Sighting { key, value, numbers } in sightings(events, model) {
        let known = all.entry((key, value)).or_default();
        *known = known.merge(numbers)?;
    }
    Some(all)
}

fn sightings(events: &[Event], model: Model) -> Vec<Sighting> {
    let mut all = Vec::new();

    for op in ops(events) {
        let Ok(numbers) = op.result else { continue };
        if let Some(value) = op.written() {
            all.push(Sighting { key: op.key, value, numbers });
        } else if model != Model::Set
            && let Some(latest) = op.values.last()
        {
            // The revision in a read belongs to the whole store, and not to the value.
            all.push(Sighting { key: op.key, value: *latest, numbers: Numbers { revision: None, ..numbers } });
        }
    }
    for change in notifications(events) {
        if let Some(value) = change.value {
            all.push(Sighting { key: change.key, value, numbers: change.numbers });
        }
    }
    all
}
