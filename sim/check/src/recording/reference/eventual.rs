//! The reference for the versions and watches of a set that need not be linearizable.
//!
//! The additions have no common order in time. Only their numbers, which are all on one scale, order them.

use std::cmp::Ordering;

use super::evidence::{NumbersByValue, deliveries, is_early, notifications, numbers_by_value, orders_all_keys};
use super::*;

/// Whether the additions have distinct numbers, and each watch delivers them in the order of these numbers.
pub(super) fn holds(events: &[Event]) -> bool {
    let Some(numbers) = numbers_by_value(events, Model::Set) else { return false };
    let additions = ops(events).filter(|op| op.written().is_some() && op.result != Err(Error::Failed)).collect();
    let set = Set { events, additions, numbers };
    set.has_distinct_numbers() && deliveries(events).iter().all(|(watch, changes)| set.allows(watch, changes))
}

struct Set<'e> {
    events: &'e [Event],
    /// The additions that have not failed.
    additions: Vec<&'e Op>,
    numbers: NumbersByValue,
}

impl<'e> Set<'e> {
    fn numbers_of(&self, addition: &Op) -> Numbers {
        self.numbers.get(&(addition.key, addition.values[0])).copied().unwrap_or_default()
    }

    /// Compares two additions, if they have comparable numbers.
    fn compare(&self, one: &Op, other: &Op) -> Option<Ordering> {
        for (scale, number) in self.numbers_of(one).iter() {
            let is_comparable = scale == Scale::Revision || one.key == other.key;
            if is_comparable && let Some(other_number) = self.numbers_of(other).on(scale) {
                return Some(number.cmp(&other_number));
            }
        }
        None
    }

    fn has_distinct_numbers(&self) -> bool {
        self.additions.iter().all(|one| {
            self.additions.iter().all(|other| one == other || self.compare(one, other) != Some(Ordering::Equal))
        })
    }

    /// Whether a correct watch can deliver these notifications.
    fn allows(&self, watch: &Watch, changes: &[&Change]) -> bool {
        let Some(delivered) = self.first_deliveries(watch, changes) else { return false };
        let must_precede = |one: &Op, other: &Op| {
            let share_order = orders_all_keys(watch, changes) || one.key == other.key;
            share_order && self.compare(one, other) == Some(Ordering::Less)
        };

        // No addition may be delivered after one with a higher number.
        for (index, addition) in delivered.iter().enumerate() {
            if delivered[..index].iter().any(|earlier| must_precede(addition, earlier)) {
                return false;
            }
        }

        // An addition may be missing only if it can still be on its way.
        let mut missing = self.additions.iter().filter(|op| self.must_deliver(watch, op) && !delivered.contains(*op));
        missing.all(|addition| {
            let is_skipped = delivered.iter().any(|later| must_precede(addition, later));
            let is_overdue = watch.due.is_some_and(|due| is_known_by(self.events, addition, due));
            !is_skipped && !is_overdue
        })
    }

    /// The additions that a watch has delivered, in order and without repetitions. Returns `None` if a notification is
    /// a phantom, precedes the start of the watch, or is a forbidden duplicate.
    fn first_deliveries(&self, watch: &Watch, changes: &[&Change]) -> Option<Vec<&'e Op>> {
        let mut delivered: Vec<&'e Op> = Vec::new();
        for change in changes {
            if !watch.covers(change.key) || is_early(watch, change) {
                return None;
            }
            let addition = self.additions.iter().find(|op| change.matches(op) && op.invoked < change.at)?;
            if !delivered.contains(addition) {
                delivered.push(*addition);
            } else if !watch.allows_duplicates {
                return None;
            }
        }
        Some(delivered)
    }

    fn must_deliver(&self, watch: &Watch, addition: &Op) -> bool {
        let is_after_start = match watch.from {
            Some((scale, from)) => self.numbers_of(addition).on(scale).is_some_and(|number| number >= from),
            None => addition.invoked > watch.confirmed,
        };
        is_after_start && watch.covers(addition.key)
    }
}

/// Whether a client has learnt before some time that an operation has taken effect.
fn is_known_by(events: &[Event], op: &Op, time: u64) -> bool {
    if op.result.is_ok() && op.ended < time {
        return true;
    }
    let Some(value) = op.written() else { return false };

    let mut reads =
        ops(events).filter(|read| read.function == Function::Read && read.key == op.key && read.result.is_ok());
    let was_read = reads.any(|read| read.values.contains(&value) && op.invoked < read.ended && read.ended < time);
    was_read || notifications(events).any(|change| change.matches(op) && change.at < time)
}
