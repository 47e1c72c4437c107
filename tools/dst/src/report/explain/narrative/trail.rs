//! The *trail* of a failing value: the messages and disk writes of programs that contain it.
//!
//! A *failing value* is one that was lost, was wrongly returned, or appears in a failed assertion.
//! Workloads write unique values, so a search of the bytes finds them without knowing a protocol or a file format.
//!
//! [`find`] computes the trail once, as a part of the facts. [`steps`] is the rule that chooses the events of the trail
//! that the narrative shows. The *cited* operations are the client operations that the failure is about.

use std::collections::{BTreeMap, BTreeSet};

use check::sort;
use seedbed::Addr;
use seedbed::check::{Json, Mentions};
use seedbed::trace::{Down, Kind, Message, Payload, is_binary};
use serde_json::Value;

use super::facts::Facts;
use super::groups::{Group, group_by};
use crate::report::explain::spans::SpanKind;

/// A shorter value would be found by chance.
pub(super) const MIN_LENGTH: usize = 3;
/// The smallest expected or actual number that is followed.
const MIN_NUMBER: u64 = 1000;
/// From this length on, a value also counts within a longer word, as it is in padding.
const UNMISTAKABLE_LENGTH: usize = 8;

/// The `since_ns` of a value that matters throughout the run.
const START_OF_RUN_NS: u64 = 0;

/// A value, and the time from which it matters.
pub(super) struct FailingValue {
    text: String,
    pub since_ns: u64,
    /// The other values of the history that contain it, as `v170` contains `v17`.
    longer: Vec<String>,
}

impl FailingValue {
    /// Binary data may have any bytes beside a value, so there it counts unless it is a part of a longer one.
    pub(super) fn is_in(&self, bytes: &[u8]) -> bool {
        let count = |text: &String| bytes.windows(text.len()).filter(|window| *window == text.as_bytes()).count();
        if is_binary(bytes) {
            count(&self.text) > self.longer.iter().map(count).sum()
        } else {
            contains(bytes, &self.text)
        }
    }
}

/// The values that are long enough to be followed.
pub(super) fn failing_values(facts: &Facts<'_>) -> Vec<FailingValue> {
    let values = if facts.is_from_history_checker() { values_of_operations(facts) } else { values_of_assertion(facts) };
    let written = BTreeSet::from_iter(facts.history.iter().flat_map(|line| scalars(&line.argument)));
    let with_longer = |(text, since_ns): (String, u64)| {
        let longer = written.iter().filter(|other| **other != text && other.contains(&text)).cloned().collect();
        FailingValue { text, since_ns, longer }
    };
    values.into_iter().filter(|(text, _)| text.len() >= MIN_LENGTH).map(with_longer).collect()
}

/// The writes, arrivals and losses that contain a failing value, each with that value. If a write was missed, the
/// operations that have discarded a file with the value are included.
pub(super) fn find(facts: &Facts<'_>) -> BTreeMap<usize, String> {
    let mut trail = BTreeMap::new();
    if !facts.run.has_programs() {
        return trail;
    }
    for value in &failing_values(facts) {
        let mut events = events_containing(facts, value);
        if facts.damage.is_some() {
            events.extend(last_discards(facts, &events));
        }
        for event in events {
            trail.entry(event).or_insert_with(|| value.text.clone());
        }
    }
    trail
}

/// Events of the trail share a sentence if they agree in all of these fields.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SentenceKey<'a> {
    priority: Priority,
    kind: Kind,
    nodes: Vec<&'a str>,
    value: &'a str,
    /// What a node does again after a crash is no mere repetition.
    crashes_before: usize,
    /// The method, if the protocol is decoded.
    name: Option<&'a str>,
}

/// The classes of events in a trail, the most informative first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    DiskWrite,
    Discard,
    /// A message during the operation that has this position among the cited operations.
    MessageDuring(usize),
    OtherMessage,
}

/// Selects the first write of a value on each disk and its last removal, and then its first passage over each link.
pub(super) fn steps(facts: &Facts<'_>) -> Vec<Group> {
    let mut groups = group_by(facts.trail.keys().copied(), |&event| SentenceKey {
        priority: priority(facts, event),
        kind: facts.run.records[event].kind,
        nodes: facts.nodes_of(event),
        value: &facts.trail[&event],
        crashes_before: crashes_before(facts, event),
        name: facts.run.records[event].message().map(|message| message.name.as_str()),
    });
    sort::by_key(&mut groups, |group| priority(facts, group[0]));
    groups
}

