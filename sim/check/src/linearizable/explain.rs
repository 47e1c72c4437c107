//! A violation in data and in words.
//!
//! An explanation shows the dead end: the longest order that explains the results, its final state, and the completed
//! operations that cannot be placed. It covers only the earliest illegal prefix, because one wrong result tends to
//! cause many more.

use super::cut::IllegalPrefix;
use super::partition::{self, Entry, Part};
use super::typed::{DynHistory, KeyId};
use super::{Operation, missed};
use crate::sort;
use crate::violation::{Explanation, Invocation, Missed, Printer, Step};

/// An explanation keeps this many operations from the end of the longest prefix, and from the start of the unplaced
/// operations.
const MAX_OPERATIONS: usize = 20;
/// Lines of the longest prefix to show in words.
const SHOWN_PLACED: usize = 6;
/// Lines of unplaced operations to show in words.
const SHOWN_UNPLACED: usize = 6;
/// Characters of a state or an operation to show.
const SHOWN_CHARS: usize = 160;

/// The reason why a history is not linearizable.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// The name of the part that has no linearization, such as `key x`.
    pub part: String,
    /// The earliest completion time, in nanoseconds, at which the history has no linearization. Failed operations are
    /// treated as if they had never been invoked.
    pub at: u64,
    /// Whether `at` is known to be the earliest such time. It is false if the budget ran out before all earlier times
    /// were ruled out.
    pub at_is_exact: bool,
    /// The longest legal order that the search found for the operations up to `at`, as indexes into the history. It
    /// includes the pending operations that are assumed to have taken effect.
    pub prefix: Vec<usize>,
    /// The state after `prefix`.
    pub state: String,
    /// The operations completed by `at` that are not in `prefix`, in order of invocation; never empty.
    pub unplaced: Vec<Unplaced>,
    /// An explanation of the violation in a few lines of text.
    pub explanation: String,
    /// The explanation as data, for diagrams.
    pub data: Explanation,
    /// The total number of steps taken for all parts.
    pub steps: u64,
}

/// A completed operation that could not be placed after the longest prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Unplaced {
    /// The index in the history.
    pub index: usize,
    /// Why the operation could not be placed.
    pub reason: Reason,
}

/// Why an operation could not be placed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reason {
    /// The result is impossible in the state after the prefix.
    Illegal,
    /// The operation was invoked after the completion of the unplaced operation with this index in the history.
    After(usize),
}

/// The analysis of an illegal prefix.
pub(super) struct Illegal {
    part: String,
    keys: usize,
    pub at: u64,
    exact: bool,
    placed: Vec<Placed>,
    hidden: usize,
    before: String,
    state: String,
    unplaced: Vec<Unplaced>,
    needs: Vec<Option<String>>,
    /// The indexes of the relevant operations, ascending.
    concerned: Vec<usize>,
    missed: Option<Missed>,
    /// The index of [`Explanation::failed_write`].
    failed_write: Option<usize>,
}

struct Placed {
    index: usize,
    is_pending: bool,
    state: Option<String>,
}

/// The completed operations that the longest order lacks.
fn unplaced(prefix: &IllegalPrefix) -> Vec<&Entry> {
    let entries = &prefix.entries;
    let mut is_placed = vec![false; entries.len()];
    for &number in &prefix.dead_end.longest {
        is_placed[number as usize] = true;
    }
    entries
        .iter()
        .zip(&is_placed)
        .filter(|(entry, is_placed)| entry.at.is_some() && !**is_placed)
        .map(|(entry, _)| entry)
        .collect()
}

