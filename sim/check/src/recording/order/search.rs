//! The depth-first search for an order of the operations.
//!
//! A *step* is a read, a write or a deletion. It is *required* if it is known to have taken effect by some *deadline*,
//! such as the time of its reply. Otherwise it is *optional*. Its *numbers* are the version and the revision that the
//! server has given it.
//!
//! The search extends an order one step at a time, and backtracks when no step fits. The *frontier* is the earliest
//! deadline among the steps that are not in the order yet. Only a step that began before the frontier can come next,
//! and such a step is called *open*. For example, if A runs from 1 to 4, B from 2 to 9 and C from 5 to 6, the frontier
//! is 4 at first, so the order must begin with A or B.
//!
//! The order must also explain each *stream*, which is a list of notifications that a subscription has delivered. A
//! *cursor* counts the notifications that are explained so far. A stream may have several possible cursors, because the
//! notification of a deletion does not always say which deletion it shows.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault};

use super::steps::{Contents, EMPTY, Effect, Step};
use super::stream::{Placement, Stream};
use super::{DeadEnd, Outcome};
use crate::hash::{FixedHasher, FixedMap};
use crate::recording::{Moment, Notification, Numbers, Scale};

/// How many obstacles the explanation of a dead end shows at most.
const OBSTACLES_SHOWN: usize = 4;

/// Copying this many keys or cursors of a state costs one unit of the budget.
const COPIES_PER_UNIT: usize = 16;

pub(super) struct Search<'r, 's> {
    /// The steps, in the order of their invocations.
    steps: Vec<Step<'r>>,
    streams: Vec<&'s Stream<'r>>,
    /// For each step, the index of its key in [`State::keys`].
    key_indexes: Vec<usize>,
    key_count: usize,
}

/// Everything about a partial order that decides how it can continue.
#[derive(Clone, Default, Hash)]
struct State {
    /// The steps before this index are either in the order or open.
    next: usize,
    /// The indexes of the open steps.
    open: Vec<usize>,
    /// When the last step has taken effect.
    now: Moment,
    /// The highest revision so far.
    revision: Option<u64>,
    keys: Vec<KeyState>,
    /// The possible cursors of all streams, in ascending order. Each stream has at least one.
    cursors: Vec<Cursor>,
}

impl State {
    fn cursors_by_stream(&self) -> impl Iterator<Item = &[Cursor]> {
        self.cursors.chunk_by(|one, other| one.stream == other.stream)
    }

    /// The most advanced cursor of each stream.
    fn furthest_cursors(&self) -> impl Iterator<Item = Cursor> {
        self.cursors_by_stream().map(|cursors| cursors[cursors.len() - 1])
    }

    /// The earliest time at which a step can take effect if it comes next.
    fn earliest_effect(&self, step: &Step<'_>) -> Moment {
        self.now.max(step.request.invoked)
    }

    /// The budget that each successor of the state uses up.
    fn successor_cost(&self) -> u64 {
        let copies = self.keys.len() + self.cursors.len();
        (1 + self.open.len() + copies / COPIES_PER_UNIT) as u64
    }
}

/// A position in a stream.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Cursor {
    /// The index in [`Search::streams`].
    stream: usize,
    /// The number of notifications that the order explains.
    explained: usize,
}

#[derive(Clone, Copy, Default, Hash)]
struct KeyState {
    contents: Contents,
    /// The number of reads of these contents that are not in the order yet.
    readers: usize,
    /// The highest version so far.
    version: Option<u64>,
}

impl KeyState {
    fn after(self, effect: Effect, version: Option<u64>) -> KeyState {
        match effect {
            Effect::Read => KeyState { contents: self.contents, readers: self.readers.saturating_sub(1), version },
            Effect::Delete => KeyState { contents: EMPTY, readers: 0, version },
            Effect::Replace { contents, readers } => KeyState { contents, readers, version },
            Effect::Add(element) => KeyState { contents: self.contents.wrapping_add(element), readers: 0, version },
        }
    }
}

