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
            Payload::Fault(fault) => self.begin(event, SpanKind::Fault, None, fault.description.clone()),
            Payload::Undo(fault) => self.end(event, |span| span.fault(run) == Some(fault)),
            Payload::Boot { .. } => self.end(event, |span| span.matches(SpanKind::Down, node)),
            Payload::Down(down) => {
                // A node that is already down can go down again for another reason. It also loses its role.
                self.end(event, |span| span.matches(SpanKind::Down, node));
                self.end(event, |span| span.matches(SpanKind::Role, node));
                let text = if *down == Down::PowerLoss { "crashed".to_owned() } else { record.text.clone() };
                self.begin(event, SpanKind::Down, node, text);
            }
            Payload::Event(emitted) => match new_role(emitted) {
                Some(role) => {
                    self.end(event, |span| span.matches(SpanKind::Role, node));
                    self.begin(event, SpanKind::Role, node, role);
                }
                // A role also ends when its node reports anything with a later term.
                None => self.end(event, |span| {
                    span.matches(SpanKind::Role, node) && has_later_term(emitted, &run.records[span.event])
                }),
            },
            _ => {}
        }
    }

    /// Begins a span, which lasts to the end of the run unless it is ended earlier.
    fn begin(&mut self, event: usize, kind: SpanKind, node: Option<usize>, text: String) {
        let from = self.run.records[event].at_ns;
        self.open.push(self.spans.len());
        self.spans.push(Span { kind, node, from, to: self.run.report.virtual_ns, text, event, end_event: None });
    }

    /// Ends the oldest open span that satisfies a predicate, if there is one.
    fn end(&mut self, event: usize, predicate: impl Fn(&Span) -> bool) {
        if let Some(position) = self.open.iter().position(|&index| predicate(&self.spans[index])) {
            let index = self.open.remove(position);
            self.spans[index].to = self.run.records[event].at_ns;
            self.spans[index].end_event = Some(event);
        }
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

/// The role that an event such as `raft.became_leader` gives its node, with its term: `leader, term 3`.
fn new_role(event: &Event) -> Option<String> {
    let last_part = event.name.split('.').next_back()?;
    let role = last_part.strip_prefix("became")?.strip_prefix(['_', '-'])?;
    match term(event) {
        Some((field, term)) => Some(format!("{role}, {field} {term}")),
        None => Some(role.to_owned()),
    }
}

/// The field that numbers the terms of a role, and its value. By convention it is the first field of the role's event.
fn term(event: &Event) -> Option<(&str, u64)> {
    match event.data.fields().first() {
        Some((field, Data::Unsigned(term))) => Some((field, *term)),
        _ => None,
    }
}

/// Whether `event` names a later term than the record that has begun a role.
fn has_later_term(event: &Event, role_start: &Record) -> bool {
    let Some((field, role_term)) = role_start.event().and_then(term) else { return false };
    matches!(event.data.field(field), Some(Data::Unsigned(event_term)) if *event_term > role_term)
}
