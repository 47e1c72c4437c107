//! The sentence for an event, whichever rule has selected it.

use std::collections::BTreeSet;

use seedbed::history::Ended;
use seedbed::trace::{Kind, Message, Payload, Record};

use super::application::Application;
use super::deliveries::Fate;
use super::facts::Facts;
use super::groups::Group;
use super::times::{Precision, with_short_durations};
use super::values::{clipped, content, with_short_hashes};
use super::{logs, operations, threads};
use crate::base::text;
use crate::report::explain::spans::{Span, SpanKind};
use crate::report::explain::{exchange, labels, output};

/// The description of one event.
pub(super) struct Sentence {
    pub event: usize,
    pub text: String,
    /// Whether a message, a write or unsynced data was lost.
    pub is_loss: bool,
}

/// Describes the event of a group, and counts the similar ones.
pub(super) fn of(
    facts: &Facts<'_>,
    application: Option<&Application<'_>>,
    group: &Group,
    precision: Precision,
) -> Sentence {
    let event = group[0];
    if let Some((text, is_loss)) = application.and_then(|it| it.sentence(event)) {
        return Sentence { event, text: text + &repetitions(facts, group, precision), is_loss };
    }
    let record = &facts.run.records[event];
    let op =
        facts.cited.iter().copied().find(|&op| record.kind == Kind::Op && operations::ends(facts, op).contains(&event));
    let damage = facts.damage.as_ref().filter(|damage| op == Some(damage.nearest) && !exchange::is_invocation(record));
    let missed = damage.map(|damage| format!("; this is the {} write", damage.fate()));
    let is_loss = missed.is_some() || record.kind == Kind::Drop || matches!(record.payload, Payload::Unsynced(_));
    let of_op = op.map(|op| operation(facts, op, record) + &missed.unwrap_or_default());
    let text = if event == facts.at && !facts.has_verdict() {
        "the run ends without a verdict".to_owned()
    } else if event == facts.at {
        format!("{}the check `{}` fails", of_op.map_or(String::new(), |text| text + "; "), facts.failure.signature)
    } else {
        let text =
            of_op.or_else(|| request_or_reply(facts, event)).unwrap_or_else(|| described(facts, event, precision));
        let unseen = facts.trail.get(&event).filter(|value| !text.contains(value.as_str()));
        let contents = unseen.map_or(String::new(), |value| format!("; it contains `{}`", clipped(value)));
        text + &contents + &repetitions(facts, group, precision)
    };
    Sentence { event, text, is_loss }
}

fn described(facts: &Facts<'_>, event: usize, precision: Precision) -> String {
    let record = &facts.run.records[event];
    let node = record.node.as_deref().unwrap_or_default();
    let span = facts.spans.iter().find(|span| span.event == event);
    let lasts = span.filter(|span| span.from < span.to && span.to < facts.run.report.virtual_ns);
    let lasts = lasts.map_or(String::new(), |span| format!(" for {}", text::short(span.to - span.from)));
    let plain = || clipped(&with_short_hashes(&record.text));
    match (&record.payload, span) {
        (Payload::Fault(fault), _) => format!("fault: {}{lasts}", with_short_durations(&fault.description)),
        (Payload::Down(_), _) => format!("{node} is down{lasts}: {}", record.text),
        (Payload::Event(_), Some(role)) => {
            // This is not claimed for programs, because the recorded causes do not cover the memory that their threads
            // share.
            let unaware = match facts.node {
                Some(failing) if !facts.may_matter(node, event) && !facts.run.has_programs() => {
                    format!("; {failing} does not know of it")
                }
                _ => String::new(),
            };
            format!("{node} becomes {}{unaware}", role.text)
        }
        (Payload::Event(_), None) => format!("{node} reports {}", plain()),
        (Payload::Message(message), _) => delivery(facts, event, message),
        (Payload::Unsynced(lost), _) => {
            format!("{node}'s disk: crash lost {}", precision.applied_to(&lost.to_string()))
        }
        (Payload::DiskFault { description, .. }, _) => format!("{node}'s disk: {}", with_short_hashes(description)),
        (Payload::Preemption(preemption), _) => threads::sentence(node, preemption),
        (Payload::Request { text, to: Some(to) }, _) => format!("{node} sends `{}` to {to}", clipped(text)),
        (Payload::Request { text, to: None }, _) => format!("{node} issues `{}`", clipped(text)),
        (Payload::Reply { text }, _) => format!("{node} gets: {}", clipped(text)),
        (Payload::Output { line, .. }, _) => {
            let stream = if output::is_stderr(record) { "stderr" } else { "stdout" };
            let prints = if facts.is_of_test() { "the test prints" } else { &format!("{node} prints to {stream}") };
            format!("{prints}: {}", clipped(logs::without_time(line.trim())))
        }
        _ if record.kind == Kind::Disk => format!("{node}'s disk: {}", plain()),
        _ => format!("fault: {} on {node}", plain()),
    }
}

