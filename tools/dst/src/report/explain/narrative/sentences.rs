//! The sentence for an event, whichever rule has selected it.
//!
//! An event is an index into the records of the run. The *cited* operations are the client operations that the failure
//! is about. Their events are described in terms of the operation, as in `client-0 begins get(k)`.

use std::collections::BTreeSet;
use std::ops::Range;

use seedbed::history::{Ended, Line};
use seedbed::trace::{Data, Fault, FaultClass, Kind, Message, Payload, Record};

use super::application::Application;
use super::disturbances::Disturbance;
use super::emphasis::Tone;
use super::facts::Facts;
use super::groups::Group;
use super::numbers::LongNumbers;
use super::times::Precision;
use super::values::{clip_value, content};
use super::{call_sentences, logs, operations, threads};
use crate::base::text;
use crate::report::explain::spans::{self, Span, SpanKind};
use crate::report::explain::{exchange, labels, output};

/// The description of one event.
pub(super) struct Sentence {
    pub event: usize,
    /// The time of the event, as it is printed.
    pub time: String,
    pub text: String,
    /// Whether a message, a write or unsynced data was lost.
    pub is_loss: bool,
    pub tone: Tone,
    /// The byte ranges of `text` that name a subject of the failure.
    pub subjects: Vec<Range<usize>>,
}

impl Sentence {
    /// Describes the first event of a group, and counts the others.
    pub(super) fn new(
        facts: &Facts<'_>,
        application: Option<&Application<'_>>,
        group: &Group,
        precision: Precision,
        numbers: &LongNumbers<'_>,
    ) -> Sentence {
        let event = group[0];
        let record = &facts.run.records[event];
        // A bound can be broken at a moment at which nothing happens.
        let is_broken_bound = event == facts.failure_event && facts.failure.kind.is_broken_bound();
        let time = precision.format(if is_broken_bound { facts.failure.at_ns } else { record.at_ns });

        if let Some(application) = application
            && let Some(text) = call_sentences::describe_event(application, event)
        {
            let is_loss = application.calls.iter().any(|call| event == call.end() && call.has_failed());
            return Sentence::emphasized(facts, event, time, text + &repetitions(facts, group, precision), is_loss);
        }

        let text = if event == facts.failure_event {
            describe_failure(facts)
        } else {
            describe_event(facts, event, precision, numbers) + &repetitions(facts, group, precision)
        };
        let is_loss = completes_missed_write(facts, event)
            || record.kind == Kind::Drop
            || is_refused(facts, event)
            || matches!(record.payload, Payload::Unsynced(_));
        Sentence::emphasized(facts, event, time, text, is_loss)
    }

    fn emphasized(facts: &Facts<'_>, event: usize, time: String, text: String, is_loss: bool) -> Sentence {
        let mut subjects = facts.subjects.ranges_in(&text);
        if let Some(value) = facts.trail.get(&event) {
            subjects.extend(text.match_indices(value).map(|(start, _)| start..start + value.len()));
        }
        Sentence { event, time, text, is_loss, tone: Tone::of(facts, event, is_loss), subjects }
    }
}

/// Returns the last sentence of a narrative.
fn describe_failure(facts: &Facts<'_>) -> String {
    if !facts.has_verdict() {
        return "the run ends without a verdict".to_owned();
    }
    let verdict = format!("the check `{}` fails", facts.failure.signature);
    match describe_operation(facts, facts.failure_event) {
        Some(operation) => format!("{operation}; {verdict}"),
        None => verdict,
    }
}

/// Describes an event as a part of a cited operation if possible, and otherwise by its record alone.
fn describe_event(facts: &Facts<'_>, event: usize, precision: Precision, numbers: &LongNumbers<'_>) -> String {
    let mut text = describe_operation(facts, event)
        .or_else(|| describe_request_or_reply(facts, event))
        .unwrap_or_else(|| describe_record(facts, event, precision, numbers));
    let Some(value) = facts.trail.get(&event) else { return text };
    if matches!(facts.run.records[event].payload, Payload::Discarded { .. }) {
        text += &format!("; this discards a file to which `{}` was written", clip_value(value));
    } else if !text.contains(value.as_str()) {
        // The failing value lies beyond the bytes that the text quotes.
        text += &format!("; it contains `{}`", clip_value(value));
    }
    text
}

