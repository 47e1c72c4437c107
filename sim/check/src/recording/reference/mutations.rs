//! The mechanical changes of a recording: each kind of event is dropped, repeated, swapped or altered.

use super::*;

pub(super) const ALL: &[Mutation<Event>] = &[
    ("drop an operation", |events, draws| take(events, draws, is_op).map(drop)),
    ("repeat an operation", |events, draws| {
        let mut op = op(events, draws, |op| op.written().is_none())?.clone();
        let shift = 500 + 1000 * draws.below(3) as u64;
        op.invoked += shift;
        op.ended += shift;
        events.push(Event::Op(op));
        Some(())
    }),
    ("swap two operations", |events, draws| {
        let Event::Op(mut one) = take(events, draws, is_op)? else { return None };
        let other = op(events, draws, |_| true)?;
        std::mem::swap(&mut one.invoked, &mut other.invoked);
        std::mem::swap(&mut one.ended, &mut other.ended);
        events.push(Event::Op(one));
        Some(())
    }),
    ("lose a reply", |events, draws| {
        op(events, draws, |op| op.result.is_ok()).map(|op| op.result = Err(Error::Unknown))
    }),
    ("alter an outcome", |events, draws| {
        op(events, draws, |_| true).map(|op| {
            op.result = if op.result == Err(Error::Failed) { Ok(Numbers::default()) } else { Err(Error::Failed) }
        })
    }),
    ("alter a read", |events, draws| {
        let values = &mut op(events, draws, |op| op.function == Function::Read && op.result.is_ok())?.values;
        values.pop();
        values.extend((draws.below(2) == 0).then(|| draws.below(6) as i64));
        Some(())
    }),
    ("drop a number", |events, draws| number(events, draws).map(|number| *number = None)),
    ("alter a number", |events, draws| {
        let step = draws.pick([-2, -1, 1, 2])?;
        number(events, draws).map(|number| *number = number.map(|it| it.saturating_add_signed(step)))
    }),
    ("drop a notification", |events, draws| take(events, draws, |it| matches!(it, Event::Change(_))).map(drop)),
    ("repeat a notification", |events, draws| {
        let copy = change(events, draws)?.clone();
        events.push(Event::Change(Change { at: copy.at + 400 + 1000 * draws.below(3) as u64, ..copy }));
        Some(())
    }),
    ("swap two notifications", |events, draws| {
        let Event::Change(mut one) = take(events, draws, |it| matches!(it, Event::Change(_)))? else { return None };
        let other = change(events, draws).filter(|other| other.watch == one.watch)?;
        std::mem::swap(&mut one.at, &mut other.at);
        events.push(Event::Change(one));
        Some(())
    }),
    ("alter a notification", |events, draws| {
        let change = change(events, draws)?;
        match draws.below(4) {
            0 => change.key = 1 - change.key,
            1 => change.at = change.at.checked_sub(1000 * (1 + draws.below(3) as u64))?,
            _ => change.value = (draws.below(2) == 0).then(|| draws.below(6) as i64),
        }
        Some(())
    }),
    ("alter a subscription", |events, draws| {
        let watches = events.iter_mut().filter_map(|it| if let Event::Watch(it) = it { Some(it) } else { None });
        let watch = draws.pick(watches)?;
        match (draws.below(3), &mut watch.from) {
            (0, _) => watch.due = Some(20_090 + watch.id as u64),
            (1, _) => watch.key = watch.key.xor(Some(0)),
            (_, Some((_, from))) => *from = 1 + draws.below(6) as u64,
            (_, None) => watch.confirmed = watch.confirmed.checked_sub(2000)?,
        }
        Some(())
    }),
];

fn is_op(event: &Event) -> bool {
    matches!(event, Event::Op(_))
}

fn take(events: &mut Vec<Event>, draws: &mut Draws, is_wanted: fn(&Event) -> bool) -> Option<Event> {
    let index = draws.pick((0..events.len()).filter(|index| is_wanted(&events[*index])))?;
    Some(events.remove(index))
}

fn op<'e>(events: &'e mut [Event], draws: &mut Draws, is_wanted: fn(&Op) -> bool) -> Option<&'e mut Op> {
    draws.pick(
        events
            .iter_mut()
            .filter_map(|it| if let Event::Op(it) = it { Some(it) } else { None })
            .filter(|op| is_wanted(op)),
    )
}

fn change<'e>(events: &'e mut [Event], draws: &mut Draws) -> Option<&'e mut Change> {
    draws.pick(events.iter_mut().filter_map(|it| if let Event::Change(it) = it { Some(it) } else { None }))
}

/// One of the numbers in a reply or a notification.
fn number<'e>(events: &'e mut [Event], draws: &mut Draws) -> Option<&'e mut Option<u64>> {
    let all = events.iter_mut().filter_map(|event| match event {
        Event::Op(Op { result: Ok(numbers), .. }) | Event::Change(Change { numbers, .. }) => Some(numbers),
        _ => None,
    });
    draws.pick(all.flat_map(|numbers| [&mut numbers.version, &mut numbers.revision]).filter(|it| it.is_some()))
}
