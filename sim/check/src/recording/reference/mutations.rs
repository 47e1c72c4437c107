//! The mechanical changes of a recording: each kind of event is dropped, repeated, swapped or altered.
//!
//! A mutation fails with [`NotApplicable`] if the recording has no event to which it applies.

use std::mem;

use super::server::{MAX_OPERATIONS, TICK};
use super::*;
use crate::mutation::NotApplicable;

type Events = Vec<Event>;

// Copies are delayed by these fractions of a tick, so that their times differ from those of all generated events.
const OPERATION_DELAY: u64 = 500;
const NOTIFICATION_DELAY: u64 = 400;

/// A time after all generated events.
const END_OF_TIME: u64 = 20 * TICK + 90;

pub(super) const ALL: &[Mutation<Event>] = &[
    ("drop an operation", drop_operation),
    ("repeat an operation", repeat_operation),
    ("swap two operations", swap_operations),
    ("lose a reply", lose_reply),
    ("alter an outcome", alter_outcome),
    ("alter a read", alter_read),
    ("drop a number", drop_number),
    ("alter a number", alter_number),
    ("drop a notification", drop_notification),
    ("repeat a notification", repeat_notification),
    ("swap two notifications", swap_notifications),
    ("alter a notification", alter_notification),
    ("alter a subscription", alter_subscription),
];

fn drop_operation(events: &mut Events, draws: &mut Draws) -> Result<(), NotApplicable> {
    remove_event(events, draws, is_op)?;
    Ok(())
}

/// Repeats a read or a deletion. A write cannot be repeated, since its value must be unique.
fn repeat_operation(events: &mut Events, draws: &mut Draws) -> Result<(), NotApplicable> {
    let mut op = pick_op(events, draws, |op| op.written().is_none())?.clone();
    let delay = OPERATION_DELAY + TICK * draws.below(3) as u64;
    op.invoked += delay;
    op.ended += delay;
    events.push(Event::Op(op));
    Ok(())
}

fn swap_operations(events: &mut Events, draws: &mut Draws) -> Result<(), NotApplicable> {
    let Ok(Event::Op(mut one)) = remove_event(events, draws, is_op) else { return Err(NotApplicable) };
    let other = pick_op(events, draws, |_| true)?;
    mem::swap(&mut one.invoked, &mut other.invoked);
    mem::swap(&mut one.ended, &mut other.ended);
    events.push(Event::Op(one));
    Ok(())
}

fn lose_reply(events: &mut Events, draws: &mut Draws) -> Result<(), NotApplicable> {
    let op = pick_op(events, draws, |op| op.result.is_ok())?;
    op.result = Err(Error::Unknown);
    Ok(())
}

fn alter_outcome(events: &mut Events, draws: &mut Draws) -> Result<(), NotApplicable> {
    let op = pick_op(events, draws, |_| true)?;
    op.result = if op.result == Err(Error::Failed) { Ok(Numbers::default()) } else { Err(Error::Failed) };
    Ok(())
}

/// Removes or replaces the last value of a read.
fn alter_read(events: &mut Events, draws: &mut Draws) -> Result<(), NotApplicable> {
    let read = pick_op(events, draws, |op| op.function == Function::Read && op.result.is_ok())?;
    read.values.pop();
    read.values.extend(draw_value(draws));
    Ok(())
}

fn drop_number(events: &mut Events, draws: &mut Draws) -> Result<(), NotApplicable> {
    let number = pick_number(events, draws)?;
    *number = None;
    Ok(())
}

fn alter_number(events: &mut Events, draws: &mut Draws) -> Result<(), NotApplicable> {
    let step = draws.pick([-2, -1, 1, 2])?;
    let number = pick_number(events, draws)?;
    *number = number.map(|number| number.saturating_add_signed(step));
    Ok(())
}

fn drop_notification(events: &mut Events, draws: &mut Draws) -> Result<(), NotApplicable> {
    remove_event(events, draws, is_notification)?;
    Ok(())
}