/// How far an order has come. The fields are compared from first to last.
#[derive(PartialEq, PartialOrd)]
struct Progress {
    frontier: u64,
    notifications: usize,
    steps: usize,
}

/// Why a step cannot come next.
enum Obstacle {
    /// The key does not have the contents that the step has found there.
    Contents,
    /// The step would replace contents that a later read has returned.
    Readers,
    /// The order has already reached this number.
    Number(Scale, u64),
    /// The step with this index must come first.
    After(usize),
    /// A stream contradicts the step at this cursor.
    Stream(Cursor),
}

impl<'r, 's> Search<'r, 's> {
    pub(super) fn new(steps: Vec<Step<'r>>, streams: Vec<&'s Stream<'r>>) -> Self {
        let mut indexes: BTreeMap<&'r str, usize> = BTreeMap::new();
        let mut key_indexes = Vec::new();
        for step in &steps {
            let unused = indexes.len();
            let index = *indexes.entry(&step.request.key).or_insert(unused);
            key_indexes.push(index);
        }
        Search { steps, streams, key_indexes, key_count: indexes.len() }
    }

    /// Searches for an order, and subtracts the cost from `budget`.
    pub(super) fn run(&self, budget: &mut u64) -> Outcome {
        let mut longest = self.initial_state();
        let mut stack = vec![longest.clone()];
        let mut visited = FixedMap::default();
        while let Some(state) = stack.pop() {
            if self.is_complete(&state) {
                return Outcome::Found;
            }

            // The likeliest successor goes on the stack last, so that it is tried first.
            let cost = state.successor_cost();
            for successor in self.successors(&state).into_iter().rev() {
                if *budget < cost {
                    let why = "the search for an order of the changes has exhausted its budget";
                    return Outcome::Exhausted(why.to_owned());
                }
                *budget -= cost;

                let hash = BuildHasherDefault::<FixedHasher>::default().hash_one(&successor);
                let is_new = visited.insert(hash, ()).is_none();
                if is_new {
                    stack.push(successor);
                }
            }

            if self.progress(&state) > self.progress(&longest) {
                longest = state;
            }
        }
        Outcome::Impossible(self.dead_end(&longest))
    }

    fn initial_state(&self) -> State {
        let keys = vec![KeyState::default(); self.key_count];
        let cursors = (0..self.streams.len()).map(|stream| Cursor { stream, explained: 0 }).collect();
        self.open_steps(State { keys, cursors, ..State::default() })
    }

    /// Whether the order has all required steps, and explains all notifications.
    fn is_complete(&self, state: &State) -> bool {
        self.frontier(state).is_none() && state.furthest_cursors().all(|cursor| self.notification_at(cursor).is_none())
    }

