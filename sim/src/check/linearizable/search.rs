//! The search for a linearization of one key's operations.
//!
//! The search places operations one after the other. A candidate for the next place is an operation that no unplaced operation
//! precedes: it was invoked no later than the first completion among unplaced operations. The search places the first candidate
//! that fits the model's state, and continues from there. If no candidate fits, the search takes back the last operation and
//! tries the next candidate in its place (Wing & Gong 1993). A configuration is never visited twice (Lowe 2017). Invocations
//! and completions are in a doubly linked list in order of time. Placed operations are unlinked, so the candidates are always
//! at the front of the list.
//!
//! Four rules limit the cost of open operations (unknown outcome) and reads:
//!
//! - Open operations are in a list of their own and are tried after completed operations, because they need not be placed.
//! - An open operation is not placed if it changes nothing, or if its effect is lost before any operation can see it
//!   ([`Object::matters`]): the rest of the linearization is possible without it.
//! - Among equal operations, only the operation that must come first is tried ([`Symmetry`]): the other choices are
//!   symmetric.
//! - A read, or another operation that changes nothing, is placed where it fits before anything else is tried, and for good: in any
//!   linearization that has it later, it can move here.
//!
//! A fifth rule limits the orders of operations between two reads ([`Object::may_return`]): the search does not enter a state from
//! which the next read that the operation concerns cannot return its result. A long search also looks at some later reads, because
//! an unread write may fit many places that the next read allows and later reads rule out. And an object may know from all
//! operations that some must come before others ([`Object::may_follow`]).
//!
//! A sixth rule limits the orders of independent operations in a part with several keys. A dead end has a *conflict*: a set of
//! keys whose operations alone have no continuation from here. The search takes back the operations of other keys that were
//! placed since, without trying their alternatives (conflict-directed backjumping: Prosser, "Hybrid algorithms for the
//! constraint satisfaction problem", 1993). This is sound: the operations on the keys of the conflict, taken from a
//! linearization of all operations, would be a linearization of the conflict.
//!
//! Open operations may lead back to a configuration that is still on the stack. Such a *cycle* is in no conflict of that
//! configuration, because the shortest continuation has no cycles. The configurations visited on the cycle are known to have
//! no continuation only if that configuration turns out to have none.
//!
//! The search uses a loop with a stack of frames instead of recursion, because histories are longer than call stacks.

use super::Model;
use super::cut::Entry;
use super::memo::{BitSet, Visited};
use super::object::Object;
use super::partition::KeySet;
use super::states::{StateId, States};
use super::timeline::Timeline;

/// A search is long when it exceeds two steps per operation by this number. It then calls [`Object::is_impossible`].
const LONG_SEARCH_STEPS: u64 = if cfg!(test) { 3 } else { 100 };

/// The number of earlier operations that are searched for an equal operation.
const SYMMETRY_WINDOW: usize = 256;

/// The work of the search's memory, in words compared, that takes as long as a step.
const WORDS_PER_STEP: u64 = 512;

/// The capacity of the state cache, in words.
const CACHE_WORDS: u64 = 1 << 21;

/// How many operations are looked at in the time that a step takes.
const NODES_PER_STEP: u64 = 128;

/// The conclusion of a search.
pub(super) enum Conclusion {
    /// There is a linearization.
    Linearizable,
    /// There is no linearization.
    Illegal(DeadEnd),
    /// The budget ended first.
    Exhausted(DeadEnd),
}

/// How far a search without result got.
pub(super) struct DeadEnd {
    /// The latest completion time (ns) that the search reached. All operations that completed earlier were placed.
    pub stuck_at: u64,
    /// The first of the sequences it tried that place the most completed operations: numbers of entries.
    pub longest: Vec<u32>,
    /// Keys whose operations alone have no linearization.
    pub conflict: KeySet,
}

/// An operation placed.
struct Frame {
    /// The number of the operation.
    number: u32,
    /// The state before the operation.
    from: StateId,
    /// The choice has no alternatives, so backtracking continues past this frame.
    is_forced: bool,
    /// The configuration after the operation.
    to: u32,
    /// The conflict of the alternatives that were tried before this operation.
    conflict: KeySet,
    /// The lowest stack index that a cycle from those alternatives reaches.
    cycles_to: usize,
}

