//! Sets: linearizable, or eventually consistent as in Jepsen's `set-full`.

use std::collections::BTreeSet;

use super::Value;
use super::history::{BadEvent, Call, operations};
use super::objects::{Finding, Object};
use crate::eventual::{self, set_additions as additions, set_reads as reads};
use crate::history::completed;
use crate::models::{Set, SetOp, SetRet};
use crate::{Operation, Outcome, Violation, Violations, sort};

type Operations = Vec<Operation<SetOp, SetRet>>;

const NEVER_READ: &str = "the set was never read, so nothing was checked";

pub(super) const NO_FINAL_READ: &str =
    "no violation found, but no final read succeeded: one with `:final? true`, or else one after all additions";

impl<'h> Object<'_, 'h> {
    pub(super) fn set(&self) -> Result<Operations, BadEvent> {
        let op = |call: &Call<'h>| match call.f() {
            "read" => Ok(SetOp::Read),
            "add" => Ok(SetOp::Add { value: self.code(call.argument()) }),
            "remove" => Ok(SetOp::Remove { value: self.code(call.argument()) }),
            "contains" => Ok(SetOp::Contains { value: self.code(call.input) }),
            _ => Err(call.is_not("`:read`, `:add`, `:remove` or `:contains`")),
        };
        let mut all = operations(self.calls, op, |op, call| match (op, call.output) {
            (SetOp::Read, found) => Ok(SetRet::Values(found.elements()?.iter().map(|one| self.code(one)).collect())),
            (SetOp::Contains { .. }, found) => Ok(SetRet::WasPresent(found.boolean()?)),
            // Only in an exported history is the meaning of such a result known.
            (_, Value::Bool(was)) if call.field("model").is_some() => Ok(SetRet::WasPresent(*was)),
            _ => Self::confirmed(call, SetRet::Done),
        })?;
        Self::begin_with(&mut all, self.initial_items().map(|value| (SetOp::Add { value }, SetRet::Done)));
        Ok(all)
    }

    /// The reads that have an element twice.
    fn repetitions(&self, all: &Operations) -> Violations {
        let repetition = |(call, one): (&Call<'h>, &Operation<SetOp, SetRet>)| {
            let Outcome::Ok { at, ret: SetRet::Values(distinct) } = &one.outcome else { return None };
            let elements = call.output.elements().ok().filter(|elements| elements.len() > distinct.len())?;
            let mut seen = BTreeSet::new();
            let element = elements.iter().map(|one| self.code(one)).find(|element| !seen.insert(*element))?;
            Some(Violation::new(format!("set: the read at {} contains {element} twice", self.moment(*at))).at(*at))
        };
        self.calls.iter().zip(all).filter_map(repetition).collect()
    }

    /// A set that only grows is decided without a search. The search then explains a violation by few elements.
    pub(super) fn linearizable_set(&self, mut all: Operations) -> Finding {
        let repetitions = self.repetitions(&all);
        if is_unread(&all) || !repetitions.is_empty() {
            return Finding::Vacuous(NEVER_READ.to_owned()).unless(repetitions);
        }
        if !only_grows(&all) {
            return self.search::<Set>(&all, self.options.budget);
        }
        let Err(witnesses) = linearize(&all) else { return Finding::Pass };
        let elements = additions(&all).len();
        keep_only(&mut all, &witnesses);
        match self.search::<Set>(&all, self.options.budget) {
            Finding::Fail(found) if elements > additions(&all).len() => {
                let note = format!("\nelements other than {witnesses:?} are not shown");
                Finding::Fail(
                    found.into_iter().map(|it| Violation { explanation: it.explanation + &note, ..it }).collect(),
                )
            }
            finding => finding,
        }
    }

    /// No read has an element that was not added, and each final read has all that was added or read before it began.
    pub(super) fn eventual_set(&self) -> Result<Finding, BadEvent> {
        if let Some(call) = self.calls.iter().find(|call| !matches!(call.f(), "add" | "read")) {
            return Err(call.bad_input(call.is_not("`:add` or `:read` at the level `eventual`")));
        }
        let all = self.set()?;
        if is_unread(&all) {
            return Ok(Finding::Vacuous(NEVER_READ.to_owned()));
        }
        let finals = self.final_reads();
        let mut violations = self.repetitions(&all);
        violations.extend(eventual::check_set(&all, &finals, &|at| self.moment(at)));
        Ok(if finals.is_empty() { Finding::Unknown(NO_FINAL_READ.to_owned()) } else { Finding::Pass }
            .unless(violations))
    }

    /// The positions of the `:ok`s of the reads with `:final? true`. If there are no such reads, that of the last
    /// successful read, provided that it began after all successful additions.
    pub(super) fn final_reads(&self) -> Vec<u64> {
        let reads = || self.calls.iter().filter(|call| call.f() == "read");
        if reads().any(Call::is_final) {
            return reads().filter(|call| call.is_final()).filter_map(Call::ok).collect();
        }
        let last_addition = self.calls.iter().filter(|call| call.f() != "read").filter_map(Call::ok).max();
        let late = reads().filter(|call| last_addition.is_none_or(|added| added < call.pair.invoked));
        Vec::from_iter(late.filter_map(Call::ok).next_back())
    }
}

