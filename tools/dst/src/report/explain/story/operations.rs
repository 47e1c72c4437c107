//! The rules for the *cited* operations, which are the client operations that a failure is about.

use seedbed::check::Invocation;
use seedbed::history::{Ended, Line, OpClass};
use seedbed::trace::{Kind, Payload};

use super::facts::Facts;
use super::groups::{Group, group_by, interleave, singletons, varied};
use super::trail::{contains, scalars};
use crate::report::explain::damage::find;
use crate::report::explain::spans::SpanKind;
use crate::report::explain::{exchange, output};

/// The most operations that are taken from one list of a check.
const MAX_CITED: usize = 4;

/// The operations that the failure is about, the most important first.
pub(super) fn cited(facts: &Facts<'_>) -> Vec<usize> {
    let failure = facts.failure;
    let history = facts.history;
    let find = |process, invoked_ns| find(history, Invocation { process, invoked_ns });
    let mut cited = Vec::from_iter(facts.damage.iter().flat_map(|damage| [damage.by, damage.nearest]));
    cited.extend(paused(facts));
    if let Some(details) = failure.linearization() {
        let (placed, illegal): (Vec<_>, Vec<_>) = details.operations.iter().partition(|step| step.place.is_some());
        let op = |step: &&check::linearizable::Step| find(step.process, step.invoked_ns);
        // Each chunk begins with an operation that changed the state, and continues with those that left it unchanged.
        let states = Vec::from_iter(placed.chunk_by(|one, other| one.state == other.state));
        if cited.is_empty() {
            cited.extend(illegal.iter().filter_map(op).take(2));
            cited.extend(states.iter().rev().filter_map(|steps| op(&steps[0])).take(3));
        }
        // A write with an unknown outcome matters only because a read has seen it, so that read is cited too.
        if let Some([write, read, ..]) = states.last()
            && write.ended_ns.is_none()
        {
            cited.extend(op(read));
        }
        // Output on stderr often means a retry. The operation may then have taken effect twice, long before a read
        // shows that.
        cited.extend(placed.iter().rev().filter_map(op).find(|&op| !stderr_lines(facts, op).is_empty()));
    } else if let Some(cycle) = failure.cycle() {
        cited.extend(cycle.transactions.iter().filter_map(|one| find(one.process, one.invoked_ns)).take(MAX_CITED));
    } else if cited.is_empty() {
        cited = implied(facts);
    }
    // Remove duplicates, but keep the order.
    group_by(cited, |op| *op).iter().map(|equal| equal[0]).collect()
}

/// Guesses the operations of a failure that has no details. In order of preference, these are the operations of waiting
/// clients, those that the failure cites, or the one that is under way on the failing node.
fn implied(facts: &Facts<'_>) -> Vec<usize> {
    let failure = facts.failure;
    let history = facts.history;
    let latest =
        |test: &dyn Fn(&Line) -> bool| Vec::from_iter((0..history.len()).rev().filter(|&op| test(&history[op])));
    let is_open = |line: &Line| line.invoked_ns <= failure.at_ns && line.ended_ns.is_none_or(|at| at >= failure.at_ns);
    let is_waiting = |line: &Line| line.outcome != Some(Ended::Ok) && failure.kind.waiting_nodes().contains(&line.node);
    let stuck = latest(&|line| is_open(line) && is_waiting(line));
    if !stuck.is_empty() {
        return stuck.into_iter().take(2).collect();
    }

    let is_named = |at: u64| failure.mentions.times_ns.contains(&at);
    let mut named = latest(&|line| line.ended_ns.is_some_and(is_named));
    named.truncate(MAX_CITED);
    if named.is_empty() {
        return Vec::from_iter(latest(&|line| is_open(line) && Some(&*line.node) == facts.node).pop());
    }

    // The check does not say which writes were lost, so cite the last one that was acknowledged before the last fault.
    let fault_ns = facts.faults().next_back().map(|span| span.from);
    let is_write = |line: &Line| OpClass::of_kind(&line.kind) == OpClass::Write && line.outcome == Some(Ended::Ok);
    named.extend(latest(&|line| is_write(line) && line.ended_ns <= fault_ns).first());
    named
}

