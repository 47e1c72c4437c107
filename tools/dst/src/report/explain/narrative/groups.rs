//! Helpers with which the rules group similar events into one sentence, and interleave different kinds of event so that
//! a frequent kind does not displace the others.

use std::collections::BTreeMap;

use seedbed::trace::Kind;

use super::facts::Facts;
use super::values::content;

/// The events of one sentence, which describes the first and counts the others.
pub(super) type Group = Vec<usize>;

/// A group for each event.
pub(super) fn singletons(events: impl IntoIterator<Item = usize>) -> Vec<Group> {
    events.into_iter().map(|event| vec![event]).collect()
}

/// Groups items by a key. The groups are in the order of their first items.
pub(super) fn group_by<T, K: Ord>(items: impl IntoIterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<Vec<T>> {
    let mut indices = BTreeMap::new();
    let mut groups: Vec<Vec<T>> = Vec::new();
    for item in items {
        let index = *indices.entry(key(&item)).or_insert(groups.len());
        if index == groups.len() {
            groups.push(Vec::new());
        }
        groups[index].push(item);
    }
    groups
}

/// Takes the first item of each list, then the second of each, and so on, up to `turns` items of each.
pub(super) fn interleave<T: Clone>(lists: &[Vec<T>], turns: usize) -> Vec<T> {
    let mut items = Vec::new();
    for turn in 0..turns {
        items.extend(lists.iter().filter_map(|list| list.get(turn)).cloned());
    }
    items
}

/// Groups equal events, and interleaves the types of event, so that heartbeats do not displace a rare message. At most
/// `max_per_type` groups of each type are returned.
pub(super) fn group_and_mix(
    facts: &Facts<'_>,
    events: impl IntoIterator<Item = usize>,
    max_per_type: usize,
) -> Vec<Group> {
    let groups = group_by(events, |&event| SentenceKey::new(facts, event));
    let by_type = group_by(groups, |group| EventType::new(facts, group[0]));
    interleave(&by_type, max_per_type)
}

/// Events share a sentence if they agree in all of these fields.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SentenceKey {
    kind: Kind,
    is_on_failing_node: bool,
    involves_client: bool,
    is_disturbed: bool,
    content: String,
}

impl SentenceKey {
    fn new(facts: &Facts<'_>, event: usize) -> SentenceKey {
        let record = &facts.run.records[event];
        SentenceKey {
            kind: record.kind,
            is_on_failing_node: record.node.as_deref() == facts.failing_node,
            involves_client: involves_client(facts, event),
            is_disturbed: facts.disturbances.contains_key(&event),
            content: content(facts, record),
        }
    }
}

/// Events have the same type if they differ only in their values, as all arrivals of `AppendEntries` do.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum EventType {
    Message { kind: Kind, name: String, involves_client: bool },
    Other { kind: Kind, is_on_failing_node: bool, shape: String },
}

impl EventType {
    fn new(facts: &Facts<'_>, event: usize) -> EventType {
        let record = &facts.run.records[event];
        match record.message() {
            Some(message) => EventType::Message {
                kind: record.kind,
                name: message.name.clone(),
                involves_client: involves_client(facts, event),
            },
            None => EventType::Other {
                kind: record.kind,
                is_on_failing_node: record.node.as_deref() == facts.failing_node,
                shape: shape(&record.text),
            },
        }
    }
}

/// The same request means something else if a server makes it.
fn involves_client(facts: &Facts<'_>, event: usize) -> bool {
    facts.nodes_of(event).iter().any(|node| facts.clients.contains(node))
}

/// The *shape* of a text: its words that contain no digit. Occurrences of the same log message usually have the same
/// shape. For example, `no quorum in term 3` has the shape `no quorum in term`.
pub(super) fn shape(text: &str) -> String {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '-').filter(|word| !word.is_empty());
    words.filter(|word| !word.contains(char::is_numeric)).collect::<Vec<_>>().join(" ")
}
