//! Finds the *cited* operations, which are the client operations that a failure is about.
//!
//! For a stale read, these are the read and the write that it has missed. History checkers name such operations in the
//! details of their failures. For other failures they are guessed. Operations are given as indices into the history.
//!
//! `facts.damage` is set if the checker has identified a missed write. [`operations`] runs while the facts are still
//! being gathered, so it must not read their fields from `cited` on.

use seedbed::check::Invocation;
use seedbed::check::linearizable::{Explanation, Step};
use seedbed::history::{Ended, Line, OpClass};

use super::facts::Facts;
use super::groups::group_by;
use super::operations::stderr_lines;
use crate::report::explain::damage::find_operation;
use crate::report::explain::spans::SpanKind;

/// The maximum number of operations that are taken from one list of a check.
const MAX_LISTED: usize = 4;
/// The maximum number of cited operations that cannot be linearized.
const MAX_ILLEGAL: usize = 2;
/// The maximum number of cited operations that have last changed the state before those.
const MAX_STATE_CHANGES: usize = 3;
/// The maximum number of cited operations whose clients are still waiting.
const MAX_WAITING: usize = 2;

/// The operations that the failure is about, the most important first.
pub(super) fn operations(facts: &Facts<'_>) -> Vec<usize> {
    let mut cited = Vec::new();
    if let Some(damage) = &facts.damage {
        cited.extend([damage.missed_by, damage.main_write]);
        cited.extend(paused_operation(facts));
    }

    if let Some(explanation) = facts.failure.linearization() {
        cited.extend(from_linearization(facts, explanation));
    } else if let Some(cycle) = facts.failure.cycle() {
        let in_cycle = cycle.transactions.iter().filter_map(|transaction| {
            let invocation = Invocation::new(transaction.process, transaction.invoked_ns);
            find_operation(facts.history, invocation)
        });
        cited.extend(in_cycle.take(MAX_LISTED));
    } else if cited.is_empty() {
        cited = guess(facts);
    }

    // Remove duplicates, but keep the order.
    group_by(cited, |op| *op).iter().map(|equal| equal[0]).collect()
}

/// The operations that explain a violation of linearizability.
fn from_linearization(facts: &Facts<'_>, explanation: &Explanation) -> Vec<usize> {
    let find = |step: &Step| find_operation(facts.history, Invocation::new(step.process, step.invoked_ns));
    let (legal, illegal): (Vec<&Step>, Vec<&Step>) =
        explanation.operations.iter().partition(|step| step.place.is_some());

    // Split the legal order wherever the state changes. `put(a) get get put(b) get` gives `[put(a) get get]` and
    // `[put(b) get]`, so each chunk is a change followed by the operations that have seen it.
    let chunks = Vec::from_iter(legal.chunk_by(|one, next| one.state == next.state));

    // If no missed write is known, show the illegal operations and the changes that preceded them.
    let mut cited = Vec::new();
    if facts.damage.is_none() {
        cited.extend(illegal.into_iter().filter_map(find).take(MAX_ILLEGAL));
        cited.extend(explanation.failed_write.as_deref().and_then(find));
        let latest_changes = chunks.iter().rev().map(|chunk| chunk[0]);
        cited.extend(latest_changes.filter_map(find).take(MAX_STATE_CHANGES));
    }

    // A write with an unknown outcome matters only because a read has seen it, so that read is cited too.
    if let Some([write, read, ..]) = chunks.last()
        && write.ended_ns.is_none()
    {
        cited.extend(find(read));
    }

    // Output on stderr often means a retry. The operation may then have taken effect twice, long before a read shows
    // that.
    let mut latest_first = legal.iter().rev().copied().filter_map(find);
    cited.extend(latest_first.find(|&op| !stderr_lines(facts, op).is_empty()));
    cited
}

/// Guesses the operations of a failure that has no details. In order of preference, these are the operations that have
/// ended at a time that the failure mentions, those of waiting clients, or the one under way on the failing node.
fn guess(facts: &Facts<'_>) -> Vec<usize> {
    let failure = facts.failure;
    let mut mentioned = latest_operations(facts, MAX_LISTED, |line| {
        line.ended_ns.is_some_and(|ended_ns| failure.mentions.times_ns.contains(&ended_ns))
    });
    if !mentioned.is_empty() {
        // If the check does not say which write was lost, cite the likeliest one.
        if mentioned.len() == 1 {
            mentioned.extend(last_write_before_last_fault(facts));
        }
        return mentioned;
    }

    let waiting = latest_operations(facts, MAX_WAITING, |line| {
        let is_waiting = line.outcome != Some(Ended::Ok) && failure.kind.waiting_nodes().contains(&line.node);
        is_waiting && is_under_way(line, failure.at_ns)
    });
    if !waiting.is_empty() {
        return waiting;
    }

    let on_failing_node = facts
        .history
        .iter()
        .position(|line| is_under_way(line, failure.at_ns) && Some(line.node.as_str()) == facts.failing_node);
    Vec::from_iter(on_failing_node)
}

/// The last `count` operations that satisfy a predicate, the latest first.
fn latest_operations(facts: &Facts<'_>, count: usize, predicate: impl Fn(&Line) -> bool) -> Vec<usize> {
    let latest_first = (0..facts.history.len()).rev();
    latest_first.filter(|&op| predicate(&facts.history[op])).take(count).collect()
}

/// The last write that was acknowledged before the last fault began.
fn last_write_before_last_fault(facts: &Facts<'_>) -> Option<usize> {
    let fault = facts.faults().next_back()?;
    facts.history.iter().rposition(|line| {
        let is_successful_write = OpClass::of_kind(&line.kind) == OpClass::Write && line.outcome == Some(Ended::Ok);
        is_successful_write && line.ended_ns.is_some_and(|ended_ns| ended_ns <= fault.from)
    })
}

/// Finds a third operation that may have undone the missed write.
///
/// For example, a client reads a value and is paused. Another client writes. The first client resumes and overwrites
/// that write, based on its old read or under a lock that has expired. So this looks for an operation that spans a
/// pause of its client, where the pause ends between the missed write and the operation that misses it.
pub(super) fn paused_operation(facts: &Facts<'_>) -> Option<usize> {
    let damage = facts.damage.as_ref()?;
    let write_invoked_ns = facts.history[damage.main_write].invoked_ns;
    let read_ended_ns = facts.history[damage.missed_by].ended_ns?;

    for pause in facts.spans.iter().rev().filter(|span| span.kind == SpanKind::Paused) {
        if !(write_invoked_ns..=read_ended_ns).contains(&pause.to) {
            continue;
        }
        let interrupted = facts.history.iter().position(|line| {
            is_under_way(line, pause.from) && is_under_way(line, pause.to) && facts.run.node(&line.node) == pause.node
        });
        if interrupted.is_some_and(|op| op != damage.main_write && op != damage.missed_by) {
            return interrupted;
        }
    }
    None
}

fn is_under_way(operation: &Line, at_ns: u64) -> bool {
    operation.invoked_ns <= at_ns && operation.ended_ns.is_none_or(|ended_ns| at_ns <= ended_ns)
}