fn describe_record(facts: &Facts<'_>, event: usize, precision: Precision, numbers: &LongNumbers<'_>) -> String {
    let record = &facts.run.records[event];
    let node = record.node.as_deref().unwrap_or_default();
    let summary = clip_value(&numbers.shorten(&record.text));
    let span = facts.spans.iter().find(|span| span.event == event);
    // No duration is given for an instant, or for a span that lasts until the end of the run.
    let duration = match span {
        Some(span) if span.from < span.to && span.to < facts.run.report.virtual_ns => {
            format!(" for {}", text::short(span.to - span.from))
        }
        _ => String::new(),
    };

    match &record.payload {
        Payload::Fault(fault) => {
            let via = bridge(facts, fault).map_or(String::new(), |node| format!(" via {node}"));
            format!("fault: {}{via}{duration}", fault.brief)
        }
        Payload::Down(_) => format!("{node} is down{duration}: {}", record.text),
        Payload::Boot { .. } => format!("{node} boots"),
        Payload::Event(emitted) => match spans::role_name(emitted) {
            Some(role) => describe_new_role(facts, event, role, &emitted.data),
            None => format!("{node} reports {summary}"),
        },
        Payload::Message(message) => describe_message(facts, event, message, numbers),
        Payload::Unsynced(lost) => {
            format!("{node}'s disk: crash lost {lost:.*}", precision.places())
        }
        Payload::DiskFault { description, .. } => format!("{node}'s disk: {}", numbers.shorten(description)),
        Payload::Preemption(preemption) => threads::describe_preemption(node, preemption),
        Payload::Request { text, to: Some(to) } => format!("{node} sends `{}` to {to}", clip_value(text)),
        Payload::Request { text, to: None } => format!("{node} issues `{}`", clip_value(text)),
        Payload::Reply { text } => format!("{node} gets: {}", clip_value(text)),
        Payload::Output { line, .. } => {
            let stream = if output::is_stderr(record) { "stderr" } else { "stdout" };
            let prints =
                if facts.is_single_node_test() { "the test prints" } else { &format!("{node} prints to {stream}") };
            format!("{prints}: {}", clip_value(logs::without_time(logs::plain(line).trim())))
        }
        _ if record.kind == Kind::Log => format!("{node} logs: {summary}"),
        _ if record.kind == Kind::Disk => format!("{node}'s disk: {summary}"),
        _ if record.node.is_none() => format!("fault: {summary}"),
        _ => format!("fault: {summary} on {node}"),
    }
}

/// The node that reaches all sides of a partition of its group, since only it is on none of them.
fn bridge<'a>(facts: &Facts<'a>, fault: &Fault) -> Option<&'a str> {
    let mut groups = facts.run.report.strikes.as_ref()?.groups.values();
    let group = groups.find(|group| fault.nodes().all(|node| group.contains(node)))?;
    let outside = Vec::from_iter(group.iter().filter(|node| !fault.nodes().any(|named| named == *node)));
    (outside.len() == 1 && fault.class == FaultClass::Partition).then(|| outside[0].as_str())
}

fn describe_new_role(facts: &Facts<'_>, event: usize, role: &str, data: &Data) -> String {
    let node = facts.run.records[event].node.as_deref().unwrap_or_default();
    let mut text = format!("{node} becomes {role}");
    text.extend(facts.run.with_node_names(data).fields().iter().map(|(field, value)| format!(", {field} {value}")));
    // This is not claimed for programs, because the recorded causes do not cover the memory that their threads share.
    if let Some(failing_node) = facts.failing_node
        && !facts.may_matter(node, event)
        && !facts.run.has_programs()
    {
        text += &format!("; {failing_node} does not know of it");
    }
    text
}

/// Describes an event if it is the invocation or the completion of an operation.
fn describe_operation(facts: &Facts<'_>, event: usize) -> Option<String> {
    let op = operations::at_event(facts, event)?;
    let line = &facts.history[op];
    let client = &line.node;
    let input = clip_value(&line.input);
    if exchange::is_invocation(&facts.run.records[event]) {
        let remark = if cannot_be_linearized(facts, line) { ", which cannot be linearized" } else { "" };
        return Some(format!("{client} begins {input}{remark}"));
    }

    let mut text = match (&line.output, line.outcome) {
        // In a recorded history, an operation that has no result repeats its argument.
        (Some(output), _) if facts.run.has_programs() && line.result == line.argument && input.contains(output) => {
            format!("{client}'s {input} succeeds")
        }
        (Some(output), _) => format!("{client}'s {input} returns {}", clip_value(output)),
        (None, Some(Ended::Failed)) => format!("{client} is told that {input} did not happen"),
        _ => format!("{client} gives up, and does not know whether {input} happened"),
    };
    if let Some(damage) = &facts.damage
        && op == damage.main_write
    {
        text += &format!("; this is the {} write", damage.fate());
    }
    Some(text)
}

fn completes_missed_write(facts: &Facts<'_>, event: usize) -> bool {
    let Some(damage) = &facts.damage else { return false };
    operations::at_event(facts, event) == Some(damage.main_write) && !exchange::is_invocation(&facts.run.records[event])
}

fn cannot_be_linearized(facts: &Facts<'_>, line: &Line) -> bool {
    let Some(explanation) = facts.failure.linearization() else { return false };
    let mut illegal = explanation.operations.iter().filter(|step| step.place.is_none());
    illegal.any(|step| step.process == line.process && step.invoked_ns == line.invoked_ns)
}

/// Describes an event if it is an undisturbed request or reply of a cited operation over TCP.
fn describe_request_or_reply(facts: &Facts<'_>, event: usize) -> Option<String> {
    if facts.disturbances.contains_key(&event) {
        return None;
    }
    let message = facts.exchanged.iter().find(|message| message.event == event)?;
    let client = facts.run.records[event].node.as_deref()?;
    let server = message.server?;

    let text = clip_value(&message.text);
    if !message.is_request {
        let remark = if is_refused(facts, event) { "; the reply is lost, since the connection is closed" } else { "" };
        Some(format!("{server} answers {client}: {text}{remark}"))
    } else {
        Some(format!("{client} sends `{text}` to {server}"))
    }
}

