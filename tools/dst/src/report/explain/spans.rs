//! Derives intervals from the events of a run: how long each fault lasted, and when a node was down, paused or in a
//! role.

use check::sort;
use seedbed::trace::{Data, Down, Event, Fault, FaultClass, Payload, Record};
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
    /// The event that ended it, if any did.
    pub end_event: Option<usize>,
}

impl Span {
    /// The distance from a time to the span, which is 0 if the time is within it.
    pub(crate) fn distance(&self, at_ns: u64) -> u64 {
        self.from.saturating_sub(at_ns).max(at_ns.saturating_sub(self.to))
    }

    fn matches(&self, kind: SpanKind, node: Option<usize>) -> bool {
        self.kind == kind && self.node == node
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
pub(crate) fn collect(run: &Recording) -> Vec<Span> {
    let mut builder = SpanBuilder { run, spans: Vec::new(), open: Vec::new() };
    for (event, record) in run.records.iter().enumerate() {
        builder.add_record(event, record);
    }
    let mut spans = builder.spans;

    // An instant fault, such as a reset, is never undone, so its span is still open. It ends where it has begun.
    for span in &mut spans {
        if span.to == run.report.virtual_ns && span.fault(run).is_some_and(|fault| fault.is_instant) {
            span.to = span.from;
        }
    }
    spans.extend(pauses(run, &spans));
    sort::by_key(&mut spans, |span| span.event);
    spans
}

/// Opens and closes spans while it reads the records of a run in order.
struct SpanBuilder<'a> {
    run: &'a Recording,
    spans: Vec<Span>,
    /// The indices of the spans that have not ended yet.
    open: Vec<usize>,
}

impl SpanBuilder<'_> {
    fn add_record(&mut self, event: usize, record: &Record) {
        let run = self.run;
        let node = record.node.as_deref().and_then(|name| run.node(name));
        match &record.payload {
            Payload::Fault(fault) => self.begin(event, SpanKind::Fault, None, fault.brief.clone()),
            Payload::Undo(fault) => _ = self.end(event, |span| span.fault(run) == Some(fault)),
            Payload::Boot { .. } => _ = self.end(event, |span| span.matches(SpanKind::Down, node)),
            Payload::Down(down) => {
                // A node that is already down can go down again for another reason. It also loses its roles.
                self.end(event, |span| span.matches(SpanKind::Down, node));
                while self.end(event, |span| span.matches(SpanKind::Role, node)) {}
                let text = if *down == Down::PowerLoss { "crashed".to_owned() } else { record.text.clone() };
                self.begin(event, SpanKind::Down, node, text);
            }
            Payload::Event(emitted) => {
                let role = new_role(emitted);
                // A role also ends when its node reports anything with a later term.
                self.end(event, |span| {
                    let start = run.records[span.event].event().filter(|_| span.matches(SpanKind::Role, node));
                    let start = start.filter(|start| key(start) == key(emitted));
                    start.is_some_and(|start| role.is_some() || has_later_term(emitted, start))
                });
                if let Some(role) = role {
                    self.begin(event, SpanKind::Role, node, role);
                }
            }
            _ => {}
        }
    }

    /// Begins a span, which lasts to the end of the run unless it is ended earlier.
    fn begin(&mut self, event: usize, kind: SpanKind, node: Option<usize>, text: String) {
        let from = self.run.records[event].at_ns;
        self.open.push(self.spans.len());
        self.spans.push(Span { kind, node, from, to: self.run.report.virtual_ns, text, event, end_event: None });
    }

    /// Ends the oldest open span that satisfies a predicate, and returns whether there was one.
    fn end(&mut self, event: usize, predicate: impl Fn(&Span) -> bool) -> bool {
        let Some(position) = self.open.iter().position(|&index| predicate(&self.spans[index])) else { return false };
        let index = self.open.remove(position);
        self.spans[index].to = self.run.records[event].at_ns;
        self.spans[index].end_event = Some(event);
        true
    }
}

/// The pauses of each node. Overlapping faults merge, because a node resumes only after the last one.
fn pauses(run: &Recording, spans: &[Span]) -> Vec<Span> {
    let mut pauses: Vec<Span> = Vec::new();
    for span in spans {
        let Some(fault) = span.fault(run).filter(|fault| fault.class == FaultClass::Pause) else { continue };
        for node in fault.nodes().map(|name| run.node(name)) {
            match pauses.iter_mut().rfind(|pause| pause.node == node) {
                Some(last) if last.to >= span.from => {
                    last.to = last.to.max(span.to);
                    last.end_event = last.end_event.zip(span.end_event).map(|(one, other)| one.max(other));
                }
                _ => pauses.push(Span { kind: SpanKind::Paused, node, text: "paused".to_owned(), ..*span }),
            }
        }
    }
    pauses
}

/// The role that an event such as `raft.became_leader` gives its node, with its key and its term: `leader, term 3`.
fn new_role(event: &Event) -> Option<String> {
    let key = key(event).map(|(field, value)| format!(", {field} {value}"));
    let term = term(event).map(|(field, term)| format!(", {field} {term}"));
    Some(role_name(event)?.to_owned() + &key.unwrap_or_default() + &term.unwrap_or_default())
}

/// The role that an event names, such as `leader`.
pub(super) fn role_name(event: &Event) -> Option<&str> {
    event.name.split('.').next_back()?.strip_prefix("became")?.strip_prefix(['_', '-'])
}

/// The field that says which partition or the like an event is about, and its value.
fn key(event: &Event) -> Option<(&str, &Data)> {
    let field = event.key.as_ref()?;
    Some((field, event.data.field(field)?))
}

/// The field that numbers the terms of a role, and its value. By convention it is the first field besides the key.
fn term(event: &Event) -> Option<(&str, u64)> {
    match event.data.fields().iter().find(|(field, _)| event.key.as_deref() != Some(field)) {
        Some((field, Data::Unsigned(term))) => Some((field, *term)),
        _ => None,
    }
}

/// Whether `event` names a later term than the one that has begun a role.
fn has_later_term(event: &Event, role_start: &Event) -> bool {
    let Some((field, role_term)) = term(role_start) else { return false };
    matches!(event.data.field(field), Some(Data::Unsigned(event_term)) if *event_term > role_term)
}
