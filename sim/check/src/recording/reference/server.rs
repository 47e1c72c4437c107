//! Generates the events of a correct server, with clients whose operations overlap.
//!
//! The server performs one operation at each tick, and logs the changes. Each watch then delivers a part of that log.
//! Every event has its own offset from a tick, so that no two times are equal.

use super::*;

/// The time between the effects of two operations.
pub(super) const TICK: u64 = 1000;

/// The time of the first effect, which leaves room for earlier invocations and confirmations.
const FIRST_EFFECT: u64 = 4 * TICK;

const MIN_OPERATIONS: usize = 3;
pub(super) const MAX_OPERATIONS: usize = 6;

// Each watch has a block of offsets. Its confirmation has the first offset of the block.
const OFFSETS_PER_WATCH: u64 = 100;
const NOTIFICATION_OFFSET: u64 = 20;
const DUE_OFFSET: u64 = 70;

/// The value that a compare-and-set expects if its key is empty.
const NEVER_WRITTEN: i64 = 99;

/// A few operations, and up to two watches with their notifications.
pub(super) fn history(case: &Case, draws: &mut Draws) -> Vec<Event> {
    // Without a common order of the operations, two scales could contradict each other.
    let one_scale = [Scale::ALL[draws.below(2)]];
    let scales: &[Scale] = if case.is_linearizable { &Scale::ALL } else { &one_scale };
    let mut server = Server {
        model: case.model,
        in_replies: Visible::draw(scales, draws),
        in_notifications: Visible::draw(scales, draws),
        contents: [Vec::new(), Vec::new()],
        versions: [1, 1],
        revision: 1,
        log: Vec::new(),
    };

    let mut events = Vec::new();
    let count = MIN_OPERATIONS + draws.below(MAX_OPERATIONS - MIN_OPERATIONS + 1);
    for nth in 0..count as u64 {
        events.push(Event::Op(server.operation(nth, draws)));
    }
    for id in 0..draws.below(3) {
        events.extend(server.watch(id, count, draws));
    }
    events
}

/// Which numbers the clients get to see.
#[derive(Clone, Copy)]
struct Visible {
    version: bool,
    revision: bool,
}

impl Visible {
    fn draw(scales: &[Scale], draws: &mut Draws) -> Visible {
        Visible {
            version: scales.contains(&Scale::Version) && draws.one_in(2),
            revision: scales.contains(&Scale::Revision) && draws.one_in(2),
        }
    }

    fn select(self, numbers: Numbers) -> Numbers {
        Numbers {
            version: if self.version { numbers.version } else { None },
            revision: if self.revision { numbers.revision } else { None },
        }
    }
}

/// What happens to a request.
#[derive(Clone, Copy)]
enum Fate {
    Refused,
    RequestLost,
    ReplyLost,
    Answered,
}

impl Fate {
    fn draw(draws: &mut Draws) -> Fate {
        match draws.below(9) {
            0 => Fate::Refused,
            1 => Fate::RequestLost,
            2 | 3 => Fate::ReplyLost,
            _ => Fate::Answered,
        }
    }
}

struct Server {
    model: Model,
    in_replies: Visible,
    in_notifications: Visible,
    /// The values of each key.
    contents: [Vec<i64>; 2],
    /// The version of each key.
    versions: [u64; 2],
    revision: u64,
    /// All changes so far, with the times of their effects.
    log: Vec<Change>,
}

impl Server {
    fn numbers(&self, key: usize) -> Numbers {
        Numbers { version: Some(self.versions[key]), revision: Some(self.revision) }
    }

    /// Draws and performs the n-th operation. If it writes, its value is n.
    fn operation(&mut self, nth: u64, draws: &mut Draws) -> Op {
        let function = draw_function(self.model, draws);
        // Most operations use the same key, so that they conflict.
        let key: usize = [0, 0, 1][draws.below(3)];
        let value = if matches!(function, Function::Read | Function::Delete) { None } else { Some(nth as i64) };
        let old = self.contents[key].last().copied().unwrap_or(NEVER_WRITTEN);

        // The operation extends up to two ticks to each side of its effect, and so overlaps its neighbours.
        let effect = FIRST_EFFECT + nth * TICK;
        let offset = nth + 1;
        let invoked = effect - ticks_below(3, draws) - offset;
        let ended = effect + ticks_below(3, draws) + offset;

        let is_empty = self.contents[key].is_empty();
        let fate = if function == Function::Cas && is_empty { Fate::Refused } else { Fate::draw(draws) };
        let has_effect = value.is_some() || (function == Function::Delete && !is_empty);
        let is_change = has_effect && matches!(fate, Fate::ReplyLost | Fate::Answered);
        if is_change {
            self.apply(function, key, value, draws);
            // Each watch that delivers the change puts its own id into its copy.
            self.log.push(Change { watch: 0, at: effect, key, value, numbers: self.numbers(key) });
        }

        let result = match fate {
            Fate::Refused => Err(Error::Failed),
            Fate::RequestLost | Fate::ReplyLost => Err(Error::Unknown),
            Fate::Answered if is_change || function == Function::Read => Ok(self.in_replies.select(self.numbers(key))),
            Fate::Answered => Ok(Numbers::default()),
        };
        let values = if function == Function::Read { self.contents[key].clone() } else { Vec::from_iter(value) };
        Op { function, key, values, old, invoked, ended, result }
    }

