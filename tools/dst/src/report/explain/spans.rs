//! Derives intervals from the events of a run: how long each fault lasted, and when a node was down, paused or in a
//! role.

use check::sort;
use seedbed::trace::{Data, Down, Event, Fault, FaultClass, Payload};
use serde::Serialize;

use crate::exec::recording::Recording;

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

impl Span {
    /// The distance from a time to the span, which is 0 if the time is within it.
    pub(crate) fn distance(&self, at_ns: u64) -> u64 {
        self.from.saturating_sub(at_ns).max(at_ns.saturating_sub(self.to))
    }

    /// The fault, if this is a span of [`SpanKind::Fault`].
    pub(crate) fn fault<'a>(&self, run: &'a Recording) -> Option<&'a Fault> {
        match &run.records[self.event].payload {
            Payload::Fault(fault) if self.kind == SpanKind::Fault => Some(fault),
            _ => None,
        }
    }
}

/// All spans of a run, ordered by their start.
pub(crate) fn of(run: &Recording) -> Vec<Span> {
    let end = run.report.virtual_ns;
    let mut spans: Vec<Span> = Vec::new();
    // The indices of the spans that have not ended yet. A span lasts to the end of the run unless it is closed.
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
        let begun = match &record.payload {
            Payload::Fault(fault) => Some((SpanKind::Fault, None, fault.description.clone())),
            Payload::Undo(fault) => {
                close(&mut spans, &|span| span.fault(run) == Some(fault));
                None
            }
            Payload::Boot { .. } => {
                close(&mut spans, &is_of(SpanKind::Down));
                None
            }
            Payload::Down(down) => {
                close(&mut spans, &is_of(SpanKind::Down));
                close(&mut spans, &is_of(SpanKind::Role));
                let text = if *down == Down::PowerLoss { "crashed".to_owned() } else { record.text.clone() };
                Some((SpanKind::Down, node, text))
            }
            Payload::Event(event) => match role(event) {
                Some(role) => {
                    close(&mut spans, &is_of(SpanKind::Role));
                    Some((SpanKind::Role, node, role))
                }
                None => {
                    let is_over = |span: &Span| run.records[span.event].event().is_some_and(|began| ends(event, began));
                    close(&mut spans, &|span| is_of(SpanKind::Role)(span) && is_over(span));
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

    // A fault without a duration is never undone, but does not last to the end either.
    for span in &mut spans {
        if span.to == end && span.fault(run).is_some_and(|fault| fault.is_instant) {
            span.to = span.from;
        }
    }
    spans.extend(pauses(run, &spans));
    sort::by_key(&mut spans, |span| span.event);
    spans
}

/// The pauses of each node. Overlapping faults merge, because a node resumes only after the last one.
fn pauses(run: &Recording, spans: &[Span]) -> Vec<Span> {
    let mut pauses: Vec<Span> = Vec::new();
    for span in spans {
        let Some(fault) = span.fault(run).filter(|fault| fault.class == FaultClass::Pause) else { continue };
        for node in fault.nodes().map(|name| run.node(name)) {
            match pauses.iter_mut().rfind(|pause| pause.node == node) {
                Some(last) if last.to >= span.from => last.to = last.to.max(span.to),
                _ => pauses.push(Span { kind: SpanKind::Paused, node, text: "paused".to_owned(), ..*span }),
            }
        }
    }
    pauses
}

/// The role that an event such as `raft.became_leader` gives its node, with its term: `leader, term 3`.
fn role(event: &Event) -> Option<String> {
    let role = event.name.split('.').next_back()?.strip_prefix("became")?.strip_prefix(['_', '-'])?;
    Some(term(event).map_or(role.to_owned(), |(field, term)| format!("{role}, {field} {term}")))
}

/// The field that numbers the terms of a role, and its value. By convention it is the first field of the role's event.
fn term(event: &Event) -> Option<(&str, u64)> {
    match event.data.fields().first() {
        Some((field, Data::Unsigned(term))) => Some((field, *term)),
        _ => None,
    }
}

/// Whether `event` names a later term than the event that began a role, so that the role is over.
fn ends(event: &Event, began: &Event) -> bool {
    term(began)
        .is_some_and(|(field, since)| matches!(event.data.field(field), Some(Data::Unsigned(now)) if *now > since))
}