/// The input of a search.
pub(super) struct Task<'a, M: Model> {
    /// The keys of the part.
    pub keys: &'a [M::Key],
    /// The operations of the part, in the order of [`cut`](super::cut::cut).
    pub entries: &'a [Entry<'a, M>],
    /// How many steps may be taken.
    pub budget: u64,
}

/// Searches for a linearization with the transitions of `object`. Also returns the number of steps taken.
pub(super) fn search<M: Model, O: Object>(part: &Task<'_, M>, object: &O) -> (u64, Conclusion) {
    let &Task { keys, entries, budget } = part;
    let completed = entries.iter().filter(|entry| entry.at.is_some()).count();
    let has_multi_key = keys.len() > 1 && entries.iter().any(|entry| entry.keys.is_multi_key());
    // In short searches tests see to it that states are forgotten.
    let mut states = States::new(object.init(), if cfg!(test) && entries.len() < 10 { 0 } else { CACHE_WORDS });
    let mut visited = Visited::new();
    // Of each configuration; none while the search is behind it.
    let mut conflicts: Vec<Option<KeySet>> = Vec::new();
    let mut timeline = Timeline::new(entries, completed);
    let symmetry = Symmetry::new(entries, object, completed);

    let mut state: StateId = 0;
    let mut placed = BitSet::new(entries.len(), completed);
    let mut stack: Vec<Frame> = Vec::new();
    let mut placed_completed = 0;
    // Of what was tried from where the search stands.
    let mut conflict = KeySet::default();
    // The lowest place in the stack that a cycle from there leads to.
    let mut cycles_to = usize::MAX;

    let mut steps = 0;
    let hopeless = 2 * entries.len() as u64 + LONG_SEARCH_STEPS;
    // Tests have few operations, so their limit is low.
    let long = if cfg!(test) { 3 } else { hopeless };
    let mut stuck_at = 0;
    let mut longest = Vec::new();
    let mut longest_completed = 0;

    let mut cursor = timeline.first_of(object, &mut states, state);
    while placed_completed < completed {
        let mut is_decided = false;
        if let Some(number) = timeline.candidate(cursor) {
            if steps
                .max(visited.work().max(states.work()) / WORDS_PER_STEP)
                .max(timeline.nodes_visited() / NODES_PER_STEP)
                >= budget
            {
                let conflict = KeySet::ALL;
                return (steps, Conclusion::Exhausted(DeadEnd { stuck_at, longest, conflict }));
            }
            if symmetry.is_redundant(number, entries, &placed, timeline.first_completion()) {
                cursor = timeline.after(cursor);
                continue;
            }
            steps += 1;
            if steps == hopeless && object.is_impossible() {
                return (steps, Conclusion::Illegal(DeadEnd { stuck_at, longest, conflict: KeySet::ALL }));
            }
            let entry = &entries[number as usize];
            let to = states.step(state, number, object);
            let Some(to) = to.filter(|&to| entry.at.is_some() || to != state) else {
                cursor = timeline.after(cursor);
                continue;
            };
            let is_vain = |(before, after): (&O::State, &O::State)| {
                timeline.rules_out_a_read(number, entries, object, after, steps > long)
                    || entry.at.is_none() && !timeline.matters(number, entries, object, before, after)
            };
            if to != state && is_vain(states.both(state, to, object)) {
                cursor = timeline.after(cursor);
                continue;
            }
            if entry.at.is_none() && timeline.completed_twin(number, object, &mut states, state, to) {
                cursor = timeline.after(cursor);
                continue;
            }
            let is_forced = object.keeps(number as usize);
            placed.toggle(number);
            let may_follow =
                |(before, after): (&O::State, &O::State)| object.may_follow(before, number as usize, after, &placed);
            if to != state && !may_follow(states.both(state, to, object)) {
                placed.toggle(number);
                cursor = timeline.after(cursor);
                continue;
            }
            let known = match visited.insert(&placed, to) {
                Ok(new) => {
                    conflicts.push(None);
                    stack.push(Frame { number, from: state, is_forced, to: new, conflict, cycles_to });
                    conflict = KeySet::default();
                    cycles_to = usize::MAX;
                    timeline.lift(number);
                    placed_completed += usize::from(entry.at.is_some());
                    state = to;
                    cursor = timeline.first_of(object, &mut states, state);
                    continue;
                }
                Err(known) => known,
            };
            placed.toggle(number);
            match conflicts[known as usize] {
                Some(known) => is_decided = learn(&mut conflict, known, entry, is_forced),
                None => {
                    let place = stack.iter().rposition(|frame| frame.to == known).expect("the search is behind it");
                    cycles_to = cycles_to.min(place);
                }
            }
            if !is_decided {
                cursor = timeline.after(cursor);
                continue;
            }
        }

        // Nothing fits: the way here is a dead end.
        stuck_at = stuck_at.max(timeline.first_completion());
        if placed_completed > longest_completed {
            longest_completed = placed_completed;
            longest = stack.iter().map(|frame| frame.number).collect();
        }
        if keys.len() <= 1 {
            conflict = KeySet::ALL;
        } else if !is_decided {
            conflict = conflict.with(timeline.conflict(entries, object, &mut states, state, conflict, has_multi_key));
        }
        loop {
            let Some(frame) = stack.pop() else {
                return (steps, Conclusion::Illegal(DeadEnd { stuck_at, longest, conflict }));
            };
            let entry = &entries[frame.number as usize];
            timeline.unlift(frame.number);
            placed.toggle(frame.number);
            placed_completed -= usize::from(entry.at.is_some());
            state = frame.from;
            // Its cycles end here, unless they lead further down: then nothing is certain yet.
            let is_certain = cycles_to >= stack.len();
            conflicts[frame.to as usize] = Some(if is_certain { conflict } else { KeySet::ALL });
            cycles_to = frame.cycles_to.min(if is_certain { usize::MAX } else { cycles_to });
            let known = std::mem::replace(&mut conflict, frame.conflict);
            if !learn(&mut conflict, known, entry, frame.is_forced) {
                cursor = timeline.after(frame.number);
                break;
            }
        }
    }
    (steps, Conclusion::Linearizable)
}