    fn apply(&mut self, function: Function, key: usize, value: Option<i64>, draws: &mut Draws) {
        if !matches!(function, Function::Append | Function::Add) {
            self.contents[key].clear();
        }
        self.contents[key].extend(value);

        // Numbers need not be consecutive.
        self.versions[key] += 1 + draws.below(2) as u64;
        self.revision += 1 + draws.below(2) as u64;
    }

    /// Draws a watch and its notifications, after the server has performed `count` operations.
    fn watch(&self, id: usize, count: usize, draws: &mut Draws) -> Vec<Event> {
        let offset = OFFSETS_PER_WATCH * (id as u64 + 1);
        // The confirmation may come before all operations, or among them.
        let confirmed = FIRST_EFFECT - 2 * TICK + ticks_below(count, draws) + offset;
        let key = if draws.one_in(4) { Some(0) } else { None };
        let from = self.draw_start(key, draws);
        let mut watch = Watch { id, key, from, allows_duplicates: false, confirmed, due: None };

        // The server may register the watch a tick before the client receives the confirmation.
        let registered = confirmed - ticks_below(2, draws);
        let mut changes = Vec::from_iter(self.log.iter().filter(|change| watch.covers(change.key)));
        changes.retain(|change| match from {
            Some((scale, from)) => change.numbers.on(scale).is_some_and(|number| number >= from),
            None => change.at > registered,
        });

        // Half of the watches deliver everything. The others lag, and deliver only their first few changes.
        let is_complete = draws.one_in(2);
        if !is_complete {
            changes.truncate(draws.below(5));
        }

        // Each notification follows both its change and the previous notification, and one in three is a tick late.
        let mut events = Vec::new();
        let mut at = confirmed;
        for change in changes {
            let delay = [0, 0, TICK][draws.below(3)];
            at = u64::max(at + 1, change.at + offset + NOTIFICATION_OFFSET) + delay;
            let numbers = self.in_notifications.select(change.numbers);
            events.push(Event::Change(Change { watch: id, at, numbers, ..*change }));
        }

        // A watch that has delivered everything is up to date for any moment, during or after the operations.
        if is_complete {
            watch.due = Some(FIRST_EFFECT + ticks_below(9, draws) + offset + DUE_OFFSET);
        }
        watch.allows_duplicates = draws.one_in(4);
        events.push(Event::Watch(watch));
        events
    }

    /// Draws the number at which a watch begins, if any. That needs a scale which orders all of its notifications.
    fn draw_start(&self, key: Option<usize>, draws: &mut Draws) -> Option<(Scale, u64)> {
        let Visible { version, revision } = self.in_notifications;
        let is_ordered = revision || (version && key.is_some());
        if !is_ordered {
            return None;
        }
        let scale = if revision { Scale::Revision } else { Scale::Version };
        if draws.one_in(2) { Some((scale, 1 + draws.below(MAX_OPERATIONS) as u64)) } else { None }
    }
}

fn draw_function(model: Model, draws: &mut Draws) -> Function {
    use Function::*;
    let functions: &[Function] = match model {
        Model::Register => &[Read, Read, Write, Write, Cas, Delete, Delete],
        Model::Kv => &[Read, Write, Append, Append, Delete],
        Model::Set => &[Read, Add, Add],
        other => unreachable!("no case has the model {other}"),
    };
    functions[draws.below(functions.len())]
}

/// Draws a duration of fewer than `limit` whole ticks.
fn ticks_below(limit: usize, draws: &mut Draws) -> u64 {
    draws.below(limit) as u64 * TICK
}
