//! Places the sentences of a narrative on their nodes, for the sequence diagram that `page/diagram.js` draws. A node is
//! an index into the nodes of the run, and an event is an index into its records.

use std::collections::BTreeSet;

use seedbed::trace::{Kind, Message, Payload, Record};
use serde::Serialize;

use super::emphasis::Tone;
use super::facts::Facts;
use super::groups::Group;
use super::sentences::Sentence;
use crate::exec::recording::Recording;
use crate::report::explain::exchange;

/// A narrative as a sequence diagram.
#[derive(Default, Serialize)]
pub(crate) struct Diagram {
    /// The nodes that have a lifeline.
    nodes: BTreeSet<usize>,
    /// A row for each sentence.
    rows: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    event: usize,
    tone: Tone,
    figure: Figure,
    /// The nodes of the similar events that the sentence only counts.
    likewise: BTreeSet<usize>,
}

/// What is drawn for a sentence.
#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "lowercase")]
enum Figure {
    /// An event on one node, or else of the whole run.
    Point { node: Option<usize> },
    /// A message, with the event of its sending.
    Arrow { from: usize, to: usize, sent: usize, is_dropped: bool },
    /// A fault, with the nodes on each side of a partition or a link. Other faults have one side.
    Fault { sides: Vec<Vec<usize>> },
}

impl Diagram {
    /// Whether there is nothing to draw, as for a run that has passed.
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Places the sentences, each of which describes one of the groups.
    pub(super) fn new(facts: &Facts<'_>, groups: &[Group], sentences: &[Sentence]) -> Diagram {
        let mut diagram = Diagram::default();
        for (group, sentence) in groups.iter().zip(sentences) {
            let figure = Figure::new(facts, sentence);
            let likewise = group[1..].iter().filter_map(|&event| node_of(facts.run, event)).collect();
            diagram.nodes.extend(figure.lifelines());
            diagram.rows.push(Row { event: sentence.event, tone: sentence.tone, figure, likewise });
        }
        diagram
    }
}

impl Figure {
    fn new(facts: &Facts<'_>, sentence: &Sentence) -> Figure {
        let run = facts.run;
        let event = sentence.event;
        if event == facts.failure_event {
            // A bound is about the whole run. Its event is merely the last one before it was broken.
            let name = facts.failing_node.filter(|_| !facts.failure.kind.is_broken_bound());
            return Figure::Point { node: name.and_then(|name| run.node(name)) };
        }

        let point = Figure::Point { node: node_of(run, event) };
        match &run.records[event].payload {
            Payload::Message(message) => Figure::of_message(run, sentence, message),
            Payload::Request { .. } | Payload::Reply { .. } => Figure::of_note(facts, event).unwrap_or(point),
            Payload::Fault(fault) | Payload::Undo(fault) => {
                let nodes = |side: &Vec<String>| side.iter().filter_map(|name| run.node(name)).collect();
                Figure::Fault { sides: fault.targets.iter().map(nodes).collect() }
            }
            _ => point,
        }
    }

    fn of_message(run: &Recording, sentence: &Sentence, message: &Message) -> Figure {
        let event = sentence.event;
        let is_same = |record: &Record| record.message().is_some_and(|other| other.number == message.number);
        let sent = run.records[..=event].iter().rposition(|record| record.kind == Kind::Send && is_same(record));
        let end = run.records[event..].iter().find(|record| record.kind != Kind::Send && is_same(record));
        // TCP retransmits a segment, so its data is only lost if the sentence says so.
        let is_final = message.segment.is_none() || sentence.is_loss;
        Figure::Arrow {
            from: message.from.node.index(),
            to: message.to.node.index(),
            sent: sent.unwrap_or(event),
            is_dropped: is_final && end.is_some_and(|record| record.kind == Kind::Drop),
        }
    }

    /// The arrow for a client's note of a request or a reply, if its server is known.
    fn of_note(facts: &Facts<'_>, event: usize) -> Option<Figure> {
        let run = facts.run;
        let client = node_of(run, event)?;
        let arrow = |from, to| Figure::Arrow { from, to, sent: event, is_dropped: false };
        if let Payload::Request { to: Some(server), .. } = &run.records[event].payload {
            return Some(arrow(client, run.node(server)?));
        }

        let mut notes = facts.cited.iter().flat_map(|&op| exchange::requests_and_replies(run, &facts.history[op]));
        let note = notes.find(|note| note.event == event)?;
        let server = run.node(note.server?)?;
        Some(if note.is_request { arrow(client, server) } else { arrow(server, client) })
    }

    /// The nodes that need a lifeline for this figure.
    fn lifelines(&self) -> Vec<usize> {
        match self {
            Figure::Point { node } => Vec::from_iter(*node),
            Figure::Arrow { from, to, .. } => vec![*from, *to],
            // A larger side may be the whole rest of the cluster. It is marked on the lifelines that exist anyway.
            Figure::Fault { sides } => sides.iter().filter(|side| side.len() == 1).flatten().copied().collect(),
        }
    }
}

fn node_of(run: &Recording, event: usize) -> Option<usize> {
    run.node(run.records[event].node.as_deref()?)
}