/// Symmetry reduction over equal operations.
///
/// If two equal operations can both come next, only the more urgent is tried. A linearization with the other order
/// stays valid when the two are swapped.
struct Symmetry {
    /// The preceding equal operation of each operation: by invocation for open operations, by completion for the
    /// others.
    before: Vec<Option<u32>>,
}

impl Symmetry {
    fn new<M: Model>(entries: &[Entry<'_, M>], object: &impl Object, completed: usize) -> Self {
        let open = |number: usize| {
            let earlier = completed.max(number.saturating_sub(SYMMETRY_WINDOW))..number;
            earlier.rev().find(|&earlier| object.are_equal(earlier, number)).map(|twin| twin as u32)
        };
        let mut before = vec![None; completed];
        before.extend((completed..entries.len()).map(open));
        let mut order: Vec<usize> = (0..completed).filter(|&number| !object.keeps(number)).collect();
        order.sort_by_key(|&number| entries[number].at);
        for (place, &number) in order.iter().enumerate() {
            let entry = &entries[number];
            let overlapping = order[..place]
                .iter()
                .rev()
                .take(SYMMETRY_WINDOW)
                .take_while(|&&other| entries[other].at >= Some(entry.invoked));
            let twin = overlapping.copied().find(|&other| object.are_equal(other, number));
            before[number] = twin.map(|twin| twin as u32);
        }
        Symmetry { before }
    }

    /// Whether an equal operation must be tried in place of operation `number`.
    fn is_redundant<M: Model>(
        &self,
        number: u32,
        entries: &[Entry<'_, M>],
        placed: &BitSet,
        first_completion: u64,
    ) -> bool {
        let entry = &entries[number as usize];
        let mut twin = self.before[number as usize];
        if entry.at.is_none() {
            return twin.is_some_and(|twin| !placed.contains(twin));
        }
        while let Some(other) = twin {
            if !placed.contains(other) && entries[other as usize].invoked <= first_completion {
                return true;
            }
            twin = self.before[other as usize];
        }
        false
    }
}

/// Adds the conflict of a failed alternative to `conflict`. Returns `true` if the remaining alternatives need not be
/// tried.
fn learn<M: Model>(conflict: &mut KeySet, known: KeySet, entry: &Entry<'_, M>, is_forced: bool) -> bool {
    let is_decided = is_forced || !known.intersects(entry.keys);
    *conflict = if is_decided { known } else { conflict.with(known).with(entry.keys) };
    is_decided
}