/// Finds out why `prefix` is illegal.
pub(super) fn examine(history: &dyn DynHistory, part: &Part, prefix: &IllegalPrefix) -> Illegal {
    let entries = &prefix.entries;
    let order: Vec<&Entry> = prefix.dead_end.longest.iter().map(|&number| &entries[number as usize]).collect();
    let left = unplaced(prefix);
    // In a part with many keys, only the keys of the conflict are relevant.
    let conflict = prefix.dead_end.conflict;
    let is_concerned = |entry: &&Entry| entry.keys.intersects(conflict);
    let narrows = left.iter().any(is_concerned);
    let is_of_interest = |entry: &&Entry| !narrows || is_concerned(entry);
    let keys: Vec<KeyId> = part
        .keys
        .iter()
        .enumerate()
        .filter(|(place, _)| !narrows || conflict.contains(*place))
        .map(|(_, key)| *key)
        .collect();

    let hidden = order.iter().filter(|entry| is_of_interest(entry)).count().saturating_sub(MAX_OPERATIONS);
    let mut execution = history.execution();
    let mut before = shorten(&execution.state());
    let mut placed = Vec::new();
    let mut seen = 0;
    for entry in &order {
        assert!(execution.apply(entry), "the search took this step");
        let mut state = None;
        if is_of_interest(entry) {
            seen += 1;
            if seen == hidden {
                before = shorten(&execution.state());
            } else if seen > hidden {
                state = Some(shorten(&execution.state()));
            }
        }
        placed.push(Placed { index: entry.index, is_pending: entry.at.is_none(), state });
    }
    // If any unplaced operation blocks another, the first to complete does.
    let first = left
        .iter()
        .min_by_key(|entry| (entry.at, entry.rank))
        .expect("an illegal prefix leaves some operation unplaced");
    let reason = |entry: &Entry| match first.at < Some(entry.invoked) {
        true => Reason::After(first.index),
        false => Reason::Illegal,
    };
    let needs = |entry: &&Entry| match reason(entry) {
        Reason::Illegal => history.precondition(entry).map(|needs| shorten(&needs)),
        Reason::After(_) => None,
    };
    let mut concerned: Vec<usize> = entries.iter().filter(is_of_interest).map(|entry| entry.index).collect();
    sort::ascending(&mut concerned);
    let invocation = |entry: &Entry| Invocation::from_operation(&history.timing(entry.index));
    let writes: Vec<_> =
        missed::writes(history, &order, first).into_iter().filter(is_of_interest).map(invocation).collect();
    Illegal {
        failed_write: if writes.is_empty() { missed::failed_write(history, &order, first) } else { None },
        missed: (!writes.is_empty()).then(|| Missed { writes, by: invocation(first) }),
        part: partition::name(history, &keys),
        keys: keys.len(),
        at: prefix.at,
        exact: prefix.exact,
        placed,
        hidden,
        before,
        state: execution.state(),
        unplaced: left.iter().map(|entry| Unplaced { index: entry.index, reason: reason(entry) }).collect(),
        needs: left.iter().map(needs).collect(),
        concerned,
    }
}

impl Illegal {
    /// Builds the violation.
    pub(super) fn explain(self, history: &dyn DynHistory, printer: Printer<'_>, steps: u64) -> Violation {
        let data = self.data(history, printer.process);
        Violation {
            explanation: narrate(&data, printer.time),
            data,
            part: self.part,
            at: self.at,
            at_is_exact: self.exact,
            prefix: self.placed.iter().map(|placed| placed.index).collect(),
            state: self.state,
            unplaced: self.unplaced,
            steps,
        }
    }

    fn data(&self, history: &dyn DynHistory, client: &dyn Fn(u32) -> String) -> Explanation {
        let step = |index: usize, is_pending: bool| {
            let Operation { process, invoked, outcome, .. } = history.timing(index);
            let ended_ns = if is_pending { None } else { outcome.ok_at() };
            let input = history.describe(index, false);
            let whole = history.describe(index, ended_ns.is_some());
            let output = whole.strip_prefix(&input).and_then(|rest| rest.strip_prefix(" -> ")).map(shorten);
            let invoked_ns = invoked;
            let input = shorten(&input);
            Step {
                process,
                client: client(process),
                invoked_ns,
                ended_ns,
                input,
                output,
                place: None,
                state: None,
                why: None,
                needs: None,
            }
        };
        let is_concerned = |index: &usize| self.concerned.binary_search(index).is_ok();
        let placed = self.placed.iter().filter(|placed| is_concerned(&placed.index));
        let completed = placed.clone().filter(|placed| !placed.is_pending).count();
        let shown = (1..).zip(placed).skip(self.hidden).map(|(place, placed)| Step {
            place: Some(place),
            state: placed.state.clone(),
            ..step(placed.index, placed.is_pending)
        });
        let left = || self.unplaced.iter().zip(&self.needs).filter(|(unplaced, _)| is_concerned(&unplaced.index));
        let kept_out = left().take(MAX_OPERATIONS).map(|(unplaced, needs)| {
            let why = match unplaced.reason {
                Reason::Illegal => "not possible in this state".to_owned(),
                Reason::After(first) => {
                    let process = history.timing(first).process;
                    let op = history.describe(first, false);
                    format!("invoked after {} {} had completed", client(process), shorten(&op))
                }
            };
            Step { why: Some(why), needs: needs.clone(), ..step(unplaced.index, false) }
        });
        Explanation {
            model: history.model().name.to_owned(),
            part: self.part.clone(),
            keys: self.keys,
            at_ns: self.at,
            at_is_exact: self.exact,
            placed: completed,
            unplaced: left().count(),
            hidden: self.hidden,
            before: self.before.clone(),
            operations: shown.chain(kept_out).collect(),
            state: shorten(&self.state),
            missed: self.missed.clone(),
            failed_write: self.failed_write.map(|index| Box::new(step(index, true))),
        }
    }
}

