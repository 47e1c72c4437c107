//! Similar events, which share a sentence, and the order that gives each kind of event its turn.

use std::collections::BTreeMap;

use seedbed::trace::Record;

use super::facts::Facts;
use super::values::content;

/// The events of one sentence, which describes the first and counts the others.
pub(super) type Group = Vec<usize>;

/// A group for each event.
pub(super) fn singly(events: impl IntoIterator<Item = usize>) -> Vec<Group> {
    events.into_iter().map(|event| vec![event]).collect()
}

/// Sorts items into lists by a key. The lists are in the order of their first items.
pub(super) fn lists<T, K: Ord>(items: impl IntoIterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<Vec<T>> {
    let (mut places, mut lists) = (BTreeMap::new(), Vec::new());
    for item in items {
        let place = *places.entry(key(&item)).or_insert(lists.len());
        lists.resize_with(lists.len().max(place + 1), Vec::new);
        lists[place].push(item);
    }
    lists
}

/// The first item of each list, then the second of each, and so on for that many turns.
pub(super) fn by_turns<T: Clone>(lists: &[Vec<T>], turns: usize) -> Vec<T> {
    (0..turns).flat_map(|turn| lists.iter().filter_map(move |list| list.get(turn).cloned())).collect()
}

/// Merges equal events, and lets the kinds of event take turns, so that heartbeats do not displace a rare message.
pub(super) fn varied(facts: &Facts<'_>, events: impl IntoIterator<Item = usize>, turns: usize) -> Vec<Group> {
    let records = &facts.run.records;
    // What the failing node has done is not a repetition of what its peers have done, nor is a disturbed message one
    // of an ordinary message.
    let is_own = |record: &Record| record.node.as_deref() == facts.node;
    let place = |event: usize| (records[event].kind, is_own(&records[event]), facts.fates.contains_key(&event));
    let groups = lists(events, |&event| (place(event), content(facts, &records[event])));
    let kind = |record: &Record| match record.message() {
        Some(message) => (record.kind, false, message.name.clone()),
        None => (record.kind, is_own(record), shape(&record.text)),
    };
    by_turns(&lists(groups, |group| kind(&records[group[0]])), turns)
}

/// The words of a text that have no digit, which stay the same from one occurrence to the next.
pub(super) fn shape(text: &str) -> String {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '-').filter(|word| !word.is_empty());
    words.filter(|word| !word.contains(char::is_numeric)).collect::<Vec<_>>().join(" ")
}
