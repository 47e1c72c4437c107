//! The rules that select the events of the [cited](super::cited) operations, which are the client operations that a
//! failure is about. A parameter `op` is an index into the history.
//!
//! A rule returns [`Group`]s of events, the most informative first. An event is an index into the records of the run,
//! and each group becomes one sentence.

use check::sort;
use seedbed::history::Line;
use seedbed::trace::{Kind, Payload};

use super::facts::Facts;
use super::groups::{Group, group_and_mix, interleave, singletons};
use super::trail::{contains, scalars};
use crate::report::explain::{exchange, output};

/// The maximum number of printed lines in the outline of an operation.
const OUTLINE_LINES: usize = 2;
/// The number of messages in the outline of an operation: its last request and the reply.
const OUTLINE_MESSAGES: usize = 2;
/// The maximum number of requests and replies that are selected for one operation.
const MAX_MESSAGES: usize = 12;
/// The maximum number of sentences for each type of message of a native client's operation.
const MAX_PER_MESSAGE_TYPE: usize = 2;

/// The outline of each cited operation: its invocation and completion, then what its client printed meanwhile, and then
/// its last request and reply. Output is rare and thus informative, whereas every operation has requests.
pub(super) fn outlines(facts: &Facts<'_>) -> Vec<Group> {
    let mut groups = Vec::new();
    let witnesses = Vec::from_iter(facts.cited.iter().copied().filter(|&op| !facts.is_test_body(op)));
    for &op in &witnesses {
        groups.extend(singletons(boundaries(facts, op)));
    }
    for &op in &witnesses {
        groups.extend(singletons(stderr_lines(facts, op).into_iter().take(OUTLINE_LINES)));
    }
    for &op in &facts.cited {
        groups.extend(latest_messages(facts, op).into_iter().take(OUTLINE_MESSAGES));
    }
    groups
}

/// The requests and replies of the cited operations, including those before their outlines.
pub(super) fn exchanges(facts: &Facts<'_>) -> Vec<Group> {
    let by_operation = Vec::from_iter(facts.cited.iter().map(|&op| latest_messages(facts, op)));
    interleave(&by_operation, MAX_MESSAGES)
}

/// The events of an operation's invocation, and of its completion if it has one.
pub(super) fn boundaries(facts: &Facts<'_>, op: usize) -> Vec<usize> {
    let line = &facts.history[op];
    let mut records = exchange::client_records(facts.run, line);
    records.retain(|(_, record)| record.kind == Kind::Op);
    match records[..] {
        [(invocation, _), .., (completion, _)] if line.ended_ns.is_some() => vec![invocation, completion],
        [(invocation, _), ..] => vec![invocation],
        [] => Vec::new(),
    }
}

/// The operation that is invoked or completed at an event. Of several in one nanosecond, it is a cited one.
pub(super) fn at_event(facts: &Facts<'_>, event: usize) -> Option<usize> {
    let record = &facts.run.records[event];
    if record.kind != Kind::Op {
        return None;
    }
    let time_of = |line: &Line| if exchange::is_invocation(record) { Some(line.invoked_ns) } else { line.ended_ns };
    let is_here = |line: &Line| time_of(line) == Some(record.at_ns) && record.node.as_ref() == Some(&line.node);
    facts.cited.iter().copied().chain(0..facts.history.len()).find(|&op| is_here(&facts.history[op]))
}

/// The requests and replies of an operation, the latest first.
fn latest_messages(facts: &Facts<'_>, op: usize) -> Vec<Group> {
    // Such a test only sends messages to itself.
    if facts.is_single_node_test() {
        return Vec::new();
    }

    let line = &facts.history[op];
    let mut exchanged = exchange::requests_and_replies(facts.run, line);
    if exchanged.is_empty() {
        // The client has exchanged no data over TCP, so take its individual messages.
        let mut records = exchange::client_records(facts.run, line);
        records.retain(|(_, record)| matches!(record.kind, Kind::Send | Kind::Recv));
        let events = records.into_iter().rev().map(|(event, _)| event);
        let mut groups = group_and_mix(facts, events, MAX_PER_MESSAGE_TYPE);
        // Retries are counted in the sentence of the first try, which may be the one that took effect.
        groups.iter_mut().for_each(|group| group.reverse());
        return groups;
    }

    if let Some(assertion) = &facts.assertion {
        // The other threads have gone on after the panic. The failing thread's server matters most.
        exchanged.retain(|message| message.event < assertion.panic);
        sort::by_key(&mut exchanged, |message| (message.server == Some(assertion.server), message.event));
    }

    // Only their contents tell the requests of a client's concurrent operations apart.
    if is_interleaved(facts, line) {
        // A reply often repeats nothing of its request, but it belongs to the same call.
        let requests = exchanged.iter().filter(|message| message.is_request && mentions_operation(&message.text, line));
        let calls = requests.flat_map(|request| request.calls.clone()).collect();
        exchanged.retain(|message| mentions_operation(&message.text, line) || !message.calls.is_disjoint(&calls));
    }
    singletons(exchanged.iter().rev().map(|message| message.event))
}

/// Whether the text of a request or a reply contains the key, an argument or a result of an operation.
fn mentions_operation(text: &str, line: &Line) -> bool {
    let mut values = [scalars(&line.argument), scalars(&line.result)].concat();
    if let Some(key) = &line.key {
        values.extend(scalars(key));
    }
    // The letter of an escaped line break must not count as a part of the next word.
    let text = text.replace("\\n", " ");
    values.iter().any(|value| contains(text.as_bytes(), value))
}

/// Whether another operation of the same client has begun or ended during this one.
fn is_interleaved(facts: &Facts<'_>, line: &Line) -> bool {
    let is_within = |at_ns: u64| line.invoked_ns < at_ns && line.ended_ns.is_none_or(|ended_ns| at_ns < ended_ns);
    let mut of_client = facts.history.iter().filter(|other| other.node == line.node);
    of_client.any(|other| is_within(other.invoked_ns) || other.ended_ns.is_some_and(is_within))
}

/// What a client program has printed to stderr during an operation, such as a message about a retry. Nothing is
/// returned if the narrative shows that output anyway: as part of a recorded reply, or because the run is a test.
pub(super) fn stderr_lines(facts: &Facts<'_>, op: usize) -> Vec<usize> {
    let records = exchange::client_records(facts.run, &facts.history[op]);
    let has_recorded_reply = records.iter().any(|(_, record)| matches!(record.payload, Payload::Reply { .. }));
    if has_recorded_reply || facts.is_single_node_test() {
        return Vec::new();
    }
    records.into_iter().filter(|(_, record)| output::is_stderr(record)).map(|(event, _)| event).collect()
}