/// The data in a few lines.
fn narrate(data: &Explanation, time: &dyn Fn(u64) -> String) -> String {
    let line = |step: &Step| {
        let Step { client, input, .. } = step;
        let output = step.output.as_ref().map_or(String::new(), |output| format!(" -> {output}"));
        let from = time(step.invoked_ns);
        match step.ended_ns {
            Some(at) => format!("{client} {input}{output}  [{from} .. {}]", time(at)),
            None => format!("{client} {input}  [{from} .. pending, assumed to have taken effect]"),
        }
    };
    let Explanation { model, part, placed, unplaced, .. } = data;
    let from = if data.at_is_exact { "from" } else { "at the latest from" };
    let mut lines = vec![
        format!("{model}: the operations on {part} are not linearizable {from} {}", time(data.at_ns)),
        format!("longest linearizable prefix: {placed} of the {} operations completed by then", placed + unplaced),
    ];
    let order: Vec<&Step> = data.operations.iter().filter(|step| step.place.is_some()).collect();
    let shown = order.len().saturating_sub(SHOWN_PLACED);
    if data.hidden + shown > 0 {
        lines.push(format!("  ... {} before", data.hidden + shown));
    }
    lines.extend(order[shown..].iter().map(|step| format!("  {}", line(step))));
    lines.push(format!("state after the prefix: {}", data.state));
    lines.push("cannot be linearized after it:".to_string());
    for step in data.operations[order.len()..].iter().take(SHOWN_UNPLACED) {
        let why = step.why.as_deref().unwrap_or_default();
        let needs = step.needs.as_ref().map_or(String::new(), |needs| format!("; {needs}"));
        lines.push(format!("  {}: {why}{needs}", line(step)));
    }
    if *unplaced > SHOWN_UNPLACED {
        lines.push(format!("  ... {} more", unplaced - SHOWN_UNPLACED));
    }
    if let Some(Step { client, input, invoked_ns, .. }) = data.failed_write.as_deref() {
        let invoked = time(*invoked_ns);
        lines.push(format!("{client} {input}, invoked at {invoked}, was reported as failed, but would explain this"));
    }
    lines.join("\n")
}

/// Shortens a long text in the middle, because growing values differ at their end.
fn shorten(text: &str) -> String {
    let chars: Vec<char> = text.chars().collect();
    if chars.len() <= SHOWN_CHARS {
        return text.to_string();
    }
    let half = SHOWN_CHARS / 2;
    let start: String = chars[..half].iter().collect();
    let end: String = chars[chars.len() - half..].iter().collect();
    // A part of a number would be another number.
    let is_digit = |c: char| c.is_ascii_digit();
    let start = if is_digit(chars[half]) { start.trim_end_matches(is_digit) } else { &start };
    let end = if is_digit(chars[chars.len() - half - 1]) { end.trim_start_matches(is_digit) } else { &end };
    format!("{start} ... {end}")
}

#[cfg(test)]
mod tests {
    use super::super::{Linearizability, Outcome, check};
    use super::*;
    use crate::models::{Register, RegisterOp, RegisterRet};

    #[test]
    fn shorten_keeps_both_ends_and_cuts_between_characters() {
        assert_eq!(shorten("short"), "short");
        let long = "ä".repeat(SHOWN_CHARS) + "end";
        let short = shorten(&long);
        assert!(short.starts_with("ää") && short.contains(" ... ") && short.ends_with("äend"));
        assert!(short.chars().count() < long.chars().count() + 5);
    }

    #[test]
    fn an_operation_behind_an_unplaced_one_says_so() {
        // The reads are legal while the swap is pending, and become illegal when the swap reports failure.
        let operation = |op, invoked, at, ret| Operation { process: 0, op, invoked, outcome: Outcome::Ok { at, ret } };
        let expected = 1;
        let new = 2;
        let swap = RegisterOp::Cas { expected, new };
        let two = RegisterRet::Value(Some(2));
        let history = [
            operation(RegisterOp::Read, 40, 50, two.clone()),
            operation(RegisterOp::Read, 20, 30, two),
            operation(swap, 10, 100, RegisterRet::Swapped(false)),
            operation(RegisterOp::Write { value: 1 }, 0, 5, RegisterRet::Done),
        ];
        let Linearizability::Violation(violation) = check::<Register>(&history, 1_000) else {
            panic!("accepted");
        };
        assert_eq!((violation.at, &violation.prefix[..]), (100, &[3][..]));
        let unplaced = |(index, reason)| Unplaced { index, reason };
        let expected = [(2, Reason::Illegal), (1, Reason::Illegal), (0, Reason::After(1))];
        assert_eq!(violation.unplaced, expected.map(unplaced));
        let needs: Vec<_> = violation.data.operations.iter().map(|step| step.needs.as_deref()).collect();
        assert_eq!(
            needs,
            [None, Some("the register would have to differ from 1"), Some("the register would have to be 2"), None]
        );
        assert!(
            violation
                .explanation
                .ends_with("p0 read() -> 2  [0.000000040s .. 0.000000050s]: invoked after p0 read() had completed")
        );
    }
}
