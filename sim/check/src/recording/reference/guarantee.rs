//! The guarantees of versions and watches, as a statement about all orders of the operations.

use std::collections::{BTreeMap, BTreeSet};

use super::*;

/// An operation at its place in an order.
#[derive(Clone, Copy)]
struct Placed<'e> {
    op: &'e Op,
    numbers: Numbers,
    /// The earliest time at which it can have taken effect there.
    at: u64,
    /// Whether it has written a value, or has deleted one, or has a number for its deletion.
    is_change: bool,
}

/// Whether some order of the operations explains all results, numbers and notifications.
pub(super) fn holds(model: Model, events: &[Event]) -> bool {
    let candidates = ops(events)
        .filter(|op| op.result.is_ok() || (op.result == Err(Error::Unknown) && op.function != Function::Read));
    numbers_of_values(events, model)
        .is_some_and(|numbers| extend(model, events, &numbers, &[], &Vec::from_iter(candidates)))
}

/// The notifications that count: a subscription that may repeat changes may also begin too early.
fn notifications(events: &[Event]) -> Vec<(&Watch, Vec<&Change>)> {
    let mut all = subscriptions(events);
    all.iter_mut().for_each(|(watch, changes)| changes.retain(|it| !(watch.allows_duplicates && is_early(watch, it))));
    all
}

fn is_early(watch: &Watch, change: &Change) -> bool {
    watch.from.is_some_and(|(scale, from)| change.numbers.on(scale).is_some_and(|number| number < from))
}

fn is_repeated(earlier: &[&Change], change: &Change) -> bool {
    earlier.iter().any(|it| {
        (it.key, it.value) == (change.key, change.value) && (it.value.is_some() || it.numbers == change.numbers)
    })
}

/// The numbers of each key and value, unless two replies or notifications disagree.
fn numbers_of_values(events: &[Event], model: Model) -> Option<BTreeMap<(usize, i64), Numbers>> {
    let of_ops = ops(events).filter_map(|op| match (op.function, op.result.ok()?) {
        (Function::Read, _) if model == Model::Set => None,
        (Function::Read, numbers) => Some(((op.key, *op.values.last()?), Numbers { revision: None, ..numbers })),
        (_, numbers) => Some(((op.key, op.written()?), numbers)),
    });
    let changes = notifications(events).into_iter().flat_map(|(_, changes)| changes);
    let claims = Vec::from_iter(of_ops.chain(changes.filter_map(|it| Some(((it.key, it.value?), it.numbers)))));
    let mut all: BTreeMap<_, Numbers> = BTreeMap::new();
    claims
        .iter()
        .for_each(|(value, numbers)| _ = all.insert(*value, all.get(value).map_or(*numbers, |it| it.or(*numbers))));
    claims.iter().all(|(value, numbers)| all[value].include(*numbers)).then_some(all)
}