fn crashes_before(facts: &Facts<'_>, event: usize) -> usize {
    let node = facts.run.records[event].node.as_deref().and_then(|name| facts.run.node(name));
    facts.spans.iter().filter(|span| span.kind == SpanKind::Down && span.node == node && span.event < event).count()
}

fn priority(facts: &Facts<'_>, event: usize) -> Priority {
    match facts.run.records[event].payload {
        Payload::Written { .. } => return Priority::DiskWrite,
        Payload::Discarded { .. } => return Priority::Discard,
        _ => {}
    }
    match facts.cited.iter().position(|&op| facts.is_during(op, event)) {
        Some(position) => Priority::MessageDuring(position),
        None => Priority::OtherMessage,
    }
}

/// The value of the missed write, and the one that the failing operation has returned.
fn values_of_operations(facts: &Facts<'_>) -> Vec<(String, u64)> {
    let mut values = Vec::new();
    if let Some(damage) = &facts.damage {
        let write = &facts.history[damage.main_write];
        // The written value is unique. An argument that an earlier operation has used too is something else: a key, the
        // name of a step, or the value that a `cas` expects.
        let earlier = facts.history[..damage.main_write].iter().flat_map(|line| scalars(&line.argument));
        let earlier = BTreeSet::from_iter(earlier);
        if let Some(text) = scalars(&write.argument).into_iter().rfind(|text| !earlier.contains(text)) {
            values.push((text, write.invoked_ns));
        }
    }

    if let Some(&op) = facts.cited.first()
        && let [text] = &scalars(&facts.history[op].result)[..]
    {
        // If a write was missed, the result is a stale value. Its earlier travels were legitimate, so only those since
        // the invocation of this operation matter. Any other wrong result is followed through the whole run.
        let since_ns = if facts.damage.is_some() { facts.history[op].invoked_ns } else { START_OF_RUN_NS };
        values.push((text.clone(), since_ns));
    }
    values
}

/// The subjects and values of an assertion, or else the strings that differ in a failed `assert_eq!`. On a single
/// node, these have nowhere to travel.
fn values_of_assertion(facts: &Facts<'_>) -> Vec<(String, u64)> {
    if facts.run.nodes.len() == 1 {
        return Vec::new();
    }
    let Mentions { subjects, expected, actual, .. } = &facts.failure.mentions;
    // The key of a cited operation is in the messages of all other operations on it.
    let subjects = subjects.iter().filter(|_| !facts.has_witnesses()).map(|subject| &subject.value);
    // A small count or a status would be found by chance.
    let values =
        expected.iter().chain(actual).filter(|value| value.0.is_string() || value.0.as_u64() >= Some(MIN_NUMBER));
    let mut texts = Vec::from_iter(subjects.chain(values).map(Json::text));
    if texts.is_empty() {
        texts = differing_strings(&facts.failure.explanation);
    }
    texts.into_iter().map(|text| (text, START_OF_RUN_NS)).collect()
}

/// For each side of a failed `assert_eq!`, its first string that the other side lacks.
fn differing_strings(explanation: &str) -> Vec<String> {
    let [left, right] = ["left: ", "right: "].map(|label| {
        let side = explanation.lines().find_map(|line| line.trim_start().strip_prefix(label));
        Vec::from_iter(side.unwrap_or_default().split('"').skip(1).step_by(2))
    });
    // A string that one side has twice is lacking once on the other.
    let first_extra = |own: &[&str], other: &[&str]| {
        let count = |strings: &[&str], text: &str| strings.iter().filter(|it| **it == text).count();
        own.iter().find(|text| count(own, text) > count(other, text)).map(|text| (*text).to_owned())
    };
    [first_extra(&left, &right), first_extra(&right, &left)].into_iter().flatten().collect()
}

/// The strings and numbers within a value, as text.
pub(super) fn scalars(value: &Value) -> Vec<String> {
    match value {
        Value::String(text) => vec![text.clone()],
        Value::Number(number) => vec![number.to_string()],
        Value::Array(items) => items.iter().flat_map(scalars).collect(),
        Value::Object(fields) => fields.values().flat_map(scalars).collect(),
        Value::Null | Value::Bool(_) => Vec::new(),
    }
}

