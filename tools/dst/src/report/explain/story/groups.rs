//! Helpers with which the rules group similar events into one sentence, and interleave different kinds of event so that
//! a frequent kind does not displace the others.

use std::collections::BTreeMap;

use seedbed::trace::Record;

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
    (0..turns).flat_map(|turn| lists.iter().filter_map(move |list| list.get(turn).cloned())).collect()
}

/// Groups equal events, and interleaves the kinds of event, so that heartbeats do not displace a rare message. At most
/// `turns` groups of each kind are returned.
pub(super) fn varied(facts: &Facts<'_>, events: impl IntoIterator<Item = usize>, turns: usize) -> Vec<Group> {
    let records = &facts.run.records;
    // Events of the failing node are never grouped with those of its peers, nor disturbed messages with ordinary ones.
    let is_own = |record: &Record| record.node.as_deref() == facts.node;
    let place = |event: usize| (records[event].kind, is_own(&records[event]), facts.fates.contains_key(&event));
    let groups = group_by(events, |&event| (place(event), content(facts, &records[event])));
    let kind = |record: &Record| match record.message() {
        Some(message) => (record.kind, false, message.name.clone()),
        None => (record.kind, is_own(record), shape(&record.text)),
    };
    interleave(&group_by(groups, |group| kind(&records[group[0]])), turns)
}

/// The *shape* of a text: its words that contain no digit. Occurrences of the same log message usually have the same
/// shape.
pub(super) fn shape(text: &str) -> String {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '-').filter(|word| !word.is_empty());
    words.filter(|word| !word.contains(char::is_numeric)).collect::<Vec<_>>().join(" ")
}