fn extend(
    model: Model,
    events: &[Event],
    numbers: &BTreeMap<(usize, i64), Numbers>,
    order: &[Placed<'_>],
    rest: &[&Op],
) -> bool {
    if rest.iter().all(|op| op.result.is_err())
        && notifications(events).iter().all(|it| delivers(events, order, it.0, &it.1))
    {
        return true;
    }
    (0..rest.len()).any(|next| {
        let op = rest[next];
        let rest = [&rest[..next], &rest[next + 1..]].concat();
        let mut choices = BTreeSet::from([op.result.unwrap_or_default()]);
        if let Some(value) = op.written() {
            choices = [numbers.get(&(op.key, value)).copied().unwrap_or_default()].into();
        } else if op.function == Function::Delete {
            for change in
                notifications(events).iter().flat_map(|it| &it.1).filter(|it| it.value.is_none() && it.key == op.key)
            {
                let extended = choices.iter().map(|numbers| numbers.or(change.numbers));
                choices.extend(Vec::from_iter(extended.filter(|numbers| numbers.include(change.numbers))));
            }
        }
        let mut placed = choices.into_iter().filter_map(|numbers| place(model, order, op, numbers));
        placed.any(|placed| extend(model, events, numbers, &[order, &[placed]].concat(), &rest))
    })
}

/// An operation at the end of an order, if its time, its result and its numbers allow that.
fn place<'e>(model: Model, order: &[Placed<'_>], op: &'e Op, numbers: Numbers) -> Option<Placed<'e>> {
    let mut contents = Vec::new();
    for earlier in order.iter().map(|it| it.op).filter(|it| it.key == op.key && it.function != Function::Read) {
        if !matches!(earlier.function, Function::Append | Function::Add) {
            contents.clear();
        }
        contents.extend(earlier.written());
    }
    let fits = match op.function {
        Function::Read if model == Model::Set => {
            op.values.len() == contents.len() && contents.iter().all(|it| op.values.contains(it))
        }
        Function::Read => op.values == contents,
        Function::Cas => contents == [op.old],
        _ => true,
    };
    let increases = numbers.iter().all(|(scale, number)| {
        floor(order, scale, op.key)
            .is_none_or(|floor| number > floor || (number == floor && op.function == Function::Read))
    });
    let at = order.iter().map(|it| it.at).fold(op.invoked, u64::max);
    let is_change =
        op.written().is_some() || (op.function == Function::Delete && !(contents.is_empty() && numbers.is_empty()));
    (fits && increases && (op.result.is_err() || at < op.ended)).then_some(Placed { op, numbers, at, is_change })
}

fn floor(order: &[Placed<'_>], scale: Scale, key: usize) -> Option<u64> {
    order.iter().filter(|it| scale == Scale::Revision || it.op.key == key).filter_map(|it| it.numbers.on(scale)).max()
}

/// The keys whose changes a subscription delivers in one order.
fn scopes(watch: &Watch, changes: &[&Change]) -> &'static [&'static [usize]] {
    let has_revisions =
        changes.iter().all(|it| it.numbers.revision.is_some()) || matches!(watch.from, Some((Scale::Revision, _)));
    if has_revisions { &[&[0, 1]] } else { &[&[0], &[1]] }
}

fn delivers(events: &[Event], order: &[Placed<'_>], watch: &Watch, changes: &[&Change]) -> bool {
    !changes.iter().any(|change| is_early(watch, change))
        && scopes(watch, changes).iter().all(|keys| {
            let changes = Vec::from_iter(changes.iter().copied().filter(|change| keys.contains(&change.key)));
            Delivery { events, order, watch, keys, changes }.continues(0, 0)
        })
}

struct Delivery<'e> {
    events: &'e [Event],
    order: &'e [Placed<'e>],
    watch: &'e Watch,
    keys: &'e [usize],
    changes: Vec<&'e Change>,
}

impl Delivery<'_> {
    /// Whether the order from one index on explains the notifications from another.
    fn continues(&self, place: usize, nth: usize) -> bool {
        let next = self.changes.get(nth);
        if next.is_some_and(|it| self.watch.allows_duplicates && is_repeated(&self.changes[..nth], it))
            && self.continues(place, nth + 1)
        {
            return true;
        }
        let Some(Placed { op, numbers, at, is_change }) = self.order.get(place).copied() else { return next.is_none() };
        let is_covered = op.function != Function::Read
            && self.keys.contains(&op.key)
            && self.watch.key.is_none_or(|it| it == op.key);
        let is_in_range = match self.watch.from {
            Some((scale, from)) => {
                numbers.on(scale).or(floor(&self.order[..place], scale, op.key).map(|it| it + 1)) >= Some(from)
            }
            None => at > self.watch.confirmed,
        };
        let is_due =
            self.watch.due.is_some_and(|due| self.order[place..].iter().any(|it| is_known_by(self.events, it.op, due)));
        let shows_deletion = |it: &&Change| {
            (it.key, it.value) == (op.key, None) && !it.numbers.is_empty() && numbers.include(it.numbers)
        };
        let others = notifications(self.events).into_iter().flat_map(|(_, changes)| changes);
        let is_due = is_due || others.filter(shows_deletion).any(|it| Some(it.at) < self.watch.due);
        let may_skip = !(is_covered && is_change && is_in_range) || (next.is_none() && !is_due);
        let is_shown = next.is_some_and(|it| {
            (it.key, it.value) == (op.key, op.written()) && numbers.include(it.numbers) && at < it.at
        });
        (is_covered && is_shown && self.continues(place + 1, nth + 1)) || (may_skip && self.continues(place + 1, nth))
    }
}