fn is_unread(all: &Operations) -> bool {
    completed(all).all(|(.., ret)| *ret == SetRet::Done)
}

fn only_grows(all: &Operations) -> bool {
    let is_plain = |one: &Operation<SetOp, SetRet>| !matches!(one.outcome.ret(), Some(SetRet::WasPresent(_)));
    all.iter().all(|one| matches!(one.op, SetOp::Add { .. } | SetOp::Read) && is_plain(one))
}

/// Removes all other elements from the history.
fn keep_only(all: &mut Operations, witnesses: &BTreeSet<i64>) {
    all.retain(|one| !matches!(one.op, SetOp::Add { value } if !witnesses.contains(&value)));
    for one in all {
        if let Outcome::Ok { ret: SetRet::Values(found), .. } = &mut one.outcome {
            *found = witnesses.iter().copied().filter(|one| found.contains(one)).collect();
        }
    }
}

/// Decides a set that only grows. The error has at most two elements whose operations alone are not linearizable.
///
/// The reads must form a chain by inclusion, and an element enters just before the first read that has it. That leaves
/// open only the order among equal reads and among the elements between two reads, so real time can be compared.
fn linearize(all: &Operations) -> Result<(), BTreeSet<i64>> {
    let mut reads: Vec<_> = reads(all).collect();
    sort::by_key(&mut reads, |(invoked, _, found)| (found.len(), *invoked));
    let added = additions(all);
    // The operations in their order: the interval, and an element that ties the operation to its place.
    let mut order: Vec<(u64, u64, Option<i64>)> = Vec::new();
    let mut before = &BTreeSet::new();
    for (invoked, at, found) in reads {
        let mut new: Vec<i64> = found.difference(before).copied().collect();
        if let Some(missing) = before.difference(found).next() {
            return Err([*missing, new[0]].into());
        }
        sort::by_key(&mut new, |element| added.get(element));
        for element in new {
            let Some((from, to)) = added.get(&element) else { return Err([element].into()) };
            order.push((*from, *to, Some(element)));
        }
        order.push((invoked, at, None));
        before = found;
    }
    let mut unread: Vec<_> = added.iter().filter(|(element, _)| !before.contains(element)).collect();
    sort::by_key(&mut unread, |(_, interval)| **interval);
    order.extend(unread.into_iter().map(|(element, (from, to))| (*from, *to, Some(*element))));
    let mut latest = 0;
    for (place, &(invoked, at, element)) in order.iter().enumerate() {
        if at < order[latest].0 {
            // Two reads differ by the elements between them.
            let between = || order[latest..place].iter().find_map(|(.., element)| *element);
            return Err([order[latest].2.or(element).or_else(between), element].into_iter().flatten().collect());
        }
        if invoked > order[latest].0 {
            latest = place;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::linearizable::{Linearizability, check};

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
        fn the_search_agrees_and_finds_the_violation_among_the_witnesses(mut all in prop::collection::vec(operation(), 1..9)) {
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
