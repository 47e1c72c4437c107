//! The reference for the versions and watches of a linearizable store.
//!
//! It tries every order of the operations that agrees with their times, their results and their numbers. For each such
//! order, it tries the times at which the operations could have taken effect, and every way in which each watch could
//! have delivered or skipped the changes.
//!
//! The *numbers* of an operation are its version, which counts within its key, and its revision, which counts across
//! both keys. A [`Change`] is a notification that a watch has delivered.

use super::evidence::{NumbersByValue, deliveries, is_early, notifications, numbers_by_value, orders_all_keys};
use super::*;

/// An operation at its place in an order.
#[derive(Clone, Copy)]
struct Placed<'e> {
    op: &'e Op,
    numbers: Numbers,
    /// It takes effect just after this time.
    at: u64,
    /// Whether it has written a value, or has deleted one, or has a number for its deletion.
    is_change: bool,
}

/// Whether some order of the operations explains all results, numbers and notifications.
pub(super) fn holds(model: Model, events: &[Event]) -> bool {
    let Some(numbers) = numbers_by_value(events, model) else { return false };
    let candidates = ops(events).filter(|op| match op.result {
        Ok(_) => true,
        Err(Error::Unknown) => op.function != Function::Read,
        Err(Error::Failed) => false,
    });
    Search { model, events, numbers }.can_complete(&[], &Vec::from_iter(candidates))
}

struct Search<'e> {
    model: Model,
    events: &'e [Event],
    numbers: NumbersByValue,
}

impl<'e> Search<'e> {
    /// Whether an order can be completed with all successful operations of `rest`, and any of the unknown ones.
    fn can_complete(&self, order: &[Placed<'e>], rest: &[&'e Op]) -> bool {
        if rest.iter().all(|op| op.result.is_err()) && self.explains_all_watches(order) {
            return true;
        }

        for (index, &op) in rest.iter().enumerate() {
            let mut others = rest.to_vec();
            others.remove(index);
            for numbers in self.possible_numbers(op) {
                for at in self.possible_times(order, op) {
                    let Some(placed) = self.place(order, op, numbers, at) else { continue };
                    let mut longer = order.to_vec();
                    longer.push(placed);
                    if self.can_complete(&longer, &others) {
                        return true;
                    }
                }
            }
        }
        false
    }