/// The invocation or the completion of an operation.
fn operation(facts: &Facts<'_>, op: usize, record: &Record) -> String {
    let line = &facts.history[op];
    let client = &line.node;
    let input = clipped(&line.input);
    if exchange::is_invocation(record) {
        let mut steps = facts.failure.linearization().into_iter().flat_map(|details| &details.operations);
        let is_blamed =
            steps.any(|it| it.place.is_none() && (it.process, it.invoked_ns) == (line.process, line.invoked_ns));
        return format!("{client} begins {input}{}", if is_blamed { ", which cannot be linearized" } else { "" });
    }
    match (&line.output, line.outcome) {
        (Some(output), _) => format!("{client}'s {input} returns {}", clipped(output)),
        (None, Some(Ended::Failed)) => format!("{client} is told that {input} did not happen"),
        _ => format!("{client} gives up, and does not know whether {input} happened"),
    }
}

/// A request or a reply of a cited operation over TCP, which may consist of several segments.
fn request_or_reply(facts: &Facts<'_>, event: usize) -> Option<String> {
    let mut all = facts.cited.iter().flat_map(|&op| exchange::of(facts.run, &facts.history[op]));
    let found = all.find(|it| it.event == event && !facts.fates.contains_key(&event))?;
    let client = facts.run.records[event].node.as_deref()?;
    let server = found.server?;
    let text = clipped(&found.text);
    Some(if !found.is_request {
        format!("{server} answers {client}: {text}")
    } else if found.is_note() {
        format!("{client} sends `{text}` to {server}")
    } else {
        format!("{client} sends {text} to {server}")
    })
}

/// The sending, the arrival or the loss of a message.
fn delivery(facts: &Facts<'_>, event: usize, message: &Message) -> String {
    let record = &facts.run.records[event];
    let from = facts.name(message.from);
    let to = facts.name(message.to);
    let what = match exchange::excerpt(message) {
        Some(_) => format!("data `{}`", labels::of_segment(message)),
        None => clipped(&with_short_hashes(&content(facts, record))),
    };
    match (&message.lost, facts.fates.get(&event)) {
        (Some(why), _) => format!("{from}'s {what} to {to} is lost: {why}"),
        (None, Some(fate)) => format!("{to} receives {what} from {from}{}", circumstances(facts, record, fate)),
        _ if record.kind == Kind::Recv => format!("{to} receives {what} from {from}"),
        _ => format!("{from} sends {what} to {to}"),
    }
}

/// ` again, 2.18s after it was sent, behind 12 later messages; in between, server-0 went down`
fn circumstances(facts: &Facts<'_>, arrival: &Record, fate: &Fate) -> String {
    let mut text = if fate.is_duplicate { " again" } else { "" }.to_owned();
    if fate.is_late {
        text += &format!(", {} after it was sent", text::short(arrival.at_ns - facts.run.records[fate.sent].at_ns));
    }
    if fate.overtaken_by > 0 {
        text += &format!(", behind {}", text::count(fate.overtaken_by as u64, "later message"));
    }
    if let Some(Span { kind, node: Some(node), text: role, .. }) = fate.across.map(|span| &facts.spans[span]) {
        let change = if *kind == SpanKind::Role { &format!("became {role}") } else { "went down" };
        text += &format!("; in between, {} {change}", facts.run.nodes[*node]);
    }
    text
}

/// ` (likewise server-1, server-2)`, or ` (12 more from 1.200s to 1.800s)`
fn repetitions(facts: &Facts<'_>, group: &Group, precision: Precision) -> String {
    let event = &group[0];
    let similar = &group[1..];
    let mut others = BTreeSet::from_iter(similar.iter().flat_map(|event| facts.nodes(*event)));
    others.retain(|node| !facts.nodes(*event).contains(node));
    let time = |event: Option<&usize>| event.map(|event| precision.time(facts.run.records[*event].at_ns));
    match time(similar.iter().min()).zip(time(similar.iter().max())) {
        None => String::new(),
        _ if others.len() == similar.len() => format!(" (likewise {})", Vec::from_iter(others).join(", ")),
        Some((first, last)) if first == last => format!(" ({} more at {first})", similar.len()),
        Some((first, last)) => format!(" ({} more from {first} to {last})", similar.len()),
    }
}