/// The disk writes, and the arrivals and losses of messages, that contain a value.
fn events_containing(facts: &Facts<'_>, value: &FailingValue) -> Vec<usize> {
    let mut events = Vec::new();
    // Only the record of the sending has the bytes of a message, so the numbers of those with the value are kept.
    let mut carriers = BTreeSet::new();
    let mut tails = StreamTails::default();
    for (event, record) in facts.records_in_order().filter(|(_, record)| record.at_ns >= value.since_ns) {
        match &record.payload {
            Payload::Written { text, .. } if value.is_in(text.as_bytes()) => events.push(event),
            Payload::Message(message) if record.kind == Kind::Send => {
                // If the value is split, at most all but one of its bytes are in earlier segments.
                let bytes = tails.join(message, value.text.len() - 1);
                if value.is_in(&bytes) {
                    carriers.insert(message.number);
                }
            }
            Payload::Message(message) if carriers.contains(&message.number) => {
                // A reply to a client is described together with its operation.
                let is_for_client = facts.clients.contains(facts.node_name(message.to));
                if !is_for_client && !facts.unobservable.contains(&event) {
                    events.push(event);
                }
            }
            _ => {}
        }
    }
    events
}

/// For each node, the last operation that has discarded a file to which one of these events, which are sorted, wrote.
/// The earlier ones are usually harmless, such as the removal of a log after a checkpoint.
fn last_discards(facts: &Facts<'_>, events: &[usize]) -> Vec<usize> {
    let mut files = BTreeSet::new();
    let mut discards = BTreeMap::new();
    for (event, record) in facts.records_in_order() {
        let node = record.node.as_deref();
        match record.payload {
            Payload::Written { inode, .. } if events.binary_search(&event).is_ok() => {
                files.insert((node, inode));
            }
            Payload::Discarded { inode } if files.contains(&(node, inode)) => {
                files.remove(&(node, inode));
                discards.insert(node, event);
            }
            // A new disk uses the same inode numbers again.
            Payload::Down(Down::DiskLoss) => files.retain(|(owner, _)| *owner != node),
            _ => {}
        }
    }
    discards.into_values().collect()
}

/// The last bytes of the TCP segments seen so far. They are needed to find a value that is split between segments.
#[derive(Default)]
struct StreamTails {
    /// For each sender and receiver, the bytes that precede a sequence number.
    streams: BTreeMap<(Addr, Addr), BTreeMap<u32, Vec<u8>>>,
}

impl StreamTails {
    /// Returns the payload of a message, preceded by the tail of the previous segment if there is one. The last
    /// `tail_length` bytes are kept for the next segment.
    fn join(&mut self, message: &Message, tail_length: usize) -> Vec<u8> {
        let Some(segment) = message.segment else { return message.payload.clone() };
        let tails = self.streams.entry((message.from, message.to)).or_default();
        let mut bytes = tails.get(&segment.seq).cloned().unwrap_or_default();
        bytes.extend(&message.payload);

        let tail_start = bytes.len().saturating_sub(tail_length);
        tails.insert(segment.seq.wrapping_add(segment.len), bytes[tail_start..].to_vec());
        bytes
    }
}

/// Whether some bytes contain a value. A short value must be a word of its own, and an empty one is never found.
pub(super) fn contains(bytes: &[u8], value: &str) -> bool {
    if value.is_empty() {
        return false;
    }
    let is_word = |at: usize| {
        let neighbours = [bytes[..at].last(), bytes.get(at + value.len())];
        !neighbours.into_iter().flatten().any(u8::is_ascii_alphanumeric)
    };
    let mut windows = bytes.windows(value.len()).enumerate();
    windows.any(|(at, window)| window == value.as_bytes() && (value.len() >= UNMISTAKABLE_LENGTH || is_word(at)))
}

#[cfg(test)]
mod tests {
    use super::{contains, differing_strings};

    #[test]
    fn an_assertion_is_about_the_strings_in_which_its_sides_differ() {
        let explanation = "failed\n  left: [\"a\", \"b\", \"b\"]\n right: [\"a\", \"b\", \"c\"]";
        assert_eq!(differing_strings(explanation), ["b", "c"]);
    }

    #[test]
    fn only_a_long_value_is_found_within_a_word() {
        assert!(contains(b"STORE k new\n", "new"));
        assert!(!contains(b"renew newer", "new"));
        assert!(contains(b"\x0cv00002003835", "v0000200"));
    }
}
