//! Sets: linearizable, or eventually consistent as in Jepsen's `set-full`.
//!
//! In general, linearizability needs a search. But if a set only grows, its reads imply the order of the operations:
//! the reads `#{1}` and `#{1 2}` give "add 1, first read, add 2, second read". It is then enough to compare that order
//! with real time, and the search only explains a violation.

use std::collections::BTreeSet;

use super::Value;
use super::history::{BadEvent, Call, operations};
use super::objects::{Object, Verdict};
use crate::eventual::{self, Interval, Read, set_additions, set_reads};
use crate::history::completed;
use crate::meaning::Meaning;
use crate::models::{Set, SetOp, SetRet};
use crate::{Operation, Outcome, Violation, Violations, sort};

type Operations = Vec<Operation<SetOp, SetRet>>;

/// At most two elements whose operations are not linearizable even without all other elements.
type Witnesses = BTreeSet<i64>;

/// Whether a read may list an element more than once.
#[derive(Clone, Copy)]
pub(super) enum Repetitions {
    Allowed,
    Forbidden,
}

const NEVER_READ: &str = "the set was never read, so nothing was checked";

pub(super) const NO_FINAL_READ: &str =
    "no violation found, but no final read succeeded: one with `:final? true`, or else one after all writes";

impl<'h> Object<'_, 'h> {
    /// Parses the operations of a set.
    pub(super) fn set(&self) -> Result<Operations, BadEvent> {
        let op = |call: &Call<'h>| match call.meaning() {
            Some(Meaning::Read) => Ok(SetOp::Read),
            Some(Meaning::Add) => Ok(SetOp::Add { value: self.code(call.argument()) }),
            Some(Meaning::Remove) => Ok(SetOp::Remove { value: self.code(call.argument()) }),
            Some(Meaning::Contains) => Ok(SetOp::Contains { value: self.code(call.input) }),
            _ => Err(call.unexpected_function("`:read`, `:add`, `:remove` or `:contains`")),
        };
        let mut all = operations(self.calls, op, |op, call| match (op, call.output) {
            (SetOp::Read, found) => Ok(SetRet::Values(found.elements()?.iter().map(|one| self.code(one)).collect())),
            (SetOp::Contains { .. }, found) => Ok(SetRet::WasPresent(found.boolean()?)),
            // In a history that Seedbed has exported, which has the field `:model`, the Boolean result of an addition
            // or a removal says whether the element was present. Other clients may mean something else by it.
            (_, Value::Bool(was)) if call.field("model").is_some() => Ok(SetRet::WasPresent(*was)),
            _ => Self::check_echo(call, SetRet::Done),
        })?;
        Self::add_initial_operations(&mut all, self.initial_items().map(|value| (SetOp::Add { value }, SetRet::Done)));
        Ok(all)
    }

    /// Reports the reads that have an element twice.
    fn repetitions(&self, all: &Operations) -> Violations {
        let mut violations = Violations::default();
        for (call, operation) in self.calls.iter().zip(all) {
            let Outcome::Ok { at, ret: SetRet::Values(distinct) } = &operation.outcome else { continue };
            let elements = call.output.elements().unwrap_or_default();
            if elements.len() > distinct.len()
                && let Some(element) = first_repeated(elements)
            {
                let text = format!("set: the read at {} contains {} twice", self.moment(*at), element.short());
                violations.add(Violation::new(text).at(*at));
            }
        }
        violations
    }

    /// Checks linearizability.
    pub(super) fn linearizable_set(&self, all: Operations) -> Verdict {
        let repetitions = self.repetitions(&all);
        if !repetitions.is_empty() {
            return Verdict::Fail(repetitions);
        }
        if is_unread(&all) {
            return Verdict::Vacuous(NEVER_READ.to_owned());
        }
        if !only_grows(&all) {
            return self.search::<Set>(&all, &self.values(), self.options.budget);
        }

        match linearize(&all) {
            Ok(()) => Verdict::Pass,
            Err(witnesses) => self.explain_by_witnesses(all, &witnesses),
        }
    }

    /// Gets the explanation of a known violation from a search, which needs to consider only the witnesses.
    fn explain_by_witnesses(&self, mut all: Operations, witnesses: &Witnesses) -> Verdict {
        let element_count = set_additions(&all).len();
        keep_only(&mut all, witnesses);
        let has_omissions = set_additions(&all).len() < element_count;

        match self.search::<Set>(&all, &self.values(), self.options.budget) {
            Verdict::Fail(violations) if has_omissions => {
                let note = format!("\nelements other than {} are not shown", self.values().set(witnesses));
                let annotate = |found: Violation| Violation { explanation: found.explanation + &note, ..found };
                Verdict::Fail(violations.into_iter().map(annotate).collect())
            }
            verdict => verdict,
        }
    }

    /// Checks that no read has an element that was not added, and that each final read has all elements that were added
    /// or read before it began.
    pub(super) fn eventual_set(&self, repetitions: Repetitions) -> Result<Verdict, BadEvent> {
        if let Some(call) = self.calls.iter().find(|call| !matches!(call.meaning(), Some(Meaning::Add | Meaning::Read)))
        {
            return Err(call.bad_input(call.unexpected_function("`:add` or `:read` at the level `eventual`")));
        }
        let all = self.set()?;
        if is_unread(&all) {
            return Ok(Verdict::Vacuous(NEVER_READ.to_owned()));
        }

        let finals = self.final_reads();
        let mut violations = match repetitions {
            Repetitions::Allowed => Violations::default(),
            Repetitions::Forbidden => self.repetitions(&all),
        };
        violations.extend(eventual::check_set(&all, &finals, &|at| self.moment(at), self.values()));
        let verdict = if finals.is_empty() { Verdict::Unknown(NO_FINAL_READ.to_owned()) } else { Verdict::Pass };
        Ok(verdict.unless_violated(violations))
    }

    /// The positions at which the final reads have completed. If no read has `:final? true`, the last successful read
    /// counts as final, provided that it began after all successful additions.
    pub(super) fn final_reads(&self) -> Vec<u64> {
        let reads = || self.calls.iter().filter(|call| call.is(Meaning::Read));
        if reads().any(Call::is_final) {
            return reads().filter(|call| call.is_final()).filter_map(Call::ok_at).collect();
        }

        let last_addition = self.calls.iter().filter(|call| !call.is(Meaning::Read)).filter_map(Call::ok_at).max();
        let late = reads().filter(|call| last_addition.is_none_or(|added| added < call.pair.invoked));
        Vec::from_iter(late.filter_map(Call::ok_at).next_back())
    }
}

