//! Finds the *routine* traffic of the components that are not under suspicion, such as Raft's below a key-value store.
//!
//! A *component* consists of the events with one prefix, such as `raft.`, or of the messages to and from one port. It
//! is under suspicion if it mentions a subject of the failure, if the failed check belongs to it, if it has the name of
//! the system, or if clients talk to it. Of any other component, only the rare types of event remain, such as an
//! election or a snapshot.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use check::sort;
use seedbed::trace::{Kind, Payload, Record};

use super::facts::Facts;
use super::steps::{SIMULATOR, layer};
use crate::base::text;

/// A type of event or message that occurs more often than this is routine.
const MAX_RARE: u64 = 6;
/// The number of types that the note names.
const NAMED_TYPES: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Component<'a> {
    Layer(&'a str),
    Port(u16),
}

/// The number of occurrences of each routine type, by its component and its name.
#[derive(Default)]
pub(super) struct Routine<'a>(BTreeMap<(Component<'a>, &'a str), u64>);

impl<'a> Routine<'a> {
    /// Searches the run. The facts must have their subjects.
    pub(super) fn find(facts: &Facts<'a>) -> Routine<'a> {
        let with_subject = facts.subjects.events().filter_map(|event| type_of(&facts.run.records[event]));
        let mut suspects = BTreeSet::from_iter(with_subject.map(|(component, _)| component));
        let has_subjects = !suspects.is_empty();
        let mut layers = facts.records_in_order().filter_map(|(_, record)| Some(layer(&record.event()?.name)));
        let own_layer = layers.find(|layer| layer.strip_suffix('.') == Some(&facts.run.report.system));
        suspects.extend(own_layer.map(Component::Layer));
        if suspects.is_empty() || facts.run.has_programs() {
            return Routine::default();
        }
        let of_check = facts.failure.subscriptions.iter().chain(&facts.failure.mentions.assertion);
        suspects.extend(of_check.map(|name| Component::Layer(layer(name))));

        let mut counts = BTreeMap::new();
        for (_, record) in facts.records_in_order().filter(|(_, it)| matches!(it.kind, Kind::Send | Kind::Event)) {
            let Some((component, name)) = type_of(record) else { continue };
            *counts.entry((component, name)).or_default() += 1;
            // Only a subject tells the messages of the system from those of its libraries.
            if facts.is_on_client(record) || (record.kind == Kind::Send && !has_subjects) {
                suspects.insert(component);
            }
        }
        counts.retain(|(component, _), count| !suspects.contains(component) && *count > MAX_RARE);
        Routine(counts)
    }

    pub(super) fn contains(&self, record: &Record) -> bool {
        type_of(record).is_some_and(|key| self.0.contains_key(&key))
    }

    /// The line that stands for all routine traffic, if there is any.
    pub(super) fn note(&self) -> Option<String> {
        let mut types = Vec::from_iter(self.0.iter().map(|((_, name), count)| (*name, *count)));
        sort::by_key(&mut types, |(_, count)| Reverse(*count));
        let mut parts = Vec::from_iter(types.iter().take(NAMED_TYPES).map(|(name, count)| format!("{count} {name}")));
        if types.len() > NAMED_TYPES {
            parts.push(text::count((types.len() - NAMED_TYPES) as u64, "more type"));
        }
        (!parts.is_empty()).then(|| format!("routine events omitted: {}", parts.join(", ")))
    }
}

/// The component and the name of an event or a message.
fn type_of(record: &Record) -> Option<(Component<'_>, &str)> {
    match &record.payload {
        Payload::Event(event) if layer(&event.name) != SIMULATOR => {
            Some((Component::Layer(layer(&event.name)), &event.name))
        }
        // The other end has an ephemeral port, which is higher.
        Payload::Message(message) if !message.name.is_empty() => {
            Some((Component::Port(message.from.port.min(message.to.port)), &message.name))
        }
        _ => None,
    }
}
