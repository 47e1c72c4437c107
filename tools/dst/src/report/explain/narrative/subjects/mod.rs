//! The *subjects* of a failure are the keys, chunks, shards, log indexes or transactions that its check has named.
//! This module finds the events that mention them, and [`history`] chooses among those.

pub(super) mod history;
mod matching;
mod spelling;

use std::collections::BTreeMap;
use std::ops::Range;

use seedbed::check::Subject;
use seedbed::history::Line;
use seedbed::trace::{Data, Kind, Payload, Record};
use serde_json::json;

use super::facts::Facts;
use super::trail;
use matching::Mention;

/// The histories of more subjects would not fit, and each costs a pass over the run.
const MAX_SUBJECTS: usize = 8;

/// The subjects of a failure, and where they occur.
#[derive(Default)]
pub(super) struct Subjects {
    /// Those that the check has named, and then the keys of the cited operations.
    pub list: Vec<Subject>,
    /// The events before the failure that mention a subject, each with its *weight*. That is the sum of the rarities of
    /// its subjects, so a log index counts for more than its term.
    weights: BTreeMap<usize, u32>,
    /// The kind of operation of each of those events that begins or ends one.
    operation_kinds: BTreeMap<usize, String>,
}

impl Subjects {
    /// Searches the run. The facts must have their cited operations.
    pub(super) fn find(facts: &Facts<'_>) -> Subjects {
        let mut mentions = facts.failure.mentions.clone();
        for key in facts.cited.iter().filter_map(|&op| facts.history[op].key.as_ref()?.as_str()) {
            mentions.add_key(key);
        }

        mentions.subjects.truncate(MAX_SUBJECTS);

        let mut weights = BTreeMap::new();
        let mut operation_kinds = BTreeMap::new();
        for subject in &mentions.subjects {
            let mut events = Vec::from_iter(facts.latest_events(|record| is_in_record(facts, subject, record)));
            for line in facts.history.iter().filter(|line| is_in_operation(subject, line)) {
                let Some(event) = last_event_of(facts, line) else { continue };
                events.push(event);
                operation_kinds.insert(event, line.kind.clone());
            }

            // This is the inverse document frequency.
            let rarity = (2 + facts.failure_event / events.len().max(1)).ilog2();
            for event in events {
                *weights.entry(event).or_default() += rarity;
            }
        }
        if mentions.subjects.is_empty() {
            weights.extend(facts.latest_events(|record| is_about_named_node(facts, record)).map(|event| (event, 1)));
        }
        Subjects { list: mentions.subjects, weights, operation_kinds }
    }

    /// The events that mention a subject, in order. A message counts at its arrival or its loss.
    pub(super) fn events(&self) -> impl Iterator<Item = usize> {
        self.weights.keys().copied()
    }

    /// Whether any event mentions a subject.
    pub(super) fn have_history(&self) -> bool {
        !self.weights.is_empty()
    }

    /// The weight of an event, which is 0 unless it mentions a subject.
    pub(super) fn weight(&self, event: usize) -> u32 {
        self.weights.get(&event).copied().unwrap_or(0)
    }

    /// Whether an event or a message is only about other things of a subject's kind, such as another shard.
    pub(super) fn rule_out(&self, record: &Record) -> bool {
        let data = record.event().map(|event| &event.data).or_else(|| record.message()?.data.as_deref());
        data.is_some_and(|data| !self.occur_in(data) && self.list.iter().any(|it| matching::has_field(it, data)))
    }

    /// The byte ranges in which the text of a sentence names a subject.
    pub(super) fn ranges_in(&self, text: &str) -> Vec<Range<usize>> {
        self.list.iter().flat_map(|subject| spelling::find(subject, text)).collect()
    }

    /// Whether a value has a subject in it, even within encoded bytes.
    pub(super) fn occur_in(&self, data: &Data) -> bool {
        self.list.iter().any(|subject| matching::find(subject, data) != Mention::None)
    }
}

fn is_in_record(facts: &Facts<'_>, subject: &Subject, record: &Record) -> bool {
    match &record.payload {
        Payload::Event(event) => matching::find(subject, &event.data) != Mention::None,
        Payload::Message(message) if record.kind != Kind::Send => {
            match message.data.as_deref().map(|data| matching::find(subject, data)) {
                Some(Mention::Direct) => true,
                // A client means what it encodes, whereas the log of the servers only carries it.
                Some(Mention::Encoded) => {
                    [message.from, message.to].iter().any(|end| facts.clients.contains(facts.node_name(*end)))
                }
                Some(Mention::None) | None => false,
            }
        }
        Payload::Output { line, .. } => {
            let text = subject.value.text();
            text.len() >= trail::MIN_LENGTH && trail::contains(line.as_bytes(), &text)
        }
        _ => false,
    }
}

/// Whether a field of an event holds a node that the failure names, other than the one on which it occurred. The
/// failures of membership protocols have no other subject.
fn is_about_named_node(facts: &Facts<'_>, record: &Record) -> bool {
    let is_named = |name: &String| facts.failure.mentions.nodes.iter().skip(1).any(|named| named == name);
    let mut fields = record.event().into_iter().flat_map(|event| event.data.fields());
    fields
        .any(|(_, value)| matches!(value, Data::Node(node) if facts.run.nodes.get(node.index()).is_some_and(is_named)))
}

fn is_in_operation(subject: &Subject, line: &Line) -> bool {
    let contents = json!([{ "key": line.key }, line.argument, line.result]);
    matching::find(subject, &Data::of(&contents)) != Mention::None
}

/// The completion of an operation, or its invocation if it has not ended by the time of the failure.
fn last_event_of(facts: &Facts<'_>, line: &Line) -> Option<usize> {
    let ended_ns = line.ended_ns.filter(|&ended_ns| ended_ns <= facts.failure.at_ns);
    let at_ns = ended_ns.unwrap_or(line.invoked_ns);
    let records = &facts.run.records;
    let first = records.partition_point(|record| record.at_ns < at_ns);
    (first..facts.failure_event).take_while(|&event| records[event].at_ns == at_ns).find(|&event| {
        let record = &records[event];
        let is_completion = !matches!(record.payload, Payload::Invocation { .. });
        record.kind == Kind::Op && record.node.as_ref() == Some(&line.node) && is_completion == ended_ns.is_some()
    })
}