    /// The times at which an operation may take effect next. A time is otherwise only required to be early enough, so
    /// these suffice: the earliest one, and each later one at which some watch is due.
    fn possible_times(&self, order: &[Placed<'e>], op: &Op) -> BTreeSet<u64> {
        let earliest = order.iter().map(|placed| placed.at).fold(op.invoked, u64::max);
        let mut times = BTreeSet::from([earliest]);
        for event in self.events {
            if let Event::Watch(Watch { due: Some(due), .. }) = event {
                times.insert(earliest.max(*due));
            }
        }
        times
    }

    /// The numbers that an operation may have. A deletion may get them from any notifications of deletions of its key.
    fn possible_numbers(&self, op: &Op) -> BTreeSet<Numbers> {
        if let Some(value) = op.written() {
            return [self.numbers.get(&(op.key, value)).copied().unwrap_or_default()].into();
        }

        let mut possible = BTreeSet::from([op.result.unwrap_or_default()]);
        if op.function == Function::Delete {
            for change in notifications(self.events).filter(|change| change.matches(op)) {
                let merged = Vec::from_iter(possible.iter().filter_map(|numbers| numbers.merge(change.numbers)));
                possible.extend(merged);
            }
        }
        possible
    }

    /// Places an operation at the end of an order, if its time, its result and its numbers allow that.
    fn place(&self, order: &[Placed<'e>], op: &'e Op, numbers: Numbers, at: u64) -> Option<Placed<'e>> {
        // Only a successful operation must take effect before its end.
        let is_in_time = op.result.is_err() || at < op.ended;

        let contents = contents_after(order, op.key);
        let has_right_result = match op.function {
            Function::Read if self.model == Model::Set => {
                op.values.len() == contents.len() && contents.iter().all(|element| op.values.contains(element))
            }
            Function::Read => op.values == contents,
            Function::Cas => contents == [op.old],
            _ => true,
        };

        // Each change must raise the numbers, whereas a read may repeat them.
        let has_right_numbers = numbers.iter().all(|(scale, number)| match highest_number(order, scale, op.key) {
            Some(highest) if op.function == Function::Read => number >= highest,
            Some(highest) => number > highest,
            None => true,
        });

        let is_change = match op.function {
            Function::Delete => !contents.is_empty() || !numbers.is_empty(),
            _ => op.written().is_some(),
        };
        (is_in_time && has_right_result && has_right_numbers).then_some(Placed { op, numbers, at, is_change })
    }

    fn explains_all_watches(&self, order: &[Placed<'e>]) -> bool {
        for (watch, all_changes) in deliveries(self.events) {
            if all_changes.iter().any(|change| is_early(watch, change)) {
                return false;
            }

            // The changes of the keys 0 and 1 arrive either in one common sequence, or in one sequence for each key.
            let scopes: &[&[usize]] = if orders_all_keys(watch, &all_changes) { &[&[0, 1]] } else { &[&[0], &[1]] };
            for &keys in scopes {
                let changes = all_changes.iter().copied().filter(|change| keys.contains(&change.key)).collect();
                let delivery = Delivery { order, watch, keys, changes };
                if !delivery.matches_from(0, 0) {
                    return false;
                }
            }
        }
        true
    }
}

fn contents_after(order: &[Placed<'_>], key: usize) -> Vec<i64> {
    let mut contents = Vec::new();
    for Placed { op, .. } in order.iter().filter(|placed| placed.op.key == key) {
        match op.function {
            Function::Read => {}
            Function::Append | Function::Add => contents.extend(op.written()),
            // A write, a compare-and-set and a deletion replace the contents.
            _ => contents = Vec::from_iter(op.written()),
        }
    }
    contents
}

/// The highest revision in an order, or the highest version of a key.
fn highest_number(order: &[Placed<'_>], scale: Scale, key: usize) -> Option<u64> {
    let comparable = order.iter().filter(|placed| scale == Scale::Revision || placed.op.key == key);
    comparable.filter_map(|placed| placed.numbers.on(scale)).max()
}

/// The notifications of one watch that must follow an order of the operations.
struct Delivery<'e> {
    order: &'e [Placed<'e>],
    watch: &'e Watch,
    /// The keys whose changes are delivered in one sequence.
    keys: &'e [usize],
    changes: Vec<&'e Change>,
}

impl Delivery<'_> {
    /// Whether `order[position..]` explains `changes[cursor..]`.
    fn matches_from(&self, position: usize, cursor: usize) -> bool {
        // The next notification may be a duplicate, which needs no operation.
        if self.is_allowed_duplicate(cursor) && self.matches_from(position, cursor + 1) {
            return true;
        }
        let next = self.changes.get(cursor);
        let Some(placed) = self.order.get(position) else { return next.is_none() };

        // It may show the next operation.
        if next.is_some_and(|change| self.shows(change, placed)) && self.matches_from(position + 1, cursor + 1) {
            return true;
        }

        // Otherwise that operation has no notification. After the last notification, it may still be on its way.
        let is_overdue = self.watch.due.is_some_and(|due| placed.at < due);
        let may_skip = !self.must_deliver(position) || (next.is_none() && !is_overdue);
        may_skip && self.matches_from(position + 1, cursor)
    }

    fn is_allowed_duplicate(&self, cursor: usize) -> bool {
        let Some(change) = self.changes.get(cursor) else { return false };
        let mut alike =
            self.changes[..cursor].iter().filter(|earlier| earlier.key == change.key && earlier.value == change.value);
        // A write is identified by its value, and a deletion by its numbers.
        self.watch.allows_duplicates && alike.any(|earlier| change.value.is_some() || earlier.numbers == change.numbers)
    }

    fn covers(&self, op: &Op) -> bool {
        op.function != Function::Read && self.keys.contains(&op.key) && self.watch.covers(op.key)
    }

    fn shows(&self, change: &Change, placed: &Placed<'_>) -> bool {
        self.covers(placed.op)
            && change.matches(placed.op)
            && placed.numbers.include(change.numbers)
            && placed.at < change.at
    }

    fn must_deliver(&self, position: usize) -> bool {
        let Placed { op, numbers, at, is_change } = self.order[position];
        let is_after_start = match self.watch.from {
            Some((scale, from)) => {
                // A change whose number nobody has seen has at least the next one.
                let next_number = highest_number(&self.order[..position], scale, op.key).map(|highest| highest + 1);
                numbers.on(scale).or(next_number).is_some_and(|number| number >= from)
            }
            None => at > self.watch.confirmed,
        };
        self.covers(op) && is_change && is_after_start
    }
}
