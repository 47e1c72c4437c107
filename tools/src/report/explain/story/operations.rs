//! The rules for the operations that a check cites.

use seedbed::Stamp;
use seedbed::check::Invocation;
use seedbed::history::{Ended, Line, OpClass};
use seedbed::trace::{Kind, Payload};

use super::facts::Facts;
use super::groups::{Group, by_turns, lists, singly, varied};
use crate::report::explain::damage::find;
use crate::report::explain::spans::SpanKind;
use crate::report::explain::{exchange, output};

/// The most operations that are taken from one list of a check.
const MAX_CITED: usize = 4;

/// The operations that the failure is about, the most important first.
pub(super) fn cited(facts: &Facts<'_>) -> Vec<usize> {
    let (failure, history) = (facts.failure, facts.history);
    let find = |process, invoked_ns| find(history, Invocation { process, invoked_ns });
    let mut cited = Vec::from_iter(facts.damage.iter().flat_map(|damage| [damage.by, damage.nearest]));
    cited.extend(paused(facts));
    if let Some(details) = failure.linearization() {
        let (placed, illegal): (Vec<_>, Vec<_>) = details.operations.iter().partition(|step| step.place.is_some());
        let op = |step: &&check::linearizable::Step| find(step.process, step.invoked_ns);
        let states = Vec::from_iter(placed.chunk_by(|one, other| one.state == other.state));
        if cited.is_empty() {
            cited.extend(illegal.iter().filter_map(op).take(2));
            cited.extend(states.iter().rev().filter_map(|steps| op(&steps[0])).take(3));
        }
        // A write with an unknown outcome might never have happened, were it not for the read that has seen it.
        if let Some([write, read, ..]) = states.last() {
            cited.extend(op(read).filter(|_| write.ended_ns.is_none()));
        }
        // A retry may have taken effect twice, and long before a read shows that.
        cited.extend(placed.iter().rev().filter_map(op).find(|&op| !stderr_lines(facts, op).is_empty()));
    } else if let Some(cycle) = failure.cycle() {
        cited.extend(cycle.transactions.iter().filter_map(|one| find(one.process, one.invoked_ns)).take(MAX_CITED));
    } else if cited.is_empty() {
        cited = implied(facts);
    }
    lists(cited, |op| *op).iter().map(|equal| equal[0]).collect()
}

/// The operations of a failure without details: those of the waiting clients, those whose ends its explanation gives,
/// or the one that is under way on the failing node.
fn implied(facts: &Facts<'_>) -> Vec<usize> {
    let (failure, history) = (facts.failure, facts.history);
    let latest =
        |test: &dyn Fn(&Line) -> bool| Vec::from_iter((0..history.len()).rev().filter(|&op| test(&history[op])));
    let is_open = |line: &Line| line.invoked_ns <= failure.at_ns && line.ended_ns.is_none_or(|at| at >= failure.at_ns);
    let is_waiting = |line: &Line| line.outcome != Some(Ended::Ok) && failure.kind.waiting_nodes().contains(&line.node);
    if let stuck @ [_, ..] = &latest(&|line| is_open(line) && is_waiting(line))[..] {
        return stuck.iter().copied().take(2).collect();
    }
    let is_named = |at: u64| failure.explanation.contains(&format!(" {}", Stamp(at)));
    let mut named = latest(&|line| line.ended_ns.is_some_and(is_named));
    named.truncate(MAX_CITED);
    if named.is_empty() {
        return Vec::from_iter(latest(&|line| is_open(line) && Some(&*line.node) == facts.node).pop());
    }
    // The last write before the last fault stands in for the lost ones where a check cannot tell which they are.
    let fault_ns = facts.faults().next_back().map(|span| span.from);
    let is_write = |line: &Line| OpClass::of_kind(&line.kind) == OpClass::Write && line.outcome == Some(Ended::Ok);
    named.extend(latest(&|line| is_write(line) && line.ended_ns <= fault_ns).first());
    named
}

/// The operation whose client was paused in its middle, and resumed between the write and the operation that misses it.
/// It may have acted on what it had read before, or under a lock that had expired.
pub(super) fn paused(facts: &Facts<'_>) -> Option<usize> {
    let (damage, history) = (facts.damage.as_ref()?, facts.history);
    let between = history[damage.nearest].invoked_ns..=history[damage.by].ended_ns?;
    let mut pauses = facts.spans.iter().rev().filter(|it| it.kind == SpanKind::Paused && between.contains(&it.to));
    pauses.find_map(|pause| {
        let is_hit = |line: &Line| {
            let is_open = line.invoked_ns <= pause.from && line.ended_ns.is_none_or(|at| at >= pause.to);
            is_open && facts.run.node(&line.node) == pause.node
        };
        history.iter().position(is_hit).filter(|op| ![damage.nearest, damage.by].contains(op))
    })
}

/// The invocation and the completion of each cited operation, and then what its client has printed meanwhile. That is
/// rare, so it comes before the last request and reply, which every operation has.
pub(super) fn outlines(facts: &Facts<'_>) -> Vec<Group> {
    let cited = || facts.cited.iter().copied();
    let ends = cited().flat_map(|op| ends(facts, op));
    let printed = cited().flat_map(|op| stderr_lines(facts, op).into_iter().take(2));
    let last_exchanges = cited().flat_map(|op| exchange(facts, op).into_iter().take(2));
    singly(ends.chain(printed)).into_iter().chain(last_exchanges).collect()
}

/// The earlier requests and replies of the cited operations.
pub(super) fn exchanges(facts: &Facts<'_>) -> Vec<Group> {
    by_turns(&Vec::from_iter(facts.cited.iter().map(|&op| exchange(facts, op))), 12)
}

/// The events of an operation's invocation, and of its completion if it has one.
pub(super) fn ends(facts: &Facts<'_>, op: usize) -> Vec<usize> {
    let own = exchange::during(facts.run, &facts.history[op]).filter(|(_, record)| record.kind == Kind::Op);
    let mut own = own.map(|(event, _)| event);
    own.next().into_iter().chain(own.last().filter(|_| facts.history[op].ended_ns.is_some())).collect()
}

/// The requests and replies of an operation, the latest first. The messages of a test are those that it sends to
/// itself.
fn exchange(facts: &Facts<'_>, op: usize) -> Vec<Group> {
    let (run, line) = (facts.run, &facts.history[op]);
    if facts.is_of_test() {
        return Vec::new();
    }
    if let said @ [_, ..] = &exchange::of(run, line)[..] {
        return singly(said.iter().rev().map(|said| said.event));
    }
    let messages = exchange::during(run, line).filter(|(_, record)| matches!(record.kind, Kind::Send | Kind::Recv));
    let messages = Vec::from_iter(messages.map(|(event, _)| event));
    varied(facts, messages.into_iter().rev(), 2)
}

/// What a client program has printed to stderr during an operation, such as a retry. A noted reply has the output of
/// its command already, and the story of a test has all of its output.
fn stderr_lines(facts: &Facts<'_>, op: usize) -> Vec<usize> {
    let during = || exchange::during(facts.run, &facts.history[op]);
    let is_told = facts.is_of_test() || during().any(|(_, record)| matches!(record.payload, Payload::Reply { .. }));
    during().filter(|(_, record)| !is_told && output::is_stderr(record)).map(|(event, _)| event).collect()
}