fn first_repeated(elements: &[Value]) -> Option<&Value> {
    let mut seen = BTreeSet::new();
    elements.iter().find(|element| !seen.insert(*element))
}

fn is_unread(all: &Operations) -> bool {
    completed(all).all(|(.., ret)| *ret == SetRet::Done)
}

/// Whether the history has only reads of the whole set, and additions that return nothing.
fn only_grows(all: &Operations) -> bool {
    let is_plain = |one: &Operation<SetOp, SetRet>| !matches!(one.outcome.ret(), Some(SetRet::WasPresent(_)));
    all.iter().all(|one| matches!(one.op, SetOp::Add { .. } | SetOp::Read) && is_plain(one))
}

/// Removes all elements but the witnesses from the history.
fn keep_only(all: &mut Operations, witnesses: &Witnesses) {
    all.retain(|one| !matches!(one.op, SetOp::Add { value } if !witnesses.contains(&value)));
    for one in all {
        if let Outcome::Ok { ret: SetRet::Values(found), .. } = &mut one.outcome {
            *found = witnesses.iter().copied().filter(|one| found.contains(one)).collect();
        }
    }
}

/// An operation in the order that the results of the reads imply.
struct Placed {
    interval: Interval,
    /// The element that it adds, or `None` for a read.
    element: Option<i64>,
}

