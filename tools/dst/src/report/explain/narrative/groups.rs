//! Helpers with which the rules group similar events into one sentence, and interleave different kinds of event so that
//! a frequent kind does not displace the others.

use std::collections::BTreeMap;

use seedbed::trace::{Kind, Message};

use super::facts::Facts;
use super::values::content;

/// A type of message that is sent more often than this on one link counts as a heartbeat.
const MIN_HEARTBEATS: usize = 10;

/// The events of one sentence, which describes the first and counts the others.
pub(super) type Group = Vec<usize>;

/// A group for each event.
pub(super) fn singletons(events: impl IntoIterator<Item = usize>) -> Vec<Group> {
    events.into_iter().map(|event| vec![event]).collect()
}

/// Groups items by a key. The groups are in the order of their first items.
pub(super) fn group_by<T, K: Ord>(items: impl IntoIterator<Item = T>, mut key: impl FnMut(&T) -> K) -> Vec<Vec<T>> {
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

/// Fits the occurrences of *statements*, such as log statements or types of event, into `room` sentences. Each list has
/// the groups of one statement in order. The most frequent statement is folded first: to its first and its last values,
/// and then to one sentence. The rarest come first in the result, so that they survive if the room is still too small.
pub(super) fn fold_frequent(mut statements: Vec<Vec<Group>>, room: usize) -> Vec<Group> {
    check::sort::by_key(&mut statements, Vec::len);
    let mut count: usize = statements.iter().map(Vec::len).sum();
    for kept in [2, 1] {
        for groups in statements.iter_mut().rev().filter(|groups| groups.len() > kept) {
            if count > room {
                count -= groups.len() - kept;
                let folded = Vec::from_iter(groups.drain(1..=groups.len() - kept).flatten());
                groups[0].extend(folded);
            }
        }
    }
    statements.concat()
}

/// Merges the neighbours in a timeline that repeat a message: a retry with equal contents, or a heartbeat, which may
/// carry a counter. Only neighbours are merged, so that the order of the events stays visible.
pub(super) fn fold_repetitions(facts: &Facts<'_>, timeline: impl Iterator<Item = Group>) -> Vec<Group> {
    let mut folded: Vec<Group> = Vec::new();
    for group in timeline {
        match folded.last_mut() {
            Some(previous) if is_repetition(facts, previous[0], group[0]) => previous.extend(group),
            _ => folded.push(group),
        }
    }
    folded
}

fn is_repetition(facts: &Facts<'_>, earlier: usize, later: usize) -> bool {
    let [one, other] = [earlier, later].map(|event| &facts.run.records[event]);
    let (Some(first), Some(second)) = (one.message(), other.message()) else { return false };
    // A late message or a segment of TCP has a sentence that says more than its contents.
    let is_plain =
        |event: usize| facts.run.records[event].kind == Kind::Drop || !facts.disturbances.contains_key(&event);
    let is_similar = one.kind == other.kind && first.from.node == second.from.node && first.lost == second.lost;
    if !is_similar || first.segment.is_some() || !is_plain(earlier) || !is_plain(later) {
        return false;
    }
    let is_about_subject = [earlier, later].iter().any(|&event| facts.subjects.weight(event) > 0);
    first.content == second.content
        || (!is_about_subject && shape(&first.content) == shape(&second.content) && is_heartbeat(facts, first))
}

/// Whether its sender keeps sending this type of message to the same server.
fn is_heartbeat(facts: &Facts<'_>, message: &Message) -> bool {
    let is_alike = |other: &Message| (other.from, other.to, &other.name) == (message.from, message.to, &message.name);
    let mut sent = facts.latest_events(|record| record.kind == Kind::Send && record.message().is_some_and(is_alike));
    let has_client = [message.from, message.to].iter().any(|&end| facts.clients.contains(facts.node_name(end)));
    !has_client && sent.nth(MIN_HEARTBEATS).is_some()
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