    fn notification_at(&self, cursor: Cursor) -> Option<&'r Notification> {
        self.streams[cursor.stream].get(cursor.explained)
    }

    /// The earliest deadline of an open step, or `None` if all required steps are in the order.
    fn frontier(&self, state: &State) -> Option<Moment> {
        state.open.iter().filter_map(|index| self.steps[*index].deadline).min()
    }

    /// Opens the steps that begin before the frontier.
    fn open_steps(&self, mut state: State) -> State {
        while let Some(step) = self.steps.get(state.next)
            && self.frontier(&state).is_none_or(|frontier| step.request.invoked < frontier)
        {
            state.open.push(state.next);
            state.next += 1;
        }
        state
    }

    fn progress(&self, state: &State) -> Progress {
        Progress {
            frontier: self.frontier(state).map_or(u64::MAX, |frontier| frontier.position),
            notifications: state.furthest_cursors().map(|cursor| cursor.explained).sum(),
            steps: state.next - state.open.len(),
        }
    }

    /// The states after each possible next step, with the likeliest first.
    fn successors(&self, state: &State) -> Vec<State> {
        let mut successors = Vec::new();
        for (position, &index) in state.open.iter().enumerate() {
            // Of two steps that do the same, the one that began earlier can always come first.
            let step = &self.steps[index];
            if state.open[..position].iter().any(|earlier| self.steps[*earlier].can_replace(step)) {
                continue;
            }
            let times = self.possible_times(state, step);
            for numbers in self.possible_numbers(state, step) {
                for &at in &times {
                    if let Ok(successor) = self.append(state, index, numbers, at) {
                        successors.push((step, successor));
                    }
                }
            }
        }

        // Reads come first, then the required changes by their deadlines, and then the optional changes.
        successors.sort_by_key(|(step, _)| (!step.is_read(), step.deadline.is_none(), step.deadline));
        successors.into_iter().map(|(_, successor)| successor).collect()
    }

    /// The times at which a step may take effect if it comes next, in ascending order.
    ///
    /// For example, if a write runs from 1 to 9, and a stream that is due at 5 has no notification left, the write is
    /// tried at 1 and at 5. All streams must accept the same time: one that was confirmed at 3 can skip the write only
    /// at 1.
    fn possible_times(&self, state: &State, step: &Step<'_>) -> Vec<Moment> {
        let earliest = state.earliest_effect(step);
        let frontier = self.frontier(state);
        let is_possible = |time: Moment| earliest < time && frontier.is_none_or(|frontier| time <= frontier);

        let mut times = vec![earliest];
        for Cursor { stream, explained } in state.furthest_cursors() {
            times.extend(self.streams[stream].due_after_end(explained, step).filter(|due| is_possible(*due)));
        }
        times.sort_unstable();
        times.dedup();
        times
    }

    /// The numbers that a step may have. A deletion has no value by which to recognize its notifications, so it may get
    /// its missing numbers from any deletions of its key that the streams deliver next.
    ///
    /// For example, if the reply to a deletion was lost, and a stream goes on with a deletion at revision 7, the step
    /// is tried both with revision 7 and without numbers.
    fn possible_numbers(&self, state: &State, step: &Step<'_>) -> Vec<Numbers> {
        let mut possible = vec![step.numbers];
        if step.effect != Effect::Delete {
            return possible;
        }

        for notification in state.cursors.iter().filter_map(|cursor| self.notification_at(*cursor)) {
            if notification.value.is_some() || notification.key != step.request.key {
                continue;
            }
            let merged: Vec<Numbers> = possible.iter().filter_map(|known| known.merge(notification.numbers)).collect();
            possible.extend(merged);
            // The numbers that the step already had are tried last.
            possible.sort_by_key(|numbers| (*numbers == step.numbers, *numbers));
            possible.dedup();
        }
        possible
    }

    /// Appends the step with this index to the order, assuming that it has these numbers and takes effect `at`.
    fn append(&self, state: &State, index: usize, numbers: Numbers, at: Moment) -> Result<State, Obstacle> {
        let step = &self.steps[index];
        let key_index = self.key_indexes[index];
        let key = state.keys[key_index];

        // The step must fit the numbers and the contents that the order has produced.
        let previous_numbers = Numbers { version: key.version, revision: state.revision };
        check_increase(step, previous_numbers, numbers)?;
        if step.precondition.is_some_and(|contents| contents != key.contents) {
            return Err(Obstacle::Contents);
        }

        // The step must not make another one impossible. Without these two checks, the search would reach the same
        // verdict, but only many choices later.
        if !step.is_read() && key.readers > 0 {
            return Err(Obstacle::Readers);
        }
        if let Some(first) = state.open.iter().find(|other| self.steps[**other].must_precede(step, numbers)) {
            return Err(Obstacle::After(*first));
        }

        // Each stream must either deliver the step next, or be allowed to skip it.
        let placement = Placement {
            step,
            numbers,
            previous_numbers,
            is_no_op: step.effect == Effect::Delete && key.contents == EMPTY && numbers.is_empty(),
            at,
        };
        let cursors = self.advance_cursors(state, &placement)?;
        // An optional deletion that neither changes nor explains anything might as well never take effect.
        if step.deadline.is_none() && placement.is_no_op && cursors == state.cursors {
            return Err(Obstacle::Contents);
        }

        // The step fits, so apply its effect.
        let Numbers { version, revision } = numbers.or(previous_numbers);
        let mut keys = state.keys.clone();
        keys[key_index] = key.after(step.effect, version);
        let open = state.open.iter().copied().filter(|other| *other != index).collect();
        Ok(self.open_steps(State { next: state.next, open, now: at, revision, keys, cursors }))
    }

    /// The possible cursors after a step. Fails if some stream has none.
    fn advance_cursors(&self, state: &State, placement: &Placement<'r, '_>) -> Result<Vec<Cursor>, Obstacle> {
        let mut advanced = Vec::with_capacity(state.cursors.len());
        for cursors in state.cursors_by_stream() {
            let count_before = advanced.len();
            for &Cursor { stream, explained } in cursors {
                for explained in self.streams[stream].cursors_after(explained, placement) {
                    advanced.push(Cursor { stream, explained });
                }
            }
            if advanced.len() == count_before {
                return Err(Obstacle::Stream(cursors[cursors.len() - 1]));
            }
        }
        advanced.sort_unstable();
        advanced.dedup();
        Ok(advanced)
    }

    /// Explains why an incomplete order cannot be completed.
    fn dead_end(&self, state: &State) -> DeadEnd {
        let Some(frontier) = self.frontier(state) else { return self.unexplained_notifications(state) };

        let mut required = state.open.clone();
        required.retain(|index| self.steps[*index].deadline.is_some());
        required.sort_by_key(|index| self.steps[*index].deadline);

        let mut lines = Vec::new();
        for index in required {
            let step = &self.steps[index];
            if let Err(obstacle) = self.append(state, index, step.numbers, state.earliest_effect(step)) {
                lines.push(format!("\n  {step} cannot come next, since {}", self.describe(&obstacle)));
            }
        }
        lines.truncate(OBSTACLES_SHOWN);
        DeadEnd { at: frontier, obstacles: lines.concat() }
    }

    /// The dead end of an order that has all required steps, but leaves notifications over.
    fn unexplained_notifications(&self, state: &State) -> DeadEnd {
        let mut times = Vec::new();
        let mut lines = Vec::new();
        for cursor in state.furthest_cursors() {
            if let Some(notification) = self.notification_at(cursor) {
                times.push(notification.at);
                lines.push(format!("\n  no operation is left, but {}", self.describe(&Obstacle::Stream(cursor))));
            }
        }
        lines.truncate(OBSTACLES_SHOWN);
        let at = times.into_iter().min().expect("an order that lacks nothing is no dead end");
        DeadEnd { at, obstacles: lines.concat() }
    }

    fn describe(&self, obstacle: &Obstacle) -> String {
        match *obstacle {
            Obstacle::Contents => "the key has other contents by then".to_owned(),
            Obstacle::Readers => "a later read still shows what it replaces".to_owned(),
            Obstacle::Number(scale, number) => format!("the {scale} has reached {number} by then"),
            Obstacle::After(first) => format!("it must follow {}", self.steps[first]),
            Obstacle::Stream(cursor) => self.streams[cursor.stream].describe(cursor.explained),
        }
    }
}

/// Checks that the numbers of a step exceed the previous numbers of the order. A read may also repeat them.
fn check_increase(step: &Step<'_>, previous_numbers: Numbers, numbers: Numbers) -> Result<(), Obstacle> {
    for (scale, number) in numbers.iter() {
        let Some(previous) = previous_numbers.on(scale) else { continue };
        if number < previous || (number == previous && !step.is_read()) {
            return Err(Obstacle::Number(scale, previous));
        }
    }
    Ok(())
}