/// Decides without a search whether a set that only grows is linearizable.
fn linearize(all: &Operations) -> Result<(), Witnesses> {
    let order = implied_order(all)?;

    // The order must respect real time: no operation may complete before one of its predecessors is invoked.
    // It is enough to compare with the predecessor that was invoked last, which has this index.
    let mut last_invoked = 0;
    for (index, current) in order.iter().enumerate() {
        let predecessor = &order[last_invoked];
        if current.interval.completed < predecessor.interval.invoked {
            let mut witnesses: Witnesses = [predecessor.element, current.element].into_iter().flatten().collect();
            if witnesses.is_empty() {
                // Both are reads, which differ by any element that is added between them.
                witnesses.extend(order[last_invoked..index].iter().find_map(|between| between.element));
            }
            return Err(witnesses);
        }
        if current.interval.invoked > predecessor.interval.invoked {
            last_invoked = index;
        }
    }
    Ok(())
}

/// Orders the operations of a set that only grows.
///
/// Each read must include all smaller reads, and an element enters just before the first read that has it. Equal reads,
/// and the additions between two reads, can have any order, so they are sorted by their invocations.
fn implied_order(all: &Operations) -> Result<Vec<Placed>, Witnesses> {
    let additions = set_additions(all);
    let mut reads = Vec::from_iter(set_reads(all));
    sort::by_key(&mut reads, |read| (read.found.len(), read.invoked));

    let mut order = Vec::new();
    let mut previous = &BTreeSet::new();
    for Read { invoked, completed, found } in reads {
        let mut new: Vec<i64> = found.difference(previous).copied().collect();
        if let Some(missing) = previous.difference(found).next() {
            // This read is no smaller than the previous one, so each has an element that the other lacks.
            return Err([*missing, new[0]].into());
        }

        sort::by_key(&mut new, |element| additions.get(element));
        for element in new {
            let Some(&interval) = additions.get(&element) else { return Err([element].into()) };
            order.push(Placed { interval, element: Some(element) });
        }
        order.push(Placed { interval: Interval { invoked, completed }, element: None });
        previous = found;
    }

    // The elements that no read has returned come last.
    let mut unread: Vec<_> = additions.iter().filter(|(element, _)| !previous.contains(element)).collect();
    sort::by_key(&mut unread, |(_, interval)| **interval);
    for (&element, &interval) in unread {
        order.push(Placed { interval, element: Some(element) });
    }
    Ok(order)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::linearizable::{Linearizability, check};

    /// A random addition or read, with the elements 0 to 2. Unknown additions begin early, so that reads can see them.
    fn operation() -> impl Strategy<Value = Operation<SetOp, SetRet>> {
        (0..8_u8, 0..3_i64, prop::collection::btree_set(0..3_i64, 0..3), 0..12_u64, 0..9_u64).prop_map(
            |(kind, value, found, from, len)| match kind {
                0..3 => Operation::ok(0, from..from + len, SetOp::Add { value }, SetRet::Done),
                3 | 4 => Operation::unknown(0, from / 4, SetOp::Add { value }),
                5 => Operation::failed(0, from..from + len, SetOp::Add { value }),
                _ => Operation::ok(0, from..from + len, SetOp::Read, SetRet::Values(found)),
            },
        )
    }

    proptest! {
        #![proptest_config(seeds::cases(200, 20_000))]

        #[test]
        fn the_search_agrees_and_finds_the_violation_among_the_witnesses(
            mut all in prop::collection::vec(operation(), 1..9),
        ) {
            let is_violated = |all: &Operations| matches!(check::<Set>(all, 100_000), Linearizability::Violation(_));
            let decided = linearize(&all);
            prop_assert_eq!(decided.is_err(), is_violated(&all));
            if let Err(witnesses) = decided {
                keep_only(&mut all, &witnesses);
                prop_assert!(is_violated(&all));
            }
        }
    }
}