/// Whether an event is the arrival of a segment at a closed socket.
fn is_refused(facts: &Facts<'_>, event: usize) -> bool {
    let records = &facts.run.records;
    let arrived = records[event].message().filter(|_| records[event].kind == Kind::Recv);
    arrived.is_some_and(|message| exchange::is_answered_by_reset(records, event, message))
}

/// Describes the sending, the arrival or the loss of a message.
fn describe_message(facts: &Facts<'_>, event: usize, message: &Message, numbers: &LongNumbers<'_>) -> String {
    let record = &facts.run.records[event];
    let from = facts.node_name(message.from);
    let to = facts.node_name(message.to);
    let what = if exchange::is_decoded(facts.run, message) {
        format!("`{}`", clip_value(&message.content))
    } else if exchange::has_data(message) {
        format!("data `{}`", labels::segment_label(facts.run, message, labels::IN_SENTENCE))
    } else {
        clip_value(&numbers.shorten(&content(facts, record)))
    };
    match (&message.lost, facts.disturbances.get(&event)) {
        (Some(why), _) if *why == "lost" => format!("{from}'s {what} to {to} is lost"),
        (Some(why), _) => format!("{from}'s {what} to {to} is lost: {why}"),
        _ if is_refused(facts, event) => {
            format!("{from}'s {what} to {to} is lost, since the connection is closed")
        }
        (None, Some(disturbance)) => {
            format!("{to} receives {what} from {from}{}", circumstances(facts, record, disturbance))
        }
        _ if record.kind == Kind::Recv => format!("{to} receives {what} from {from}"),
        _ => format!("{from} sends {what} to {to}"),
    }
}

/// The end of the sentence for a late or duplicate message, such as:
/// ` again, 2.18s after it was sent, behind 12 later messages; in between, server-0 went down`
fn circumstances(facts: &Facts<'_>, arrival: &Record, disturbance: &Disturbance) -> String {
    let mut text = if disturbance.is_duplicate { " again" } else { "" }.to_owned();
    if disturbance.is_late {
        text +=
            &format!(", {} after it was sent", text::short(arrival.at_ns - facts.run.records[disturbance.sent].at_ns));
    }
    if disturbance.overtaken_by > 0 {
        text += &format!(", behind {}", text::count(disturbance.overtaken_by as u64, "later message"));
    }
    if let Some(Span { kind, node: Some(node), text: role, .. }) =
        disturbance.change_in_transit.map(|span| &facts.spans[span])
    {
        let change = if *kind == SpanKind::Role { &format!("became {role}") } else { "went down" };
        text += &format!("; in between, {} {change}", facts.run.nodes[*node]);
    }
    text
}

/// Counts the other events of a group, as in ` (likewise server-1 at 1.300s)` or ` (12 more from 1.200s to 1.800s)`.
fn repetitions(facts: &Facts<'_>, group: &Group, precision: Precision) -> String {
    let similar = &group[1..];
    let (Some(&first), Some(&last)) = (similar.iter().min(), similar.iter().max()) else { return String::new() };

    let record = &facts.run.records[group[0]];
    let nodes_of = |event: usize| match &facts.run.records[event].payload {
        Payload::Fault(fault) => fault.nodes().collect(),
        _ => facts.nodes_of(event),
    };
    let described_nodes = nodes_of(group[0]);
    let mut other_nodes = BTreeSet::from_iter(similar.iter().flat_map(|&event| nodes_of(event)));
    other_nodes.retain(|node| !described_nodes.contains(node));

    // Lines about other orders, writes at other offsets or heartbeats with a counter must not look like duplicates.
    let is_injected = matches!(record.payload, Payload::Fault(_));
    let differs = similar.iter().map(|&event| &facts.run.records[event]).any(|other| match other.kind {
        Kind::Log | Kind::Disk => other.text != record.text,
        Kind::Send | Kind::Recv => content(facts, other) != content(facts, record),
        _ => is_injected,
    });

    let [own_time, from, to] = [group[0], first, last].map(|event| precision.format(facts.run.records[event].at_ns));
    let period = if from == to { format!("at {from}") } else { format!("from {from} to {to}") };

    // If each repetition is on another node, the names say more than a count.
    if other_nodes.len() == similar.len() && !is_injected {
        let names = Vec::from_iter(other_nodes).join(", ");
        // A replica that stored a value too late must not seem to have had it all along.
        let is_simultaneous = from == own_time && to == own_time;
        return if is_simultaneous { format!(" (likewise {names})") } else { format!(" (likewise {names} {period})") };
    }

    let mut count = format!("{} {}", similar.len(), if differs { "similar" } else { "more" });
    // Nor must a failpoint on several nodes look like that of one.
    if record.kind == Kind::Fault && !other_nodes.is_empty() {
        count += &format!(", also on {},", Vec::from_iter(other_nodes).join(", "));
    }
    format!(" ({count} {period})")
}