/// Whether a client has learnt by some time that an operation has taken effect.
fn is_known_by(events: &[Event], op: &Op, time: u64) -> bool {
    let shows = |it: &&Change| it.key == op.key && it.value.is_some() && it.value == op.written() && it.at < time;
    let has_read = |it: &Op| {
        it.key == op.key
            && it.function == Function::Read
            && op.written().is_some_and(|value| it.values.contains(&value))
    };
    ops(events).any(|it| (it == op || has_read(it)) && it.result.is_ok() && op.invoked < it.ended && it.ended < time)
        || notifications(events).iter().any(|(_, changes)| changes.iter().any(shows))
}

/// The guarantee for a set that need not be linearizable. Only the numbers, of one scale, order its additions.
pub(super) fn holds_eventually(events: &[Event]) -> bool {
    let Some(numbers) = numbers_of_values(events, Model::Set) else { return false };
    let additions = Vec::from_iter(ops(events).filter(|op| op.written().is_some() && op.result != Err(Error::Failed)));
    let numbers_of = |op: &Op| numbers.get(&(op.key, op.values[0])).copied().unwrap_or_default();
    let compare = |one: &Op, other: &Op| {
        let comparable = numbers_of(one).iter().filter(|(scale, _)| *scale == Scale::Revision || one.key == other.key);
        comparable.filter_map(|(scale, number)| Some(number.cmp(&numbers_of(other).on(scale)?))).next()
    };
    let are_distinct = additions
        .iter()
        .all(|one| additions.iter().all(|it| it == one || !compare(one, it).is_some_and(|it| it.is_eq())));

    let delivers = |(watch, changes): &(&Watch, Vec<&Change>)| {
        let covers = |op: &Op| watch.key.is_none_or(|key| key == op.key);
        let made = |it: &Change| {
            additions
                .iter()
                .copied()
                .find(|op| (op.key, op.written()) == (it.key, it.value) && op.invoked < it.at && covers(op))
        };
        let Some(all) = changes.iter().map(|change| made(change)).collect::<Option<Vec<&Op>>>() else { return false };
        let firsts = Vec::from_iter((0..all.len()).filter(|nth| !all[..*nth].contains(&all[*nth])).map(|nth| all[nth]));
        let precedes = |one: &Op, other: &Op| {
            (scopes(watch, changes).len() == 1 || one.key == other.key)
                && compare(one, other).is_some_and(|it| it.is_lt())
        };
        let is_owed = |op: &Op| {
            watch.from.map_or(op.invoked > watch.confirmed, |(scale, from)| numbers_of(op).on(scale) >= Some(from))
        };
        let is_missed = |op: &Op| {
            firsts.iter().any(|it| precedes(op, it)) || watch.due.is_some_and(|due| is_known_by(events, op, due))
        };
        (watch.allows_duplicates || firsts.len() == all.len())
            && !changes.iter().any(|change| is_early(watch, change))
            && (0..firsts.len()).all(|nth| !firsts[..nth].iter().any(|earlier| precedes(firsts[nth], earlier)))
            && !additions.iter().any(|op| covers(op) && is_owed(op) && !firsts.contains(op) && is_missed(op))
    };
    are_distinct && notifications(events).iter().all(delivers)
}
