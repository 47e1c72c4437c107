//! A correct server, with clients whose operations overlap.

use super::*;

/// The time between two effects. Each event has a remainder of its own, so that no two times are equal.
const TICK: u64 = 1000;

const NEVER_WRITTEN: i64 = 99;

pub(super) fn history(Case(model, is_linearizable): &Case, draws: &mut Draws) -> Vec<Event> {
    // Which numbers the replies and the notifications have. Without a common order, two scales could contradict.
    let scale = Scale::ALL[draws.below(2)];
    let mut mask = || {
        let mut has = |it| (*is_linearizable || it == scale) && draws.below(2) == 0;
        let version = has(Scale::Version);
        let revision = has(Scale::Revision);
        move |it: Numbers| Numbers {
            version: it.version.filter(|_| version),
            revision: it.revision.filter(|_| revision),
        }
    };
    let in_reply = mask();
    let in_notification = mask();
    let (mut events, log) = operations(*model, in_reply, draws);
    events.extend(watches(&log, events.len(), in_notification, draws));
    events
}

/// A few operations, and the changes that they make. `in_reply` selects the numbers that a client sees.
fn operations(model: Model, in_reply: impl Fn(Numbers) -> Numbers, draws: &mut Draws) -> (Vec<Event>, Vec<Change>) {
    let functions: &[Function] = match model {
        Model::Register => &[
            Function::Read,
            Function::Read,
            Function::Write,
            Function::Write,
            Function::Cas,
            Function::Delete,
            Function::Delete,
        ],
        Model::Kv => &[Function::Read, Function::Write, Function::Append, Function::Append, Function::Delete],
        _ => &[Function::Read, Function::Add, Function::Add],
    };

    let mut events = Vec::new();
    let mut log = Vec::new();
    let mut contents = [Vec::new(), Vec::new()];
    let mut versions = [1, 1];
    let mut revision = 1;
    let count = 3 + draws.below(4) as u64;
    for nth in 0..count {
        let function = functions[draws.below(functions.len())];
        // Most operations use the same key, so that they conflict.
        let key = [0, 0, 1][draws.below(3)];
        let effect = (nth + 4) * TICK;
        let invoked = effect - draws.below(3) as u64 * TICK - 1 - nth;
        let ended = effect + draws.below(3) as u64 * TICK + 1 + nth;
        let old = contents[key].last().copied().unwrap_or(NEVER_WRITTEN);
        let is_possible = function != Function::Cas || !contents[key].is_empty();
        let (outcome, is_applied) = match is_possible.then(|| draws.below(9)) {
            None | Some(0) => (Err(Error::Failed), false),
            Some(1) => (Err(Error::Unknown), false),
            Some(2 | 3) => (Err(Error::Unknown), true),
            Some(_) => (Ok(()), true),
        };
        let is_change =
            is_applied && function != Function::Read && (function != Function::Delete || !contents[key].is_empty());
        let value = (!matches!(function, Function::Read | Function::Delete)).then_some(nth as i64);
        if is_change {
            if !matches!(function, Function::Append | Function::Add) {
                contents[key].clear();
            }
            contents[key].extend(value);
            versions[key] += 1 + draws.below(2) as u64;
            revision += 1 + draws.below(2) as u64;
        }
        let numbers = Numbers { version: Some(versions[key]), revision: Some(revision) };
        log.extend(is_change.then_some(Change { watch: 0, at: effect, key, value, numbers }));
        let has_numbers = is_change || function == Function::Read;
        let result = outcome.map(|()| if has_numbers { in_reply(numbers) } else { Numbers::default() });
        let values = if function == Function::Read { contents[key].clone() } else { Vec::from_iter(value) };
        events.push(Event::Op(Op { function, key, values, old, invoked, ended, result }));
    }
    (events, log)
}

/// Up to two watches of the changes of `count` operations, with their notifications.
fn watches(
    log: &[Change],
    count: usize,
    in_notification: impl Fn(Numbers) -> Numbers,
    draws: &mut Draws,
) -> Vec<Event> {
    let mut events = Vec::new();
    for id in 0..draws.below(3) {
        // Each watch has a hundred remainders: 0 for its confirmation, 20 and up for notifications, 70 for its end.
        let offset = 100 + 100 * id as u64;
        let confirmed = (2 + draws.below(count) as u64) * TICK + offset;
        let key = (draws.below(4) == 0).then_some(0);
        let ordering = in_notification(Numbers { version: key.map(|_| 0), revision: Some(0) }).iter().last();
        let from = ordering.filter(|_| draws.below(2) == 0).map(|(scale, _)| (scale, 1 + draws.below(6) as u64));
        let begins = confirmed - draws.below(2) as u64 * TICK;
        let is_owed = |it: &&Change| {
            key.is_none_or(|key| key == it.key)
                && from.map_or(it.at > begins, |(scale, from)| it.numbers.on(scale) >= Some(from))
        };
        let is_complete = draws.below(2) == 0;
        let mut at = confirmed;
        for change in log.iter().filter(is_owed).take(if is_complete { usize::MAX } else { draws.below(5) }) {
            at = (at + 1).max(change.at + offset + 20) + draws.below(3) as u64 / 2 * TICK;
            events.push(Event::Change(Change { watch: id, at, numbers: in_notification(change.numbers), ..*change }));
        }
        let due = is_complete.then(|| (4 + draws.below(9) as u64) * TICK + offset + 70);
        let allows_duplicates = draws.below(4) == 0;
        events.push(Event::Watch(Watch { id, key, from, allows_duplicates, confirmed, due }));
    }
    events
}