fn repeat_notification(events: &mut Events, draws: &mut Draws) -> Result<(), NotApplicable> {
    let mut copy = pick_notification(events, draws)?.clone();
    copy.at += NOTIFICATION_DELAY + TICK * draws.below(3) as u64;
    events.push(Event::Change(copy));
    Ok(())
}

fn swap_notifications(events: &mut Events, draws: &mut Draws) -> Result<(), NotApplicable> {
    let Ok(Event::Change(mut one)) = remove_event(events, draws, is_notification) else { return Err(NotApplicable) };
    let other = pick_notification(events, draws)?;
    if other.watch != one.watch {
        return Err(NotApplicable);
    }
    mem::swap(&mut one.at, &mut other.at);
    events.push(Event::Change(one));
    Ok(())
}

/// Gives a notification the other key, an earlier time, or another value.
fn alter_notification(events: &mut Events, draws: &mut Draws) -> Result<(), NotApplicable> {
    let change = pick_notification(events, draws)?;
    match draws.below(4) {
        0 => change.key = 1 - change.key,
        1 => {
            let ticks = 1 + draws.below(3) as u64;
            change.at = change.at.checked_sub(ticks * TICK).ok_or(NotApplicable)?;
        }
        _ => change.value = draw_value(draws),
    }
    Ok(())
}

/// Requires a subscription to be complete, or changes its keys or its start.
fn alter_subscription(events: &mut Events, draws: &mut Draws) -> Result<(), NotApplicable> {
    let watches = events.iter_mut().filter_map(|event| match event {
        Event::Watch(watch) => Some(watch),
        _ => None,
    });
    let watch = draws.pick(watches)?;
    match draws.below(3) {
        0 => watch.due = Some(END_OF_TIME + watch.id as u64),
        1 => watch.key = if watch.key.is_some() { None } else { Some(0) },
        _ => match &mut watch.from {
            Some((_, from)) => *from = 1 + draws.below(MAX_OPERATIONS) as u64,
            None => watch.confirmed = watch.confirmed.checked_sub(2 * TICK).ok_or(NotApplicable)?,
        },
    }
    Ok(())
}

/// Draws no value, or one that some operation may have written.
fn draw_value(draws: &mut Draws) -> Option<i64> {
    if draws.one_in(2) { Some(draws.below(MAX_OPERATIONS) as i64) } else { None }
}

fn is_op(event: &Event) -> bool {
    matches!(event, Event::Op(_))
}

fn is_notification(event: &Event) -> bool {
    matches!(event, Event::Change(_))
}

fn remove_event(events: &mut Events, draws: &mut Draws, is_wanted: fn(&Event) -> bool) -> Result<Event, NotApplicable> {
    let index = draws.pick((0..events.len()).filter(|index| is_wanted(&events[*index])))?;
    Ok(events.remove(index))
}

fn pick_op<'e>(
    events: &'e mut [Event],
    draws: &mut Draws,
    is_wanted: fn(&Op) -> bool,
) -> Result<&'e mut Op, NotApplicable> {
    let ops = events.iter_mut().filter_map(|event| match event {
        Event::Op(op) => Some(op),
        _ => None,
    });
    draws.pick(ops.filter(|op| is_wanted(op)))
}

fn pick_notification<'e>(events: &'e mut [Event], draws: &mut Draws) -> Result<&'e mut Change, NotApplicable> {
    let changes = events.iter_mut().filter_map(|event| match event {
        Event::Change(change) => Some(change),
        _ => None,
    });
    draws.pick(changes)
}

/// Picks a version or a revision that a reply or a notification has.
fn pick_number<'e>(events: &'e mut [Event], draws: &mut Draws) -> Result<&'e mut Option<u64>, NotApplicable> {
    let mut candidates = Vec::new();
    for event in events {
        if let Event::Op(Op { result: Ok(numbers), .. }) | Event::Change(Change { numbers, .. }) = event {
            candidates.push(&mut numbers.version);
            candidates.push(&mut numbers.revision);
        }
    }
    candidates.retain(|number| number.is_some());
    draws.pick(candidates)
}