/// The operation, if any, whose client was paused in the middle of it, and resumed between the missed write and the
/// operation that misses it. The client may have acted on what it had read before the pause, or under a lock that had
/// expired.
pub(super) fn paused(facts: &Facts<'_>) -> Option<usize> {
    let damage = facts.damage.as_ref()?;
    let history = facts.history;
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

/// The outline of each cited operation: its invocation and completion, then what its client printed meanwhile, and then
/// its last request and reply. Output is rare and thus informative, whereas every operation has requests.
pub(super) fn outlines(facts: &Facts<'_>) -> Vec<Group> {
    let cited = || facts.cited.iter().copied();
    let ends = cited().flat_map(|op| ends(facts, op));
    let printed = cited().flat_map(|op| stderr_lines(facts, op).into_iter().take(2));
    let last_exchanges = cited().flat_map(|op| exchange(facts, op).into_iter().take(2));
    singletons(ends.chain(printed)).into_iter().chain(last_exchanges).collect()
}

/// The earlier requests and replies of the cited operations.
pub(super) fn exchanges(facts: &Facts<'_>) -> Vec<Group> {
    interleave(&Vec::from_iter(facts.cited.iter().map(|&op| exchange(facts, op))), 12)
}

/// The events of an operation's invocation, and of its completion if it has one.
pub(super) fn ends(facts: &Facts<'_>, op: usize) -> Vec<usize> {
    let own = exchange::during(facts.run, &facts.history[op]).filter(|(_, record)| record.kind == Kind::Op);
    let mut own = own.map(|(event, _)| event);
    let mut ends = Vec::from_iter(own.next());
    if facts.history[op].ended_ns.is_some() {
        ends.extend(own.last());
    }
    ends
}

/// The requests and replies of an operation, the latest first. A test has none, because it only sends messages to
/// itself.
fn exchange(facts: &Facts<'_>, op: usize) -> Vec<Group> {
    let run = facts.run;
    let line = &facts.history[op];
    if facts.is_of_test() {
        return Vec::new();
    }
    let mut exchanged = exchange::of(run, line);
    if !exchanged.is_empty() {
        // Only their contents tell the requests of a client's concurrent operations apart.
        if is_interleaved(facts, line) {
            let own = Vec::from_iter(line.key.iter().chain([&line.argument, &line.result]).flat_map(scalars));
            exchanged.retain(|it| {
                let text = it.text.replace("\\n", " ");
                own.iter().any(|value| contains(text.as_bytes(), value))
            });
        }
        return singletons(exchanged.iter().rev().map(|it| it.event));
    }
    let messages = exchange::during(run, line).filter(|(_, record)| matches!(record.kind, Kind::Send | Kind::Recv));
    let messages = Vec::from_iter(messages.map(|(event, _)| event));
    varied(facts, messages.into_iter().rev(), 2)
}

/// Whether another operation of the same client has begun or ended during this one.
fn is_interleaved(facts: &Facts<'_>, line: &Line) -> bool {
    let is_within = |at_ns: u64| line.invoked_ns < at_ns && line.ended_ns.is_none_or(|ended_ns| at_ns < ended_ns);
    let mut of_client = facts.history.iter().filter(|other| other.node == line.node);
    of_client.any(|other| is_within(other.invoked_ns) || other.ended_ns.is_some_and(is_within))
}

/// What a client program has printed to stderr during an operation, such as a message about a retry. Nothing is
/// returned if the story shows that output anyway: as part of a recorded reply, or because the run is a test.
fn stderr_lines(facts: &Facts<'_>, op: usize) -> Vec<usize> {
    let during = || exchange::during(facts.run, &facts.history[op]);
    let is_shown_elsewhere =
        facts.is_of_test() || during().any(|(_, record)| matches!(record.payload, Payload::Reply { .. }));
    during().filter(|(_, record)| !is_shown_elsewhere && output::is_stderr(record)).map(|(event, _)| event).collect()
}
