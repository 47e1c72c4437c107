//! Prefixes of one key's history, and the search for the earliest illegal prefix.
//!
//! The prefix up to time `t` is the knowledge of an observer at `t`: operations invoked later are missing, and
//! operations that complete later are pending, with unknown results. A linearization of a longer prefix, stopped after
//! the last operation completed by `t`, is a linearization of the prefix up to `t`. So every extension of an illegal
//! prefix is illegal, and the earliest illegal prefix can be found by bisection.
//!
//! The failed search gives only a lower bound: it knows results from after `t`, and may fail before `t` because of such
//! a result. (Failed operations are left out throughout, even before they failed: a read that returns the value of a
//! failed write is the violation.)

use super::object::Plain;
use super::partition::{KeySet, Member, Part};
use super::search::{Conclusion, DeadEnd, Task, search};
use super::{Model, Operation, Outcome};

/// The step budget of an explanation.
const EXPLANATION: u64 = 2_000;

/// An operation, prepared for a search.
pub(crate) struct Entry<'a, M: Model> {
    /// The index in the history.
    pub index: usize,
    /// The operation with its arguments.
    pub op: &'a M::Op,
    /// The result; `None` while it is unknown.
    pub ret: Option<&'a M::Ret>,
    /// The invocation time, in nanoseconds.
    pub invoked: u64,
    /// The completion time, in nanoseconds; `None` for a pending operation, which may stay unplaced.
    pub at: Option<u64>,
    /// The keys that the operation accesses.
    pub keys: KeySet,
}

/// The prefix up to `until` (ns) of the operations of a part: the completed ones before the pending ones,
/// each in order of invocation.
pub(crate) fn cut<'a, M: Model>(
    history: &'a [Operation<M::Op, M::Ret>],
    part: &Part<M::Key>,
    until: u64,
) -> Vec<Entry<'a, M>> {
    let mut entries: Vec<_> = part
        .members
        .iter()
        .map(|&Member { index, keys }| (index, keys, &history[index]))
        .filter(|(_, _, operation)| operation.invoked <= until)
        .map(|(index, keys, operation)| {
            let (at, ret) = match &operation.outcome {
                Outcome::Ok { at, ret } if *at <= until => (Some(*at), Some(ret)),
                _ => (None, None),
            };
            Entry { index, op: &operation.op, ret, invoked: operation.invoked, at, keys }
        })
        .collect();
    entries.sort_by_key(|entry| (entry.at.is_none(), entry.invoked, entry.index));
    entries
}

/// An illegal prefix.
pub(crate) struct IllegalPrefix<'a, M: Model> {
    /// The end of the prefix: a completion time, in nanoseconds.
    pub at: u64,
    /// Whether every shorter prefix was seen to be legal; otherwise the budget ended before.
    pub exact: bool,
    /// The operations of the prefix.
    pub entries: Vec<Entry<'a, M>>,
    /// How far the search of the prefix got.
    pub dead_end: DeadEnd,
    /// The steps taken to find the prefix.
    pub steps: u64,
}

/// The earliest illegal prefix of the operations of a part, which as a `whole`, which ends at `until`, are illegal by
/// `dead_end`.
pub(crate) fn earliest<'a, M: Model>(
    history: &'a [Operation<M::Op, M::Ret>],
    part: &Part<M::Key>,
    until: u64,
    whole: &[Entry<'a, M>],
    dead_end: DeadEnd,
    budget: u64,
) -> IllegalPrefix<'a, M> {
    let mut completions: Vec<u64> = whole.iter().filter_map(|entry| entry.at).collect();
    completions.sort_unstable();
    completions.dedup();
    let place = |at: u64| completions.partition_point(|&other| other < at);

    // Invariant: `found` shows that the prefix up to `high` is illegal; no prefix before `low` is known to be illegal.
    let mut low = place(dead_end.stuck_at);
    let mut high = completions.len() - 1;
    let mut found = dead_end;
    let mut exact = true;
    let mut steps = 0;
    // The lower bound is most often the answer.
    let mut probe = low;
    while low < high {
        let entries = cut::<M>(history, part, completions[probe]);
        let (taken, conclusion) =
            (M::HINTS.search)(&Task { keys: &part.keys, entries: &entries, budget: budget - steps });
        steps += taken;
        match conclusion {
            Conclusion::Illegal(dead_end) => {
                high = probe;
                low = low.max(place(dead_end.stuck_at));
                found = dead_end;
            }
            Conclusion::Linearizable => low = probe + 1,
            Conclusion::Exhausted(_) => {
                low = probe + 1;
                exact = false;
            }
        }
        probe = low.midpoint(high);
    }
    // `found` numbers the operations of its own prefix, so the same prefix is cut again. The whole history differs from
    // the prefix up to the last completion by the operations invoked later.
    let until = if high + 1 == completions.len() { until } else { completions[high] };
    let entries = cut::<M>(history, part, until);
    extend::<M>(&entries, &mut found.longest);
    // An order that lacks a single operation is already the longest. Otherwise lookahead may have pruned an operation
    // that still fits, and a short search without lookahead gives a better explanation.
    let completed = |order: &[u32]| order.iter().filter(|&&number| entries[number as usize].at.is_some()).count();
    if completed(&found.longest) + 1 < entries.iter().filter(|entry| entry.at.is_some()).count() {
        let worth = EXPLANATION.min(budget - steps);
        let (taken, conclusion) =
            search(&Task { keys: &part.keys, entries: &entries, budget: worth }, &Plain(&entries));
        steps += taken;
        if let Conclusion::Illegal(mut other) | Conclusion::Exhausted(mut other) = conclusion {
            extend::<M>(&entries, &mut other.longest);
            if completed(&other.longest) > completed(&found.longest) {
                found.longest = other.longest;
            }
        }
    }
    IllegalPrefix { at: completions[high], exact, entries, dead_end: found, steps }
}

/// Appends the operations that still fit to an order. Lookahead or the budget may have ended the search before them.
fn extend<M: Model>(entries: &[Entry<'_, M>], order: &mut Vec<u32>) {
    let mut state = M::init();
    let mut is_placed = vec![false; entries.len()];
    for &number in order.iter() {
        let entry = &entries[number as usize];
        state = M::step(&state, entry.op, entry.ret).expect("the search took this step");
        is_placed[number as usize] = true;
    }
    loop {
        let left = || entries.iter().enumerate().filter(|(number, entry)| entry.at.is_some() && !is_placed[*number]);
        let Some(first) = left().filter_map(|(_, entry)| entry.at).min() else { return };
        let next = left()
            .filter(|(_, entry)| entry.invoked <= first)
            .find_map(|(number, entry)| Some((number, M::step(&state, entry.op, entry.ret)?)));
        let Some((number, to)) = next else { return };
        state = to;
        is_placed[number] = true;
        order.push(number as u32);
    }
}
