//! The intervals of a run: faults, crashes, pauses and roles.

use serde::Serialize;
use sim::trace::{Kind, Record};

use crate::runner::recording::Recording;

/// The kind of a [`Span`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum SpanKind {
    /// A fault, until it is undone.
    Fault,
    /// A node is crashed.
    Down,
    /// A node is paused.
    Paused,
    /// A node has the role that an event `became_..` names.
    Role,
}

/// An interval of virtual time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Span {
    /// The kind.
    pub kind: SpanKind,
    /// The node; none for a fault.
    pub node: Option<usize>,
    /// Its beginning, in virtual nanoseconds.
    pub from: u64,
    /// Its end.
    pub to: u64,
    /// The label.
    pub text: String,
    /// The event that began it.
    pub event: usize,
}

/// All spans of a run, ordered by their start.
pub(crate) fn of(run: &Recording) -> Vec<Span> {
    let end = run.report.virtual_ns;
    let mut spans: Vec<Span> = Vec::new();
    let mut open: Vec<usize> = Vec::new();
    for (event, record) in run.records.iter().enumerate() {
        let node = record.node.as_deref().and_then(|name| run.node(name));
        let now = record.at_ns;
        let mut close = |spans: &mut Vec<Span>, is_it: &dyn Fn(&Span) -> bool| {
            if let Some(place) = open.iter().position(|&span| is_it(&spans[span])) {
                spans[open.remove(place)].to = now;
            }
        };
        let is_of = |kind: SpanKind| move |span: &Span| span.kind == kind && span.node == node;
        let begun = match record.kind {
            Kind::Fault if record.text.starts_with("refused: ") => None,
            Kind::Fault if node.is_none() => match record.text.strip_prefix("undo ") {
                Some(fault) => {
                    close(&mut spans, &|span| span.kind == SpanKind::Fault && span.text == fault);
                    None
                }
                None => Some((SpanKind::Fault, None, record.text.clone())),
            },
            Kind::Node if record.text.starts_with("boot") => {
                close(&mut spans, &is_of(SpanKind::Down));
                None
            }
            Kind::Node => {
                close(&mut spans, &is_of(SpanKind::Down));
                close(&mut spans, &is_of(SpanKind::Role));
                let text = if record.text == "crash" { "crashed".to_owned() } else { record.text.clone() };
                Some((SpanKind::Down, node, text))
            }
            Kind::Event => match role(record) {
                Some((role, _)) => {
                    close(&mut spans, &is_of(SpanKind::Role));
                    Some((SpanKind::Role, node, role))
                }
                None => {
                    close(&mut spans, &|span| {
                        is_of(SpanKind::Role)(span) && is_later_term(record, &run.records[span.event])
                    });
                    None
                }
            },
            _ => None,
        };
        if let Some((kind, node, text)) = begun {
            open.push(spans.len());
            spans.push(Span { kind, node, from: now, to: end, text, event });
        }
    }
    // These faults have no duration unless they are undone.
    for span in &mut spans {
        let is_instant = ["action ", "restart ", "bit_rot ", "bad_sectors ", "reconfigure ", "restart_as "];
        if span.kind == SpanKind::Fault && span.to == end && is_instant.iter().any(|of| span.text.starts_with(of)) {
            span.to = span.from;
        }
    }
    spans.extend(pauses(run, &spans));
    spans.sort_by_key(|span| span.event);
    spans
}

/// The pauses of each node. Overlapping faults merge, because a node resumes only after the last one.
fn pauses(run: &Recording, spans: &[Span]) -> Vec<Span> {
    let mut pauses: Vec<Span> = Vec::new();
    for fault in spans.iter().filter(|span| span.kind == SpanKind::Fault) {
        let Some(names) = fault.text.strip_prefix("pause ") else { continue };
        for node in names.split(' ').map(|name| run.node(name)) {
            match pauses.iter_mut().rfind(|pause| pause.node == node) {
                Some(last) if last.to >= fault.from => last.to = last.to.max(fault.to),
                _ => pauses.push(Span { kind: SpanKind::Paused, node, text: "paused".to_owned(), ..*fault }),
            }
        }
    }
    pauses
}

/// Whether `record` names a later term than the event that began a role. The role is then over.
fn is_later_term(record: &Record, began: &Record) -> bool {
    let term = role(began).and_then(|(_, term)| term);
    term.is_some_and(|(field, since)| number(&record.text, field).is_some_and(|now| now > since))
}

/// The new role of a node, such as `leader, term 3`, and the field that numbers its terms.
fn role(record: &Record) -> Option<(String, Option<(&str, u64)>)> {
    let (name, fields) = record.text.split_once(' ').unwrap_or((&record.text, ""));
    let role = name.split('.').next_back()?.strip_prefix("became")?.strip_prefix(['_', '-'])?;
    let first = fields.trim_start_matches("{ ").split([',', ' ']).next().and_then(|field| field.strip_suffix(':'));
    let since = first.and_then(|field| Some((field, number(fields, field)?)));
    let text = since.map_or(role.to_owned(), |(field, since)| format!("{role}, {field} {since}"));
    Some((text, since))
}

/// The number in a field of an event's text.
pub(crate) fn number(text: &str, field: &str) -> Option<u64> {
    let key = format!(" {field}: ");
    let rest = &text[text.find(&key)? + key.len()..];
    let end = rest.find(|c: char| !c.is_ascii_digit()).unwrap_or(rest.len());
    rest[..end].parse().ok()
}
